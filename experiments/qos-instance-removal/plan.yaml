# QEdgeProxy (arXiv 2512.18915), section VII-D2, figure 11.
apiVersion: longhaul/v1
name: qos-instance-removal
question: >
  120 clients share 10 instances; in the middle of the run one instance is removed. Which strategy recovers?
testbed: simulation
seed: 1
repetitions: 30

topologies:
  - {name: scenario-1, cities: ../../matrices/cities/europe-30.csv, noise: 2ms, seed: 1}

strategies:
  - {name: proxy-mity 1.0, policy: proximity, parameters: {alpha: 1.0}}
  - {name: proxy-mity 0.9, policy: proximity, parameters: {alpha: 0.9}}
  - {name: Dec-SARSA, policy: dec-sarsa}
  - {name: QEdgeProxy, policy: qedgeproxy}
  # What users would pick instead; not in the paper.
  - {name: round robin, policy: round-robin}
  - {name: least outstanding, policy: least-outstanding}
  - {name: P2C + EWMA, policy: p2c-ewma}

balancing:
  duration: 300s
  service: {time: {logNormal: {mean: 5.5ms, cv: 0.35}}, cores: 1, discipline: fifo}
  instances: {kCenter: {count: 10, first: random}}
  clients: {each: 4, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 10s}
  timeout: 1s
  localRtt: 0.5ms

timeline:
  - {at: 150s, do: {remove: i10}}

sweep:
  # The paper does not say how long a request takes a core.
  - {vary: balancing.service.time.logNormal.mean, label: mean service time, over: [5ms, 6ms]}

claims:
  - id: Q12
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D2, figure 11"}
    says: "after the loss of an instance QEdgeProxy answers about 90 % of the requests in time"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: finalOk
    of: QEdgeProxy
    about: 90%
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "the service time and the cities"]
    assume: normal
  - id: Q12
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D2, figure 11"}
    says: "after the loss of an instance Dec-SARSA answers about 80 % of the requests in time"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: finalOk
    of: Dec-SARSA
    about: 80%
    at: everywhere
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
  - id: Q12
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D2, figure 11"}
    says: "QEdgeProxy recovers better than Dec-SARSA"
    reported: "about 90 % against about 80 %"
    deviation: "a service time of 5 to 6 ms is assumed"
    metric: finalOk
    of: QEdgeProxy
    above: Dec-SARSA
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
