# A balancing proxy on each node. Services take part by the label longhaul.dev/qos: "true".
apiVersion: v1
kind: Namespace
metadata:
  name: longhaul-proxy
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
  namespace: longhaul-proxy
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
  name: longhaul-proxy
  namespace: longhaul-proxy
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-proxy
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
  # Mistakes in the labels of services.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-proxy
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-proxy
subjects:
  - kind: ServiceAccount
    name: longhaul-proxy
    namespace: longhaul-proxy
---
# Leads each pod to the proxy of its own node.
apiVersion: v1
kind: Service
metadata:
  name: longhaul-proxy
  namespace: longhaul-proxy
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.9.0-dev"
    # By its addresses the proxies find each other, to measure how far the nodes are.
    longhaul.dev/qos: proxies
spec:
  internalTrafficPolicy: Local # since 1.22
  selector:
    app.kubernetes.io/name: longhaul-proxy
  ports:
    - {name: http, port: 80, targetPort: 8080}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: longhaul-proxy
  namespace: longhaul-proxy
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: longhaul-proxy
  updateStrategy:
    rollingUpdate:
      # The new proxy of a node answers before the old one ends.
      maxSurge: 10% # since 1.22
      maxUnavailable: 0 # since 1.22
  template:
    metadata:
      labels:
        app.kubernetes.io/name: longhaul-proxy
        app.kubernetes.io/part-of: longhaul
        app.kubernetes.io/version: "0.9.0-dev"
    spec:
      serviceAccountName: longhaul-proxy
      nodeSelector: {kubernetes.io/os: linux}
      priorityClassName: system-node-critical
      # 5 s until all nodes know, and 10 s for the requests under way.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: proxy
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          args: [proxy, --folder=/files, --health=9092]
          env:
            - {name: RUST_LOG, value: info}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: files, mountPath: /files}
          readinessProbe:
            httpGet: {path: /readyz, port: 9092}
            periodSeconds: 2
            timeoutSeconds: 5
          # Late: a busy node is no reason to start again.
          livenessProbe:
            httpGet: {path: /livez, port: 9092}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 256Mi}
      volumes:
        - {name: files, emptyDir: {}}
