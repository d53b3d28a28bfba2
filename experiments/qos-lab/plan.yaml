# The setting of QEdgeProxy, figure 3, with real processes at full size and pace; shorter, and on one topology.
apiVersion: longhaul/v1
name: qos-lab
question: >
  120 clients on 30 nodes share 10 instances, as in figure 3 of QEdgeProxy's paper. Do the results of the simulation hold with
  real services, proxies, clients and TCP over delays that packets meet?
testbed: lab
timeScale: 1                       # less on a machine that cannot keep up with 1,200 requests/s: 0.25 takes four times as long
seed: 1
repetitions: 5

topologies:
  - {name: scenario-1, cities: ../../matrices/cities/europe-30.csv, noise: 2ms, seed: 1}

strategies:
  - {name: proxy-mity 1.0, policy: proximity, parameters: {alpha: 1.0}}
  - {name: Dec-SARSA, policy: dec-sarsa}
  - {name: QEdgeProxy, policy: qedgeproxy}
  - {name: round robin, policy: round-robin}
  - {name: P2C + EWMA, policy: p2c-ewma}

balancing:
  duration: 45s
  warmUp: 10s
  service: {time: {logNormal: {mean: 5.5ms, cv: 0.35}}, cores: 1, discipline: fifo}
  instances: {kCenter: {count: 10, first: random}}
  clients: {each: 4, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 10s}
  timeout: 1s
  localRtt: 0.1ms                  # what the loopback and the programs take at this pace
  connections: opened              # by the simulation beside it, as programs do

# Written before the first run. A program's own time is some tenths of a millisecond of the plan; a strategy that learns may
# learn something else when its dice fall otherwise.
crossCheck: {clientsOk: 0.1, requestsOk: 0.03, windowsOk: 0.1, jain: 0.03, p50: 3ms, p90: 5ms}

claims:
  - {says: QEdgeProxy keeps more clients than Dec-SARSA, metric: clientsOk, of: QEdgeProxy, above: Dec-SARSA, assume: normal}
  - {says: Dec-SARSA keeps more clients than proxy-mity 1.0, metric: clientsOk, of: Dec-SARSA, above: proxy-mity 1.0, assume: normal}
  - {says: QEdgeProxy keeps more clients than round robin, metric: clientsOk, of: QEdgeProxy, above: round robin, assume: normal}
