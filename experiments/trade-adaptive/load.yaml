# TraDE (arXiv 2411.05323), section 8.4, figure 11: response times by kind of request and load, and the execution times of services.
apiVersion: longhaul/v1
name: trade-adaptive-load
question: Which kinds of request gain from TraDE at which load, on fast links and on slow ones?
testbed: simulation
seed: 1
repetitions: 30

topologies:
  # Section 8.1: nine workers with 16 Gbit/s.
  - {name: workers, matrix: ../../matrices/trade-light.csv, rate: 16gbit}

strategies:
  - {name: Kubernetes, policy: stay}
  - {name: NetMARKS, policy: netmarks-one}
  - {name: TraDE, policy: pga, parameters: {workers: 8}}

rescheduling:
  application: ../../graphs/social-network.yaml
  nodes: {cpu: 4000, memory: 32768}                   # section 8.1
  pinned: [nginx-thrift, jaeger]
  start: kubernetes
  duration: 120s
  warmUp: 10s
  load:
    rate: 100/s
    mix: {compose-post: 6, read-user-timeline: 2, read-home-timeline: 2}      # figure 11d
  service: {time: {logNormal: {mean: 1ms, cv: 1}}}
  trigger: {every: 5s, target: 170ms, errors: 5%, window: 15s, coolDown: 20s}

timeline:
  - {at: 30s, label: medium, do: {matrix: ../../matrices/trade-mid.csv}}
  - {at: 60s, label: heavy, do: {matrix: ../../matrices/trade-heavy.csv}}
  - {at: 90s, label: light, do: {matrix: ../../matrices/trade-light.csv}}

sweep:
  # The requests for CPU are those of the authors' manifests. On smaller nodes, fewer services fit together.
  - {vary: rescheduling.nodes.cpu, label: millicores, over: [4000, 1000]}
  - {vary: topologies.0.rate, label: links, over: [16gbit, 20mbit]}
  - {vary: rescheduling.load.rate, label: load, over: [50/s, 100/s, 200/s]}

figures:
  - {name: load, x: load, y: meanTime, panels: request, at: {links: [16gbit], millicores: ["4000"]}}

claims:
  - id: T10
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "compose-post is faster with TraDE than with NetMARKS at every load"
    deviation: "the paper reports up to 12.3 % less time (0.88 times); synthetic services, so any gain of 1 % or more counts; a mixed load of 50 to 200 requests/s, a target of 170 ms, and delays that change every 30 s"
    metric: meanTime
    request: compose-post
    of: TraDE
    over: NetMARKS
    atMost: 0.99
    at: {links: 16gbit}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T10
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "read-user-timeline is faster with TraDE than with NetMARKS at every load"
    reported: "up to 48.3 % less time (0.52 times)"
    deviation: "synthetic services, so any gain of 1 % or more counts; a mixed load of 50 to 200 requests/s, a target of 170 ms, and delays that change every 30 s"
    metric: meanTime
    request: read-user-timeline
    of: TraDE
    over: NetMARKS
    atMost: 0.99
    at: {links: 16gbit}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T10
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "read-home-timeline is faster with TraDE than with NetMARKS at every load"
    deviation: "the paper reports up to 25.8 % less time (0.74 times); synthetic services, so any gain of 1 % or more counts; a mixed load of 50 to 200 requests/s, a target of 170 ms, and delays that change every 30 s"
    metric: meanTime
    request: read-home-timeline
    of: TraDE
    over: NetMARKS
    atMost: 0.99
    at: {links: 16gbit}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T12
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11d"}
    says: "in the mixed load, services take less time with TraDE than with NetMARKS, on average"
    deviation: "50 to 200 requests/s, a target of 170 ms, and delays that change every 30 s"
    metric: serviceTime
    of: TraDE
    below: NetMARKS
    at: {links: 16gbit}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T13
    source: {paper: "TraDE, arXiv 2411.05323", place: "abstract; section 8.4, figure 12"}
    says: "throughput is up to 1.4 times as high with TraDE as with NetMARKS"
    reported: "up to 1.4 times"
    notTestable: "the simulated services are never overloaded, and trade-cluster judges only the direction"
  - id: T14
    source: {paper: "TraDE, arXiv 2411.05323", place: "abstract; section 8.4, figure 13"}
    says: "TraDE keeps a goodput of 95 % under overload"
    reported: "95.36 %"
    notTestable: "the simulated services are never overloaded, and trade-cluster judges only the direction"
  # longhaul's own questions.
  - id: T10
    says: "on links of 20 Mbit/s, where bytes cost time, TraDE is faster than NetMARKS at every load"
    metric: meanTime
    of: TraDE
    below: NetMARKS
    at: {links: 20mbit}
