# The manual: `ayder docs kubernetes`.

# NAME in the comments below. Default: the name of the release, or RELEASE-ayder as a dependency. The volumes are named
# after it, so another name is another cluster. Do not change it.
fullnameOverride: ""

image:
  # Such as HOST/OWNER/ayder. The chart of a release has the address of its images here.
  repository: ""
  # Default: the chart's version.
  tag: ""
  # Names of Secrets.
  pullSecrets: []

# 1 or 3. It cannot change later.
nodes: 3

# The volume of each node. Kubernetes refuses to change these later: enlarge the claims themselves.
storage:
  size: 20Gi
  className: ""

# A node sizes its memory shares by the limit. Raise the request to what ayder_memory_used_bytes shows, or Kubernetes may
# evict the pod from a full machine.
resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 4.5Gi }

# A Secret with the keys `tokens` (RF_BEARER_TOKENS) and, for three nodes without TLS, `cluster-secret` (RF_HA_SECRET).
# Default: the chart generates the Secret NAME once, with an admin token.
existingSecret: ""

# Users and their rights, as in RF_USERS. The password of each is the key `secret` of its `existingSecret`, or of the
# generated Secret NAME-user-USER.
#   billing: { consume: [orders], write: ["billing.*"] }
users: {}

tls:
  # A Secret with `ca.crt`, `tls.crt` and `tls.key`. It turns on TLS for HTTP, Kafka and the traffic between nodes.
  existingSecret: ""

# The Kafka listener on port 9094, for clients outside of Kubernetes.
outside:
  # The address that these clients dial. {i} is the index of the node. The default suits `kubectl port-forward`.
  advertise: "127.0.0.1:1909{i}"
  # LoadBalancer or NodePort gives each node a Service, NAME-INDEX-outside.
  service: ""
  annotations: {}
  # With NodePort: the port of node 0. The others follow it.
  firstNodePort: 30090
  # Allows such a Service without TLS. Tokens then cross the network as plain text.
  allowPlaintext: false

# HTTP from outside of Kubernetes. Setting the host turns it on.
ingress:
  host: ""
  className: ""
  annotations: {}
  # A Secret with the host's certificate.
  tlsSecret: ""
  # Allows an Ingress without one, such as behind a load balancer that ends TLS.
  allowPlaintext: false

# Fills the cluster from a bucket when all its volumes are empty. The credentials come from `env` and `envFrom`.
restore:
  # s3://BUCKET/PREFIX
  from: ""
  # take-over: this cluster replaces the old one, which stops uploading. borrow: a drill.
  mode: ""
  # As --to, --cluster and --instead-of of `ayder restore`. Default: the newest state of the only cluster.
  to: ""
  cluster: ""
  insteadOf: ""

monitoring:
  # These two need the Prometheus Operator. The alerts cover all releases, so turn them on in one.
  podMonitor: false
  alerts: false
  # A ConfigMap with the label that Grafana's sidecar looks for.
  dashboard: false
  # One of `users`, with `read: ["*"]`, whose token the PodMonitor sends. With it, /metrics_ha needs a token too.
  # Default: the chart adds such a user, pod-monitor, with a generated Secret.
  user: ""
  # The labels by which your Prometheus selects monitors and rules.
  labels: {}

# Further variables of the nodes, such as RF_BUCKET. They replace the chart's own.
env: {}
# Variables from Secrets, such as the credentials of a bucket: [{ secretRef: { name: bucket } }].
envFrom: []

# Allows an upgrade while one of three nodes is not ready. Writes may then stop until it is.
allowDegradedUpgrade: false

# Labels of every resource, and further ones of the pods.
commonLabels: {}
podLabels: {}
# Each field replaces the chart's, and "" removes it. By default a node runs as user 10001, under the policy `restricted`.
podSecurityContext: {}
securityContext: {}
# Such as the file of RF_BUCKET_CA.
extraVolumes: []
extraVolumeMounts: []
# They run before the restore.
initContainers: []

serviceAccountName: ""
priorityClassName: ""
podAnnotations: {}
nodeSelector: {}
tolerations: []
# The rule of requireSeparateMachines is added to it.
affinity: {}
# Default: each node needs a machine of its own. `false` only prefers that, for a trial on one machine.
requireSeparateMachines: true
