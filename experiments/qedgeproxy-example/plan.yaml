# QEdgeProxy (arXiv 2512.18915), section VII-B1, figure 3, with real proxies, services and clients.
#
# From the paper: twelve clients for each instance of one core, their rate, the latency limit and four strategies.
# Differences:
# - Size is halved: 15 nodes, 5 instances and 60 clients. Half of the clients join after 5 s.
# - A trial takes 19 s. The QoS window is 2 s for the paper's 10 s, and QEdgeProxy's timers shrink by the same factor.
# - Delays follow from the distances between the cities, and not from measured pings.
apiVersion: longhaul/v1
name: qedgeproxy-example
question: Which load balancer keeps its clients satisfied at the paper's load?
mainFigure: satisfied-clients
testbed: lab
seed: 1
repetitions: 5                     # each draws the nodes of the instances

topologies:
  - {name: europe, cities: cities.csv, noise: 2ms, seed: 1}

strategies:
  - {name: proxy-mity 1.0, policy: proximity, parameters: {alpha: 1.0}}
  - {name: proxy-mity 0.9, policy: proximity, parameters: {alpha: 0.9}}
  - {name: Dec-SARSA, policy: dec-sarsa}
  - {name: QEdgeProxy, policy: qedgeproxy, parameters: {interval: 1s, cooldown: 1s}}
  - {name: round robin, policy: round-robin}       # not in the paper

balancing:
  duration: 19s
  warmUp: 2s
  # The paper gives no service time. 5.5 ms is the assumption of our other plans for this paper.
  service: {time: {logNormal: {mean: 5.5ms, cv: 0.35}}, cores: 1, discipline: fifo}
  instances: {kCenter: {count: 5, first: random}}
  clients: {each: 2, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 2s}
  timeout: 1s
  localRtt: 0.1ms
  connections: opened

timeline:
  - {at: 5s, label: clients double, do: {join: {nodes: 15, each: 2}}}

# Five repetitions decide the comparisons only if their differences are assumed to be normally distributed.
claims:
  - id: Q4
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "QEdgeProxy satisfies more clients than proxy-mity 1.0"
    reported: "95 to 100 % against fewer than 50 %"
    deviation: "half the size, in the last 2 s"
    metric: clientsOkAfter
    of: QEdgeProxy
    above: proxy-mity 1.0
    assume: normal
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in simulation)", "the service time and the cities"]
  - id: Q4
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "QEdgeProxy satisfies more clients than Dec-SARSA"
    deviation: "half the size, in the last 2 s; the paper gives Dec-SARSA 30 s to converge"
    metric: clientsOkAfter
    of: QEdgeProxy
    above: Dec-SARSA
    assume: normal
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in simulation)", "Dec-SARSA's states and constants", "the service time and the cities"]
  - says: "round robin ties with QEdgeProxy: it answers at most 5 % fewer requests in time"
    metric: finalOk
    of: round robin
    over: QEdgeProxy
    atLeast: 0.95
    assume: normal
