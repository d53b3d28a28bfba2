# Domain managers agree on service migrations that reduce traffic between domains, even when a manager fails.
apiVersion: longhaul/v1
name: domains                      # names the run directory
question: How long are the managers without a leader?
testbed: simulation                # or lab: real processes on this machine
seed: 1
repetitions: 5                     # each with a different application

topologies:                        # a domain on each node; or {matrix: delays.csv}, a file beside the plan
  - {name: drawn, random: {nodes: 5, base: 5ms, addition: 60ms}, seed: 1}

strategies:                        # `longhaul policies` lists all with their parameters
  - {name: DREAMS, policy: dreams}

domains:
  application: {generated: {each: 5, links: 3}}       # or {file: domains.yaml}
  limits: [{least: 2, most: 8}]    # services per domain
  duration: 60s
  propose: {every: 2s, timeout: 1s}

timeline:
  - {at: 20s, do: {fail: leader}}
  - {at: 35s, do: {restart: leader}}

claims:                            # judged by the run, with 95 % intervals
  - {says: there is a new leader within 5 s, metric: leaderless, of: DREAMS, atMost: 5s}
  - {says: no decision is lost, metric: lost, of: DREAMS, atMost: 0, invariant: true}
