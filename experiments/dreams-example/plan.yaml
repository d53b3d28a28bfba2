# DREAMS (arXiv 2509.07497), section V-A, with a real manager process in each domain.
#
# Size is the paper's: ten services in three regions. Time is shortened: a leader proposes after 3 s.
# Services have affinities but no processes, so a migration is complete once it is committed.
apiVersion: longhaul/v1
name: dreams-example
question: Do three managers lower the cross-domain affinity from 630 to the paper's 395 if their leader fails halfway?
mainFigure: cut
testbed: lab
seed: 1
repetitions: 3

topologies:
  - {name: clouds, matrix: regions.csv}

# The paper does not say which leader fails. The managers lead in turns, and in these orders each
# of them has the second turn once. us-east4 never starts, as it has nothing to propose.
strategies:
  - {name: us-east4 fails, policy: dreams, parameters: {first: 3}}
  - {name: europe-west3 fails, policy: dreams, parameters: {first: 3, backwards: true}}
  - {name: asia-southeast1 fails, policy: dreams, parameters: {first: 2}}

domains:
  application: {file: services.yml}        # figure 2
  duration: 32s
  propose: {every: 3s, timeout: 1s}

timeline:
  # The first migration is committed after about 4 s. The second needs another turn of 3 s, so it
  # cannot precede the failure on any machine.
  - {at: 6s, do: {fail: leader}}
  - {at: 16s, do: {restart: leader}}

# The final affinity shows a recovery only if the claims on `interruptions` hold too.
claims:
  - id: D3
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "the cross-domain affinity ends at the paper's 395 or below (case us-east4)"
    metric: cut
    of: us-east4 fails
    atMost: 395
    invariant: true
  - id: D3
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "the cross-domain affinity ends at the paper's 395 or below (case europe-west3)"
    metric: cut
    of: europe-west3 fails
    atMost: 395
    invariant: true
  - id: D3
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "the cross-domain affinity ends at the paper's 395 or below (case asia-southeast1)"
    metric: cut
    of: asia-southeast1 fails
    atMost: 395
    invariant: true
  - id: D2
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "no trial ends below 395, which the paper calls the global optimum"
    deviation: "a domain may be emptied, as the paper's text names no minimum size"
    metric: cut
    of: europe-west3 fails
    atLeast: 395
    invariant: true
  - {says: the leader fails between two migrations (case us-east4), metric: interruptions, of: us-east4 fails, atLeast: 1, invariant: true}
  - {says: the leader fails between two migrations (case europe-west3), metric: interruptions, of: europe-west3 fails, atLeast: 1, invariant: true}
  - {says: the leader fails between two migrations (case asia-southeast1), metric: interruptions, of: asia-southeast1 fails, atLeast: 1, invariant: true}
  - {says: no migration is lost (case us-east4), metric: lost, of: us-east4 fails, atMost: 0, invariant: true}
  - {says: no migration is lost (case europe-west3), metric: lost, of: europe-west3 fails, atMost: 0, invariant: true}
  - {says: no migration is lost (case asia-southeast1), metric: lost, of: asia-southeast1 fails, atMost: 0, invariant: true}
