# The mesh scheduling study (arXiv 2510.11189): chains of ten services, whose hosts are chosen by one central scheduler or by a sidecar at
# every service. The study prints no times; assumptions.yaml varies those that are assumed here.
apiVersion: longhaul/v1
name: mesh-crossing
question: >
  Is a central scheduler faster than sidecars at low rates, and what becomes of both at high ones?
testbed: simulation
seed: 1
repetitions: 5

topologies:
  # Section V-D: ten regions of equal links. Table III: 50 µs to the backbone, 500 µs on it, 50 µs from it.
  - {name: cluster, uniform: {nodes: 10, delay: 600us}}

strategies:
  # Section VI-A: requests are routed through the scheduler's node. Section IV-C: it minimises emissions; load only parts equals.
  - {name: central, policy: central, parameters: {takes: 2ms, through: true, carbon: 1, load: 0.01, latency: 0}}
  # Not in the study: a client that asks the scheduler first, and sends the request itself.
  - {name: "central, asked first", policy: central, parameters: {takes: 2ms, carbon: 1, load: 0.01, latency: 0}}
  # As long as this machine takes for the same optimum: by an integer program (section IV-C), and by labels.
  - {name: central by integer program, policy: central, parameters: {solver: milp, through: true, carbon: 1, load: 0.01, latency: 0}}
  - {name: central by labels, policy: central, parameters: {solver: labels, through: true, carbon: 1, load: 0.01, latency: 0}}
  # Section III-A: queue statistics change within milliseconds.
  - {name: sidecars, policy: sidecars, parameters: {takes: 1ms, refresh: 10ms}}
  # What the sidecars' own time costs.
  - {name: sidecars without delay, policy: sidecars, parameters: {takes: 0ms, refresh: 10ms}}

chains:
  services: 10                   # table VI
  replicas: 50                   # table VI
  cores: 24                      # table III
  work: 50ms                     # not in the study
  messageBytes: 1000             # not in the study
  # What SimGrid's default model makes of latency and bandwidth (section V-D).
  latencyFactor: 13.01
  bandwidthFactor: 97%
  within: 1s
  load: {rate: 100/s, arrivals: poisson}
  duration: 60s

sweep:
  # Section VI-A: 1 to 15,000 requests/s. Closer values where queueing theory has the two cross.
  - {vary: chains.load.rate, label: requests per second, over: [1/s, 10/s, 100/s, 300/s, 420/s, 430/s, 440/s, 460/s, 1000/s, 5000/s, 15000/s]}

figures:
  - name: crossing
    x: requests per second
    y: makespan
    yLabel: mean chain time (ms)
    at:
      strategy: [central, "central, asked first", sidecars]
      requests per second: [1/s, 10/s, 100/s, 300/s, 420/s, 430/s, 440/s, 460/s, 1000/s]

claims:
  - id: M4
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section VII-B, figure 4"}
    says: "the central scheduler gets much slower as load grows"
    reported: "a figure without times"
    deviation: "judged at the study's lowest and highest rates, with the measured time of longhaul's integer program; the bound of 1.2 times is ours"
    metric: makespan
    of: central by integer program
    at: {requests per second: 15000/s}
    relativeTo: {requests per second: 1/s}
    atLeast: 1.2
    ours: ["50 ms of work in each service", "a central scheduler that decides one request at a time, and so must saturate at some rate", "the implementation of the integer program, and its solver"]
  - id: M5
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section VII-B, figure 4"}
    says: "sidecars perform more consistently than the central scheduler as load grows"
    reported: "a figure without times"
    deviation: "judged by the unfinished requests at the study's highest rate; a central decision is assumed to take 2 ms and a sidecar 1 ms"
    metric: unfinished
    of: sidecars
    below: central
    at: {requests per second: 15000/s}
    ours: ["50 ms of work in each service", "a central scheduler that decides one request at a time, and so must saturate at some rate", "the times of decisions"]
    assume: normal
  - id: M6
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section I"}
    says: "sidecars are faster than the central scheduler under high load"
    reported: "a figure without times"
    deviation: "a central decision is assumed to take 2 ms and a sidecar 1 ms"
    metric: makespan
    of: sidecars
    below: central
    at: {requests per second: 5000/s}
    ours: ["50 ms of work in each service", "a central scheduler that decides one request at a time, and so must saturate at some rate", "the times of decisions"]
  - id: M6
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section I"}
    says: "sidecars add little overhead"
    notTestable: "the time of a sidecar is an input of this simulation"
  - id: M10
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section VI-A, tables III to V"}
    says: "there are 1,100 hosts in ten regions"
    notTestable: "a setting, not a result; the tables add up to 1,100"
  - id: M13
    source: {paper: "Mesh scheduling study, arXiv 2510.11189", place: "section II-C, table I"}
    says: "the design is fully decentralised, with high scalability and moderate overhead"
    notTestable: "a classification of designs, not a result"
  # longhaul's own questions.
  - id: M4
    says: "a central scheduler that takes 2 ms is at least 1.2 times slower at 1,000 requests/s than at 1"
    metric: makespan
    of: central
    at: {requests per second: 1000/s}
    relativeTo: {requests per second: 1/s}
    atLeast: 1.2
  - id: M3
    says: "a central scheduler that takes 2 ms is faster at 100 requests/s than sidecars that take 1 ms"
    metric: makespan
    of: central
    below: sidecars
  - id: M3
    says: "a central scheduler that takes as long as longhaul's integer program is faster at 100 requests/s than sidecars that take 1 ms"
    metric: makespan
    of: central by integer program
    below: sidecars
  - id: M3
    says: "a central scheduler that takes as long as longhaul's `labels` solver is faster at 100 requests/s than sidecars that take 1 ms"
    metric: makespan
    of: central by labels
    below: sidecars
    at: {requests per second: 100/s}
  - id: M4
    says: "the curves of a central scheduler that takes 2 ms and of sidecars that take 1 ms cross at some rate"
    crossing: {metric: makespan, of: central, with: sidecars, over: requests per second, between: [1, 15000]}
  - id: M4
    says: "if requests bypass the central scheduler, its curve crosses that of sidecars near the 437.5 requests/s that queueing theory predicts"
    crossing: {metric: makespan, of: "central, asked first", with: sidecars, over: requests per second, between: [420, 460]}
  - id: M6
    says: "sidecars that take 1 ms add at most 5 % to a chain of ten services of 50 ms"
    metric: makespan
    of: sidecars
    over: sidecars without delay
    atMost: 1.05
  - id: M7
    says: "the simulator adds up one central decision and all hops: 2 + 11 × 7.814 + 10 × 50 = 587.96 ms"
    metric: makespan
    of: central
    at: {requests per second: 1/s}
    between: [587.5ms, 588.5ms]
    assume: deterministic        # a request that never waits takes a sum of constants
  - id: M7
    says: "the simulator adds up nine sidecar decisions and all hops: 9 + 10 × 7.814 + 10 × 50 = 587.14 ms"
    metric: makespan
    of: sidecars
    at: {requests per second: 1/s}
    between: [586.6ms, 587.7ms]
    assume: deterministic        # a request that never waits takes a sum of constants
  - id: M11
    says: "the central scheduler, which minimises emissions, emits no more than sidecars"
    metric: emissions
    of: central
    over: sidecars
    atMost: 1.001
    at: {requests per second: 100/s}
  - id: M12
    says: "the comparison of a central scheduler with sidecars is the same on real hardware"
    notTestable: "chains run in simulation only"
