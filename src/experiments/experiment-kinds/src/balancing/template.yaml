# Clients send requests to a service with several instances, and a policy chooses the instance for each of them.
apiVersion: longhaul/v1
name: balancing                    # names the run directory
question: Which policy meets the latency target of every client?
testbed: simulation                # or lab: real processes on this machine
seed: 1
repetitions: 8                     # each with different instances, arrivals and service times

topologies:                        # or {matrix: delays.csv}, a file beside the plan
  - {name: drawn, random: {nodes: 12, base: 2ms, addition: 30ms}, seed: 1}

strategies:                        # `longhaul policies` lists all with their parameters
  - {name: QEdgeProxy, policy: qedgeproxy}
  - {name: nearest, policy: proximity}

balancing:
  duration: 30s
  warmUp: 10s                      # excluded from the results
  service: {time: {logNormal: {mean: 5.5ms, cv: 0.35}}}
  instances: {kCenter: {count: 5, first: random}}     # or {on: [n1, n5]}
  clients: {each: 4, rate: 10/s, arrivals: poisson}   # on each node
  qos: {within: 80ms, atLeast: 90%, window: 10s}      # the latency target

timeline:
  - {at: 20s, do: {fail: i2}}      # crashes the second instance

claims:                            # judged by the run, with 95 % intervals
  - {says: 90 % of the clients meet their target, metric: clientsOk, of: QEdgeProxy, atLeast: 90%, assume: normal}
  - {says: the nearest instance answers sooner, metric: p50, of: nearest, below: QEdgeProxy}
