# TraDE (arXiv 2411.05323), section 8.4, figure 11: response times by kind of request and load, and the execution times of services.
apiVersion: longhaul/v1
name: trade-adaptive-load
question: Up to which load does each policy keep the social network within its target?
testbed: simulation
seed: 1
repetitions: 10

topologies:
  - {name: workers, matrix: ../../matrices/trade-light.csv}

strategies:
  - {name: Kubernetes, policy: stay}
  - {name: NetMARKS, policy: netmarks-one}
  - {name: TraDE, policy: pga, parameters: {workers: 8}}
  - {name: packing, policy: argmax, parameters: {weight_latency: 0}}      # always the fullest node with room
  - {name: search, policy: search}

rescheduling:
  application: ../../graphs/social-network.yaml
  nodes: {cpu: 4000, memory: 32768}                   # section 8.1
  pinned: [nginx-thrift, jaeger]
  start: kubernetes
  duration: 70s
  warmUp: 10s
  load:
    rate: 100/s
    mix: {compose-post: 6, read-user-timeline: 2, read-home-timeline: 2}      # figure 11d
  service: {time: {logNormal: {mean: 5ms, cv: 1}}, cores: 4, cpu: 600}      # README.md has the reasons
  trigger: {every: 2s, target: 210ms, errors: 5%, window: 4s, coolDown: 8s}   # the knee of knee.yaml

timeline:
  - {at: 10s, label: medium, do: {matrix: ../../matrices/trade-mid.csv}}
  - {at: 40s, label: heavy, do: {matrix: ../../matrices/trade-heavy.csv}}

sweep:
  - {vary: rescheduling.load.rate, label: load, over: [50/s, 100/s, 150/s, 200/s, 250/s, 300/s, 350/s, 400/s]}

figures:
  - {name: load, x: load, y: meanTime, panels: request, xScale: linear, yScale: log}

claims:
  - id: T10
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "compose-post is faster with TraDE than with NetMARKS at 100 requests/s"
    deviation: "the paper reports up to 12.3 % less time (0.88 times); synthetic services, so any gain of 1 % or more counts; a mixed load, and delays that change every 30 s"
    metric: meanTime
    request: compose-post
    of: TraDE
    over: NetMARKS
    atMost: 0.99
    at: {load: 100/s}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T10
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "read-user-timeline is faster with TraDE than with NetMARKS at 100 requests/s"
    reported: "up to 48.3 % less time (0.52 times)"
    deviation: "synthetic services, so any gain of 1 % or more counts; a mixed load, and delays that change every 30 s"
    metric: meanTime
    request: read-user-timeline
    of: TraDE
    over: NetMARKS
    atMost: 0.99
    at: {load: 100/s}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T10
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "read-home-timeline is faster with TraDE than with NetMARKS at 100 requests/s"
    deviation: "the paper reports up to 25.8 % less time (0.74 times); synthetic services, so any gain of 1 % or more counts; a mixed load, and delays that change every 30 s"
    metric: meanTime
    request: read-home-timeline
    of: TraDE
    over: NetMARKS
    atMost: 0.99
    at: {load: 100/s}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T12
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11d"}
    says: "in the mixed load, services take less time with TraDE than with NetMARKS, on average"
    deviation: "100 requests/s, and delays that change every 30 s"
    metric: serviceTime
    of: TraDE
    below: NetMARKS
    at: {load: 100/s}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T11
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4"}
    says: "TraDE still answers its requests at the load of the knee"
    reported: "meets the targets across scenarios"
    deviation: "the bound of 95 % of the requests is ours"
    metric: good
    of: TraDE
    atLeast: 95%
    assume: normal
    at: {load: 250/s}
    ours: ["the simulated services, their load and the trigger's timing"]
  # longhaul's own questions.
  - {says: TraDE is faster than a placer that only packs at 100 requests/s, metric: meanTime, of: TraDE, below: packing, at: {load: 100/s}}
  - {says: search is faster than TraDE at 100 requests/s, metric: meanTime, of: search, below: TraDE, at: {load: 100/s}}
  - {says: search keeps the mean within the target at 300 requests/s, metric: meanTime, of: search, atMost: 210ms, at: {load: 300/s}}
