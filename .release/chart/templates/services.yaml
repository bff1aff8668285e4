{{- $name := include "hourmark.name" . }}
{{- $hasTls := include "hourmark.hasTls" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "hourmark.labels" . }}
spec:
  selector: {{ include "hourmark.labels" . }}
  ports:
    # This port also carries gRPC and TLS, so a service mesh must not treat it as HTTP/1.1.
    - {name: http, port: 3600, targetPort: http, appProtocol: tcp}
    - {name: otlp-grpc, port: 4317, targetPort: otlp-grpc, appProtocol: {{ if $hasTls }}tcp{{ else }}grpc{{ end }}}
    - {name: otlp-http, port: 4318, targetPort: otlp-http, appProtocol: {{ if $hasTls }}tcp{{ else }}http{{ end }}}
---
# DNS names for the nodes, which must be able to find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{ include "hourmark.labels" . }}
  {{- if not .Chart.IsRoot }}
  annotations: {hourmark/dependency: {{ quote .Chart.Name }}}
  {{- end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "hourmark.labels" . }}
  ports:
    - {name: http, port: 3600, targetPort: http, appProtocol: tcp}
    - {name: cluster, port: 3601, targetPort: cluster, appProtocol: tcp}
