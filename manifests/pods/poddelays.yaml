apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: poddelays.longhaul.dev
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  group: longhaul.dev
  scope: Namespaced
  names:
    kind: PodDelays
    listKind: PodDelaysList
    plural: poddelays
    singular: poddelays
    shortNames: [pd]
    categories: [longhaul]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Pods, type: string, jsonPath: .spec.pods}
        - {name: Selected, type: integer, jsonPath: .status.selected}
        - {name: Delayed, type: integer, jsonPath: .status.delayed}
        - {name: Applied, type: string, jsonPath: '.status.conditions[?(@.type=="Applied")].status'}
        - {name: Effective, type: string, jsonPath: '.status.conditions[?(@.type=="Effective")].status'}
        - {name: Expires, type: string, jsonPath: .spec.expires}
        - {name: Duration, type: string, jsonPath: .spec.duration}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: Delays between pods, by their regions. Objects must not select the same pods.
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [pods, paths]
              x-kubernetes-validations: # since 1.25
                - rule: "(has(self.expires) ? 1 : 0) + (has(self.duration) ? 1 : 0) + (has(self.permanent) && self.permanent ? 1 : 0) == 1"
                  message: "give either expires or permanent: true, or a duration"
              properties:
                pods:
                  description: Labels of the pods, such as app=geth.
                  type: string
                  minLength: 1
                  maxLength: 1000
                namespaces:
                  description: Further namespaces of the pods. Each needs the label longhaul.dev/allow-delays=true.
                  type: array
                  maxItems: 100
                  items: {type: string, minLength: 1, maxLength: 63}
                expires:
                  description: End of the delays.
                  type: string
                  format: date-time
                duration:
                  description: Lifetime of the delays from the creation of the object, such as 2h.
                  type: string
                  maxLength: 30
                  pattern: '^[\t-\r \x{85}\p{Z}]*(0+(\.0*)?|\.0+|(([0-9]{1,18}(\.[0-9]*)?|\.[0-9]+)[\t-\r \x{85}\p{Z}]*(ns|nsec|nanos|us|µs|μs|usec|micros|ms|msec|millis|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|wks?|weeks?)[\t-\r \x{85}\p{Z}]*)+)[\t-\r \x{85}\p{Z}]*$'
                permanent:
                  description: The delays have no end.
                  type: boolean
                suspend:
                  description: No packet is delayed for now.
                  type: boolean
                backend:
                  description: Delay element.
                  type: string
                  enum: [auto, netem, userspace]
                paths:
                  description: Paths between regions, and within them.
                  type: array
                  maxItems: 10000
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [from, to, delay]
                    properties:
                      from:
                        description: Region of the sending pod.
                        type: string
                        maxLength: 253
                      to:
                        description: Region of the receiving pod.
                        type: string
                        maxLength: 253
                      delay:
                        description: Delay, such as 8ms.
                        type: string
                        maxLength: 30
                        pattern: '^[\t-\r \x{85}\p{Z}]*(0+(\.0*)?|\.0+|(([0-9]{1,18}(\.[0-9]*)?|\.[0-9]+)[\t-\r \x{85}\p{Z}]*(ns|nsec|nanos|us|µs|μs|usec|micros|ms|msec|millis|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|wks?|weeks?)[\t-\r \x{85}\p{Z}]*)+)[\t-\r \x{85}\p{Z}]*$'
                      jitter:
                        description: Uniform jitter, such as 500us.
                        type: string
                        maxLength: 30
                        pattern: '^[\t-\r \x{85}\p{Z}]*(0+(\.0*)?|\.0+|(([0-9]{1,18}(\.[0-9]*)?|\.[0-9]+)[\t-\r \x{85}\p{Z}]*(ns|nsec|nanos|us|µs|μs|usec|micros|ms|msec|millis|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|wks?|weeks?)[\t-\r \x{85}\p{Z}]*)+)[\t-\r \x{85}\p{Z}]*$'
                      loss:
                        description: Share of lost packets, such as 0.5%.
                        type: string
                        maxLength: 30
                        pattern: '^[\t-\r \x{85}\p{Z}]*(0+(\.0*)?|\.0+|([0-9]{1,18}(\.[0-9]*)?|\.[0-9]+)[\t-\r \x{85}\p{Z}]*%)[\t-\r \x{85}\p{Z}]*$'
                      rate:
                        description: Bandwidth, such as 10mbit.
                        type: string
                        maxLength: 30
                        pattern: '^[\t-\r \x{85}\p{Z}]*([0-9]{1,18}(\.[0-9]*)?|\.[0-9]+)[\t-\r \x{85}\p{Z}]*(?i:(kilo|mega|giga|[kmg])?((bit|byte)s?(/s| per second)?|b/s|bps))[\t-\r \x{85}\p{Z}]*$'
                      impairment:
                        description: In place of these, in the form of longhaul's session protocol.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                rules:
                  description: The changes of `longhaul set` and `longhaul partition`, which write this field.
                  type: string
                  maxLength: 1000000
                overrides:
                  description: Paths that replace those above. An end is a region or pod:NAMESPACE/NAME; later entries win.
                  type: array
                  maxItems: 10000
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [from, to, delay]
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      from: {type: string, maxLength: 330}
                      to: {type: string, maxLength: 330}
                      delay: {type: string, maxLength: 30}
            status:
              type: object
              properties:
                observedGeneration: {type: integer}
                lastValid: {description: "The spec in force as JSON, while the object is invalid.", type: string}
                selected: {description: Number of matching pods that have an address., type: integer, minimum: 0}
                delayed: {description: Number of pods that are delayed., type: integer, minimum: 0}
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
                nodes:
                  description: What the agent of each node has done.
                  type: object
                  additionalProperties:
                    type: object
                    properties:
                      peers: {type: string, maxLength: 100}
                      generation: {type: integer}
                      starting:
                        type: array
                        items: {type: string}
                      delayed: {type: integer, minimum: 0}
                      problems:
                        type: array
                        items: {type: string}
                      conflict: {description: The problem with a pod that a command or another object holds., type: string}
                      proof:
                        description: Result of the last pings from one of its pods.
                        type: object
                        properties:
                          status: {type: string}
                          reason: {type: string}
                          message: {type: string}
                      interruption: {description: The last time at which one of its pods had no delays., type: string}
                      stopped: {description: The time at which the agent ended., type: string}
