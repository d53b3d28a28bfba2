# As `longhaul manifests rescheduler`, for the namespace `default`.
# On Kubernetes 1.30 and later, add the component `own-webhook-only`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - podmoves.yaml
  - reschedulers.yaml
  - rescheduler.yaml
  - namespace.yaml
