# Requests pass through a chain of services. A central scheduler, or a sidecar at each service, chooses the hosts.
apiVersion: longhaul/v1
name: chains                       # names the run directory
question: Does a central scheduler finish requests sooner than sidecars?
testbed: simulation
seed: 1
repetitions: 3                     # each with different arrivals

topologies: [{name: cluster, uniform: {nodes: 10, delay: 600us}}]   # regions, over which hosts are spread

strategies:                        # `longhaul policies` lists all with their parameters
  - {name: central, policy: central, parameters: {takes: 2ms}}      # decision time per request
  - {name: sidecars, policy: sidecars, parameters: {takes: 1ms}}    # decision time per hop

chains:
  services: 10
  replicas: 20                     # hosts per service
  cores: 8
  work: 50ms                       # processing time per service, on one core
  messageBytes: 1000
  load: {rate: 100/s, arrivals: poisson}
  duration: 10s

sweep:                             # repeats the plan for each value
  - {vary: chains.load.rate, over: [10/s, 600/s], label: requests}

claims:                            # judged by the run, with 95 % intervals
  - {says: a central scheduler is faster, metric: makespan, of: central, below: sidecars}
