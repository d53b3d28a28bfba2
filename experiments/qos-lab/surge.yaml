# The setting of QEdgeProxy, figure 10, with real processes at full pace; 40 s instead of 300 s.
apiVersion: longhaul/v1
name: qos-lab-surge
question: >
  60 clients on 30 nodes share 10 instances; in the middle of the run 30 more come, two on each of 15 random nodes. Do real
  proxies take them in as simulated ones do?
testbed: lab
timeScale: 1                       # less on a machine that cannot keep up with 900 requests/s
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
  clients: {each: 2, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 10s}
  timeout: 1s
  localRtt: 0.1ms                  # what the loopback and the programs take at this pace
  connections: opened              # by the simulation beside it, as programs do

timeline:
  - {at: 20s, do: {join: {nodes: 15, each: 2}}}

# Written before the first run, as those of plan.yaml.
crossCheck: {requestsOk: 0.03, finalOk: 0.03, windowsOk: 0.1, jain: 0.03, p50: 3ms, p90: 5ms}

claims:
  - {says: QEdgeProxy keeps at least 85 % of the requests in time, metric: finalOk, of: QEdgeProxy, between: [0.85, 1], assume: normal}
  - {says: Dec-SARSA keeps at least 85 % of the requests in time, metric: finalOk, of: Dec-SARSA, between: [0.85, 1], assume: normal}
  - {says: the proximity proxies fall below the learners (proxy-mity 1.0), metric: finalOk, of: Dec-SARSA, above: proxy-mity 1.0, assume: normal}
