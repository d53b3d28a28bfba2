# Has refresh write costs between regions and between zones for the network-aware plug-ins of scheduler-plugins, whose kind
# NetworkTopology must be installed.
apiVersion: v1
kind: ConfigMap
metadata:
  name: longhaul-network-topology
  namespace: default
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
data:
  # The object.
  namespace: default
  name: longhaul
  # Costs of a millisecond. The plug-ins take more than 99 for worse than an unknown path.
  scale: "1"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-network-topology
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [networktopology.diktyo.x-k8s.io]
    resources: [networktopologies]
    verbs: [get, create, patch]
  # The object belongs to this role and goes with it.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    resourceNames: [longhaul-network-topology]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-network-topology
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-network-topology
subjects:
  - kind: ServiceAccount
    name: longhaul-refresh
    namespace: longhaul
