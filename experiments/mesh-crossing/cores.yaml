# The mesh scheduling study, section V-B: one host with 24 cores that works on 24 requests at once, or on more than it has cores.
apiVersion: longhaul/v1
name: mesh-crossing-cores
question: When do requests wait for cores?
testbed: simulation
seed: 1
repetitions: 20

topologies:
  - {name: host, uniform: {nodes: 2, delay: 0ms}}

strategies:
  - {name: one host, policy: sidecars, parameters: {takes: 0ms, refresh: 0ms}}

chains:
  services: 1
  replicas: 1
  cores: 24                      # table III
  actors: 24
  work: 50ms
  messageBytes: 0
  load: {rate: 240/s, arrivals: poisson}
  duration: 120s

sweep:
  # 24 cores do 480 requests of 50 ms in a second.
  - {vary: chains.load.rate, label: requests per second, over: [240/s, 432/s, 470/s, 500/s]}
  - {vary: chains.actors, label: requests at once, over: [24, 96]}

claims:
  - id: M8
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section V-B"}
    says: "waiting is negligible unless requests arrive faster than the cores can serve them"
    deviation: "Poisson arrivals and the bound of 5 % are ours; the cores serve 480 requests/s, so the point at 500/s is outside the claim"
    metric: makespan
    of: one host
    atMost: 52.5ms
    at: {requests at once: 24}
    ours: ["50 ms of work in each service"]
  - id: M8
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section V-B"}
    says: "requests queue if they arrive faster than the cores can serve them"
    deviation: "the bound of 1 % unfinished requests is ours"
    metric: unfinished
    of: one host
    atLeast: 1%
    at: {requests per second: 500/s}
    ours: ["50 ms of work in each service"]
    assume: normal
