# TraDE (arXiv 2411.05323), section 3.2, figure 2: a client puts messages of several sizes on a server.
apiVersion: longhaul/v1
name: trade-adaptive-messages
question: How do message size and request rate slow two dependent services, on one node and on two?
testbed: simulation
seed: 1
repetitions: 10

topologies:
  # Section 8.1: 16 Gbit/s. The delay is that of a data centre.
  - {name: two nodes, uniform: {nodes: 2, delay: 100us}, rate: 16gbit}

strategies:
  - {name: apart, policy: stay}
  # Moves them together at the first look.
  - {name: together, policy: search, parameters: {objective: traffic}}

rescheduling:
  application:
    services: [{name: client, cpu: 300, memory: 64}, {name: server, cpu: 300, memory: 64}]
    requests:
      put: {to: client, then: [{to: server, requestBytes: 1024, responseBytes: 100}]}
  nodes: {cpu: 4000, memory: 32768}
  pinned: [client]
  start: spread
  duration: 6s
  warmUp: 2s
  load: {rate: 3000/s}
  service: {time: {logNormal: {mean: 100us, cv: 1}}}
  localRtt: 50us
  startTime: 100ms
  trigger: {every: 1s, target: 1us, window: 1s, coolDown: 60s}

sweep:
  - {vary: rescheduling.load.rate, label: load, over: [3000/s, 5000/s]}
  - {vary: rescheduling.application.requests.put.then.0.requestBytes, label: message bytes, over: [1024, 16384, 65536, 262144]}

figures:
  - {name: messages, x: message bytes, y: p99, series: [strategy, load], yLabel: 99th percentile (ms)}

claims:
  - id: T1
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 3.2, figure 2"}
    says: "dependent services on one node are faster, at every message size and rate"
    deviation: "the message sizes, the delay and the service time are ours"
    metric: p99
    of: together
    below: apart
    at: everywhere
    assume: normal                   # both get the same work, so they differ only by the path
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T1
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 3.2, figure 2"}
    says: "the 99th percentile rises at every message size when the rate grows from 3,000 to 5,000 requests/s"
    deviation: "the message sizes, the delay and the service time are ours"
    metric: p99
    of: apart
    at: {load: 5000/s}
    relativeTo: {load: 3000/s}
    atLeast: 1
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T1
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 3.2, figure 2"}
    says: "larger messages slow services on different nodes"
    deviation: "256 KiB against 1 KiB"
    metric: p99
    of: apart
    at: {message bytes: 262144}
    relativeTo: {message bytes: 1024}
    atLeast: 1
    ours: ["the simulated services, their load and the trigger's timing"]
