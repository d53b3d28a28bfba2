apiVersion: longhaul/v1
name: postgres
question: Does a trial repeat?
testbed: virtual
repetitions: 2
topologies: [{name: near, uniform: {nodes: 2, delay: 10ms}}]
strategies: [{name: default}]
programs:
  duration: 1s
  prepare:
    - on: n1
      user: nobody
      shell: true
      run: >
        initdb -U bench -A trust --no-sync -D "$scratch/data" &&
        echo 'host all all all trust' >> "$scratch/data/pg_hba.conf"
    - {on: n1, after: postgres, run: pgbench -h 127.0.0.1 -U bench -i -q postgres}
  start:
    - {name: postgres, on: n1, user: nobody, run: "postgres -D {scratch}/data -h * -k {scratch}", ready: {log: ready to accept connections}}
  load:
    - on: n2
      shell: true
      run: >
        pgbench -h n1 -U bench -c 4 -j 2 -N -t 10 postgres &&
        echo '{"metric": "done", "value": 1}'
  metrics:
    - {name: done, what: loads that ended, unit: count}
