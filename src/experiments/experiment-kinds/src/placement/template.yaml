# Services call each other, and a policy places them on nodes to keep the latency of calls low.
apiVersion: longhaul/v1
name: placement                    # names the run directory
question: Which policy finds the cheapest placement?
testbed: simulation                # placements are computed
seed: 1
repetitions: 6                     # each with a different application

topologies:                        # or {matrix: delays.csv}, a file beside the plan
  - {name: drawn, random: {nodes: 9, base: 1ms, addition: 20ms}, seed: 1}

strategies:                        # `longhaul policies` lists all with their parameters
  - {name: search, policy: search}
  - {name: TraDE, policy: pga}

placement:
  services: {generated: {services: 20, callers: 2, kilobytes: 100, cpu: 400}}   # or {graph: graph.yaml}
  nodes: {slack: 1.5}              # total capacity is 1.5 times the demand; or {cpu: 4000, memory: 16384}
  start: spread
  time: 250ms                      # time limit per placement; without it, each policy decides when to stop

claims:                            # judged by the run, with 95 % intervals
  - {says: TraDE costs at most twice the best, metric: ratio, of: TraDE, atMost: 2, assume: normal}
