# DREAMS (arXiv 2509.07497), section V-A: managers of three domains agree on migrations that lower the affinity between their services from
# 630 to 395, and the leader fails on the way.
apiVersion: longhaul/v1
name: dreams-cost
question: >
  Do three managers bring the affinity between their domains from 630 to 395, whoever leads first, and what does the loss of a leader cost?
testbed: simulation
seed: 1
repetitions: 100

topologies:
  # Section V-A: us-east4, europe-west3 and asia-southeast1.
  - {name: clouds, matrix: ../../matrices/gcp-dreams.csv}

strategies:
  # All orders in which three domains can lead, with what services know of each other in the published example.
  - {name: Virginia first, policy: dreams, parameters: {first: 1, views: declared}}
  - {name: Frankfurt first, policy: dreams, parameters: {first: 2}}
  - {name: Singapore first, policy: dreams, parameters: {first: 3}}
  - {name: "Virginia, then Singapore", policy: dreams, parameters: {first: 1, backwards: true}}
  - {name: "Frankfurt, then Virginia", policy: dreams, parameters: {first: 2, backwards: true}}
  - {name: "Singapore, then Frankfurt", policy: dreams, parameters: {first: 3, backwards: true}}
  # The same where all know where services are, without and with a bound for the smallest domain.
  - {name: "accurate, Virginia first", policy: dreams, parameters: {first: 1, views: accurate}}
  - {name: "accurate, Singapore first", policy: dreams, parameters: {first: 3, views: accurate}}
  - {name: "accurate, three a domain", policy: dreams, parameters: {first: 1, views: accurate, least: 3}}
  - {name: a leader stays, policy: dreams, parameters: {first: 3, views: accurate, rotation: idle}}
  # Votes that refuse: the longest distance that there is counts as the longest, and most of the others have to agree, as in the authors'
  # program. Its constant of 1,000 ms lets all agree.
  - {name: "Singapore first, stricter votes", policy: dreams, parameters: {first: 3, longest: 250ms, voters: others}}
  # One place that knows all, as the authors' earlier work has it.
  - {name: SAGA, policy: saga}

domains:
  application: {file: ../../graphs/dreams-10.yaml}     # figure 2
  duration: 60s
  propose: {every: 2s, timeout: 1s}

timeline:
  - {at: 20s, do: {fail: leader}}
  - {at: 35s, do: {restart: leader}}
  - {at: 40s, do: {cut: leader}}
  - {at: 50s, do: {rejoin: leader}}

sweep:
  # Whether managers know where the services of others are: the paper has both (section V-A), its example has some wrong.
  - {vary: strategies.0.parameters.views, label: views, over: [declared, accurate]}

claims:
  - id: D1
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "moving MS3 and MS10 lowers the affinity between domains from 630 to 395"
    metric: cut
    of: Singapore first
    between: [395, 395]
    invariant: true
  - id: D3
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "the managers reach 395 by themselves"
    reported: "395, after a start at 630"
    deviation: "the paper has both declared and accurate views; those of the authors' example already name the two final domains"
    metric: cut
    of: Virginia first
    between: [395, 395]
    assume: deterministic
    at: everywhere
  - id: D4
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "a short election follows the failure of the leader"
    reported: "no number"
    deviation: "the bound of 1.5 s is ours"
    metric: leaderless
    of: Singapore first
    atMost: 1.5s
    ours: ["the implementation of Raft and its timeouts"]
  - id: D5
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "a failed manager rejoins without help"
    reported: "no number"
    deviation: "judged by the committed migrations that a manager lacks at the end"
    metric: lost
    of: Singapore first
    atMost: 0
    invariant: true
    ours: ["the implementation of Raft and its timeouts"]
  - id: D14
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section IV-B"}
    says: "a manager votes against a migration whose latency penalty exceeds its threshold"
    deviation: "latencies are scaled by 250 ms instead of the 1,000 ms of the authors' program, so that the threshold can be reached, and most of the other managers must agree"
    metric: rejected
    of: "Singapore first, stricter votes"
    atLeast: 1
  - id: D17
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section III"}
    says: "metrics are processed within their domain, which limits the exposure of data"
    reported: "argued, not measured"
    notTestable: "a design principle; longhaul's managers all have the affinities in their configuration"
  - id: D18
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "slightly stale data are acceptable for decisions"
    notTestable: "views are either accurate or permanently wrong here; none lags behind"
  # longhaul's own questions.
  - id: D14
    says: "with the default constants, managers refuse at least one proposal in the example of ten services"
    metric: rejected
    of: Singapore first
    atLeast: 1
  - id: D18
    says: "managers with partly wrong views reach the same affinity as managers with accurate views"
    metric: cut
    of: Virginia first
    over: "accurate, Virginia first"
    between: [0.99, 1.01]
  - id: D19
    says: "managers end at most 10 % above the affinity of a central placement by SAGA"
    metric: cut
    of: Singapore first
    over: SAGA
    atMost: 1.1
  - id: D20
    says: "managers decide within one round trip to the nearest majority"
    metric: roundTrips
    of: Singapore first
    atMost: 1
