# A cluster of three nodes for Kubernetes. Each node accepts writes and sends them to the leader.
#
#   1. Build the image, push it to your registry, and write its name below:  docker build -t REGISTRY/ayder:0.11.0 .
#   2. Create the token:  kubectl create secret generic ayder --from-literal=tokens="$(openssl rand -hex 24)"
#   3. Start the cluster:  kubectl apply -f kubernetes.yml
#
# Programs in the same namespace then use http://ayder:1109, and Kafka clients ayder:9092.
# Kafka clients outside of Kubernetes use 127.0.0.1:19090, after this:
#   for i in 0 1 2; do kubectl port-forward ayder-$i 1909$i:9094 & done

# The address for clients. It leads to the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: ayder
  labels: { app: ayder }
spec:
  selector: { app: ayder }
  ports:
    - { name: http, port: 1109 }
    - { name: kafka, port: 9092 }
---
# The names of the nodes: ayder-0.ayder-nodes and so on.
apiVersion: v1
kind: Service
metadata:
  name: ayder-nodes
  labels: { app: ayder }
spec:
  clusterIP: None
  # A node is ready only after it has found the others, so they must find each other before that.
  publishNotReadyAddresses: true
  selector: { app: ayder }
  ports:
    - { name: http, port: 1109 }
    - { name: kafka, port: 9092 }
    - { name: peers, port: 7000 }
---
# A majority of the nodes must run, so Kubernetes may stop only one at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ayder
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: ayder }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ayder
  labels: { app: ayder }
spec:
  serviceName: ayder-nodes
  replicas: 3
  # The nodes create the cluster together. One after the other, the first would wait for the second for ever.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: ayder }
  template:
    metadata:
      labels: { app: ayder }
      annotations:
        # The scrape job must send a token that reads all topics.
        prometheus.io/scrape: "true"
        prometheus.io/port: "1109"
        prometheus.io/path: /metrics_all
    spec:
      terminationGracePeriodSeconds: 30
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise Kubernetes would open the data directory to the group at each start.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Two nodes on one machine would fail together.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: ayder }
      containers:
        - name: ayder
          image: ayder:0.11.0
          ports:
            - { name: http, containerPort: 1109 }
            - { name: kafka, containerPort: 9092 }
            - { name: kafka-outside, containerPort: 9094 }
            - { name: peers, containerPort: 7000 }
          env:
            - name: RF_BEARER_TOKENS
              valueFrom:
                secretKeyRef: { name: ayder, key: tokens }
            - name: RF_HA_NODE_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: RF_HA_ENABLED
              value: "1"
            - name: RF_HA_NODES
              value: ayder-0:ayder-0.ayder-nodes:7000,ayder-1:ayder-1.ayder-nodes:7000,ayder-2:ayder-2.ayder-nodes:7000
            # The name of a node may not be known yet when it starts.
            - name: RF_HA_BIND
              value: "[::]"
            - name: RF_HA_WRITES
              value: forward
            # Kafka clients dial each node by its name in RF_HA_NODES. For other namespaces, write the full names there.
            - name: RF_KAFKA_ADDR
              value: "9092"
            # Kubernetes sets this label from version 1.28 on.
            - name: POD_INDEX
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
            # For load balancers or node ports, change `advertise`: see `ayder docs kubernetes`.
            - name: RF_LISTENERS
              value: '{"outside": {"addr": "9094", "advertise": "127.0.0.1:1909$(POD_INDEX)"}}'
            - name: RF_DATA_DIR
              value: /data/log
          # A node closes its port at SIGTERM. The pause lets the Service stop sending clients to it first.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          # A roll goes on once this node and every other reach each other, or after a minute. Reading a large log takes longer.
          startupProbe:
            httpGet: { path: "/health?connected=1", port: http }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          # The node sizes its memory shares by the limit, and its queries stay within it: see `ayder docs memory`.
          # Raise the request to what ayder_memory_used_bytes shows, or Kubernetes may evict the pod from a full machine.
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            limits: { memory: 4.5Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            # For `ayder import TOPIC -` and `ayder prove`. The node itself writes only to /data.
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
