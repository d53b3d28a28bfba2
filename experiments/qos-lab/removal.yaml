# The setting of QEdgeProxy, figure 11, with real processes at full pace; 40 s instead of 300 s.
apiVersion: longhaul/v1
name: qos-lab-removal
question: >
  120 clients on 30 nodes share 10 instances; in the middle of the run one instance is removed. Do real proxies recover as
  simulated ones do?
testbed: lab
timeScale: 1                       # less on a machine that cannot keep up with 1,200 requests/s
seed: 1
repetitions: 5

topologies:
  - {name: scenario-1, cities: ../../matrices/cities/europe-30.csv, noise: 2ms, seed: 1}

strategies:
  - {name: proxy-mity 1.0, policy: proximity, parameters: {alpha: 1.0}}
  - {name: Dec-SARSA, policy: dec-sarsa}
  - {name: QEdgeProxy, policy: qedgeproxy}

balancing:
  duration: 40s
  warmUp: 5s
  service: {time: {logNormal: {mean: 5.5ms, cv: 0.35}}, cores: 1, discipline: fifo}
  instances: {kCenter: {count: 10, first: random}}
  clients: {each: 4, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 10s}
  timeout: 1s
  localRtt: 0.1ms                  # what the loopback and the programs take at this pace
  connections: opened              # by the simulation beside it, as programs do

timeline:
  - {at: 20s, do: {remove: i10}}

# Written before the first run, as those of plan.yaml; without the 90th percentile, which at an overloaded instance is waiting time
# that a per cent more of load moves by tens of milliseconds.
crossCheck: {requestsOk: 0.03, finalOk: 0.05, windowsOk: 0.1, jain: 0.03, p50: 3ms}

claims:
  - {says: QEdgeProxy recovers to at least 87 % of the requests, metric: finalOk, of: QEdgeProxy, between: [0.87, 1], assume: normal}
  - {says: Dec-SARSA settles at 75 to 87 % of the requests, metric: finalOk, of: Dec-SARSA, between: [0.75, 0.87], assume: normal}
  - {says: QEdgeProxy recovers better than Dec-SARSA, metric: finalOk, of: QEdgeProxy, above: Dec-SARSA, assume: normal}
