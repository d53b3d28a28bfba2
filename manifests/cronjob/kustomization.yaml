# As `longhaul manifests cronjob`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - cronjob.yaml
  - recording.yaml
components:
  - ../components/own-volume-only
