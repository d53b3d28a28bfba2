# QEdgeProxy (arXiv 2512.18915), figures 3 and 5, over two constants that the paper does not give. The values are those of
# qos-sensitivity, and both strategies are judged over all of them.
apiVersion: longhaul/v1
name: qos-load-balancing-assumptions
question: Do the reported shares of satisfied clients depend on the assumed service time and distances?
testbed: simulation
seed: 1
repetitions: 5

topologies:
  - {name: scenario-1, cities: ../../matrices/cities/europe-30.csv, noise: 2ms, seed: 1, scale: 1}

strategies:
  - {name: Dec-SARSA, policy: dec-sarsa}
  - {name: QEdgeProxy, policy: qedgeproxy}

balancing:
  duration: 300s
  service: {time: {logNormal: {mean: 5.5ms, cv: 0.35}}, cores: 1, discipline: fifo}
  instances: {kCenter: {count: 10, first: random}}
  clients: {each: 4, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 10s}
  timeout: 1s
  localRtt: 0.5ms

sweep:
  - {vary: topologies.0.scale, label: scale of the delays, over: [0.5, 1, 1.5]}
  - {vary: balancing.service.time.logNormal.mean, label: mean service time, over: [4.5ms, 5ms, 5.5ms, 6ms, 6.5ms, 7ms]}

claims:
  - id: Q1
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "QEdgeProxy meets the target of 95 to 100 % of the clients"
    reported: "95 to 100 %"
    deviation: "one topology, with service times of 4.5 to 7 ms and 0.5 to 1.5 times our distances; the highest loads may be beyond the paper's, which lets good balancing satisfy all clients"
    metric: clientsOk
    of: QEdgeProxy
    atLeast: 95%
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "the service time and the cities"]
    assume: normal
  - id: Q2
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-B1, figure 3"}
    says: "Dec-SARSA meets the target of 70 to 90 % of the clients"
    deviation: "one topology, with service times of 4.5 to 7 ms and 0.5 to 1.5 times our distances"
    metric: clientsOk
    of: Dec-SARSA
    between: [70%, 90%]
    at: everywhere
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
  - id: Q6
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-C1, figure 5"}
    says: "with Dec-SARSA 105 of 120 clients meet their target"
    deviation: "one topology, with service times of 4.5 to 7 ms and 0.5 to 1.5 times our distances"
    metric: clientsOk
    of: Dec-SARSA
    about: 87.5%
    at: everywhere
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
