{{/*
The name of the objects, which is also their selector. A dependency shares the release's name with its parent and with other dependencies,
so it appends its own name or alias. A dependency that is already installed under the release's name stays there with its volumes.
*/}}
{{- define "hourmark.name" -}}
{{- if .Values.fullnameOverride }}
  {{- .Values.fullnameOverride }}
{{- else if or .Chart.IsRoot (eq .Release.Name .Chart.Name) }}
  {{- .Release.Name }}
{{- else if include "hourmark.ownsNodes" (list . (lookup "v1" "Service" .Release.Namespace (print .Release.Name "-nodes"))) }}
  {{- .Release.Name }}
{{- else }}
  {{- print .Release.Name "-" .Chart.Name | lower | replace "_" "-" }}
{{- end }}
{{- end }}

{{/*
Takes the chart's context and a Service, and is empty unless that is the Service of this installation's nodes. Unlike the StatefulSet, the
Service also exists while the volumes are enlarged. A Service of 0.5.0 does not say to which dependency it belongs.
*/}}
{{- define "hourmark.ownsNodes" -}}
{{- $context := first . }}
{{- $service := last . }}
{{- $annotations := dig "metadata" "annotations" dict $service }}
{{- $isOfRelease := eq (get $annotations "meta.helm.sh/release-name") $context.Release.Name }}
{{- $isOfChart := has (get $annotations "hourmark/dependency") (list "" $context.Chart.Name) }}
{{- if and $isOfRelease $isOfChart (hasSuffix "-nodes" (dig "metadata" "name" "" $service)) }}
  {{- range $service.spec.ports }}{{ if eq (int .port) 3601 }}true{{ end }}{{ end }}
{{- end }}
{{- end }}

{{/* The selector of a StatefulSet cannot change, so another label would break existing installations. */}}
{{- define "hourmark.labels" -}}
{app.kubernetes.io/name: {{ include "hourmark.name" . }}}
{{- end }}

{{/* Each is empty unless the chart itself creates the admin key, or the certificates. */}}
{{- define "hourmark.createsKey" -}}
{{ if not (or .Values.settings.insecure .Values.adminKeySecret) }}true{{ end }}
{{- end }}
{{- define "hourmark.createsTls" -}}
{{ if not (or .Values.settings.insecure .Values.tls.secret .Values.tls.certManager) }}true{{ end }}
{{- end }}

{{/* The Secret of the admin key, if there is one. */}}
{{- define "hourmark.keySecret" -}}
{{ if include "hourmark.createsKey" . }}{{ include "hourmark.name" . }}-admin{{ else }}{{ .Values.adminKeySecret }}{{ end }}
{{- end }}

{{/* The Secret of all certificates. It is empty without TLS, and with cert-manager, which has a Secret for each pod. */}}
{{- define "hourmark.tlsSecret" -}}
{{ if include "hourmark.createsTls" . }}{{ include "hourmark.name" . }}-tls{{ else }}{{ .Values.tls.secret }}{{ end }}
{{- end }}

{{/* Is empty without TLS. */}}
{{- define "hourmark.hasTls" -}}
{{ if or (include "hourmark.tlsSecret" .) .Values.tls.certManager }}true{{ end }}
{{- end }}

{{- define "hourmark.scheme" -}}
{{ if include "hourmark.hasTls" . }}https{{ else }}http{{ end }}
{{- end }}

{{/* The Secret and the entry that have the CA's certificate. */}}
{{- define "hourmark.caSecret" -}}
{{ include "hourmark.tlsSecret" . | default (printf "%s-0-tls" (include "hourmark.name" .)) }}
{{- end }}
{{- define "hourmark.caEntry" -}}
{{ if .Values.tls.certManager }}ca.crt{{ else }}ca.pem{{ end }}
{{- end }}

{{/* Takes the chart's context and a pod's name, and lists the names of its certificate. The cluster identifies a node by the first. */}}
{{- define "hourmark.dnsNames" -}}
{{- $context := first . }}
{{- $name := include "hourmark.name" $context }}
{{- $namespace := $context.Release.Namespace }}
{{- $domain := printf "%s.svc.%s" $namespace $context.Values.clusterDomain -}}
- {{ last . }}
- {{ last . }}.{{ $name }}-nodes.{{ $domain }}
- {{ $name }}
- {{ $name }}.{{ $namespace }}
- {{ $name }}.{{ $namespace }}.svc
- {{ $name }}.{{ $domain }}
- localhost
{{- end }}

{{/* Formats the value of a setting. Without toJson, a large number would get an exponent. */}}
{{- define "hourmark.setting" -}}
{{ if kindIs "slice" . }}{{ join "," . }}{{ else if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* The variables with which the command line trusts the nodes and authenticates. */}}
{{- define "hourmark.clientEnvironment" -}}
{{- if include "hourmark.hasTls" . }}
- {name: HOURMARK_CA, value: /tls/ca.pem}
{{- end }}
{{- with include "hourmark.keySecret" . }}
- name: HOURMARK_KEY
  valueFrom: {secretKeyRef: {name: {{ quote . }}, key: key}}
{{- end }}
{{- end }}

{{/* The fields that the pods of nodes and of backups share. */}}
{{- define "hourmark.pod" -}}
automountServiceAccountToken: false
# Service links would add HOURMARK_* environment variables, which the node reads as settings.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- /* OpenShift assigns the user and the group, and rejects other ones. */}}
  {{- if not (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The limits of a node and of a backup. */}}
{{- define "hourmark.limits" -}}
{ {{- with .Values.cpuLimit }}cpu: {{ . }}, {{ end }}memory: {{ mul .Values.memoryMaxMiB 4 }}Mi}
{{- end }}

{{- define "hourmark.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}
