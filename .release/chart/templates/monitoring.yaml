{{- if .Values.monitoring.enabled }}
{{- $name := include "hourmark.name" . }}
{{- $labels := merge (include "hourmark.labels" . | fromYaml) .Values.monitoring.labels | toJson -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  selector: {matchLabels: {{ include "hourmark.labels" . }}}
  # The alert rules select the job by the name of the objects.
  jobLabel: app.kubernetes.io/name
  podMetricsEndpoints:
    - port: http
      interval: 15s
      scheme: {{ include "hourmark.scheme" . }}
      # A pod keeps its name across restarts, but not its address.
      relabelings: [{action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}]
      {{- if include "hourmark.hasTls" . }}
      tlsConfig:
        serverName: {{ $name }}
        ca: {secret: {name: {{ include "hourmark.caSecret" . | quote }}, key: {{ include "hourmark.caEntry" . }}}}
      {{- end }}
      {{- with .Values.monitoring.keySecret }}
      authorization: {credentials: {name: {{ quote . }}, key: key}}
      {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  {{- .Files.Get "prometheus-alerts.yml" | replace `job="hourmark"` (printf "job=%q" $name) | nindent 2 }}
{{- end }}
