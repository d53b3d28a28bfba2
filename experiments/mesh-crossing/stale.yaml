# Sidecars that know less, and hosts that work on more requests than they have cores.
apiVersion: longhaul/v1
name: mesh-crossing-stale
question: What do old data and shared cores do to sidecars?
testbed: simulation
seed: 1
repetitions: 3

topologies:
  - {name: cluster, uniform: {nodes: 10, delay: 600us}}

strategies:
  - {name: always up to date, policy: sidecars, parameters: {refresh: 0ms, latency: 0, carbon: 0}}
  - {name: 10 ms old, policy: sidecars, parameters: {refresh: 10ms, latency: 0, carbon: 0}}
  - {name: 2 s old, policy: sidecars, parameters: {refresh: 2s, latency: 0, carbon: 0}}
  - {name: "2 s old, without own requests", policy: sidecars, parameters: {refresh: 2s, own: false, latency: 0, carbon: 0}}
  - {name: "2 s old, always the first", policy: sidecars-first, parameters: {refresh: 2s, own: false}}
  - {name: "10 ms old, the better of two", policy: sidecars-two, parameters: {refresh: 10ms}}

chains:
  services: 10
  replicas: 50
  cores: 24
  actors: 24
  work: 50ms
  messageBytes: 1000
  latencyFactor: 13.01
  bandwidthFactor: 97%
  load: {rate: 5000/s, arrivals: poisson}
  duration: 5s

sweep:
  - {vary: chains.load.rate, label: requests per second, over: [1000/s, 15000/s]}
  - {vary: chains.actors, label: requests at once, over: [24, 96]}

claims:
  - id: M9
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section VIII"}
    says: "sidecars with incomplete data can choose the same host in bursts"
    deviation: "judged by Jain's index of the load, with data that are 2 s old"
    metric: jain
    of: "2 s old, without own requests"
    below: always up to date
    ours: ["50 ms of work in each service"]
    assume: normal
  # longhaul's own questions.
  - id: M5
    says: "with current data, a chain of sidecars takes at most 1.2 times as long at 15,000 requests/s as at 1,000"
    metric: makespan
    of: always up to date
    at: {requests per second: 15000/s}
    relativeTo: {requests per second: 1000/s}
    atMost: 1.2
  - id: M5
    says: "with data that are 10 ms old, a chain of sidecars takes at most 1.2 times as long at 15,000 requests/s as at 1,000"
    metric: makespan
    of: 10 ms old
    at: {requests per second: 15000/s}
    relativeTo: {requests per second: 1000/s}
    atMost: 1.2
  - id: M5
    says: "with data that are 2 s old, a chain of sidecars takes at most 1.2 times as long at 15,000 requests/s as at 1,000"
    metric: makespan
    of: 2 s old
    at: {requests per second: 15000/s}
    relativeTo: {requests per second: 1000/s}
    atMost: 1.2
  - id: M9
    says: "data that are 2 s old lower Jain's index by a fifth even if sidecars count their own requests"
    metric: jain
    of: 2 s old
    over: always up to date
    atMost: 0.8
    assume: normal
