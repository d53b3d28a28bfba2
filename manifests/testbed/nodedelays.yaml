apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: nodedelays.longhaul.dev
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  group: longhaul.dev
  scope: Cluster
  names:
    kind: NodeDelays
    listKind: NodeDelaysList
    plural: nodedelays
    singular: nodedelays
    shortNames: [nd]
    categories: [longhaul]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Paths, type: integer, jsonPath: .status.paths}
        - {name: Backend, type: string, jsonPath: .status.backend}
        - {name: Applied, type: string, jsonPath: '.status.conditions[?(@.type=="Applied")].status'}
        - {name: Effective, type: string, jsonPath: '.status.conditions[?(@.type=="Effective")].status'}
        - {name: Expires, type: string, jsonPath: .spec.expires}
        - {name: Duration, type: string, jsonPath: .spec.duration}
        - {name: Step, type: integer, jsonPath: .status.step}
        - {name: Step-Name, type: string, jsonPath: .status.stepName}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: Delays of the packets that a node sends. The object is named like its node.
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              x-kubernetes-validations: # since 1.25
                - rule: "(has(self.expires) ? 1 : 0) + (has(self.duration) ? 1 : 0) + (has(self.permanent) && self.permanent ? 1 : 0) == 1"
                  message: "give either expires or permanent: true, or a duration"
                - rule: "!has(self.timeline) || !(has(self.row) || has(self.paths) && size(self.paths) > 0)"
                  message: "a timeline replaces paths and row; to change an existing object, use kubectl replace --force"
              properties:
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
                  description: Paths to other nodes.
                  type: array
                  maxItems: 5000
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [to, selectors, delay]
                    properties:
                      to:
                        description: Name of the node.
                        type: string
                        maxLength: 253
                      selectors:
                        description: Its addresses and networks, such as 10.0.1.8 or 10.42.2.0/24.
                        type: array
                        maxItems: 100
                        items:
                          type: string
                          maxLength: 100
                          pattern: '^[\t-\r \x{85}\p{Z}]*(((25[0-5]|2[0-4][0-9]|[01]?[0-9]?[0-9])\.){3}(25[0-5]|2[0-4][0-9]|[01]?[0-9]?[0-9])(/[0-9]{1,2})?|[0-9A-Fa-f:]*:[0-9A-Fa-f:.]*(/[0-9]{1,3})?)([\t-\r \x{85}\p{Z}]+(all|icmp|[0-9]{1,3}|(tcp|udp|0?0?6|0?17)(:([sd]port=[0-9]+|[0-9]+(-[0-9]+)?))?))?[\t-\r \x{85}\p{Z}]*$'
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
                except:
                  description: Packets that are left alone, such as 10.0.1.8 tcp:22.
                  type: array
                  maxItems: 50000
                  x-kubernetes-list-type: atomic
                  items:
                    type: string
                    maxLength: 100
                    pattern: '^[\t-\r \x{85}\p{Z}]*(((25[0-5]|2[0-4][0-9]|[01]?[0-9]?[0-9])\.){3}(25[0-5]|2[0-4][0-9]|[01]?[0-9]?[0-9])(/[0-9]{1,2})?|[0-9A-Fa-f:]*:[0-9A-Fa-f:.]*(/[0-9]{1,3})?)([\t-\r \x{85}\p{Z}]+(all|icmp|[0-9]{1,3}|(tcp|udp|0?0?6|0?17)(:([sd]port=[0-9]+|[0-9]+(-[0-9]+)?))?))?[\t-\r \x{85}\p{Z}]*$'
                row:
                  description: In place of paths and except, in the form of longhaul's session protocol.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                timeline:
                  description: In place of paths and row, delays that change over time. Each agent computes the step from its clock.
                  type: object
                  required: [steps]
                  properties:
                    name: {type: string, description: Name that `longhaul status` shows.}
                    start: {type: string, format: date-time, description: Start of the first pass; the creation of the object by default.}
                    length:
                      description: Duration of one pass, such as 1h; needed to repeat.
                      type: string
                      maxLength: 60
                      pattern: '^[\t-\r \x{85}\p{Z}]*(0+(\.0*)?|\.0+|(([0-9]{1,18}(\.[0-9]*)?|\.[0-9]+)[\t-\r \x{85}\p{Z}]*(ns|nsec|nanos|us|µs|μs|usec|micros|ms|msec|millis|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|wks?|weeks?)[\t-\r \x{85}\p{Z}]*)+)[\t-\r \x{85}\p{Z}]*$'
                    repeat: {x-kubernetes-int-or-string: true, description: "Number of passes, or forever; 1 by default."}
                    until:
                      description: Time from the start after which the step no longer changes.
                      type: string
                      maxLength: 60
                      pattern: '^[\t-\r \x{85}\p{Z}]*(0+(\.0*)?|\.0+|(([0-9]{1,18}(\.[0-9]*)?|\.[0-9]+)[\t-\r \x{85}\p{Z}]*(ns|nsec|nanos|us|µs|μs|usec|micros|ms|msec|millis|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|wks?|weeks?)[\t-\r \x{85}\p{Z}]*)+)[\t-\r \x{85}\p{Z}]*$'
                    steps:
                      type: array
                      minItems: 1
                      maxItems: 250000
                      x-kubernetes-list-type: atomic
                      items:
                        type: object
                        required: [at]
                        properties:
                          at:
                            description: Time from the start of a pass, such as 10m.
                            type: string
                            maxLength: 60
                            pattern: '^[\t-\r \x{85}\p{Z}]*(0+(\.0*)?|\.0+|(([0-9]{1,18}(\.[0-9]*)?|\.[0-9]+)[\t-\r \x{85}\p{Z}]*(ns|nsec|nanos|us|µs|μs|usec|micros|ms|msec|millis|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|wks?|weeks?)[\t-\r \x{85}\p{Z}]*)+)[\t-\r \x{85}\p{Z}]*$'
                          name: {type: string}
                          paths:
                            description: Paths that differ from the previous step.
                            type: array
                            maxItems: 5000
                            items:
                              type: object
                              required: [to, selectors, delay]
                              properties:
                                to:
                                  description: Name of the node.
                                  type: string
                                  maxLength: 253
                                selectors:
                                  description: Its addresses and networks, such as 10.0.1.8 or 10.42.2.0/24.
                                  type: array
                                  maxItems: 100
                                  items:
                                    type: string
                                    maxLength: 100
                                    pattern: '^[\t-\r \x{85}\p{Z}]*(((25[0-5]|2[0-4][0-9]|[01]?[0-9]?[0-9])\.){3}(25[0-5]|2[0-4][0-9]|[01]?[0-9]?[0-9])(/[0-9]{1,2})?|[0-9A-Fa-f:]*:[0-9A-Fa-f:.]*(/[0-9]{1,3})?)([\t-\r \x{85}\p{Z}]+(all|icmp|[0-9]{1,3}|(tcp|udp|0?0?6|0?17)(:([sd]port=[0-9]+|[0-9]+(-[0-9]+)?))?))?[\t-\r \x{85}\p{Z}]*$'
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
                          change:
                            description: In place of paths, in the form of longhaul's session protocol.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                    rules:
                      description: The changes of `longhaul set` and `longhaul partition`.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
            status:
              type: object
              properties:
                observedGeneration: {type: integer}
                backend: {type: string, maxLength: 100}
                paths: {type: integer, minimum: 0}
                step: {type: integer, minimum: 1}
                stepName: {type: string}
                validUntil: {type: string, format: date-time}
                changedAt: {type: string, format: date-time}
                lastValid: {description: "The spec in force as JSON, while the object is invalid.", type: string}
                measurement:
                  description: The round trips that the recorder has last asked for.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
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
