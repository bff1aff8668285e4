# A three-node cluster, with a separate machine and volume for each node. Build the image from the Containerfile, push it to your
# registry, and set the image name below. Clients inside the Kubernetes cluster connect to http://hourmark:3600.
#
# Each node's own address must match its entry in --join. If your Kubernetes cluster domain is not cluster.local, replace it below.
apiVersion: v1
kind: Service
metadata:
  name: hourmark
  labels: &labels {app.kubernetes.io/name: hourmark}
spec:
  selector: *labels
  ports:
    - {name: http, port: 3600, targetPort: http}
---
# DNS names for the nodes, which must be able to find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: hourmark-nodes
  labels: &labels {app.kubernetes.io/name: hourmark}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - {name: http, port: 3600, targetPort: http}
    - {name: cluster, port: 3601, targetPort: cluster}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hourmark
  labels: &labels {app.kubernetes.io/name: hourmark}
spec:
  maxUnavailable: 1
  selector: {matchLabels: *labels}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hourmark
  labels: &labels {app.kubernetes.io/name: hourmark}
spec:
  replicas: 3
  serviceName: hourmark-nodes
  podManagementPolicy: Parallel
  # A rolling update would wait only for /readyz, which can succeed before a node's replicas have caught up. To apply a change, delete one
  # pod at a time, and wait until `hourmark status --check` succeeds. The null clears the default of an existing StatefulSet.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector: {matchLabels: *labels}
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      # Service links would add HOURMARK_* environment variables, which the node reads as settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 70
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: *labels}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # This can put two pods into one zone permanently, because a volume stays in its zone. If you have machines in three zones,
          # change it to DoNotSchedule before you first apply the manifest.
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: *labels}
      containers:
        - name: hourmark
          image: hourmark:VERSION
          args:
            - start
            - --node-name=$(POD)
            - --cluster-addr=$(POD).$(DOMAIN):3601
            - --join=hourmark-0.$(DOMAIN):3601,hourmark-1.$(DOMAIN):3601,hourmark-2.$(DOMAIN):3601
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # Kubernetes 1.35 and later copy this label from the machine to the pod. Without it, the node has no zone.
            - name: HOURMARK_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: DOMAIN
              value: hourmark-nodes.$(NAMESPACE).svc.cluster.local
          ports:
            - {name: http, containerPort: 3600}
            - {name: cluster, containerPort: 3601}
          # Both probes work unchanged with API keys, TLS and client certificates. Do not add a key or `scheme: HTTPS`.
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
          # The limit is four times the default --memory-max. Change both together.
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
