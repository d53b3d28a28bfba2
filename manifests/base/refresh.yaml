# Tells the agents their peers, and publishes the matrix.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: longhaul-refresh
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: longhaul-refresh
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [longhaul-matrix]
    verbs: [get, patch]
  - apiGroups: [""]
    resources: [services]
    resourceNames: [longhaul-metrics]
    verbs: [patch]
  - apiGroups: [""]
    resources: [services]
    verbs: [create]
  - apiGroups: [""]
    resources: [services]
    resourceNames: [longhaul-proxy]
    verbs: [delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: longhaul-refresh
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: longhaul-refresh
subjects:
  - kind: ServiceAccount
    name: longhaul-refresh
    namespace: longhaul
---
# Filled by refresh.
apiVersion: v1
kind: ConfigMap
metadata:
  name: longhaul-matrix
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
---
# Has metrics while the set `metrics` is installed.
apiVersion: v1
kind: Service
metadata:
  name: longhaul-metrics
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
  annotations:
    prometheus.io/port: "9100"
spec:
  selector:
    app.kubernetes.io/name: longhaul-refresh
  ports:
    - {name: metrics, port: 9100}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: longhaul-refresh
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: longhaul-refresh
  template:
    metadata:
      labels:
        app.kubernetes.io/name: longhaul-refresh
        app.kubernetes.io/part-of: longhaul
        app.kubernetes.io/version: "0.9.0-dev"
    spec:
      serviceAccountName: longhaul-refresh
      nodeSelector: {kubernetes.io/os: linux}
      terminationGracePeriodSeconds: 1
      # Leaves a failed node after 30 s instead of five minutes.
      tolerations:
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: refresh
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          args: [refresh, --health=9092]
          env:
            - {name: RUST_LOG, value: info}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          readinessProbe:
            httpGet: {path: /readyz, port: 9092}
            periodSeconds: 5
            timeoutSeconds: 5
          # Late: a busy node is no reason to start again.
          livenessProbe:
            httpGet: {path: /livez, port: 9092}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 128Mi}
---
# Last, so that refresh can still remove the labels of nodes when it is removed itself.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-refresh
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [longhaul.dev]
    resources: [nodelatencies]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [""]
    resources: [nodes]
    # Patch: the label of node-labels, which goes when that is removed.
    verbs: [get, list, patch]
  # The additions, whose ConfigMaps are in namespace default.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [longhaul-metrics, longhaul-network-topology, longhaul-node-labels]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [longhaul]
    verbs: [get, list, watch]
  # The proxies, which have a second name in this namespace.
  - apiGroups: [""]
    resources: [services]
    resourceNames: [longhaul-proxy]
    verbs: [get]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-refresh
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-refresh
subjects:
  - kind: ServiceAccount
    name: longhaul-refresh
    namespace: longhaul
