# Appends a measurement of the nodes' delays to a volume after each refresh.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: longhaul-recorder
  namespace: longhaul-cronjob
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev", app.kubernetes.io/component: recording}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-recorder
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev", app.kubernetes.io/component: recording}
rules:
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [list]
  # An annotation asks the node's agent for a measurement.
  - apiGroups: [longhaul.dev]
    resources: [nodedelays]
    verbs: [list, patch]
  - apiGroups: [batch]
    resources: [cronjobs]
    resourceNames: [longhaul-cronjob]
    verbs: [get]
  # It makes its volume outlast the claim.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: [recording]
    verbs: [get]
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-recorder
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev", app.kubernetes.io/component: recording}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-recorder
subjects:
  - kind: ServiceAccount
    name: longhaul-recorder
    namespace: longhaul-cronjob
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: recording
  namespace: longhaul-cronjob
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev", app.kubernetes.io/component: recording}
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 5Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: longhaul-recorder
  namespace: longhaul-cronjob
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev", app.kubernetes.io/component: recording}
spec:
  schedule: "*/5 * * * *"
  # With `Forbid`, a pod on a dead node would hold up all later runs.
  concurrencyPolicy: Replace
  # Without a deadline, the controller gives up after a hundred missed runs.
  startingDeadlineSeconds: 600
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          labels:
            app.kubernetes.io/name: longhaul-recorder
            app.kubernetes.io/part-of: longhaul
            app.kubernetes.io/version: "0.9.0-dev"
        spec:
          serviceAccountName: longhaul-recorder
          nodeSelector: {kubernetes.io/os: linux}
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            fsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: record
              image: longhaul:0.9.0-dev
              imagePullPolicy: IfNotPresent
              args: [record-job, /recording/cluster.csv]
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - {name: recording, mountPath: /recording}
              # No limit on memory, as the objects grow with the square of the number of nodes.
              resources:
                requests: {cpu: 10m, memory: 32Mi}
          volumes:
            - {name: recording, persistentVolumeClaim: {claimName: recording}}
---
# Scale it to 1 to copy the recording. While its pod runs, it ties the volume to its node.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: recording
  namespace: longhaul-cronjob
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev", app.kubernetes.io/component: recording}
spec:
  replicas: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: longhaul-recording
  template:
    metadata:
      labels:
        app.kubernetes.io/name: longhaul-recording
        app.kubernetes.io/part-of: longhaul
        app.kubernetes.io/version: "0.9.0-dev"
    spec:
      automountServiceAccountToken: false
      nodeSelector: {kubernetes.io/os: linux}
      terminationGracePeriodSeconds: 1
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: shell
          image: longhaul:0.9.0-dev
          imagePullPolicy: IfNotPresent
          args: [idle]
          env:
            # The image's `cat` is kept out of /bin, which other images copy.
            - {name: PATH, value: "/bin:/usr/bin:/libexec"}
          workingDir: /recording
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: recording, mountPath: /recording}
          resources:
            requests: {cpu: 1m, memory: 8Mi}
      volumes:
        - {name: recording, persistentVolumeClaim: {claimName: recording}}
