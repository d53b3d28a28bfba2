apiVersion: longhaul/v1
name: fault-search-etcd
question: Do the reads of etcd see every acknowledged write?
testbed: virtual
topologies: [{name: sites, uniform: {nodes: 3, delay: 10ms}}]
strategies:
  - {name: serializable, parameters: {reads: serializable}}
  - {name: linearizable, parameters: {reads: linearizable}}
programs:
  start:
    - name: etcd
      run: >
        etcd --name {node} --data-dir {scratch}
        --listen-peer-urls http://{address}:2380 --initial-advertise-peer-urls http://{node}:2380
        --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://{node}:2379
        --initial-cluster {each: "{node}=http://{node}:2380"}
      ready: {log: ready to serve client requests}
  duration: 8s
  workload: {run: "python3 -S etcd_adapter.py {reads}"}
  check: linearizable
faults: [partition, kill, pause, powerLoss, skew]
