apiVersion: longhaul/v1
name: shared-core
question: Does the simulation predict four services that really compute on one core?
testbed: lab
seed: 1
repetitions: 3
topologies: [{uniform: {nodes: 2, rtt: 1ms}}]

strategies:
  - {name: measured, parameters: {source: real, percent: 50}}
  - {name: predicted, parameters: {source: simulated, percent: 50}}

programs:
  duration: 1s
  load:
    - {on: n1, run: "python3 run.py {source} {percent} {seed} {scratch}", files: [application.yml]}
  metrics:
    - {name: response, what: mean response time, unit: ms}

sweep:
  - {vary: strategies.*.parameters.percent, over: [20, 50, 80], label: utilisation in %}

claims:
  - {says: the predicted mean is within 10 % up to a utilisation of 80 %, metric: response, of: predicted, over: measured, between: [0.9, 1.1], at: everywhere, assume: normal}
