# One pod per node. Its agent reads the counters of the TCP sockets of the node's pods, for `longhaul traffic --kube`.
apiVersion: v1
kind: Namespace
metadata:
  name: longhaul-traffic
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.9.0-dev"
    # For /run/netns of the node, and SYS_ADMIN.
    pod-security.kubernetes.io/enforce: privileged
---
# For people who may run `longhaul traffic` and `longhaul place`. Bind both roles to them: this one with a ClusterRoleBinding,
# the next one with a RoleBinding in this namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-observer
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [list]
  - apiGroups: [metrics.k8s.io]
    resources: [pods]
    verbs: [list]
  - apiGroups: [longhaul.dev]
    resources: [nodelatencies, nodedelays, poddelays]
    verbs: [list]
  - apiGroups: [""]
    resources: [services, persistentvolumeclaims]
    verbs: [list]
  - apiGroups: [apps]
    resources: [deployments, replicasets]
    verbs: [get, list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: longhaul-observer
  namespace: longhaul-traffic
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [""]
    resources: [pods/proxy]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: longhaul-rescheduler-observer
  namespace: longhaul-traffic
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: longhaul-observer
subjects:
  - kind: ServiceAccount
    name: longhaul-rescheduler
    namespace: longhaul-rescheduler
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: longhaul-traffic
  namespace: longhaul-traffic
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: longhaul-traffic
  template:
    metadata:
      labels:
        app.kubernetes.io/name: longhaul-traffic
        app.kubernetes.io/part-of: longhaul
        app.kubernetes.io/version: "0.9.0-dev"
    spec:
      automountServiceAccountToken: false
      nodeSelector: {kubernetes.io/os: linux}
      tolerations:
        - operator: Exists
      terminationGracePeriodSeconds: 1
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: agent
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          args: [traffic]
          env:
            - {name: RUST_LOG, value: info}
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              # SYS_ADMIN enters network namespaces. NET_ADMIN enlarges the buffer for events of closed sockets.
              add: [SYS_ADMIN, NET_ADMIN]
          volumeMounts:
            - {name: namespaces, mountPath: /run/netns, readOnly: true, mountPropagation: HostToContainer}
          readinessProbe:
            httpGet: {path: /readyz, port: 9104}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 256Mi}
      volumes:
        # Where containerd and CRI-O keep the network namespaces of pods.
        - {name: namespaces, hostPath: {path: /run/netns, type: DirectoryOrCreate}}
