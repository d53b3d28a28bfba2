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
