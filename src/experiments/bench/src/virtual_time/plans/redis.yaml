apiVersion: longhaul/v1
name: redis
question: Does a trial repeat?
testbed: virtual
repetitions: 2
topologies: [{name: near, uniform: {nodes: 2, delay: 10ms}}]
strategies: [{name: default}]
programs:
  duration: 1s
  start:
    - {name: redis, on: n1, run: "redis-server --protected-mode no --appendonly yes --dir {scratch}", ready: {port: 6379}}
  load:
    - on: n2
      shell: true
      run: >
        redis-benchmark -h n1 -c 10 -n 500 -t set -r 1000 --csv &&
        echo '{"metric": "done", "value": 1}'
  metrics:
    - {name: done, what: loads that ended, unit: count}
