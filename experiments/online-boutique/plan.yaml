apiVersion: longhaul/v1
name: online-boutique
question: Which policy keeps the pages of Online Boutique fast, on nodes of unequal size?
testbed: simulation
seed: 1
repetitions: 10

topologies:
  - {name: nine workers, matrix: ../../matrices/trade-light.csv}

strategies:
  - {name: Kubernetes, policy: stay}
  - {name: NetMARKS, policy: netmarks}
  - {name: TraDE, policy: pga, parameters: {workers: 8}}
  - {name: search, policy: search}
  - {name: a program, program: [python3, place.py]}     # a placer of one's own: docs/guides/custom-policies.md

rescheduling:
  application: ../../graphs/online-boutique.yaml
  nodes: {each: {cpu: 300, memory: 512}, n1: {cpu: 800, memory: 1024}}
  pinned: {frontend: n1}
  start: kubernetes
  duration: 240s
  warmUp: 10s
  load:                    # pages in the proportions of the project's load generator
    rate: 20/s
    stages: [{for: 60s, to: 20/s}, {for: 60s, to: 40/s}, {for: 60s, to: 20/s}]
    mix: {index: 1, set-currency: 2, browse-product: 13, add-to-cart: 3, view-cart: 3, checkout: 1}
  service: {time: {logNormal: {mean: 1ms, cv: 1}}}
  timeout: 3s
  startTime: 2s
  traffic: calls           # its messages are small: a page waits for delays, not for bytes
  trigger: {every: 5s, target: 100ms, window: 15s, coolDown: 20s}

timeline:                  # delays as in TraDE's experiments
  - {at: 60s, do: {matrix: ../../matrices/trade-mid.csv}}
  - {at: 120s, do: {matrix: ../../matrices/trade-heavy.csv}}
  - {at: 180s, do: {matrix: ../../matrices/trade-light.csv}}

sweep:
  - {vary: rescheduling.nodes.n1.cpu, over: [300, 1600], label: cpu of n1}

claims:
  - {says: TraDE's mapper makes pages at least 1.4 times as fast as Kubernetes, metric: meanTime, of: Kubernetes, over: TraDE, atLeast: 1.4}
  - {says: so does a placer of 40 lines, metric: meanTime, of: Kubernetes, over: a program, atLeast: 1.4}
  - {says: moving services with NetMARKS is faster than leaving them, metric: meanTime, of: Kubernetes, above: NetMARKS}
