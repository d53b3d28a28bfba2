# Keeps the rescheduler from widening or redirecting its webhook. For Kubernetes 1.30 and later.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: longhaul-rescheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [mutatingwebhookconfigurations]
        resourceNames: [longhaul-rescheduler]
  matchConditions:
    # In any namespace, since Helm and kustomize can move the set.
    - name: is-rescheduler
      expression: request.userInfo.username.matches("^system:serviceaccount:[^:]+:longhaul-rescheduler$")
  variables:
    # The fields that must stay, before and after the update.
    - name: webhooks
      expression: >-
        [oldObject, object].map(o, o.?webhooks.orValue([]).map(w, dyn(w)).map(w, [
        w.?name, w.?rules, w.?namespaceSelector, w.?objectSelector, w.?matchConditions,
        w.?matchPolicy, w.?failurePolicy, w.?reinvocationPolicy, w.?sideEffects, w.?timeoutSeconds,
        w.?admissionReviewVersions, w.clientConfig.?service, w.clientConfig.?url]))
    - name: metadata
      expression: >-
        [oldObject, object].map(o, dyn(o.metadata)).map(m,
        [m.?labels, m.?annotations, m.?finalizers, m.?ownerReferences])
  validations:
    - expression: variables.webhooks[0] == variables.webhooks[1] && variables.metadata[0] == variables.metadata[1]
      message: the rescheduler may change only the caBundle of its webhooks
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: longhaul-rescheduler
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  policyName: longhaul-rescheduler
  validationActions: [Deny]
