# A three-node cluster, with a separate machine and volume for each node. Build the image from the Containerfile, push it to your
# registry, and set the image name below. Clients inside the Kubernetes cluster connect to https://hourmark:3600.
#
# Create the Secrets hourmark-admin and hourmark-tls BEFORE you apply this file. No pod starts without them. To upgrade a cluster that has
# no TLS, do not apply this file. See "Without Helm" in docs/operations/kubernetes.md.
#
# If you have scaled the cluster, set `replicas` to its current number of pods BEFORE you apply this file. To shrink the cluster, drain and
# remove the last node, then lower `replicas`, then delete that pod's claim. See docs/operations/kubernetes.md.
#
# If your Kubernetes cluster domain is not cluster.local, replace it below. .release/manifest generates this file from the Helm chart.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hourmark
  labels: {app.kubernetes.io/name: hourmark}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: hourmark}}
---
apiVersion: v1
kind: Service
metadata:
  name: hourmark
  labels: {app.kubernetes.io/name: hourmark}
spec:
  selector: {app.kubernetes.io/name: hourmark}
  ports:
    # This port also carries gRPC and TLS, so a service mesh must not treat it as HTTP/1.1.
    - {name: http, port: 3600, targetPort: http, appProtocol: tcp}
    - {name: otlp-grpc, port: 4317, targetPort: otlp-grpc, appProtocol: tcp}
    - {name: otlp-http, port: 4318, targetPort: otlp-http, appProtocol: tcp}
---
# DNS names for the nodes, which must be able to find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: hourmark-nodes
  labels: {app.kubernetes.io/name: hourmark}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: hourmark}
  ports:
    - {name: http, port: 3600, targetPort: http, appProtocol: tcp}
    - {name: cluster, port: 3601, targetPort: cluster, appProtocol: tcp}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hourmark
  labels: {app.kubernetes.io/name: hourmark}
spec:
  # Applying a lower number than the cluster has stops the other pods immediately, even if they hold data.
  replicas: 3
  serviceName: hourmark-nodes
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector: {matchLabels: {app.kubernetes.io/name: hourmark}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: hourmark}
    spec:
      automountServiceAccountToken: false
      # Service links would add HOURMARK_* environment variables, which the node reads as settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 70
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app.kubernetes.io/name: hourmark}}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # ScheduleAnyway can put two pods into one zone permanently, because a volume stays in its zone. If you have machines in three
          # zones, use DoNotSchedule from the start.
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: hourmark}}
      containers:
        - name: hourmark
          image: hourmark:VERSION
          args:
            - start
            - --node-name=$(POD)
            # A dual-stack pod's own name can resolve to another address family than the Service has, so the node listens on both.
            - --cluster-addr=[::]:3601
            - --otlp-addr=[::]:4317,[::]:4318
            - --advertise-http-addr=$(POD).$(DOMAIN):3600
            - --advertise-cluster-addr=$(POD).$(DOMAIN):3601
            # The first three pods create the cluster. The list never has more, so that scaling restarts no pod.
            - --join=hourmark-0.$(DOMAIN):3601,hourmark-1.$(DOMAIN):3601,hourmark-2.$(DOMAIN):3601
            - --tls-cert=/tls/$(POD).pem
            - --tls-key=/tls/$(POD).key
            - --cluster-ca=/tls/ca.pem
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
            - {name: HOURMARK_MEMORY_MAX, value: 512MiB}
            - {name: HOURMARK_PARTITIONS, value: "12"}
            - name: HOURMARK_ADMIN_KEY
              valueFrom: {secretKeyRef: {name: "hourmark-admin", key: key}}
            # Only an additional node of a cluster with TLS needs this Secret.
            - name: HOURMARK_JOIN_TOKEN
              valueFrom: {secretKeyRef: {name: hourmark-join-token, key: token, optional: true}}
            # Commands in `kubectl exec` use the pod's name, because a certificate may have no IP address.
            - name: HOURMARK_SERVER
              value: https://$(POD).$(DOMAIN):3600
            - {name: HOURMARK_CA, value: /tls/ca.pem}
            - name: HOURMARK_KEY
              valueFrom: {secretKeyRef: {name: "hourmark-admin", key: key}}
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
            requests: {cpu: 500m, memory: 1024Mi}
            limits: {memory: 2048Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: tls
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: "hourmark-tls"}
  volumeClaimTemplates:
    # Kubernetes adds apiVersion and kind if they are missing, which Argo CD reports as a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
