# The agents: one per node, without privileges.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: longhaul-agent
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-agent
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [longhaul.dev]
    resources: [nodelatencies]
    verbs: [get, list, watch]
  - apiGroups: [longhaul.dev]
    resources: [nodelatencies/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-agent
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-agent
subjects:
  - kind: ServiceAccount
    name: longhaul-agent
    namespace: longhaul
---
# Lets an agent tell lost probes from the restart of a peer.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: longhaul-agent
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: longhaul-agent
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: longhaul-agent
subjects:
  - kind: ServiceAccount
    name: longhaul-agent
    namespace: longhaul
---
# Lists the agents' addresses and nodes.
apiVersion: v1
kind: Service
metadata:
  name: longhaul-agent
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: longhaul-agent
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: longhaul-agent
  namespace: longhaul
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: longhaul-agent
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 10%
  template:
    metadata:
      labels:
        app.kubernetes.io/name: longhaul-agent
        app.kubernetes.io/part-of: longhaul
        app.kubernetes.io/version: "0.9.0-dev"
    spec:
      serviceAccountName: longhaul-agent
      nodeSelector: {kubernetes.io/os: linux}
      terminationGracePeriodSeconds: 1
      tolerations:
        - {operator: Exists, effect: NoSchedule}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
        sysctls:
          # Lets the agent ping without a capability.
          - {name: net.ipv4.ping_group_range, value: "0 2147483647"}
      containers:
        - name: agent
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          args: [agent, --node=$(NODE_NAME), --health=9092]
          env:
            - {name: RUST_LOG, value: info}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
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
          # No limit on processor time: throttled probes would look like latency.
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 64Mi}
