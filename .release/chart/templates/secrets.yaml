{{- /* Creates the admin key and the certificates that the values do not name. What exists is never replaced, and outlives the release. */}}
{{- $name := include "hourmark.name" . }}
{{- $secrets := dict }}

{{- if include "hourmark.createsKey" . }}
  {{- $secret := print $name "-admin" }}
  {{- $stored := (lookup "v1" "Secret" .Release.Namespace $secret).data }}
  {{- $_ := set $secrets $secret ($stored | default (dict "key" (randAlphaNum 40 | b64enc))) }}
{{- end }}

{{- if include "hourmark.createsTls" . }}
  {{- /* No certificate is renewed, so each lasts as long as the CA. */}}
  {{- $days := mul 20 365 }}
  {{- /* The CA's key has its own Secret, which no pod mounts. */}}
  {{- $authority := (lookup "v1" "Secret" .Release.Namespace (print $name "-ca-key")).data }}
  {{- $files := dict }}
  {{- if $authority }}
    {{- $files = (lookup "v1" "Secret" .Release.Namespace (print $name "-tls")).data | default dict }}
  {{- else }}
    {{- $new := genCAWithKey (print $name "-ca") (int $days) (genPrivateKey "ecdsa") }}
    {{- $authority = dict "ca.pem" (b64enc $new.Cert) "ca.key" (b64enc $new.Key) }}
  {{- end }}
  {{- $ca := buildCustomCert (get $authority "ca.pem") (get $authority "ca.key") }}
  {{- $files = merge $files (pick $authority "ca.pem") }}
  {{- range until (int .Values.replicas) }}
    {{- $pod := printf "%s-%d" $name . }}
    {{- if not (hasKey $files (print $pod ".pem")) }}
      {{- $hosts := include "hourmark.dnsNames" (list $ $pod) | fromYamlArray }}
      {{- $new := genSignedCertWithKey $pod nil $hosts (int $days) $ca (genPrivateKey "ecdsa") }}
      {{- $files = merge $files (dict (print $pod ".pem") (b64enc $new.Cert) (print $pod ".key") (b64enc $new.Key)) }}
    {{- end }}
  {{- end }}
  {{- $_ := set $secrets (print $name "-ca-key") $authority }}
  {{- $_ := set $secrets (print $name "-tls") $files }}
{{- end }}

{{- range $secret, $data := $secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels: {{ include "hourmark.labels" $ }}
  annotations: {helm.sh/resource-policy: keep}
data: {{ toJson $data }}
{{- end }}
