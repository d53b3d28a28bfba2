apiVersion: v1
kind: Namespace
metadata:
  name: longhaul
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.9.0-dev"
    pod-security.kubernetes.io/enforce: restricted
