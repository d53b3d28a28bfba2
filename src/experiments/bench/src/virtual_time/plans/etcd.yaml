apiVersion: longhaul/v1
name: etcd
question: Does a trial repeat?
testbed: virtual
repetitions: 2
topologies: [{name: near, uniform: {nodes: 3, delay: 10ms}}]
strategies: [{name: default}]
programs:
  duration: 1s
  start:
    - name: etcd
      run: >
        etcd --name {node} --data-dir {scratch}
        --listen-peer-urls http://{address}:2380 --initial-advertise-peer-urls http://{node}:2380
        --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://{node}:2379
        --initial-cluster {each: "{node}=http://{node}:2380"}
      ready: {log: ready to serve client requests}
  load:
    - on: n1
      shell: true
      run: >
        etcdctl put key value && etcdctl --endpoints n2:2379 get key &&
        echo '{"metric": "done", "value": 1}'
  metrics:
    - {name: done, what: loads that ended, unit: count}
