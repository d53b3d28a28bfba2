# One pod per node. Its agent delays the node's packets as the node's NodeDelays object says, and serves `longhaul … --kube`.
apiVersion: v1
kind: Namespace
metadata:
  name: longhaul-testbed
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.9.0-dev"
    # For the host's network.
    pod-security.kubernetes.io/enforce: privileged
---
# Some clusters have such pods only where a quota allows them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: longhaul-critical
  namespace: longhaul-testbed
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
  name: longhaul-testbed
  namespace: longhaul-testbed
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-testbed
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [longhaul.dev]
    resources: [nodedelays]
    verbs: [get, list, watch]
  - apiGroups: [longhaul.dev]
    resources: [nodedelays/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-testbed
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-testbed
subjects:
  - kind: ServiceAccount
    name: longhaul-testbed
    namespace: longhaul-testbed
---
# For people who may delay packets between nodes. Bind both roles to them: this one with a ClusterRoleBinding, the next one with a
# RoleBinding in this namespace, as it lets them run commands in pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-experimenter
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [longhaul.dev]
    resources: [nodedelays]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [""]
    resources: [nodes, pods, endpoints, services]
    verbs: [get, list]
  # Target ports of the Services, for `set --only`.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  # Networks of the nodes' pods, with Calico.
  - apiGroups: [crd.projectcalico.org, projectcalico.org]
    resources: [blockaffinities]
    verbs: [get, list]
  # `panic` suspends the job of the set `cronjob`, which also keeps the nodes' rows there.
  - apiGroups: [batch]
    resources: [cronjobs]
    resourceNames: [longhaul-cronjob]
    verbs: [get, list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: longhaul-experimenter
  namespace: longhaul-testbed
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [""]
    resources: [pods/exec]
    # Over WebSocket it is a GET.
    verbs: [create, get]
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [get, list]
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: longhaul-testbed
  namespace: longhaul-testbed
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: longhaul-testbed
  # No upgrade in the middle of an experiment.
  updateStrategy:
    type: OnDelete
  template:
    metadata:
      labels:
        app.kubernetes.io/name: longhaul-testbed
        app.kubernetes.io/part-of: longhaul
        app.kubernetes.io/version: "0.9.0-dev"
        longhaul.dev/protocol: "14"
    spec:
      serviceAccountName: longhaul-testbed
      nodeSelector: {kubernetes.io/os: linux}
      # An eviction would end an experiment.
      priorityClassName: system-node-critical
      hostNetwork: true
      # The first process of the pod collects those that agents leave, and the guard sees which of them live.
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 30
      securityContext:
        # An agent tries the kernel in a network namespace of its own, which the runtime's profile forbids.
        seccompProfile: {type: Unconfined}
      containers:
        - name: agent
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          args: [delays, --node=$(NODE_NAME)]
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
              # SYS_NICE lets the delay line run before busy pods.
              add: [NET_ADMIN, NET_RAW, BPF, KILL, SYS_NICE]
          volumeMounts:
            # Files of the programs of a plan.
            - {name: files, mountPath: /tmp}
          # Commands are run in this container. Once, as no probe is to disturb an experiment, nor to end it.
          startupProbe:
            exec: {command: [longhaul-agent, --version]}
            periodSeconds: 1
            timeoutSeconds: 10
            failureThreshold: 60
          resources:
            # The weight of the delay line where the kernel refuses real time. A CPU limit would stall packets.
            requests: {cpu: 100m, memory: 16Mi}
            # The user-space delay line holds up to 256 MiB of packets.
            limits: {memory: 512Mi}
        # Removes the delays when all processes of the agent's container have been killed at once.
        - name: guard
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          command: [longhaul-agent, guard]
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN, BPF]
          resources:
            requests: {cpu: 1m, memory: 8Mi}
            limits: {memory: 32Mi}
      volumes:
        - {name: files, emptyDir: {}}
