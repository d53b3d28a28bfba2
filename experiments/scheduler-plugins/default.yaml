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
  services: {alike: {count: [80], cpu: 1000, memory: 1024}}
  nodes: {cpu: 16000, memory: 16384}
  start: nowhere
  sameNode: 0.7ms

claims:
  - id: N9
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 5"}
    says: "ACO places pods closer together than Kubernetes' default"
    reported: "argued, not measured"
    deviation: "the study argues this without measuring the default"
    metric: latency
    of: ACO
    below: Kubernetes
    ours: ["the numbers of pods, the score's latency term, and placing a group at once", "ACO's 10 ants and 20 iterations"]
  - id: N9
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 5"}
    says: "NSGA-II places pods closer together than Kubernetes' default"
    deviation: "the study argues this without measuring the default"
    metric: latency
    of: NSGA-II
    below: Kubernetes
    ours: ["the numbers of pods, the score's latency term, and placing a group at once"]
  - id: N9
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 5"}
    says: "SA places pods closer together than Kubernetes' default"
    deviation: "the study argues this without measuring the default"
    metric: latency
    of: SA
    below: Kubernetes
    ours: ["the numbers of pods, the score's latency term, and placing a group at once"]
  - id: N9
    source: {paper: "Network-aware scheduler study, Computers 14(4):114", place: "section 5"}
    says: "ILP places pods closer together than Kubernetes' default"
    deviation: "the study argues this without measuring the default"
    metric: latency
    of: ILP
    below: Kubernetes
    ours: ["the numbers of pods, the score's latency term, and placing a group at once"]
