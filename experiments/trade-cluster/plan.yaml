# TraDE (arXiv 2411.05323), section 8, on real Deployments. README.md says how to prepare the cluster.
apiVersion: longhaul/v1
name: trade-cluster
question: Delays between the nodes of a cluster grow. Which policy keeps the response times and the throughput of a social network of nginx, Redis and memcached?
testbed: kubernetes
seed: 1
repetitions: 3

topologies:
  - {name: workers, matrix: light.csv}

strategies:
  - {name: Kubernetes, policy: stay}
  - {name: NetMARKS, policy: netmarks}                # as its authors describe it: every service may move
  - {name: TraDE, policy: pga, parameters: {workers: 8}}

rescheduling:
  application:
    manifests: social/
    entry: front
    requests: {compose-post: /compose-post, read-user-timeline: /read-user-timeline, read-home-timeline: /read-home-timeline}
  pinned: {front: n1}
  start: spread
  duration: 120s
  warmUp: 5s
  load:
    rate: 20/s
    arrivals: poisson
    mix: {compose-post: 6, read-user-timeline: 2, read-home-timeline: 2}      # section 8.4, figure 11d
  loadTest: {each: 6s, rates: [30/s, 60/s, 90/s, 120/s, 150/s]}
  timeout: 3s
  traffic: bytes
  trigger: {every: 5s, target: 170ms, errors: 5%, window: 15s, coolDown: 20s}

timeline:
  - {at: 10s, do: {matrix: mid.csv}}

claims:
  - id: T8
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 7.4"}
    says: "Deployments move without downtime"
    deviation: "judged by lost requests, with longhaul's controller and callers that retry on a new connection"
    metric: lost
    of: TraDE
    atMost: 0
    invariant: true
    ours: ["the application in the cluster, its load and the controller"]
  - id: T11
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "Deployments in a cluster answer faster with TraDE than with NetMARKS"
    deviation: "eleven workloads on five nodes, a target of 170 ms, and a NetMARKS that moves all services"
    metric: meanTime
    of: TraDE
    below: NetMARKS
    ours: ["the application in the cluster, its load and the controller"]
  - id: T11
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "Deployments in a cluster answer faster with TraDE than with Kubernetes' default"
    deviation: "eleven workloads on five nodes, a target of 170 ms, and a NetMARKS that moves all services"
    metric: meanTime
    of: TraDE
    below: Kubernetes
    ours: ["the application in the cluster, its load and the controller"]
  - id: T13
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 12"}
    says: "throughput is higher with TraDE than with NetMARKS"
    deviation: "the entry has eight workers and rejects requests after 2 s; the load rises to 150/s once pods have moved"
    metric: throughput
    of: TraDE
    above: NetMARKS
    ours: ["the application in the cluster, its load and the controller"]
  - id: T14
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 13"}
    says: "more requests succeed with TraDE than with NetMARKS"
    deviation: "the entry has eight workers and rejects requests after 2 s; the load rises to 150/s once pods have moved"
    metric: goodput
    of: TraDE
    above: NetMARKS
    assume: normal
    ours: ["the application in the cluster, its load and the controller"]
  - id: T14
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 13"}
    says: "more requests succeed with NetMARKS than with Kubernetes' default"
    deviation: "the entry has eight workers and rejects requests after 2 s; the load rises to 150/s once pods have moved"
    metric: goodput
    of: NetMARKS
    above: Kubernetes
    assume: normal
    ours: ["the application in the cluster, its load and the controller"]
  - id: T14
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 13"}
    says: "95.35 % of requests succeed with TraDE, 71.99 % with NetMARKS and 65.43 % with Kubernetes' default"
    notTestable: "the shares follow from the number of workers and the steps of load, which are our choices"
