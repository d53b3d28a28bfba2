apiVersion: longhaul/v1
name: other-software-record
question: How fast are the applications without delays, and with a round trip of 100 ms on every path?
testbed: lab
repetitions: 1
topologies: [{matrix: services.csv, scale: 0}]
sweep: [{vary: topologies.0.scale, label: scale of the delays, over: [1]}]

strategies:
  - {name: hotrod, parameters: {placement: hotrod}}
  - {name: django, parameters: {placement: django}}
  - {name: express, parameters: {placement: express}}

programs:
  duration: 1s
  start:
    - name: services
      run: python3 serve.py {placement} {node} {scratch} {results}
      files: [placements.json, orders.cjs]
      user: nobody                       # PostgreSQL refuses to run as root
      ready: {log: all services are up}
  load:
    - on: user
      shell: true
      # The last spans are exported within two seconds.
      run: |
        python3 client.py "$placement" 20 "$results" && sleep 2 || exit
        [ "$placement" != hotrod ] ||
          curl -fsS -o "$results/spans.jsonl" 'localhost:16686/api/traces?service=frontend&limit=100'
  metrics:
    - {name: mean, what: mean response time, unit: ms}
    - {name: p95, what: p95 of the response time, unit: ms}
