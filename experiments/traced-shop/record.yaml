apiVersion: longhaul/v1
name: traced-shop-record
question: How fast is the shop on a network without delays?
testbed: lab
repetitions: 3
topologies: [{name: no delays, matrix: "aws:eu-central-1,eu-west-3,us-east-1", scale: 0}]
strategies: [{name: recorded}]

programs:
  duration: 1s
  start:
    - name: shop
      run: python3 shop.py serve Europe {node} {results}
      files: [placements.json]
      ready: {log: listening}
  load:
    - {on: eu-central-1, run: python3 shop.py load Europe 150}
  metrics:
    - {name: response, what: mean response time, unit: ms}

claims:
  - {says: the recording is not overloaded, metric: response, of: recorded, atMost: 50ms}
