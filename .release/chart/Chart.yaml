apiVersion: v2
name: hourmark
description: A Hourmark cluster, with a separate machine and volume for each node
version: 0.0.0
appVersion: 0.0.0
kubeVersion: ">=1.30.0-0"
