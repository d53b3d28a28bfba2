# The same with real processes: 27 services, nine proxies and the clients' load in a lab of nine nodes.
apiVersion: longhaul/v1
name: trade-adaptive-lab
question: >
  Do real services that move keep the response times of the social network as the simulation says, and is a request lost meanwhile?
testbed: lab
seed: 1
repetitions: 2

topologies:
  - {name: workers, matrix: ../../matrices/trade-light.csv}

strategies:
  - {name: Kubernetes, policy: stay}
  - {name: NetMARKS, policy: netmarks-one}
  - {name: NetMARKS all, policy: netmarks}
  - {name: TraDE, policy: pga, parameters: {workers: 8}}
  - {name: search, policy: search}

rescheduling:
  application: ../../graphs/social-network.yaml
  nodes: {cpu: 1000, memory: 8192}
  pinned: [nginx-thrift, jaeger]
  start: kubernetes
  duration: 120s
  warmUp: 5s
  load:
    rate: 50/s
    arrivals: poisson
    mix: {compose-post: 6, read-home-timeline: 2, read-user-timeline: 2}
  service: {time: {logNormal: {mean: 1ms, cv: 1}}}
  timeout: 3s
  startTime: 0.5s
  trigger: {every: 5s, target: 170ms, errors: 5%, window: 10s, coolDown: 10s}

timeline:
  - {at: 30s, do: {matrix: ../../matrices/trade-mid.csv}}
  - {at: 60s, do: {matrix: ../../matrices/trade-heavy.csv}}
  - {at: 90s, do: {matrix: ../../matrices/trade-light.csv}}

crossCheck: {meanTime: 10ms, onTarget: 0.05, moves: 3}

claims:
  - id: T8
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 7.4"}
    says: "services move without downtime"
    deviation: "judged by lost requests, with longhaul's stateless services in a lab"
    metric: lost
    of: TraDE
    atMost: 0
    invariant: true
  - {says: nor with the search, metric: lost, of: search, atMost: 0, invariant: true}
  - {says: "lower response time than NetMARKS (figure 11)", metric: meanTime, of: NetMARKS, above: TraDE}
  - {says: "lower response time than with Kubernetes' default", metric: meanTime, of: Kubernetes, above: TraDE}
