# One move saves a round trip of 200 ms. The call has no sizes.
apiVersion: longhaul/v1
name: pair
testbed: simulation
repetitions: 1
topologies: [{name: far, uniform: {nodes: 2, delay: 100ms}}]
strategies: [{policy: pga}]
rescheduling:
  application:
    services: [{name: web, cpu: 100, memory: 64}, {name: api, cpu: 100, memory: 64}]
    requests: {page: {to: web, then: [{to: api}]}}
  nodes: {cpu: 1000, memory: 1024}
  pinned: {web: n1}
  services: {api: {start: [n2]}}
  service: {time: {fixed: 1ms}}
  load: {rate: 10/s, arrivals: fixed}
  trigger: {every: 1s, window: 1s, target: 100ms, coolDown: 9s}
  duration: 8s
  warmUp: 0s
  startTime: 3s
