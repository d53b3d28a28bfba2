# QEdgeProxy (arXiv 2512.18915), section VII-D1, figure 10, with measured service times. After the surge the cores are as busy as in
# the paper's main experiment, where 120 clients overload proxy-mity.
apiVersion: longhaul/v1
name: qos-client-surge-heavy
question: Which strategy takes in 30 more clients if the cores are then two thirds busy or more?
testbed: simulation
seed: 1
repetitions: 20

topologies:
  - {name: scenario-1, cities: ../../matrices/cities/europe-30.csv, noise: 2ms, seed: 1, scale: 1}

strategies:
  - {name: proxy-mity 1.0, policy: proximity, parameters: {alpha: 1.0}}
  - {name: proxy-mity 0.9, policy: proximity, parameters: {alpha: 0.9}}
  - {name: Dec-SARSA, policy: dec-sarsa}
  - {name: QEdgeProxy, policy: qedgeproxy}

balancing:
  duration: 300s
  service: {time: {measured: {file: ../qos-load-balancing/pilotnet.csv, mean: 8ms}}, cores: 1, discipline: fifo}
  instances: {kCenter: {count: 10, first: random}}
  clients: {each: 2, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 10s}
  timeout: 1s
  localRtt: 0.5ms

timeline:
  - {at: 150s, label: 30 clients join, do: {join: {nodes: 15, each: 2}}}

sweep:
  # The paper does not say how long a request takes a core.
  - {vary: balancing.service.time.measured.mean, label: mean service time, over: [7.5ms, 8.5ms]}
  - {vary: topologies.0.scale, label: scale of the delays, over: [1, 1.5, 2]}

claims:
  - id: Q11
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D1, figure 10"}
    says: "after a surge QEdgeProxy answers about 90 % of the requests in time"
    reported: "about 90 %"
    deviation: "measured service times, scaled to a load of 68 to 77 % after the surge, and 1 to 2 times our distances"
    metric: finalOk
    of: QEdgeProxy
    about: 90%
    at: everywhere
    ours: ["QEdgeProxy's formulas (reconstructed) and defaults (tuned in this simulation)", "the service time and the cities"]
    assume: normal
  - id: Q11
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D1, figure 10"}
    says: "after a surge Dec-SARSA answers about 90 % of the requests in time"
    deviation: "measured service times, scaled to a load of 68 to 77 % after the surge, and 1 to 2 times our distances"
    metric: finalOk
    of: Dec-SARSA
    about: 90%
    at: everywhere
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
  - id: Q11
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D1, figure 10"}
    says: "after a surge proxy-mity 1.0 falls below Dec-SARSA"
    deviation: "measured service times, scaled to a load of 68 to 77 % after the surge, and 1 to 2 times our distances"
    metric: finalOk
    of: proxy-mity 1.0
    below: Dec-SARSA
    at: everywhere
    ours: ["Dec-SARSA's states and constants", "the service time and the cities"]
    assume: normal
  - id: Q11
    source: {paper: "QEdgeProxy, arXiv 2512.18915", place: "section VII-D1, figure 10"}
    says: "after a surge proxy-mity 0.9 drops further than 1.0"
    deviation: "measured service times, scaled to a load of 68 to 77 % after the surge, and 1 to 2 times our distances"
    metric: finalOk
    of: proxy-mity 0.9
    below: proxy-mity 1.0
    at: everywhere
    ours: ["the service time and the cities"]
    assume: normal
