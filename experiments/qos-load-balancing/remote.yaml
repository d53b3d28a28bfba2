# QEdgeProxy (arXiv 2512.18915), figures 4 and 7. As in its first topology, one instance is within reach of its own node only.
apiVersion: longhaul/v1
name: qos-load-balancing-remote
question: How evenly do the strategies spread requests if one instance is too far away for all other nodes?
testbed: simulation
seed: 1
repetitions: 5

topologies:
  # Every round trip to Lisbon exceeds the limit of 80 ms, so k-center puts an instance there.
  - {name: remote, matrix: remote.csv, scale: 1}

strategies:
  - {name: proxy-mity 1.0, policy: proximity, parameters: {alpha: 1.0}}
  - {name: Dec-SARSA, policy: dec-sarsa}
  - {name: QEdgeProxy, policy: qedgeproxy}
  - {name: round robin, policy: round-robin}       # not in the paper

balancing:
  duration: 300s
  service: {time: {logNormal: {mean: 5.5ms, cv: 0.35}}, cores: 1, discipline: fifo}
  instances: {kCenter: {count: 10, first: random}}
  clients: {each: 4, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 10s}
  timeout: 1s
  localRtt: 0.5ms

sweep:
  - {vary: topologies.0.scale, label: scale of the delays, over: [1, 1.5]}
  - {vary: balancing.service.time.logNormal.mean, label: mean service time, over: [5.5ms, 6ms]}
  - {vary: strategies.1.parameters.epsilon, label: ε of Dec-SARSA, over: [0.05, 0.005]}

claims:
  - id: Q8
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C3"}
    says: "with QEdgeProxy, an instance that only its own node reaches in time gets about 40 requests/s"
    deviation: "one topology, with service times of 5.5 and 6 ms, 1 and 1.5 times our distances, and two values of Dec-SARSA's ε"
    metric: leastRequests
    of: QEdgeProxy
    about: 40
    at: everywhere
    assume: normal
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in simulation)", "the service time and the cities"]
  - id: Q5
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B2, figure 4"}
    says: "QEdgeProxy spreads requests with a Jain index of 0.85 to 0.9"
    deviation: "one topology, with service times of 5.5 and 6 ms, 1 and 1.5 times our distances, and two values of Dec-SARSA's ε"
    metric: jain
    of: QEdgeProxy
    between: [0.85, 0.9]
    at: everywhere
    assume: normal
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in simulation)", "the service time and the cities"]
  - id: Q5
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B2, figure 4"}
    says: "Dec-SARSA spreads requests with a Jain index of 0.85 to 0.9"
    deviation: "one topology, with service times of 5.5 and 6 ms, 1 and 1.5 times our distances, and two values of Dec-SARSA's ε"
    metric: jain
    of: Dec-SARSA
    between: [0.85, 0.9]
    at: everywhere
    assume: normal
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
  - id: Q5
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B2, figure 4"}
    says: "QEdgeProxy spreads requests slightly more evenly than Dec-SARSA"
    reported: "Jain indices of 0.85 to 0.9 for both"
    deviation: "one topology, with service times of 5.5 and 6 ms, 1 and 1.5 times our distances, and two values of Dec-SARSA's ε"
    metric: jain
    of: QEdgeProxy
    above: Dec-SARSA
    at: everywhere
    assume: normal
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in simulation)", "Dec-SARSA's states and constants", "the service time and the cities"]
  - {says: "QEdgeProxy satisfies more clients than round robin", metric: clientsOk, of: QEdgeProxy, above: round robin, assume: normal}
