# TraDE (arXiv 2411.05323), section 8.3.1: response time against load, from whose knee the target is taken.
apiVersion: longhaul/v1
name: trade-adaptive-knee
question: At which load do the responses of each kind of request become slow under Kubernetes' default?
testbed: simulation
seed: 1
repetitions: 10

topologies:
  - {name: workers, matrix: ../../matrices/trade-light.csv}

strategies:
  - {name: Kubernetes, policy: stay}

rescheduling:
  application: ../../graphs/social-network.yaml
  nodes: {cpu: 4000, memory: 32768}                   # section 8.1
  pinned: [nginx-thrift, jaeger]
  start: kubernetes
  duration: 30s
  warmUp: 5s
  timeout: 60s                                        # so that the steep part has response times
  load: {rate: 50/s, mix: {compose-post: 1}}
  service: {time: {logNormal: {mean: 5ms, cv: 1}}, cores: 4, cpu: 600}      # README.md has the reasons
  trigger: {every: 30s, target: 60s, window: 30s, coolDown: 30s}

sweep:
  - vary: rescheduling.load.mix
    label: requests
    over:
      compose-post: {compose-post: 1}
      read-user-timeline: {read-user-timeline: 1}
      read-home-timeline: {read-home-timeline: 1}
      mixed: {compose-post: 6, read-user-timeline: 2, read-home-timeline: 2}
  - {vary: rescheduling.load.rate, label: load, over: [50/s, 100/s, 150/s, 200/s, 250/s, 300/s, 350/s, 400/s]}

figures:
  - {name: knee, x: load, y: meanTime, series: [requests], xScale: linear, yScale: log}
