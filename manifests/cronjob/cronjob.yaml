# Applies the matrix of the ConfigMap `matrix` to the nodes on a schedule, and records a measurement.
apiVersion: v1
kind: Namespace
metadata:
  name: longhaul-cronjob
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.9.0-dev"
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: longhaul-cronjob
  namespace: longhaul-cronjob
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-cronjob
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-experimenter
subjects:
  - kind: ServiceAccount
    name: longhaul-cronjob
    namespace: longhaul-cronjob
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: longhaul-cronjob
  namespace: longhaul-testbed
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: longhaul-experimenter
subjects:
  - kind: ServiceAccount
    name: longhaul-cronjob
    namespace: longhaul-cronjob
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: recording
  namespace: longhaul-cronjob
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 5Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: longhaul-cronjob
  namespace: longhaul-cronjob
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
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
            app.kubernetes.io/name: longhaul-cronjob
            app.kubernetes.io/part-of: longhaul
            app.kubernetes.io/version: "0.9.0-dev"
        spec:
          serviceAccountName: longhaul-cronjob
          nodeSelector: {kubernetes.io/os: linux}
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            fsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: refresh
              image: longhaul-cronjob:0.9.0-dev
              imagePullPolicy: IfNotPresent
              command:
                - sh
                - -c
                - |
                  fail() { echo "error: $1" >&2; exit 2; }
                  (
                    cd /matrix
                    if [ -e generate.sh ] && [ -e matrix.csv ]; then
                      fail "the ConfigMap has both generate.sh and matrix.csv; rename one"
                    elif [ -e generate.sh ]; then
                      sh -e generate.sh > /tmp/matrix.csv || fail "generate.sh failed"
                      cd /tmp
                    elif [ ! -e matrix.csv ]; then
                      fail "the ConfigMap needs the key matrix.csv or generate.sh"
                    fi
                    longhaul apply --kube --refresh matrix.csv "$@"
                  )
                  code=$?
                  longhaul watch --kube --rounds 1 --append /recording/cluster.csv || exit
                  [ $code = 0 ] || echo "FAIL: not all nodes have got the new matrix; see above" >&2
                  exit $code
                - sh
              # Options of `longhaul apply`.
              args: ["--for=1h"]
              env:
                # Each run starts without a memory, so its log names every node that it cannot serve.
                - {name: HOME, value: /tmp}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - {name: matrix, mountPath: /matrix}
                - {name: recording, mountPath: /recording}
                - {name: tmp, mountPath: /tmp}
              # No limit on memory, as each node needs a process of kubectl.
              resources:
                requests: {cpu: 100m, memory: 128Mi}
          volumes:
            - {name: matrix, configMap: {name: matrix}}
            - {name: recording, persistentVolumeClaim: {claimName: recording}}
            - {name: tmp, emptyDir: {}}
---
# Scale it to 1 to copy or delete the recording. While its pod runs, it ties the volume to its node.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: recording
  namespace: longhaul-cronjob
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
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
          image: longhaul-cronjob:0.9.0-dev
          imagePullPolicy: IfNotPresent
          command: [sleep, "2147483647"]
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
