{{- $name := include "hourmark.name" . }}
{{- $labels := include "hourmark.labels" . }}
{{- $hasTls := include "hourmark.hasTls" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  # Applying a lower number than the cluster has stops the other pods immediately, even if they hold data.
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata:
      labels: {{ $labels }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "hourmark.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 70
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {{ $labels }}}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # ScheduleAnyway can put two pods into one zone permanently, because a volume stays in its zone. If you have machines in three
          # zones, use DoNotSchedule from the start.
          whenUnsatisfiable: {{ if .Values.requireZones }}DoNotSchedule{{ else }}ScheduleAnyway{{ end }}
          labelSelector: {matchLabels: {{ $labels }}}
      {{- if eq (int .Values.replicas) 1 }}
      # A single node waits for this command before it creates a cluster. The command leaves a volume with data unchanged.
      initContainers:
        - name: init
          image: {{ .Values.image }}
          args: [init]
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {{ include "hourmark.limits" . }}
          {{- include "hourmark.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
      {{- end }}
      containers:
        - name: hourmark
          image: {{ .Values.image }}
          args:
            - start
            - --node-name=$(POD)
            # A dual-stack pod's own name can resolve to another address family than the Service has, so the node listens on both.
            - --cluster-addr=[::]:3601
            - --otlp-addr=[::]:4317,[::]:4318
            - --advertise-http-addr=$(POD).$(DOMAIN):3600
            - --advertise-cluster-addr=$(POD).$(DOMAIN):3601
            {{- if gt (int .Values.replicas) 1 }}
            # The first three pods create the cluster. The list never has more, so that scaling restarts no pod.
            - --join={{ $name }}-0.$(DOMAIN):3601,{{ $name }}-1.$(DOMAIN):3601,{{ $name }}-2.$(DOMAIN):3601
            {{- end }}
            {{- if $hasTls }}
            - --tls-cert=/tls/$(POD).pem
            - --tls-key=/tls/$(POD).key
            - --cluster-ca=/tls/ca.pem
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # Kubernetes 1.35 and later copy this label from the machine to the pod. Without it, the node has no zone.
            - name: HOURMARK_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: DOMAIN
              value: {{ $name }}-nodes.$(NAMESPACE).svc.{{ .Values.clusterDomain }}
            - {name: HOURMARK_MEMORY_MAX, value: {{ .Values.memoryMaxMiB }}MiB}
            {{- range $setting, $value := .Values.settings }}
            - {name: HOURMARK_{{ upper $setting }}, value: {{ include "hourmark.setting" $value | quote }}}
            {{- end }}
            {{- with include "hourmark.keySecret" . }}
            - name: HOURMARK_ADMIN_KEY
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: key}}
            {{- end }}
            # Only an additional node of a cluster with TLS needs this Secret.
            - name: HOURMARK_JOIN_TOKEN
              valueFrom: {secretKeyRef: {name: {{ $name }}-join-token, key: token, optional: true}}
            # Commands in `kubectl exec` use the pod's name, because a certificate may have no IP address.
            - name: HOURMARK_SERVER
              value: {{ include "hourmark.scheme" . }}://$(POD).$(DOMAIN):3600
            {{- with include "hourmark.clientEnvironment" . }}{{ trim . | nindent 12 }}{{ end }}
          ports:
            - {name: http, containerPort: 3600}
            - {name: cluster, containerPort: 3601}
            - {name: otlp-grpc, containerPort: 4317}
            - {name: otlp-http, containerPort: 4318}
          # All probes work unchanged with API keys, TLS and client certificates. Do not add a key or `scheme: HTTPS`.
          #
          # Rolling updates and drains wait for this probe, which passes when the node's replicas have caught up. The threshold is about
          # two months, because a restart would only interrupt the copying of data.
          startupProbe:
            httpGet: {path: /startupz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 1000000
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # Wait until Services have stopped routing requests to this pod.
            preStop: {sleep: {seconds: 5}}
          # The limit is four times HOURMARK_MEMORY_MAX. Change both together.
          resources:
            requests: {cpu: {{ .Values.cpu }}, memory: {{ mul .Values.memoryMaxMiB 2 }}Mi}
            limits: {{ include "hourmark.limits" . }}
          {{- include "hourmark.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
      {{- if $hasTls }}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: tls
          projected:
            defaultMode: 0440
            sources:
              {{- with include "hourmark.tlsSecret" . }}
              - secret: {name: {{ quote . }}}
              {{- else }}
              - secret: {name: {{ include "hourmark.caSecret" . }}, items: [{key: ca.crt, path: ca.pem}]}
              {{- /* The list includes future pods, so that scaling up to 36 nodes restarts no pod. */}}
              {{- range until (int (max .Values.replicas 36)) }}
              - secret:
                  name: {{ $name }}-{{ . }}-tls
                  optional: true
                  items: [{key: tls.crt, path: {{ $name }}-{{ . }}.pem}, {key: tls.key, path: {{ $name }}-{{ . }}.key}]
              {{- end }}
              {{- end }}
      {{- end }}
  volumeClaimTemplates:
    # Kubernetes adds apiVersion and kind if they are missing, which Argo CD reports as a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage.size }}}}
