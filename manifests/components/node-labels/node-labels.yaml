# Has refresh label each node with its group of nodes that are within 2 ms of each other: longhaul.dev/latency-group.
apiVersion: v1
kind: ConfigMap
metadata:
  name: longhaul-node-labels
  namespace: default
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
