# TraDE (arXiv 2411.05323), figures 2 and 3: what it costs to have two dependent services on different nodes.
apiVersion: longhaul/v1
name: trade-adaptive-together
question: How much slower are two dependent services on different nodes, and what does a little more delay do to them?
testbed: simulation
seed: 1
repetitions: 20

topologies:
  - {name: near, random: {nodes: 2, base: 2ms, addition: 0ms}, seed: 1}
  - {name: a little farther, random: {nodes: 2, base: 2ms, addition: 0ms}, seed: 1, add: 1ms}

strategies:
  - {name: apart, policy: stay}
  # Moves them together at the first look.
  - {name: together, policy: search, parameters: {objective: traffic}}

rescheduling:
  application: ../../graphs/pair.yaml
  nodes: {cpu: 4000, memory: 32768}
  start: spread
  duration: 60s
  warmUp: 10s
  load: {rate: 100/s}
  service: {time: {logNormal: {mean: 1ms, cv: 1}}}
  trigger: {every: 1s, target: 1ms, window: 1s, coolDown: 60s}

claims:
  - id: T1
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 3.2, figure 2"}
    says: "dependent services on one node are faster, at the 99th percentile"
    deviation: "the delays, the load and the service time are ours"
    metric: p99
    of: together
    below: apart
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T2
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 3.2, figure 3b"}
    says: "a little more delay degrades a pair of services"
    deviation: "1 ms more each way, between two synthetic services"
    metric: meanTime
    of: apart
    topology: a little farther
    relativeTo: near
    atLeast: 1
    ours: ["the simulated services, their load and the trigger's timing"]
  - id: T2
    source: {paper: "TraDE, arXiv 2411.05323", place: "section 3.2, figure 3b"}
    says: "the degradation could reach 40 times, as a pair receives 40 times what it sends"
    notTestable: "a simulated call waits for one round trip and its transfer, but not for TCP's window to grow"
