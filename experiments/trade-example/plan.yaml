# TraDE (arXiv 2411.05323), section 8, with real processes: 27 services and nine proxies in a lab.
#
# From the paper: nine workers, the social network, three of the strategies and the target of 300 ms.
# From the authors' repository: the three matrices, the services' requests for CPU, and one free core on each node.
# Scaled down to about seven minutes on two cores:
# - Delays change every 4 s instead of every 10 min. The trigger is faster too, but adapting still takes much of a phase.
# - The services are synthetic and stateless, and start in a fraction of a second. They share the simulated CPU of their node.
# - Clients send only compose-post. Each of its 19 calls computes for 5 ms, so six busy services use 60 % of a node.
apiVersion: longhaul/v1
name: trade-example
question: Delays between nodes change, and the cluster is loaded. Which scheduler keeps a social network fast?
mainFigure: response-times                            # figure 14
testbed: lab
seed: 1
repetitions: 5                                        # each with another initial placement

topologies:
  - {name: workers, matrix: trade-light.csv}

strategies:
  - {name: Kubernetes, policy: stay}                  # never moves a running service
  - {name: NetMARKS, policy: netmarks-one}            # as in the paper, one service moves; `netmarks` moves all that gain
  - {name: TraDE, policy: pga, parameters: {workers: 8}}
  - {name: search, policy: search}                    # longhaul's own, which minimises the predicted response time

rescheduling:
  application: social-network.yml
  nodes: {cpu: 1000, memory: 32768}
  pinned: [nginx-thrift, jaeger]
  start: kubernetes
  duration: 16s
  warmUp: 2s                                          # connections open, and nothing moves yet
  load: {rate: 20/s, arrivals: poisson, mix: {compose-post: 1}}
  service: {time: {logNormal: {mean: 5ms, cv: 1}}, cores: 4}
  startTime: 250ms
  trigger: {every: 500ms, target: 300ms, window: 1s, coolDown: 4s}

timeline:
  - {at: 4s, label: medium, do: {matrix: trade-mid.csv}}
  - {at: 8s, label: heavy, do: {matrix: trade-heavy.csv}}
  - {at: 12s, label: light, do: {matrix: trade-light.csv}}

# Five repetitions decide the comparisons only if their differences are assumed to be normally distributed.
# Bounds include their ends, so that of the ratio lies 1 % from a tie.
claims:
  - id: T10
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "compose-post takes less time with TraDE than with NetMARKS"
    reported: "up to 12.3 % less time (0.88 times)"
    deviation: "the mean of 16 s in which the delays change three times; any gain of 1 % or more counts"
    metric: meanTime
    of: TraDE
    over: NetMARKS
    atMost: 0.99
    assume: normal
    ours: ["the synthetic services, their load and the trigger's timing"]
  - id: T15
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.5, figure 14c"}
    says: "TraDE meets the target of 300 ms for more of the time than Kubernetes' default"
    reported: "only TraDE keeps the target"
    deviation: "delays change every 4 s"
    metric: onTarget
    of: TraDE
    above: Kubernetes
    assume: normal
    ours: ["the synthetic services, their load and the trigger's timing"]
  - id: T8
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 7.4"}
    says: "TraDE loses no request"
    deviation: "stateless services; this shows moves without downtime only if the next claim holds too"
    metric: lost
    of: TraDE
    atMost: 0
    invariant: true
  - {says: compose-post takes less time with search than with TraDE, metric: meanTime, of: search, over: TraDE, atMost: 0.99, assume: normal}
  # Not in every trial, as some initial placements always meet the target.
  - {says: TraDE moves services, metric: moves, of: TraDE, atLeast: 1, assume: normal}
