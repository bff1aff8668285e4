apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "hourmark.labels" . }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ include "hourmark.labels" . }}}
