apiVersion: v2
name: ayder
description: A durable event log with HTTP and Kafka's protocol, as one node or three
version: 0.11.0
appVersion: 0.11.0
# Pods have a label with their index from this version on.
kubeVersion: ">=1.28.0-0"
