apiVersion: v1
kind: Namespace
metadata:
  name: longhaul
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.8.0"
    pod-security.kubernetes.io/enforce: restricted
