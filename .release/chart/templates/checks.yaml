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
{{- if and .Values.monitoring.enabled .Values.adminKeySecret (not .Values.monitoring.keySecret) }}
  {{- fail "Prometheus needs an API key: set monitoring.keySecret" }}
{{- end }}
{{- /* Kubernetes would accept the StatefulSet, but not its pods: one of their labels has the name and 11 more characters. */}}
{{- if gt (len $name) 52 }}
  {{- fail (printf "the name %s has more than 52 characters: set fullnameOverride" $name) }}
{{- end }}

{{- /* Volumes and nodes are named after the StatefulSet. */}}
{{- range (lookup "v1" "Service" .Release.Namespace "").items }}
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
