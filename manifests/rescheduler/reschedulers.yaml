apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: reschedulers.longhaul.dev
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
spec:
  group: longhaul.dev
  scope: Namespaced
  names:
    kind: Rescheduler
    listKind: ReschedulerList
    plural: reschedulers
    singular: rescheduler
    categories: [longhaul]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Mode, type: string, jsonPath: .spec.mode}
        - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
        - {name: Degraded, type: string, jsonPath: '.status.conditions[?(@.type=="Degraded")].status'}
        - {name: Response, type: string, jsonPath: .status.responseTime}
        - {name: State, type: string, jsonPath: '.status.conditions[?(@.type=="Moving")].reason'}
        - {name: Recommendation, type: string, jsonPath: .status.recommendation.summary}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: Recommends or carries out moves of the Deployments of its namespace.
          type: object
          required: [spec]
          properties:
            metadata:
              type: object
              properties:
                # One object per namespace.
                name: {type: string, enum: [longhaul]}
            spec:
              type: object
              properties:
                mode: {type: string, enum: [Recommend, Move], default: Recommend}
                entry:
                  description: The Service whose response time counts. Its pods are pinned.
                  type: object
                  required: [service]
                  properties:
                    service: {type: string, maxLength: 253, pattern: "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"}
                    port: {type: integer, minimum: 1, maximum: 65535, description: Port of the Service; the first by default.}
                    probe: {type: string, maxLength: 1000, pattern: "^/[!-~]*$", description: Short form of one probe with this path.}
                    probes:
                      description: GET requests that judge the moves.
                      type: array
                      maxItems: 8
                      items:
                        type: object
                        required: [path]
                        properties:
                          path: {type: string, maxLength: 1000, pattern: "^/[!-~]*$"}
                          port: {type: integer, minimum: 1, maximum: 65535, description: Port of the Service; that of the entry by default.}
                          scheme: {type: string, enum: [HTTP, HTTPS], description: HTTP by default.}
                          status: {type: integer, minimum: 200, maximum: 499, description: Expected status; any of 200 to 299 by default.}
                          secret: {type: string, maxLength: 253, pattern: "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$", description: Secret with headers and certificates. The rescheduler may read longhaul-probe.}
                policy: {type: string, maxLength: 63, description: A policy of `longhaul place --list`; search by default.}
                parameters:
                  description: Parameters of the policy.
                  type: object
                  additionalProperties: {type: string}
                by: {type: string, enum: [calls, bytes, zones], description: What to minimise; calls by default.}
                allowTradeOffs: {type: boolean, description: Also make moves that lengthen an edge; false by default.}
                queries:
                  description: PromQL queries that judge a round. The rescheduler must be installed with a Prometheus server.
                  type: object
                  properties:
                    latency: {type: string, minLength: 1, maxLength: 4000, description: The 95th percentile of the users' response times in seconds.}
                    errors: {type: string, minLength: 1, maxLength: 4000, description: The share of their requests that fail (0 to 1).}
                pinned:
                  description: Workloads that stay.
                  type: array
                  maxItems: 1000
                  items: {type: string, maxLength: 253, pattern: "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"}
                ignoreCallers:
                  description: Callers whose calls may get slower, each as NAME, NAMESPACE/NAME or NAMESPACE/.
                  type: array
                  maxItems: 1000
                  items: {type: string, maxLength: 320, pattern: "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?(/(\\*|[a-z0-9]([-.a-z0-9]*[a-z0-9])?)?)?$"}
                countCollectors: {type: boolean, description: Count metrics collectors like other callers; false by default.}
                steering: {type: string, enum: [preferred, required], description: Kind of node affinity of replacements.}
                trigger:
                  type: object
                  properties:
                    every: {type: string, pattern: "^([0-9]{1,6}(ms|s|m|h)){1,3}$", description: Time between checks; 30s by default.}
                    window: {type: string, pattern: "^([0-9]{1,6}(ms|s|m|h)){1,3}$", description: "Time over which traffic and responses are observed, 5s to 1h; 5m by default."}
                    target: {type: string, pattern: "^([0-9]{1,6}(ms|s|m|h)){1,3}$", description: Mean response time up to which nothing moves.}
                    coolDown: {type: string, pattern: "^([0-9]{1,6}(ms|s|m|h)){1,3}$", description: Time between rounds; by default 15m or until the delays change.}
                    leastGain: {type: string, pattern: "^[0-9]{1,4}(\\.[0-9]{1,3})?%$", description: Share of the cost that a round must save; 10% by default.}
                budget:
                  type: object
                  properties:
                    perRound: {type: integer, minimum: 1, maximum: 100, description: Moves per round; 3 by default.}
                    perHour: {type: integer, minimum: 0, maximum: 1000, description: Moves per hour; by default 6 since the delays changed.}
                    samePodAfter: {type: string, pattern: "^([0-9]{1,6}(ms|s|m|h)){1,3}$", description: Time between moves of one workload; by default 1h or until the delays change.}
                rollback:
                  type: object
                  properties:
                    worse: {type: string, pattern: "^[0-9]{1,4}(\\.[0-9]{1,3})?%$", description: Rise of the response time that reverses a round; 10% by default.}
                    errors: {type: string, pattern: "^[0-9]{1,4}(\\.[0-9]{1,3})?%$", description: Rise of the share of failures that reverses a round; 1% by default.}
            status:
              description: Conditions, recommendation, placement, budget and the current round.
              type: object
              x-kubernetes-preserve-unknown-fields: true
