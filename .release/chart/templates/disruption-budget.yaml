apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "hourmark.name" . }}
  labels: {{ include "hourmark.labels" . }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ include "hourmark.labels" . }}}
