{{- if .Values.backup.target }}
{{- $name := include "hourmark.name" . }}
{{- $backup := .Values.backup }}
{{- $hasTls := include "hourmark.hasTls" . -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- /* A CronJob's name has at most 52 characters. Rejecting a longer name would not help, because a cluster cannot be renamed. */}}
  {{- if le (len $name) 45 }}
  name: {{ $name }}-backup
  {{- else }}
  name: {{ trunc 36 $name }}-{{ sha256sum $name | trunc 8 }}-backup
  {{- end }}
  labels: {{ include "hourmark.labels" . }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # No two backups run at once, so a pod that is stuck would block all later ones.
      activeDeadlineSeconds: 86400
      template:
        metadata:
          labels:
            # The Services and the disruption budget must not select these pods.
            app.kubernetes.io/name: {{ $name }}-backup
            {{- range $label, $value := omit ($backup.podLabels | default dict) "app.kubernetes.io/name" }}
            {{ quote $label }}: {{ quote $value }}
            {{- end }}
        spec:
          {{- include "hourmark.pod" . | nindent 10 }}
          restartPolicy: Never
          {{- with $backup.serviceAccount }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          containers:
            - name: backup
              image: {{ .Values.image }}
              args:
                - backup
                - {{ quote $backup.target }}
                - --keep={{ $backup.keep }}
                {{- if $backup.serviceAccount }}
                - --instance-credentials
                {{- end }}
              env:
                - name: HOURMARK_SERVER
                  value: {{ include "hourmark.scheme" . }}://{{ $name }}:3600
                {{- with include "hourmark.clientEnvironment" . }}{{ trim . | nindent 16 }}{{ end }}
              {{- with $backup.secret }}
              envFrom: [{secretRef: {name: {{ quote . }}}}]
              {{- end }}
              resources:
                requests: {cpu: 100m, memory: 256Mi}
                limits: {{ include "hourmark.limits" . }}
              {{- include "hourmark.containerSecurity" . | nindent 14 }}
              volumeMounts:
                {{- if $hasTls }}
                - {name: tls, mountPath: /tls, readOnly: true}
                {{- end }}
                {{- if $backup.secret }}
                - {name: bucket, mountPath: /bucket, readOnly: true}
                {{- end }}
          volumes:
            {{- if $hasTls }}
            - name: tls
              secret:
                secretName: {{ include "hourmark.caSecret" . | quote }}
                items: [{key: {{ include "hourmark.caEntry" . }}, path: ca.pem}]
            {{- end }}
            {{- with $backup.secret }}
            - name: bucket
              secret: {secretName: {{ quote . }}}
            {{- end }}
{{- end }}
