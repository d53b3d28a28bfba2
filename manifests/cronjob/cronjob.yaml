# Applies the matrix of the ConfigMap `matrix` to the nodes on a schedule.
apiVersion: v1
kind: Namespace
metadata:
  name: longhaul-cronjob
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.9.0-dev"
    pod-security.kubernetes.io/enforce: restricted
  # The namespace may hold data, so no tool deletes it on its own.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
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
              image: longhaul:0.9.0-dev
              imagePullPolicy: IfNotPresent
              args: ["refresh-job","--for=1h"]
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - {name: matrix, mountPath: /matrix}
                - {name: generated, mountPath: /generated}
              # No limit on memory, as the objects grow with the square of the number of nodes.
              resources:
                requests: {cpu: 10m, memory: 32Mi}
          volumes:
            - {name: matrix, configMap: {name: matrix, optional: true}}
            - {name: generated, emptyDir: {}}
