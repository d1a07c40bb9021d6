# One node, or three on one machine to see a cluster at work. Their ports are published on 127.0.0.1 only.
#   docker compose up -d --build                            one node, on port 1109, and 9092 for Kafka clients
#   docker compose up -d --build node1 node2 node3          a cluster, on ports 1111 to 1113, and 9093 to 9095
#   docker compose --profile cluster down                   ends all of them; their data stays in volumes
# Kafka clients in other containers of the project use port 19092 of a service: ayder:19092, or node1:19092.
# The token is `dev`. AYDER_TOKENS=... sets tokens of your own, with the same syntax as RF_BEARER_TOKENS.
# For three machines: docs/operating/cluster.md. Three nodes on one disk survive the crash of a process, not of the disk.

# No `image` here: services that are built at the same time under one name can fail with "image already exists".
x-node: &node
  build: .
  volumes: [data:/data]
  # A stop finishes requests in flight and closes the log.
  stop_grace_period: 30s
  restart: unless-stopped
  read_only: true
  # For `ayder import TOPIC -` and `ayder prove`. The node itself writes only to /data.
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-tokens: &tokens
  RF_BEARER_TOKENS: ${AYDER_TOKENS:-}
  # Without tokens of its own a node listens on a network only when it is told to. The ports below are for this machine.
  RF_HTTP_INSECURE: "1"
  # Kafka clients on this machine are told RF_KAFKA_ADVERTISE. Those in containers use the listener `inside`.
  RF_KAFKA_ADDR: "9092"
  RF_DOCS_URL: /docs

x-cluster: &cluster
  <<: *tokens
  RF_HA_ENABLED: "1"
  # Each node accepts writes and sends them to the leader. A redirect would name an address that exists only inside of Docker.
  RF_HA_WRITES: forward
  RF_HA_NODES: node1:node1:7000:100,node2:node2:7000:90,node3:node3:7000:80
  # With AYDER_TOKENS nodes prove themselves to each other by a secret that follows from the tokens. Without, nothing proves
  # who a peer is: port 7000 is not published, so only containers of this project reach it.
  RF_HA_INSECURE: "1"
  # Each node advertises its host in RF_HA_NODES.
  RF_LISTENERS: '{"inside": {"addr": "19092"}}'

services:
  ayder:
    <<: *node
    image: ayder
    ports: ["127.0.0.1:1109:1109", "127.0.0.1:9092:9092"]
    environment:
      <<: *tokens
      RF_KAFKA_ADVERTISE: 127.0.0.1:9092
      RF_LISTENERS: '{"inside": {"addr": "19092", "advertise": "ayder"}}'

  node1:
    <<: *node
    profiles: [cluster]
    ports: ["127.0.0.1:1111:1109", "127.0.0.1:9093:9092"]
    volumes: [node1:/data]
    environment:
      <<: *cluster
      RF_HA_NODE_ID: node1
      RF_KAFKA_ADVERTISE: 127.0.0.1:9093
      RF_HA_BOOTSTRAP_LEADER: "1"

  node2:
    <<: *node
    profiles: [cluster]
    ports: ["127.0.0.1:1112:1109", "127.0.0.1:9094:9092"]
    volumes: [node2:/data]
    environment:
      <<: *cluster
      RF_HA_NODE_ID: node2
      RF_KAFKA_ADVERTISE: 127.0.0.1:9094

  node3:
    <<: *node
    profiles: [cluster]
    ports: ["127.0.0.1:1113:1109", "127.0.0.1:9095:9092"]
    volumes: [node3:/data]
    environment:
      <<: *cluster
      RF_HA_NODE_ID: node3
      RF_KAFKA_ADVERTISE: 127.0.0.1:9095

volumes:
  data:
  node1:
  node2:
  node3:
