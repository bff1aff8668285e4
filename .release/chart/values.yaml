# docs/operations/kubernetes.md has examples.

# The name of the objects, which cannot change later. The default is RELEASE, or RELEASE-hourmark in a dependency of another chart.
fullnameOverride: ""

# Build the image from the Containerfile, and push it to your registry.
image: hourmark:VERSION
imagePullSecrets: []

# The number of nodes: 1 for a trial, or at least 3. Each node needs its own machine.
replicas: 3

# The CPU request of each node.
cpu: 500m
# The CPU limit of each node and of a backup, for a namespace whose quota requires one. If this is empty, the pods have no CPU limit.
cpuLimit: ""
# The setting memory_max of each node. A pod requests twice this amount, and its limit is four times this amount.
memoryMaxMiB: 512

storage:
  size: 20Gi
  # If this is empty, the default storage class is used.
  className: ""

# Settings of the nodes, with the names of the configuration file. A change restarts the pods one at a time.
settings:
  # Enough for 36 nodes. An existing cluster keeps its number of partitions.
  partitions: 12
  # On a network that you trust, `insecure: true` lets everyone in. The chart then creates neither a key nor certificates.

# Whether a pod waits for room in the zone that has the fewest pods. Otherwise Kubernetes only prefers that zone.
requireZones: false
nodeSelector: {}
tolerations: []
podAnnotations: {}
clusterDomain: cluster.local

# A Secret whose entry `key` is an admin key. If this is empty, the chart creates the Secret NAME-admin.
adminKeySecret: ""

# The certificates for clients and between nodes. Without either value, the chart creates the Secrets NAME-tls and NAME-ca-key.
tls:
  # A Secret with ca.pem, and with POD.pem and POD.key for each pod, as `hourmark certs` writes them.
  secret: ""
  # Whether cert-manager creates a CA and a certificate for each pod.
  certManager: false

# Whether a NetworkPolicy opens the cluster port only to the nodes, and the ports for clients to everyone.
networkPolicy: false

monitoring:
  # Whether to create a PodMonitor and the alert rules for the Prometheus Operator.
  enabled: false
  # The labels by which your Prometheus selects both objects.
  labels: {}
  # A Secret whose entry `key` is an API key that can read all apps. It is required if the cluster has an admin key.
  keySecret: ""

backup:
  # A bucket, such as s3://BUCKET/PREFIX. Setting it enables backups.
  target: ""
  schedule: "10 * * * *"
  keep: 48
  # A Secret with the bucket's environment variables. Its entries are also files in /bucket.
  secret: ""
  # An existing service account whose cloud identity can access the bucket.
  serviceAccount: ""
  # Further labels of the backup's pods. Azure's workload identity needs `azure.workload.identity/use: "true"`.
  podLabels: {}
