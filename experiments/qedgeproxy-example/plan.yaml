# QEdgeProxy (arXiv 2512.18915), section VII-D1, figure 10, with real proxies, services and clients.
#
# Size is halved: 15 nodes, 5 instances and 30 + 16 clients, for the paper's 30, 10 and 60 + 30.
# Time is shortened: a trial takes 23 s. The QoS window is 2 s for the paper's 10 s, and QEdgeProxy's
# timers shrink by the same factor. A client's rate and the latency limit are the paper's.
apiVersion: longhaul/v1
name: qedgeproxy-example
question: Does QEdgeProxy keep its clients satisfied when half as many again join?
mainFigure: satisfied-clients
testbed: lab
seed: 1
repetitions: 4                     # each draws the nodes of the instances and of the new clients

topologies:
  - {name: europe, cities: cities.csv, noise: 2ms, seed: 1}

strategies:
  - {name: proxy-mity 1.0, policy: proximity, parameters: {alpha: 1.0}}
  - {name: proxy-mity 0.9, policy: proximity, parameters: {alpha: 0.9}}
  - {name: Dec-SARSA, policy: dec-sarsa}
  - {name: QEdgeProxy, policy: qedgeproxy, parameters: {interval: 1s, cooldown: 1s}}

balancing:
  duration: 23s
  warmUp: 2s
  # The paper gives no service time. 5.5 ms is the assumption of our other plans for this paper.
  # The comparisons depend on it: with slower services, proxy-mity fails in more of the draws.
  service: {time: {logNormal: {mean: 5.5ms, cv: 0.35}}, cores: 1, discipline: fifo}
  instances: {kCenter: {count: 5, first: random}}
  clients: {each: 2, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 2s}
  timeout: 1s
  localRtt: 0.1ms
  connections: opened

timeline:
  - {at: 7s, do: {join: {nodes: 8, each: 2}}}

# At this size, the surge overloads proxy-mity in fewer than half of the draws, and the others are ties.
# Four repetitions cannot rank the strategies, so no claim does. The figure and the table show them all.
claims:
  - id: Q11
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D1, figure 10"}
    says: "QEdgeProxy still satisfies nearly all clients at the end"
    deviation: "half the size, and 16 s after the surge; the bound of 90 % is ours"
    metric: clientsOkAfter
    of: QEdgeProxy
    atLeast: 90%
    invariant: true
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in simulation)", "the service time and the cities"]
  - id: Q11
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D1, figure 10"}
    says: "QEdgeProxy answers at least 90 % of the requests in time at the end (the paper reports about 90 %)"
    deviation: "half the size, and 16 s after the surge"
    metric: finalOk
    of: QEdgeProxy
    atLeast: 90%
    invariant: true
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in simulation)", "the service time and the cities"]
  - id: Q11
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D1, figure 10"}
    says: "Dec-SARSA answers at least 90 % of the requests in time at the end (the paper reports about 90 %)"
    deviation: "half the size, and 16 s after the surge"
    metric: finalOk
    of: Dec-SARSA
    atLeast: 90%
    invariant: true
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
  - id: Q11
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D1, figure 10"}
    says: "before a surge proxy-mity 1.0 satisfies nearly all clients"
    deviation: "half the size; the bound of 90 % is ours"
    metric: clientsOkBefore
    of: proxy-mity 1.0
    atLeast: 90%
    invariant: true
