apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: podmoves.longhaul.dev
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  group: longhaul.dev
  scope: Namespaced
  names:
    kind: PodMove
    listKind: PodMoveList
    plural: podmoves
    singular: podmove
    categories: [longhaul]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Workload, type: string, jsonPath: .spec.workload}
        - {name: From, type: string, jsonPath: .spec.from}
        - {name: To, type: string, jsonPath: .spec.to}
        - {name: Phase, type: string, jsonPath: .status.phase}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Message, type: string, jsonPath: .status.message}
      schema:
        openAPIV3Schema:
          description: Moves one pod of a Deployment to another node. The rescheduler undoes an unfinished move that is deleted.
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [workload, from, to]
              x-kubernetes-validations: # since 1.25
                - {rule: self == oldSelf, message: a move cannot be changed; delete it and create another}
              properties:
                workload: {type: string, maxLength: 253, pattern: "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$", description: Name of the Deployment.}
                pod: {type: string, maxLength: 253, pattern: "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$", description: The pod to move; by default any on the node.}
                rollback: {type: boolean, description: "Go before other moves, and accept a workload that is unready, scaling or rolling out."}
                from: {type: string, maxLength: 253, pattern: "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$", description: Node of the pod.}
                to: {type: string, maxLength: 253, pattern: "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$", description: Node of its replacement.}
                steering: {type: string, enum: [preferred, required], description: Kind of node affinity of the replacement.}
                timeout: {type: string, pattern: "^([0-9]{1,6}(ms|s|m|h)){1,3}$", description: "Time without progress after which the move is undone; 5m by default."}
            status:
              type: object
              properties:
                phase:
                  type: string
                  enum: [Pending, Starting, Evicting, Undoing, Done, Refused, Undone, Failed]
                message: {type: string}
                waivedByRollback: {type: boolean, description: A rollback would not be refused for this reason.}
                since: {type: string, format: date-time, description: Start of the phase.}
                replacement: {type: string, description: Name of the new pod.}
                servingSince: {type: string, format: date-time}
                drainedAt: {type: string, format: date-time, description: End of the old pod's time to finish its requests.}
                handoverEnd: {type: string, format: date-time, description: End of the time in which requests may fail because the old pod exits.}
                subject:
                  description: The old pod, and the state of its Deployment at the start.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
