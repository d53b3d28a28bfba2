apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: longhaul-rescheduler
  namespace: default
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-rescheduler-namespace
subjects:
  - kind: ServiceAccount
    name: longhaul-rescheduler
    namespace: longhaul-rescheduler
