# DREAMS (arXiv 2509.07497), section V-A: Raft tolerates the failure of fewer than half of its managers.
apiVersion: longhaul/v1
name: dreams-scale-failures
question: How many of five managers may fail, and does one that is far away delay the others?
testbed: simulation
seed: 1
repetitions: 5

topologies:
  - {name: five, matrix: five.csv}
  - {name: one far away, matrix: five-far.csv}

strategies:
  - {name: DREAMS, policy: dreams}

domains:
  application: {generated: {each: 5, links: 3}}
  duration: 60s
  propose: {every: 2s, timeout: 2s}

timeline:
  - {at: 20s, do: {fail: leader}}
  - {at: 30s, do: {fail: leader}}

sweep:
  - vary: timeline
    label: failures
    over:
      two of five: [{at: 20s, do: {fail: leader}}, {at: 30s, do: {fail: leader}}]
      three of five: [{at: 20s, do: {fail: leader}}, {at: 30s, do: {fail: leader}}, {at: 40s, do: {fail: leader}}]

claims:
  - id: D6
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "Raft tolerates the failure of a minority of the managers"
    deviation: "two of five fail; the bound of 5 s without a leader is ours"
    metric: leaderless
    of: DREAMS
    topology: five
    atMost: 5s
    at: {failures: two of five}
    ours: ["the implementation of Raft and its timeouts"]
  - id: D12
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-B2"}
    says: "a vote waits for a quorum, so its time depends on the median voter"
    deviation: "one of five managers is far away; the bound of 2.2 round trips to the nearest majority is ours"
    metric: roundTrips
    of: DREAMS
    topology: one far away
    atMost: 2.2
    ours: ["the implementation of Raft and its timeouts"]
  # longhaul's own questions.
  - id: D6
    says: "with three of five managers failed, no leader is elected"
    metric: leaderless
    of: DREAMS
    topology: five
    atLeast: 19s
    at: {failures: three of five}
    invariant: true
