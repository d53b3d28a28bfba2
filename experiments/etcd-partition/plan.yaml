apiVersion: longhaul/v1
name: etcd-partition
question: How long does etcd accept no write when its leader loses links, and what does a longer election timeout change?
testbed: virtual
repetitions: 20
topologies: [{name: sites, matrix: net.csv}]     # round trips of 5 to 80 ms
strategies:
  - {name: timeout 1 s, parameters: {election: 1000}}     # etcd's default
  - {name: timeout 3 s, parameters: {election: 3000}}
programs:
  warmUp: 2s
  duration: 15s
  prepare:
    # The leader is the same in every trial.
    - on: a
      after: etcd
      shell: true
      run: >
        id=$(etcdctl --endpoints a:2379 member list | awk -F ', ' '$3 == "a" {print $1}') &&
        etcdctl --endpoints a:2379,b:2379,c:2379,d:2379,e:2379 move-leader "$id"
  start:
    - name: etcd
      run: >
        etcd --name {node} --data-dir {scratch}
        --listen-peer-urls http://{address}:2380 --initial-advertise-peer-urls http://{node}:2380
        --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://{node}:2379
        --initial-cluster {each: "{node}=http://{node}:2380"}
        --heartbeat-interval 100 --election-timeout {election}
      ready: {run: "etcdctl endpoint health", within: 60s}
  load:
    - {on: b, run: "python3 put.py http://127.0.0.1:2379 {duration} {results}/put.csv"}
  metrics:
    - {name: silence, what: longest time without a successful write, from: put.csv, column: end_s, where: {ok: 1}, take: longestGap}
    - {name: failed, what: writes that failed, from: put.csv, column: ok, take: share, of: 0, better: less}
    - {name: put, what: time of a write, unit: ms, from: put.csv, column: latency_ms, over: at_s, take: [median, p99]}
timeline:
  - {at: 5s, do: {link: {between: [a, [b, c, d, e]], loss: 100%}}}
claims:
  - {says: a timeout of 3 s costs at least 1.4 times the silence of 1 s, metric: silence, of: timeout 3 s, over: timeout 1 s, atLeast: 1.4}
sweep:
  - {vary: timeline.0.do.link.between.1, over: [[b, c], [b, c, d, e]], label: links lost to}
