# The same program beside the proxies of a lab, and in simulation with the delays that were asked for.
apiVersion: longhaul/v1
name: own-balancer-lab
question: Does the program decide as well among real services as in simulation?
testbed: lab
seed: 1
repetitions: 5

topologies:
  - {name: six cities, random: {nodes: 6, base: 5ms, addition: 25ms}, seed: 1}

strategies:
  - {name: QEdgeProxy, policy: qedgeproxy}
  - {name: two choices, program: [python3, choices.py], parameters: {choices: 2}}

balancing:
  duration: 30s
  service: {time: {logNormal: {mean: 5.5ms, cv: 0.35}}, cores: 1, discipline: fifo}
  instances: {kCenter: {count: 3, first: random}}
  clients: {each: 2, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 10s}
  connections: opened

crossCheck: {p50: 3ms, requestsOk: 2%}

claims:
  - {says: the program keeps its clients among real services, metric: clientsOk, of: two choices, atLeast: 95%, assume: normal}
