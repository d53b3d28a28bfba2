# A second kube-scheduler, for pods with `schedulerName: longhaul`, that asks longhaul which node is near to a pod's group.
apiVersion: v1
kind: Namespace
metadata:
  name: longhaul-scheduler
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.9.0-dev"
    pod-security.kubernetes.io/enforce: restricted
---
# Some clusters have such pods only where a quota allows them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: longhaul-critical
  namespace: longhaul-scheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  hard: {pods: 1G}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [system-cluster-critical]}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: longhaul-scheduler
  namespace: longhaul-scheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-scheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-scheduler
subjects:
  - kind: ServiceAccount
    name: longhaul-scheduler
    namespace: longhaul-scheduler
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-scheduler-volumes
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:volume-scheduler
subjects:
  - kind: ServiceAccount
    name: longhaul-scheduler
    namespace: longhaul-scheduler
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: longhaul-scheduler
  namespace: kube-system
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: extension-apiserver-authentication-reader
subjects:
  - kind: ServiceAccount
    name: longhaul-scheduler
    namespace: longhaul-scheduler
---
# The matrix, in the namespace of the set `measure`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-scheduler-matrix
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [longhaul-matrix]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-scheduler-matrix
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-scheduler-matrix
subjects:
  - kind: ServiceAccount
    name: longhaul-scheduler
    namespace: longhaul-scheduler
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: longhaul-scheduler
  namespace: longhaul-scheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
data:
  scheduler.yaml: |
    apiVersion: kubescheduler.config.k8s.io/v1
    kind: KubeSchedulerConfiguration
    leaderElection: {leaderElect: false}
    # Otherwise only a part of a large cluster is looked at.
    percentageOfNodesToScore: 100
    profiles:
      - schedulerName: longhaul
    extenders:
      - urlPrefix: http://127.0.0.1:9099
        filterVerb: filter
        prioritizeVerb: prioritize
        weight: 5
        nodeCacheCapable: true
        # Pods are scheduled without longhaul while it does not answer.
        ignorable: true
        httpTimeout: 200ms
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: longhaul-scheduler
  namespace: longhaul-scheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: longhaul-scheduler
  template:
    metadata:
      annotations:
        # Of the ConfigMap: another configuration starts the scheduler again.
        longhaul.dev/configuration: "eaeff872f0d316f8"
      labels:
        app.kubernetes.io/name: longhaul-scheduler
        app.kubernetes.io/part-of: longhaul
        app.kubernetes.io/version: "0.9.0-dev"
    spec:
      serviceAccountName: longhaul-scheduler
      nodeSelector: {kubernetes.io/os: linux}
      priorityClassName: system-cluster-critical
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: scheduler
          image: registry.k8s.io/kube-scheduler:v1.34.0
          imagePullPolicy: IfNotPresent
          command: [kube-scheduler, --config=/etc/scheduler/scheduler.yaml]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/scheduler}
          readinessProbe:
            httpGet: {path: /healthz, port: 10259, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: 10259, scheme: HTTPS}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 10m, memory: 64Mi}
        - name: extender
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          args: [scheduler, --mode=score, --policy=argmax, --health=9092]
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
            limits: {memory: 256Mi}
      volumes:
        - name: configuration
          configMap: {name: longhaul-scheduler}
