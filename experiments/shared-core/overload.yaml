apiVersion: longhaul/v1
name: shared-core-overload
question: Does the simulation predict the highest throughput of four services on one core?
testbed: lab
seed: 1
repetitions: 3
topologies: [{uniform: {nodes: 2, rtt: 1ms}}]

strategies:
  - {name: measured, parameters: {source: real, percent: 200}}
  - {name: predicted, parameters: {source: simulated, percent: 200}}

programs:
  duration: 1s
  load:
    - {on: n1, run: "python3 run.py {source} {percent} {seed} {scratch}", files: [application.yml]}
  metrics:
    - {name: throughput, what: answered requests, unit: /s}

claims:
  - {says: the predicted highest throughput is within 5 %, metric: throughput, of: predicted, over: measured, between: [0.95, 1.05], assume: normal}
