# The mesh scheduling study, figure 3: how long decisions take, on this machine. The mean of five, as in section VII-A.
apiVersion: longhaul/v1
name: mesh-crossing-decisions
question: >
  How long does a decision take for a whole chain at once, and hop by hop?
testbed: simulation
seed: 1
repetitions: 5

topologies:
  - {name: cluster, uniform: {nodes: 10, delay: 600us}}

strategies:
  - {name: integer program, policy: central, parameters: {solver: milp}}
  - {name: labels, policy: central, parameters: {solver: labels}}
  # All choices of a request together.
  - {name: sidecars, policy: sidecars, parameters: {solver: greedy}}

chains:
  services: 10
  replicas: 50
  cores: 24
  work: 50ms
  messageBytes: 1000
  load: {rate: 1/s}
  duration: 5s

sweep:
  # The study does not give its lengths and numbers.
  - {vary: chains.services, label: services, over: [2, 4, 6, 8, 10]}
  - {vary: chains.replicas, label: replicas, over: [5, 20, 50]}

claims:
  - id: M1
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section VII-A, figure 3a"}
    says: "a central decision takes longer with longer chains and more replicas"
    deviation: "the chain lengths and replica counts are ours"
    metric: decision
    of: integer program
    at: {services: 10, replicas: 50}
    relativeTo: {services: 2, replicas: 5}
    atLeast: 1
    ours: ["the implementation of the integer program, and its solver"]
  - id: M2
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section VII-A, figure 3"}
    says: "the decisions of sidecars take less time than a central decision"
    deviation: "the chain lengths and replica counts are ours"
    metric: decision
    of: sidecars
    below: integer program
    at: everywhere
    ours: ["the implementation of the integer program, and its solver"]
  # longhaul's own questions.
  - id: M2
    says: "the decisions of sidecars take less time than longhaul's central `labels` solver"
    metric: decision
    of: sidecars
    below: labels
    at: everywhere
