# Lets an agent write only about the node that it runs on. For Kubernetes 1.30 and later.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: longhaul-own-node-only
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [longhaul.dev]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [nodelatencies/status, nodedelays/status]
  matchConditions:
    - name: is-agent
      expression: >-
        request.userInfo.username in
        ["system:serviceaccount:longhaul:longhaul-agent", "system:serviceaccount:longhaul-testbed:longhaul-testbed"]
  variables:
    - name: node
      expression: >-
        "authentication.kubernetes.io/node-name" in request.userInfo.extra
        ? request.userInfo.extra["authentication.kubernetes.io/node-name"][0] : ""
  validations:
    - expression: variables.node == object.metadata.name
      message: an agent may write only about its own node
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: longhaul-own-node-only
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  policyName: longhaul-own-node-only
  validationActions: [Deny]
