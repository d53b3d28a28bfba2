apiVersion: longhaul/v1
name: fault-search-pysyncobj
question: Does PySyncObj keep every acknowledged write?
testbed: virtual
topologies: [{name: sites, uniform: {nodes: 3, delay: 10ms}}]
strategies: [{name: default}]
programs:
  start:
    - {name: raft, run: "python3 pysyncobj_node.py {scratch}/journal"}
  warmUp: 2s
  duration: 10s
  workload: {run: python3 -S pysyncobj_adapter.py}
  check: noLostWrites
faults: [partition, kill, pause]
