# TraDE (arXiv 2411.05323), section 8.4, figures 12 and 13: throughput and goodput at the authors' rates.
apiVersion: longhaul/v1
name: trade-adaptive-overload
question: How many requests succeed under each policy when the load exceeds what the nodes can serve?
testbed: simulation
seed: 1
repetitions: 10

topologies:
  - {name: workers, matrix: ../../matrices/trade-mid.csv}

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
  duration: 14s
  load:
    rate: 50/s                                        # while the policies adapt
    mix: {compose-post: 6, read-user-timeline: 2, read-home-timeline: 2}
  # The authors' rates for this mix, and their 100 connections of wrk2.
  loadTest: {each: 5s, rates: [200/s, 500/s, 1000/s], inFlight: 100}
  service: {time: {logNormal: {mean: 5ms, cv: 1}}, cores: 4, cpu: 600}      # README.md has the reasons
  trigger: {every: 2s, target: 1ms, window: 4s, coolDown: 8s}                 # every policy acts

sweep:
  - {vary: rescheduling.service.time.logNormal.mean, label: service time, over: [1ms, 2ms, 5ms]}
  - {vary: rescheduling.service.cpu, label: millicores, over: [150, 600, 1200]}

figures:
  - {name: throughput, x: service time, y: throughput, panels: millicores}
  - {name: goodput, x: service time, y: goodput, panels: millicores}

claims:
  - id: T13
    source: {paper: "TraDE, arXiv 2411.05323", place: "abstract; section 8.4, figure 12"}
    says: "throughput is at least 1.2 times as high with TraDE as with NetMARKS"
    reported: "1.2 times for the mixed load; up to 1.4 times in the abstract"
    deviation: "the mixed load; the placement is made at 50 requests/s, and a request fails if 100 are open"
    metric: throughput
    of: TraDE
    over: NetMARKS
    atLeast: 1.2
    at: {service time: 5ms, millicores: 600}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T14
    source: {paper: "TraDE, arXiv 2411.05323", place: "abstract; section 8.4, figure 13"}
    says: "more requests succeed with TraDE than with NetMARKS"
    reported: "95.35 % against 71.99 %"
    deviation: "the mixed load; the placement is made at 50 requests/s, and a request fails if 100 are open"
    metric: goodput
    of: TraDE
    above: NetMARKS
    assume: normal
    at: {service time: 5ms, millicores: 600}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T13
    source: {paper: "TraDE, arXiv 2411.05323", place: "abstract; section 8.4, figure 12"}
    says: "with calls of 1 ms, throughput is at least 1.2 times as high with TraDE as with NetMARKS"
    reported: "1.2 times for the mixed load; up to 1.4 times in the abstract"
    deviation: "the mixed load; the placement is made at 50 requests/s, and a request fails if 100 are open"
    metric: throughput
    of: TraDE
    over: NetMARKS
    atLeast: 1.2
    at: {service time: 1ms, millicores: 600}
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T14
    source: {paper: "TraDE, arXiv 2411.05323", place: "abstract; section 8.4, figure 13"}
    says: "with calls of 1 ms, more requests succeed with TraDE than with NetMARKS"
    reported: "95.35 % against 71.99 %"
    deviation: "the mixed load; the placement is made at 50 requests/s, and a request fails if 100 are open"
    metric: goodput
    of: TraDE
    above: NetMARKS
    assume: normal
    at: {service time: 1ms, millicores: 600}
    ours: ["the simulated services, their load and the trigger's timing"]
