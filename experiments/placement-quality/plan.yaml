# Every policy on the social network of DeathStarBench, on the delays of TraDE, tight and loose, there alone and there
# and back, once each; anytime.yaml has more and more time. Claims are judged on the matrix that the paper gives, by its
# ten repetitions.
apiVersion: longhaul/v1
name: placement-quality
question: >
  How near to the best placement does each policy come, and in what time?
testbed: simulation
seed: 1
repetitions: 10

topologies:
  - {name: TraDE, matrix: ../../matrices/trade.csv}
  - {name: TraDE light, matrix: ../../matrices/trade-light.csv}
  - {name: TraDE heavy, matrix: ../../matrices/trade-heavy.csv}

strategies:
  # The number is that of workers.
  - {name: search, policy: search, parameters: {kicks: 2000}}
  - {name: PGA 1, policy: pga, parameters: {workers: 1}}
  - {name: PGA 8, policy: pga, parameters: {workers: 8}}
  - {name: PGA 32, policy: pga, parameters: {workers: 32}}
  - {name: NetMARKS, policy: netmarks}
  - {name: Kubernetes, policy: kubernetes, parameters: {anew: true}}
  - {name: random, policy: random}
  - {name: exact, policy: exact, parameters: {steps: 2000000}}

placement:
  services: {graph: ../../graphs/social-network.yaml}
  # 4 services to a node of 28 (one counts twice); below 1.29 it is 3, and nothing fits.
  nodes: {slack: 1.5}
  # As a scheduler leaves them: within capacities (equation 2).
  start: fitting
  # As the paper has it: the traffic of a pair times one delay. With half of it each way, round trips would be twice the same.
  weights: {request: 1, response: 0}
  roundTrips: false

sweep:
  - {vary: placement.nodes.slack, label: slack, over: [1.3, 1.7, 2, 4, 10]}
  - {vary: placement.roundTrips, label: round trips, over: [false, true]}

figures:
  - {name: cost, x: slack, y: ratio, at: {round trips: ["false"], topology: [TraDE]}}

claims:
  - id: T18
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 3.3, equation 2"}
    says: "no server is loaded beyond its capacity"
    deviation: "services start within capacities, which are hard limits as in equation 2; the penalty of section 7.1 allows overload if it is low"
    topology: TraDE
    metric: feasible
    of: PGA 8
    atLeast: 100%
    ours: ["the capacities of nodes and the initial placements"]
    invariant: true
  # longhaul's own questions.
  - id: T22
    says: "PGA, which the paper presents as greedy, finds the placement with the lowest cost"
    topology: TraDE
    metric: ratio
    of: PGA 8
    atMost: 1.001
  - id: T18
    says: "the busiest node under PGA has at most twice the load of the busiest node under Kubernetes' default"
    topology: TraDE
    metric: busiest
    of: PGA 8
    over: Kubernetes
    atMost: 2
    at: everywhere
  - id: T23
    says: "PGA finds cheaper placements than Kubernetes' default"
    topology: TraDE
    metric: cost
    of: PGA 8
    below: Kubernetes
  - id: T23
    says: "PGA finds cheaper placements than NetMARKS"
    topology: TraDE
    metric: cost
    of: PGA 8
    below: NetMARKS
  - {says: "not in the paper: PGA is within a tenth of the best", topology: TraDE, metric: ratio, of: PGA 1, atMost: 1.1}
  - {says: "not in the paper: one worker finds better placements than 32", topology: TraDE, metric: cost, of: PGA 1, below: PGA 32}
  - {says: "not in the paper: search finds better placements than PGA", topology: TraDE, metric: cost, of: search, below: PGA 1}
  - {says: "not in the paper: search is within 1 % of the best", topology: TraDE, metric: ratio, of: search, atMost: 1.01}
