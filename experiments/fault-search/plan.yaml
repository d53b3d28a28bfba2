apiVersion: longhaul/v1
name: fault-search
question: Does Redis Sentinel keep every acknowledged write?
testbed: virtual
topologies: [{name: sites, uniform: {nodes: 3, delay: 10ms}}]
strategies: [{name: sentinel}]
programs:
  prepare:
    - shell: true
      run: >
        cd "$scratch"; [ "$node" = n1 ] || echo replicaof 10.77.0.1 6379 > redis.conf;
        printf '%s\n' "dir $scratch" 'protected-mode no' 'appendonly yes' 'repl-diskless-sync-delay 0' >> redis.conf;
        printf 'sentinel %s\n' 'monitor m 10.77.0.1 6379 2' 'down-after-milliseconds m 1000' > sentinel.conf
  start:
    - {name: redis, run: "redis-server {scratch}/redis.conf", ready: {log: Ready to accept}}
    - {name: sentinel, run: "redis-server {scratch}/sentinel.conf --sentinel", ready: {port: 26379}}
  warmUp: 11s
  duration: 8s
  workload: {run: "python3 -S redis_adapter.py", recovery: 10s}
  check: noLostWrites
faults: [partition, kill, pause]
