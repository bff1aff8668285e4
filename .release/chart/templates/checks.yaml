{{- /* Rejects values that would harm the cluster. This file creates no object. */}}
{{- $name := include "hourmark.name" . }}
{{- $replicas := int .Values.replicas }}
{{- if eq $replicas 2 }}
  {{- fail "two nodes tolerate no failure: set replicas to 1 for a trial, or to at least 3" }}
{{- end }}
{{- if and .Values.tls.secret .Values.tls.certManager }}
  {{- fail "set only one of tls.secret and tls.certManager" }}
{{- end }}
{{- if hasKey .Values.settings "memory_max" }}
  {{- fail "set memoryMaxMiB instead of settings.memory_max, so that the pod's memory limit follows it" }}
{{- end }}
{{- if and .Values.monitoring.enabled (include "hourmark.keySecret" .) (not .Values.monitoring.keySecret) }}
  {{- fail "Prometheus needs an API key: set monitoring.keySecret" }}
{{- end }}
{{- /* Kubernetes would accept the StatefulSet, but not its pods: one of their labels has the name and 11 more characters. */}}
{{- if gt (len $name) 52 }}
  {{- fail (printf "the name %s has more than 52 characters: set fullnameOverride" $name) }}
{{- end }}

{{- /* Volumes and nodes are named after the StatefulSet. */}}
{{- $services := lookup "v1" "Service" .Release.Namespace "" }}
{{- range $services.items }}
  {{- $installed := trimSuffix "-nodes" .metadata.name }}
  {{- if and (include "hourmark.ownsNodes" (list $ .)) (ne $installed $name) }}
    {{- fail (printf "the name %s would replace the cluster %s with an empty one: set fullnameOverride=%s" $name $installed $installed) }}
  {{- end }}
{{- end }}

{{- /*
A volume may lose its pod only if the node has exited with 5, which means that it was removed from the cluster. Unlike the count of the
StatefulSet, the claims also cover a reinstallation, and a removed node's volume that the next scale-up would reuse.
*/}}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
  {{- $claim := .metadata.name }}
  {{- $isOurs := regexMatch (printf "^data-%s-[0-9]+$" $name) $claim }}
  {{- if and $isOurs .spec.volumeName (not .metadata.deletionTimestamp) (ge (splitList "-" $claim | last | atoi) $replicas) }}
    {{- $node := trimPrefix "data-" $claim }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace $node }}
    {{- if not $pod }}
      {{- $remedy := printf "raise replicas, or delete the claim if %s was removed from the cluster" $node }}
      {{- fail (printf "replicas=%d leaves the claim %s without a pod: %s" $replicas $claim $remedy) }}
    {{- end }}
    {{- $isRemoved := false }}
    {{- range $pod.status.containerStatuses }}
      {{- if eq .name "hourmark" }}
        {{- $exit := .state.terminated | default .lastState.terminated | default dict }}
        {{- $isRemoved = eq (int $exit.exitCode) 5 }}
      {{- end }}
    {{- end }}
    {{- if not $isRemoved }}
      {{- $remedy := printf "raise replicas, or run `hourmark drain %s` and `hourmark remove %s` and wait until it exits" $node $node }}
      {{- fail (printf "replicas=%d would stop %s, which may hold data: %s" $replicas $node $remedy) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $createsKey := include "hourmark.createsKey" . }}
{{- $createsTls := include "hourmark.createsTls" . }}
{{- $remedy := "set adminKeySecret and tls.secret or tls.certManager, or set settings.insecure=true for a network that you trust" }}
{{- /* Even an empty list has fields, so the lookup is empty only if Helm renders without a connection. */}}
{{- if and (or $createsKey $createsTls) (not $services) }}
  {{- fail (print "without access to Kubernetes, as in `helm template`, each run would replace the key and the certificates. For a dry run, use --dry-run=server. Otherwise, " $remedy) }}
{{- end }}

{{- /*
An existing cluster gets a new key or CA only when the operator turns off `insecure`. Otherwise the first pod to restart would lock out its
clients, or would be rejected by the other nodes. The claim covers a reinstallation.
*/}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $spec := toJson $running.spec }}
{{- $storedCa := lookup "v1" "Secret" .Release.Namespace (print $name "-ca-key") }}
{{- if or $running (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name)) }}
  {{- $wasInsecure := contains `{"name":"HOURMARK_INSECURE","value":"true"}` $spec }}
  {{- if and $createsTls (not $storedCa) }}
    {{- if contains "--cluster-ca" $spec }}
      {{- fail (printf "the nodes of %s would reject a new CA: set tls.secret or tls.certManager, or restore %s-ca-key" $name $name) }}
    {{- else if not $wasInsecure }}
      {{- fail (printf "the existing cluster %s would get TLS, which locks out its clients: %s" $name $remedy) }}
    {{- end }}
  {{- end }}
  {{- $storedKey := lookup "v1" "Secret" .Release.Namespace (print $name "-admin") }}
  {{- if and $createsKey (not (or $storedKey $wasInsecure (contains "HOURMARK_ADMIN_KEY" $spec))) }}
    {{- fail (printf "the existing cluster %s would get an admin key, which locks out clients without a key: %s" $name $remedy) }}
  {{- end }}
  {{- if and $storedCa (not $wasInsecure) (not (include "hourmark.hasTls" .)) }}
    {{- fail (printf "the nodes of %s require TLS permanently: remove settings.insecure, or set tls.secret=%s-tls" $name $name) }}
  {{- end }}
{{- end }}

{{- /* A pod whose claim exists has joined before. */}}
{{- if and $running (include "hourmark.hasTls" .) (gt $replicas (int $running.spec.replicas)) }}
  {{- $lastClaim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-%d" $name (sub $replicas 1)) }}
  {{- if not (or $lastClaim (lookup "v1" "Secret" .Release.Namespace (print $name "-join-token"))) }}
    {{- fail (printf "new nodes need the Secret %s-join-token: see \"Add nodes\" in docs/operations/kubernetes.md" $name) }}
  {{- end }}
{{- end }}
