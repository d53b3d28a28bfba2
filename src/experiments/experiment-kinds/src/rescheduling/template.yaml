# Services of an application call each other. When responses get too slow, a policy moves services while the load continues.
apiVersion: longhaul/v1
name: rescheduling                 # names the run directory
question: Does moving services make answers faster?
testbed: simulation                # or lab: real processes on this machine
seed: 1
repetitions: 10                    # each with different arrivals and initial nodes

topologies:                        # or {matrix: delays.csv}, a file beside the plan
  - {name: drawn, random: {nodes: 5, base: 5ms, addition: 60ms}, seed: 1}

strategies:                        # `longhaul policies` lists all with their parameters
  - {name: TraDE, policy: pga}
  - {name: static, policy: stay}

rescheduling:
  application:                     # or the name of a file with the same fields
    services:                      # resource requests: millicores, MiB
      - {name: shop, cpu: 500, memory: 64}
      - {name: cart, cpu: 500, memory: 64}
      - {name: catalogue, cpu: 500, memory: 64}
      - {name: database, cpu: 500, memory: 64}
    calls:                         # traffic in kilobytes, for policies that place without measuring
      - {from: shop, to: cart, request: 10, response: 10}
      - {from: shop, to: catalogue, request: 10, response: 100}
      - {from: catalogue, to: database, request: 10, response: 100}
    requests:                      # the calls that each client request causes
      buy: {to: shop, requestBytes: 500, then: [{to: cart, requestBytes: 500}]}
      browse:
        to: shop
        responseBytes: 9000
        then: [{to: catalogue, responseBytes: 9000, then: [{to: database, responseBytes: 9000}]}]
  nodes: {cpu: 2000, memory: 1024}   # capacity of each node
  pinned: [shop]                     # never moves; clients run on its node
  start: spread
  service: {time: {fixed: 1ms}}      # processing time per service, without its calls
  duration: 60s
  load: {rate: 50/s, arrivals: poisson}
  trigger: {every: 5s, window: 15s, target: 30ms, coolDown: 20s}

claims:                            # judged by the run, with 95 % intervals
  - {says: answers take at most half as long, metric: meanTime, request: browse, of: TraDE, over: static, atMost: 0.5}
