# The same with delays that change ten times as often as in the paper: what it costs to adapt. Also with another target, and traffic counted in calls.
apiVersion: longhaul/v1
name: trade-adaptive-every-minute
question: >
  Delays between nodes change every minute. Which policy keeps the response times of the social network, and at what price for which
  requests?
testbed: simulation
seed: 1
repetitions: 15

topologies:
  - {name: workers, matrix: ../../matrices/trade-light.csv}

strategies:
  # Its default never moves what runs.
  - {name: Kubernetes, policy: stay}
  # As TraDE compares with it: one service moves at a time. The other moves all that gain.
  - {name: NetMARKS, policy: netmarks-one}
  - {name: NetMARKS all, policy: netmarks}
  - {name: TraDE, policy: pga, parameters: {workers: 8}}
  - {name: search, policy: search}

rescheduling:
  application: ../../graphs/social-network.yaml
  nodes: {cpu: 4000, memory: 32768}
  pinned: [nginx-thrift, jaeger]
  start: kubernetes
  duration: 240s
  warmUp: 10s
  load:
    rate: 50/s
    arrivals: poisson
    mix: {compose-post: 6, read-home-timeline: 2, read-user-timeline: 2}
  service: {time: {logNormal: {mean: 5ms, cv: 1}}, cores: 4, cpu: 600}      # README.md has the reasons
  timeout: 3s
  startTime: 2s
  traffic: bytes
  trigger: {every: 5s, target: 210ms, errors: 5%, window: 15s, coolDown: 20s}

timeline:
  - {at: 60s, do: {matrix: ../../matrices/trade-mid.csv}}
  - {at: 120s, do: {matrix: ../../matrices/trade-heavy.csv}}
  - {at: 180s, do: {matrix: ../../matrices/trade-light.csv}}

sweep:
  - {vary: rescheduling.trigger.target, label: target, over: [210ms, 300ms]}
  # A call waits once for the delay, however many bytes it has.
  - {vary: rescheduling.traffic, label: placed by, over: [bytes, calls]}

claims:
  # longhaul's own questions.
  - id: T10
    says: "with delays that change every minute, compose-post is faster with TraDE than with NetMARKS"
    metric: meanTime
    request: compose-post
    of: TraDE
    below: NetMARKS
    assume: deterministic        # where nothing moves, paired trials are the same
  - id: T10
    says: "with delays that change every minute, read-user-timeline is faster with TraDE than with NetMARKS"
    metric: meanTime
    request: read-user-timeline
    of: TraDE
    below: NetMARKS
    assume: deterministic        # where nothing moves, paired trials are the same
  - id: T10
    says: "with delays that change every minute, read-home-timeline is faster with TraDE than with NetMARKS"
    metric: meanTime
    request: read-home-timeline
    of: TraDE
    below: NetMARKS
    assume: deterministic        # where nothing moves, paired trials are the same
  - id: T15
    says: "with delays that change every minute, TraDE keeps a target of 210 ms for 95 % of the time"
    metric: onTarget
    of: TraDE
    atLeast: 95%
    assume: normal
