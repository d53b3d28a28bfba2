# TraDE (arXiv 2411.05323), section 8, with real processes: 27 services and nine proxies in a lab.
#
# From the paper: nine workers, their delays, the social network's calls, the three strategies and the target of 300 ms.
# Scaled down to six or seven minutes on two cores:
# - Delays change every 4 s instead of every 10 min. The trigger is faster too, but adapting still takes much of a phase.
# - The services are synthetic and stateless, and start in a fraction of a second.
# - Clients send only compose-post, 15 times a second. The mean of the paper's mix rarely reaches the target here.
# - Delays alone make no request fail, so the load test admits four requests at a time and rejects the others.
#   Throughput and goodput therefore follow from the response times. Their order counts, not their values.
apiVersion: longhaul/v1
name: trade-example
question: Delays between nodes change. Does TraDE keep a social network faster than NetMARKS and Kubernetes' default do?
mainFigure: response-times                            # figure 14
testbed: lab
seed: 1
repetitions: 6                                        # each with another initial placement

topologies:
  - {name: workers, matrix: trade-light.csv}

strategies:
  - {name: Kubernetes, policy: stay}                  # never moves a running service
  - {name: NetMARKS, policy: netmarks-one}            # as in the paper, one service moves; `netmarks` moves all that gain
  - {name: TraDE, policy: pga, parameters: {workers: 8}}

rescheduling:
  application: social-network.yml
  nodes: {cpu: 1000, memory: 8192}
  pinned: [nginx-thrift, jaeger]
  start: kubernetes
  duration: 16s
  warmUp: 2s                                          # connections open, and nothing moves yet
  load: {rate: 15/s, arrivals: poisson, mix: {compose-post: 1}}
  loadTest: {each: 1.5s, rates: [15/s, 30/s], inFlight: 4}      # afterwards, on the final placement
  service: {time: {logNormal: {mean: 1ms, cv: 1}}}
  startTime: 1s                                       # in simulation only
  trigger: {every: 500ms, target: 300ms, window: 1s, coolDown: 2s}

timeline:
  - {at: 4s, do: {matrix: trade-mid.csv}}
  - {at: 8s, do: {matrix: trade-heavy.csv}}
  - {at: 12s, do: {matrix: trade-light.csv}}

figures:
  - {name: throughput, x: strategy, y: throughput}    # figure 12
  - {name: goodput, x: strategy, y: goodput}          # figure 13

# Six repetitions decide the comparisons only if their differences are assumed to be normally distributed.
# Bounds include their ends, so those of the ratios lie 1 % from a tie.
claims:
  - id: T10
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 11"}
    says: "compose-post takes less time with TraDE than with NetMARKS (the paper reports 0.877 times as long, at best)"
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
    deviation: "delays change every 4 s"
    metric: onTarget
    of: TraDE
    above: Kubernetes
    assume: normal
    ours: ["the synthetic services, their load and the trigger's timing"]
  - id: T13
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 12"}
    says: "throughput is higher with TraDE than with NetMARKS (the paper reports up to 1.5 times)"
    deviation: "four requests at a time, at up to 30/s; any gain of 1 % or more counts"
    metric: throughput
    of: TraDE
    over: NetMARKS
    atLeast: 1.01
    assume: normal
    ours: ["the synthetic services, their load and the trigger's timing"]
  - id: T14
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 8.4, figure 13"}
    says: "more requests of the load test succeed with TraDE than with NetMARKS (the paper reports 95.35 % against 71.99 %)"
    deviation: "four requests at a time, at up to 30/s; only the direction is judged"
    metric: goodput
    of: TraDE
    above: NetMARKS
    assume: normal
    ours: ["the synthetic services, their load and the trigger's timing"]
  - id: T8
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 7.4"}
    says: "TraDE loses no request before the load test"
    deviation: "stateless services; this shows moves without downtime only if the next claim holds too"
    metric: lost
    of: TraDE
    atMost: 0
    invariant: true
  - {says: TraDE moves services in every trial, metric: moves, of: TraDE, atLeast: 1, invariant: true}
