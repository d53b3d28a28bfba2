# DREAMS (arXiv 2509.07497), section V-A, with a real manager process in each domain.
#
# Size is the paper's: ten services in three regions. Time is shortened: a leader proposes after 3 s.
# Services have affinities but no processes, so a migration is complete once it is committed.
apiVersion: longhaul/v1
name: dreams-example
question: Do three managers lower the cost of a placement from 630 to 395 if their leader fails halfway?
mainFigure: cut
testbed: lab
seed: 1
repetitions: 3

topologies:
  - {name: clouds, matrix: regions.csv}    # Virginia, Frankfurt and Singapore

# The paper does not say which leader fails. The managers lead in turns, and in these orders each
# of them has the second turn once. Virginia never starts, as it has nothing to propose.
strategies:
  - {name: Virginia fails, policy: dreams, parameters: {first: 3}}
  - {name: Frankfurt fails, policy: dreams, parameters: {first: 3, backwards: true}}
  - {name: Singapore fails, policy: dreams, parameters: {first: 2}}

domains:
  application: {file: services.yml}        # figure 2
  duration: 32s
  propose: {every: 3s, timeout: 1s}

timeline:
  # The first migration is committed after about 4 s. The second needs another turn of 3 s, so it
  # cannot precede the failure on any machine.
  - {at: 6s, do: {fail: leader}}
  - {at: 16s, do: {restart: leader}}

claims:
  - id: D3
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "the cost falls from 630 to the paper's 395 or below, although the leader in Virginia fails"
    metric: cut
    of: Virginia fails
    atMost: 395
    invariant: true
  - id: D3
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "the cost falls from 630 to the paper's 395 or below, although the leader in Frankfurt fails"
    metric: cut
    of: Frankfurt fails
    atMost: 395
    invariant: true
  - id: D3
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "the cost falls from 630 to the paper's 395 or below, although the leader in Singapore fails"
    metric: cut
    of: Singapore fails
    atMost: 395
    invariant: true
  - id: D2
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "395 is the global optimum"
    deviation: "a domain may be emptied, as the paper's text names no minimum size"
    metric: cut
    of: Frankfurt fails
    atLeast: 395
    invariant: true
  - {says: the leader in Virginia fails between two migrations, metric: interruptions, of: Virginia fails, atLeast: 1, invariant: true}
  - {says: the leader in Frankfurt fails between two migrations, metric: interruptions, of: Frankfurt fails, atLeast: 1, invariant: true}
  - {says: the leader in Singapore fails between two migrations, metric: interruptions, of: Singapore fails, atLeast: 1, invariant: true}
  - {says: no migration is lost with the leader in Virginia, metric: lost, of: Virginia fails, atMost: 0, invariant: true}
  - {says: no migration is lost with the leader in Frankfurt, metric: lost, of: Frankfurt fails, atMost: 0, invariant: true}
  - {says: no migration is lost with the leader in Singapore, metric: lost, of: Singapore fails, atMost: 0, invariant: true}
