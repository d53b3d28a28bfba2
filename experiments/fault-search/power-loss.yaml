apiVersion: longhaul/v1
name: fault-search-power-loss
question: Does Redis keep every acknowledged write when it loses power?
testbed: virtual
topologies: [{name: net, uniform: {nodes: 2, delay: 1ms}}]
strategies:
  - {name: without sync, parameters: {sync: "no"}}
  - {name: with sync, parameters: {sync: always}}
programs:
  start:
    - name: redis
      on: n1
      run: redis-server --protected-mode no --dir {scratch} --appendonly yes --appendfsync {sync}
      ready: {log: Ready to accept}
  duration: 4s
  workload: {on: n2, run: "python3 -S redis_adapter.py n1", recovery: 10s}
  check: noLostWrites
faults: [powerLoss, kill, pause]
