# The largest scenario of plan.yaml. Its delays hardly vary, so a verdict needs enough repetitions to show a rare bad placement.
apiVersion: longhaul/v1
name: scheduler-plugins-default
question: Do the four plugins place pods closer together than Kubernetes' default?
testbed: simulation
seed: 1
repetitions: 80

topologies:
  - {name: 4 x 20, regions: {regions: 4, nodes: 20}}

strategies:
  - {name: ACO, policy: aco}
  - {name: NSGA-II, policy: nsga2}
  - {name: SA, policy: annealing, parameters: {mode: group}}
  - {name: ILP, policy: ilp, parameters: {mode: group}}
  - {name: best score, policy: argmax}
  - {name: Kubernetes, policy: kubernetes, parameters: {ties: random}}

placement:
  services: {alike: {count: 80, cpu: 1000, memory: 1024}}
  nodes: {cpu: 16000, memory: 16384}
  start: nowhere
  sameNode: 0.7ms
