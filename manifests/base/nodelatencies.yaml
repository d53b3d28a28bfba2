apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: nodelatencies.longhaul.dev
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  group: longhaul.dev
  scope: Cluster
  names:
    kind: NodeLatencies
    listKind: NodeLatenciesList
    plural: nodelatencies
    singular: nodelatencies
    shortNames: [nl]
    categories: [longhaul]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Measured, type: string, jsonPath: '.status.conditions[?(@.type=="Measured")].status'}
        - {name: Result, type: string, jsonPath: '.status.conditions[?(@.type=="Measured")].message'}
        - {name: At, type: date, jsonPath: .status.measuredAt}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: Round trips from one node to the others. The object is named like its node.
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [interval, probes]
              properties:
                interval:
                  description: Time between measurements, such as 10m.
                  type: string
                  maxLength: 20
                  pattern: '^([0-9]+[.]?[0-9]*|[.][0-9]+)(ms|s|m|h)$'
                probes:
                  description: Probes per peer.
                  type: integer
                  minimum: 1
                  maximum: 1000
                peers:
                  description: The other nodes and the addresses of their agents.
                  type: array
                  maxItems: 300
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [node, address]
                    properties:
                      node: {type: string, maxLength: 253}
                      address:
                        type: string
                        maxLength: 45
                        anyOf: [{format: ipv4}, {format: ipv6}]
            status:
              type: object
              properties:
                measuredAt: {type: string, format: date-time}
                paths:
                  description: Round trips by peer. A peer that was not measured is left out.
                  type: array
                  maxItems: 300
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [to, lost]
                    properties:
                      to: {type: string, maxLength: 253}
                      p50: {type: string, maxLength: 20}
                      p99: {type: string, maxLength: 20}
                      min: {type: string, maxLength: 20}
                      max: {type: string, maxLength: 20}
                      lost: {type: integer, minimum: 0}
                      probes: {type: integer, minimum: 0}
                conditions:
                  type: array
                  maxItems: 10
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [type, status, reason, lastTransitionTime]
                    properties:
                      type: {type: string, maxLength: 100}
                      status: {type: string, enum: ["True", "False", Unknown]}
                      reason: {type: string, maxLength: 100}
                      message: {type: string, maxLength: 1000}
                      lastTransitionTime: {type: string, format: date-time}
