# What the mesh scheduling study leaves open, and what its comparison at low rates turns on: how long decisions take.
apiVersion: longhaul/v1
name: mesh-crossing-assumptions
question: >
  For which times of decisions is a central scheduler faster than sidecars at a low rate?
testbed: simulation
seed: 1
repetitions: 5

topologies:
  - {name: cluster, uniform: {nodes: 10, delay: 600us}}

strategies:
  - {name: central, policy: central, parameters: {takes: 2ms, through: true, carbon: 1, load: 0.01, latency: 0}}
  - {name: sidecars, policy: sidecars, parameters: {takes: 1ms, refresh: 10ms}}

chains:
  services: 10
  replicas: 50
  cores: 24
  work: 50ms
  messageBytes: 1000
  latencyFactor: 13.01
  bandwidthFactor: 97%
  load: {rate: 10/s, arrivals: poisson}
  duration: 60s

sweep:
  - {vary: strategies.0.parameters.takes, label: a central decision, over: [0.2ms, 2ms, 30ms]}
  # Istio's proxies take 0.2 ms a hop, as its documentation says.
  - {vary: strategies.1.parameters.takes, label: a sidecar, over: [0.2ms, 1ms, 2ms]}
  # SimGrid's default model multiplies latencies; 1 is the wire.
  - {vary: chains.latencyFactor, label: latency factor, over: [1, 13.01]}

claims:
  - id: M3
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section VII-B, figure 4"}
    says: "the central scheduler is faster at low rates"
    reported: "a figure without times"
    deviation: "the times of decisions are assumed: 0.2 to 30 ms for the central scheduler, 0.2 to 2 ms for a sidecar"
    metric: makespan
    of: central
    below: sidecars
    at: everywhere
    ours: ["50 ms of work in each service", "the times of decisions"]
