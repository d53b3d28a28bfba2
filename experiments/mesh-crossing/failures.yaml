# The mesh scheduling study (arXiv 2510.11189) argues that sidecars tolerate faults better, but does not measure it.
apiVersion: longhaul/v1
name: mesh-crossing-failures
question: How many requests does each design lose when its scheduler or its hosts fail for ten seconds?
testbed: simulation
seed: 1
repetitions: 30

topologies:
  - {name: cluster, uniform: {nodes: 10, delay: 600us}}

strategies:
  - {name: central, policy: central, parameters: {takes: 2ms}}
  - {name: sidecars, policy: sidecars, parameters: {takes: 1ms, refresh: 10ms}}

chains:
  services: 10
  replicas: 50
  cores: 24
  work: 50ms
  messageBytes: 1000
  latencyFactor: 13.01
  bandwidthFactor: 97%
  load: {rate: 100/s, arrivals: poisson}
  duration: 30s

timeline:
  - {at: 10s, for: 10s, do: {fail: scheduler}}

sweep:
  - vary: timeline.0.do.fail
    label: failure
    over:
      the scheduler: scheduler
      25 hosts: {hosts: 25}
      100 hosts: {hosts: 100}
      # The region that both designs prefer, as it emits least.
      a region: {region: n8}

figures:
  - {name: failures, x: failure, y: lost, yRange: [0%, 40%]}

claims:
  - id: M14
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "sections I and III-B"}
    says: "sidecars lose fewer requests than a central scheduler that fails"
    reported: "argued, not measured"
    deviation: "the scheduler has no standby, and sidecars do not depend on it, so the model implies the result"
    metric: lost
    of: sidecars
    below: central
    at: {failure: the scheduler}
    assume: normal
    ours: ["50 ms of work in each service", "the failures, and 1 s until either design avoids a failed host"]
  # longhaul's own questions: the study does not say that sidecars survive failed hosts better.
  - id: M14
    says: "sidecars lose fewer requests than a central scheduler when a fifth of the hosts fail"
    metric: lost
    of: sidecars
    below: central
    at: {failure: 100 hosts}
    assume: normal
  - id: M14
    says: "sidecars lose fewer requests than a central scheduler when a region fails"
    metric: lost
    of: sidecars
    below: central
    at: {failure: a region}
    assume: normal
