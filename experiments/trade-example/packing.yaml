# The scenario of plan.yaml in simulation, with a baseline that reads neither traffic nor delays.
# In a lab, a fourth strategy would take the example beyond ten minutes.
apiVersion: longhaul/v1
name: trade-example-packing
question: Does a placer that only packs services onto one node do as well as TraDE in its example?
testbed: simulation
seed: 1
repetitions: 40

topologies:
  - {name: workers, matrix: trade-light.csv}

strategies:
  - {name: Kubernetes, policy: stay}
  - {name: NetMARKS, policy: netmarks-one}
  - {name: TraDE, policy: pga, parameters: {workers: 8}}
  - {name: packing, policy: argmax, parameters: {weight_latency: 0}}      # always the fullest node with room

rescheduling:
  application: social-network.yml
  nodes: {cpu: 4000, memory: 32768}
  pinned: [nginx-thrift, jaeger]
  start: kubernetes
  duration: 16s
  warmUp: 2s
  load: {rate: 15/s, arrivals: poisson, mix: {compose-post: 1}}
  service: {time: {logNormal: {mean: 1ms, cv: 1}}}
  startTime: 250ms
  trigger: {every: 500ms, target: 300ms, window: 1s, coolDown: 2s}

timeline:
  - {at: 4s, label: medium, do: {matrix: trade-mid.csv}}
  - {at: 8s, label: heavy, do: {matrix: trade-heavy.csv}}
  - {at: 12s, label: light, do: {matrix: trade-light.csv}}

claims:
  - id: T10
    says: "compose-post takes less time with a placer that only packs than with NetMARKS"
    metric: meanTime
    of: packing
    over: NetMARKS
    atMost: 0.99
  - id: T15
    says: "a placer that only packs meets the target of 300 ms for more of the time than Kubernetes' default"
    metric: onTarget
    of: packing
    above: Kubernetes
  - id: T8
    says: "a placer that only packs loses no request"
    metric: lost
    of: packing
    atMost: 0
    invariant: true
  - id: T10
    says: "compose-post takes less time with TraDE than with a placer that only packs"
    metric: meanTime
    of: TraDE
    over: packing
    atMost: 0.99
