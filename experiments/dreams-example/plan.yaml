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

strategies:
  - {name: DREAMS, policy: dreams, parameters: {first: 3}}

domains:
  application: {file: services.yml}        # figure 2
  duration: 38s
  propose: {every: 3s, timeout: 1s}

timeline:
  # The first migration is committed after about 4 s. The second needs another turn of 3 s, so it
  # cannot precede the failure on any machine.
  - {at: 6s, label: leader fails, do: {fail: leader}}
  - {at: 16s, label: it returns, do: {restart: leader}}

# The paper does not say which leader fails. The managers lead in turns, and in these orders each
# of them has the second turn once. us-east4 never starts, as it has nothing to propose.
sweep:
  - vary: strategies.0.parameters
    label: failure of
    over:
      us-east4: {first: 3}
      europe-west3: {first: 3, backwards: true}
      asia-southeast1: {first: 2}

# The final affinity shows a recovery only if the second claim holds too.
claims:
  - id: D3
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section V-A"}
    says: "the managers lower the cross-domain affinity to 395 or less, whichever leader fails"
    reported: "395, after a start at 630"
    deviation: "the order of turns decides the result, and a domain may be emptied, so some trials end lower"
    metric: cut
    of: DREAMS
    atMost: 395
    invariant: true
    at: everywhere
  - {says: the leader fails between two migrations, metric: interruptions, of: DREAMS, atLeast: 1, invariant: true, at: everywhere}
  - {says: no migration is lost, metric: lost, of: DREAMS, atMost: 0, invariant: true, at: everywhere}
