# TraDE (arXiv 2411.05323), section 8: the social network's services call each other while delays between their nodes change. When answers
# take too long, a mapper places the services anew and they move. every-minute.yaml has changes ten times as often.
apiVersion: longhaul/v1
name: trade-adaptive
question: >
  Delays between nodes change every ten minutes. Which policy keeps the response times of the social network, and at what price for which
  requests?
testbed: simulation
seed: 1
repetitions: 12

topologies:
  # Section 8.1: nine workers.
  - {name: workers, matrix: ../../matrices/trade-light.csv}

strategies:
  # Section 8.3.2: its default never moves what runs.
  - {name: Kubernetes, policy: stay}
  # As TraDE compares with it: one service moves at a time. The other moves all that gain.
  - {name: NetMARKS, policy: netmarks-one}
  - {name: NetMARKS all, policy: netmarks}
  - {name: TraDE, policy: pga, parameters: {workers: 8}}
  - {name: search, policy: search}

rescheduling:
  application: ../../graphs/social-network.yaml
  nodes: {cpu: 4000, memory: 32768}                   # section 8.1
  pinned: [nginx-thrift, jaeger]                      # section 4 names Jaeger
  start: kubernetes
  duration: 2400s
  warmUp: 10s
  load:
    rate: 50/s                                        # the authors' adaptive run
    arrivals: poisson
    mix: {compose-post: 1}
  service: {time: {logNormal: {mean: 5ms, cv: 1}}, cores: 4, cpu: 600}      # README.md has the reasons
  timeout: 3s
  startTime: 2s
  traffic: bytes
  trigger: {every: 5s, target: 300ms, errors: 5%, window: 15s, coolDown: 20s}      # section 8.5

timeline:                        # section 8.1: every 10 minutes
  - {at: 600s, label: medium, do: {matrix: ../../matrices/trade-mid.csv}}
  - {at: 1200s, label: heavy, do: {matrix: ../../matrices/trade-heavy.csv}}
  - {at: 1800s, label: light, do: {matrix: ../../matrices/trade-light.csv}}

claims:
  - id: T3
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 5.1.2"}
    says: "Istio's proxies add little delay, about 0.2 ms by Istio's own figures"
    notTestable: "longhaul does not run Istio; `longhaul bench proxy` measures longhaul's proxy"
  - id: T6
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 6.2"}
    says: "all paths are measured within a few seconds, with about 0.2 MiB per agent"
    notTestable: "the paper measures its own agents; docs/reference/performance.md has the time and memory of longhaul's"
  - id: T9
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.3.1"}
    says: "the target is the latency at the knee of the load curve"
    notTestable: "a definition, which knee.yaml applies"
  - id: T11
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "responses are faster with TraDE than with NetMARKS"
    deviation: "compose-post requests alone, with the target of 300 ms"
    metric: meanTime
    of: TraDE
    below: NetMARKS
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T11
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "responses are faster with TraDE than with Kubernetes' default"
    deviation: "compose-post requests alone, with the target of 300 ms"
    metric: meanTime
    of: TraDE
    below: Kubernetes
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T12
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11d"}
    says: "services take less time with TraDE than with NetMARKS, at the median"
    deviation: "compose-post alone; the percentile is ours"
    metric: serviceP50
    of: TraDE
    below: NetMARKS
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T12
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11d"}
    says: "services take less time with TraDE than with NetMARKS, at the 90th percentile"
    deviation: "compose-post alone; the percentile is ours"
    metric: serviceP90
    of: TraDE
    below: NetMARKS
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T12
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11d"}
    says: "services take less time with TraDE than with NetMARKS, at the 99th percentile"
    deviation: "compose-post alone; the percentile is ours"
    metric: serviceP99
    of: TraDE
    below: NetMARKS
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T15
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.5, figure 14c"}
    says: "TraDE keeps the target of 300 ms once it has adapted"
    reported: "only TraDE keeps the target"
    deviation: "compose-post alone; the bound of 95 % of the time is ours"
    metric: onTarget
    of: TraDE
    atLeast: 95%
    ours: ["the simulated services, their load and the trigger's timing"]
    assume: normal
  - id: T15
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.5, figure 14c"}
    says: "NetMARKS does not keep the target of 300 ms"
    deviation: "compose-post alone; the bound of 95 % of the time is ours"
    metric: onTarget
    of: NetMARKS
    atMost: 95%
    ours: ["the simulated services, their load and the trigger's timing"]
    assume: normal
  - id: T15
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.5, figure 14c"}
    says: "Kubernetes' default does not keep the target of 300 ms"
    deviation: "compose-post alone; the bound of 95 % of the time is ours"
    metric: onTarget
    of: Kubernetes
    atMost: 95%
    ours: ["the simulated services, their load and the trigger's timing"]
    assume: normal
  - id: T16
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.5, figure 14"}
    says: "TraDE returns to its target after delays change"
    deviation: "compose-post requests alone, with the target of 300 ms; the bound of 30 s is ours"
    metric: recovery
    of: TraDE
    atMost: 30s
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T17
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.3.2"}
    says: "three copies of the application in one cluster give a fair comparison"
    notTestable: "copies would share processors; here each strategy has the nodes to itself"
  - id: T19
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 5.2"}
    says: "the counters of the mesh show the pairs with the most traffic"
    notTestable: "needs a mesh; a lab compares the counters of longhaul's proxies with the calls"
  # longhaul's own questions.
  - id: T20
    says: "NetMARKS that moves one service is at most 5 % slower than NetMARKS that may move all"
    metric: meanTime
    of: NetMARKS
    over: NetMARKS all
    atMost: 1.05
