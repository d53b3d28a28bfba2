# DREAMS (arXiv 2509.07497), section V-A, calls 395 the global optimum. Its text names no smallest size of a domain.
apiVersion: longhaul/v1
name: dreams-cost-optimum
question: Can managers with accurate views end below an affinity of 395?
testbed: simulation
seed: 1
repetitions: 20

topologies:
  - {name: clouds, matrix: ../../matrices/gcp-dreams.csv}

strategies:
  # The paper's solution leaves three services in its smallest domain.
  - {name: DREAMS, policy: dreams, parameters: {first: 1, views: accurate, least: 3}}

domains:
  application: {file: ../../graphs/dreams-10.yaml}     # figure 2
  duration: 60s
  propose: {every: 2s, timeout: 1s}

sweep:
  - {vary: strategies.0.parameters.least, label: smallest domain, over: [3, 2, 1, 0]}

claims:
  - id: D2
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "395 is the global optimum"
    reported: "395"
    deviation: "refuted if the managers end lower; domains keep at least 0 to 3 services"
    metric: cut
    of: DREAMS
    atLeast: 395
    assume: deterministic
    at: everywhere
    ours: ["the smallest size of a domain"]
