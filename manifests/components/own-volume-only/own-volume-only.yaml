# Keeps the recorder from changing other volumes than its own. For Kubernetes 1.30 and later.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: longhaul-recorder
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev", app.kubernetes.io/component: recording}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [persistentvolumes]
  matchConditions:
    # In any namespace, since Helm and kustomize can move the set.
    - name: is-recorder
      expression: request.userInfo.username.matches("^system:serviceaccount:[^:]+:longhaul-recorder$")
  validations:
    - expression: >-
        has(oldObject.spec.claimRef) && oldObject.spec.claimRef.name == "recording" &&
        oldObject.spec.claimRef.namespace == request.userInfo.username.split(":")[2] &&
        has(object.spec.claimRef) && object.spec.claimRef == oldObject.spec.claimRef &&
        object.spec.persistentVolumeReclaimPolicy == "Retain"
      message: the recorder may only retain the volume of its own claim
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: longhaul-recorder
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev", app.kubernetes.io/component: recording}
spec:
  policyName: longhaul-recorder
  validationActions: [Deny]
