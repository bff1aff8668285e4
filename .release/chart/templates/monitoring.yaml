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
  # The alert rules select the job and the namespace.
  jobLabel: app.kubernetes.io/name
  podMetricsEndpoints:
    - port: http
      interval: 15s
      scheme: {{ include "hourmark.scheme" . }}
      relabelings:
        # A pod keeps its name across restarts, but not its address.
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
        - {action: replace, sourceLabels: [__meta_kubernetes_namespace], targetLabel: namespace}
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
  {{- /* A cluster in another namespace can have the same job, so each rule reads only the series of this namespace. */}}
  {{- $namespace := .Release.Namespace }}
  {{- $text := .Files.Get "prometheus-alerts.yml" | replace `job="hourmark"` (printf "job=%q, namespace=%q" $name $namespace) }}
  {{- $groups := ($text | fromYaml).groups | required "prometheus-alerts.yml has no groups of rules" }}
  {{- /* Most rules aggregate the namespace away, and Alertmanager would merge the equal alerts of two clusters. */}}
  {{- range $groups }}
    {{- range .rules }}
      {{- $_ := set .labels "namespace" $namespace }}
    {{- end }}
  {{- end }}
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
