{{- if .Values.tls.certManager }}
{{- $name := include "hourmark.name" . }}
{{- $labels := include "hourmark.labels" . -}}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-self-signed
  labels: {{ $labels }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-ca
  labels: {{ $labels }}
spec:
  isCA: true
  commonName: {{ $name }}-ca
  secretName: {{ $name }}-ca
  duration: 175200h0m0s
  # The pods' certificates are renewed at different times. If the CA got a new key, the nodes would reject each other meanwhile.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-ca
  labels: {{ $labels }}
spec:
  ca: {secretName: {{ $name }}-ca}
{{- range until (int .Values.replicas) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ . }}
  labels: {{ $labels }}
spec:
  secretName: {{ $name }}-{{ . }}-tls
  dnsNames: {{- include "hourmark.dnsNames" (list $ (printf "%s-%d" $name .)) | nindent 4 }}
  usages: [digital signature, server auth, client auth]
  # A year, so that the renewal comes long before the nodes warn of the last 30 days.
  duration: 8760h0m0s
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
  issuerRef: {name: {{ $name }}-ca}
{{- end }}
{{- end }}
