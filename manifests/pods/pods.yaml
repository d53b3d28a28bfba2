# One pod per node. Its agent enters the network namespaces of the node's pods and delays their packets, for `longhaul … --pods`.
apiVersion: v1
kind: Namespace
metadata:
  name: longhaul-pods
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.9.0-dev"
    # For /run/netns of the node, and SYS_ADMIN.
    pod-security.kubernetes.io/enforce: privileged
---
# Some clusters have such pods only where a quota allows them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: longhaul-critical
  namespace: longhaul-pods
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  hard: {pods: 1G}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [system-node-critical]}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: longhaul-pods
  namespace: longhaul-pods
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-pods
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [longhaul.dev]
    resources: [poddelays]
    verbs: [get, list, watch]
  - apiGroups: [longhaul.dev]
    resources: [poddelays/status]
    verbs: [patch]
  # The addresses and regions of pods, the namespaces that allow delays, and the cluster IPs that lead to pods.
  - apiGroups: [""]
    resources: [pods, nodes, namespaces, services]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-pods
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-pods
subjects:
  - kind: ServiceAccount
    name: longhaul-pods
    namespace: longhaul-pods
---
# For people who may delay pods. Bind both roles to them: this one with a ClusterRoleBinding or, for the pods of a namespace, a
# RoleBinding; the next one with a RoleBinding in this namespace, as it lets them run commands in the agents' pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-pod-experimenter
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [longhaul.dev]
    resources: [poddelays]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [""]
    resources: [nodes, pods, services]
    verbs: [get, list]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: longhaul-pod-experimenter
  namespace: longhaul-pods
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods/exec]
    # Over WebSocket it is a GET.
    verbs: [create, get]
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: longhaul-pods
  namespace: longhaul-pods
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: longhaul-pods
  # No upgrade in the middle of an experiment.
  updateStrategy:
    type: OnDelete
  template:
    metadata:
      labels:
        app.kubernetes.io/name: longhaul-pods
        app.kubernetes.io/part-of: longhaul
        app.kubernetes.io/version: "0.9.0-dev"
        longhaul.dev/protocol: "14"
    spec:
      serviceAccountName: longhaul-pods
      nodeSelector: {kubernetes.io/os: linux}
      # Selected pods may run on any node, and one without an agent would halve their round trips.
      tolerations:
        - operator: Exists
      # An eviction would end an experiment.
      priorityClassName: system-node-critical
      # The first process of the pod collects those that agents leave, and the guard sees which of them live.
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 30
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: agent
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          args: [pods, --node=$(NODE_NAME)]
          env:
            - {name: RUST_LOG, value: info}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              # SYS_ADMIN enters network namespaces. The others do there what they do for the set `testbed`.
              add: [SYS_ADMIN, NET_ADMIN, NET_RAW, BPF, KILL, SYS_NICE]
          volumeMounts:
            # Those of pods that start later show up too.
            - {name: namespaces, mountPath: /run/netns, readOnly: true, mountPropagation: HostToContainer}
          # Commands are run in this container. Once, as no probe is to disturb an experiment, nor to end it.
          startupProbe:
            exec: {command: [longhaul-agent, --version]}
            periodSeconds: 1
            timeoutSeconds: 10
            failureThreshold: 60
          resources:
            # The weight of the delay line where the kernel refuses real time. A CPU limit would stall packets.
            requests: {cpu: 100m, memory: 32Mi}
            # For each pod the processes of its agent, and the packets that its delay line holds.
            limits: {memory: 2Gi}
        # Removes the delays when all processes of the agent's container have been killed at once.
        - name: guard
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          command: [longhaul-agent, guard, --pods]
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [SYS_ADMIN, NET_ADMIN, BPF]
          volumeMounts:
            - {name: namespaces, mountPath: /run/netns, readOnly: true, mountPropagation: HostToContainer}
          resources:
            requests: {cpu: 1m, memory: 8Mi}
            limits: {memory: 32Mi}
      volumes:
        # Where containerd and CRI-O keep the network namespaces of pods.
        - {name: namespaces, hostPath: {path: /run/netns, type: DirectoryOrCreate}}
