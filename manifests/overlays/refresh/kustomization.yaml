# The manifest sets `testbed` and `cronjob`, for Kubernetes 1.30 and later.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../testbed
  - ../../cronjob
