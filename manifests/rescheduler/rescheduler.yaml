# Carries out PodMove and Rescheduler objects. It may change pods only in the namespaces that it is installed for.
apiVersion: v1
kind: Namespace
metadata:
  name: longhaul-rescheduler
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.9.0-dev"
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: longhaul-rescheduler
  namespace: longhaul-rescheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-rescheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [list, watch]
  # To tell the Services of other namespaces from servers outside the cluster.
  - apiGroups: [""]
    resources: [services]
    verbs: [list]
  - apiGroups: [metrics.k8s.io]
    resources: [pods]
    verbs: [list]
  - apiGroups: [longhaul.dev]
    resources: [nodelatencies, nodedelays, poddelays]
    verbs: [list]
  # It enters the certificate that it makes at each start.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [longhaul-rescheduler]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-rescheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-rescheduler
subjects:
  - kind: ServiceAccount
    name: longhaul-rescheduler
    namespace: longhaul-rescheduler
---
# Bound in each managed namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-rescheduler-namespace
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [""]
    resources: [services, persistentvolumeclaims]
    verbs: [list]
  # Headers and certificates for probes.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [longhaul-probe]
    verbs: [get]
  - apiGroups: [apps]
    resources: [deployments, replicasets]
    verbs: [get, list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  # OwnerReferencesPermissionEnforcement requires `delete` for a change of a pod's owners.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, patch, delete]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  - apiGroups: [longhaul.dev]
    resources: [podmoves]
    verbs: [get, list, watch, create, delete]
  - apiGroups: [longhaul.dev]
    resources: [reschedulers]
    verbs: [get, list, watch]
  - apiGroups: [longhaul.dev]
    resources: [podmoves/status, reschedulers/status]
    verbs: [patch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
---
# For people who may move the pods of a namespace. Bind it there with a RoleBinding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-mover
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [longhaul.dev]
    resources: [podmoves, reschedulers]
    verbs: [get, list, watch, create, update, patch, delete]
  # For `longhaul move --probe`.
  - apiGroups: [""]
    resources: [services/proxy]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: longhaul-rescheduler-lease
  namespace: longhaul-rescheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    # It creates its Lease, because Argo CD does not. RBAC cannot limit this verb to a name.
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [longhaul-rescheduler]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: longhaul-rescheduler-lease
  namespace: longhaul-rescheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: longhaul-rescheduler-lease
subjects:
  - kind: ServiceAccount
    name: longhaul-rescheduler
    namespace: longhaul-rescheduler
---
apiVersion: v1
kind: Service
metadata:
  name: longhaul-rescheduler
  namespace: longhaul-rescheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
  annotations:
    prometheus.io/scrape: "true"
    prometheus.io/port: "9100"
spec:
  selector:
    app.kubernetes.io/name: longhaul-rescheduler
  ports:
    - {name: webhook, port: 443, targetPort: 9443}
    - {name: metrics, port: 9100}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: longhaul-rescheduler
  namespace: longhaul-rescheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  # Only the holder of the Lease knows where pods are to go, so it must be the only endpoint of the webhook.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: longhaul-rescheduler
  template:
    metadata:
      labels:
        app.kubernetes.io/name: longhaul-rescheduler
        app.kubernetes.io/part-of: longhaul
        app.kubernetes.io/version: "0.9.0-dev"
    spec:
      serviceAccountName: longhaul-rescheduler
      nodeSelector: {kubernetes.io/os: linux}
      terminationGracePeriodSeconds: 5
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: rescheduler
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          args: [rescheduler, "--namespaces=default", --health=9092]
          env:
            - {name: RUST_LOG, value: info}
            # Without these, glibc keeps the freed memory of large lists, once for each thread.
            - {name: MALLOC_ARENA_MAX, value: "1"}
            - {name: MALLOC_MMAP_THRESHOLD_, value: "131072"}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          readinessProbe:
            httpGet: {path: /readyz, port: 9092}
            periodSeconds: 2
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /livez, port: 9092}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            # It lists all pods of the cluster.
            limits: {memory: 1Gi}
---
# Fails open: pods are created as usual while the rescheduler is away. Plans run their trials in longhaul-trial.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: longhaul-rescheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
webhooks:
  - name: pods.longhaul.dev
    admissionReviewVersions: [v1]
    failurePolicy: Ignore
    timeoutSeconds: 2
    sideEffects: None
    clientConfig:
      service:
        name: longhaul-rescheduler
        namespace: longhaul-rescheduler
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: In, values: [longhaul-trial, "default"]}
    objectSelector:
      matchExpressions:
        - {key: pod-template-hash, operator: Exists}
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  # A dry run shows that the webhook is reachable before a move changes anything.
  - name: podmoves.longhaul.dev
    admissionReviewVersions: [v1]
    failurePolicy: Ignore
    timeoutSeconds: 2
    sideEffects: None
    clientConfig:
      service:
        name: longhaul-rescheduler
        namespace: longhaul-rescheduler
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: In, values: [longhaul-trial, "default"]}
    rules:
      - {apiGroups: [longhaul.dev], apiVersions: [v1alpha1], resources: [podmoves/status], operations: [UPDATE]}
