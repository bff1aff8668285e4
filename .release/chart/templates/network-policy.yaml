{{- if .Values.networkPolicy -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "hourmark.name" . }}
  labels: {{ include "hourmark.labels" . }}
spec:
  podSelector: {matchLabels: {{ include "hourmark.labels" . }}}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {{ include "hourmark.labels" . }}}}]
      ports: [{port: 3601}]
    - ports:
        - port: 3600
        - port: 4317
        - port: 4318
        {{- with .Values.settings.kafka_addr }}
        - port: {{ splitList ":" . | last }}
        {{- end }}
{{- end }}
