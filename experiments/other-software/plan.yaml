apiVersion: longhaul/v1
name: other-software
question: Do two recordings predict the response times of other people's software across regions?
testbed: lab
seed: 1
repetitions: 3
topologies: [{name: AWS, matrix: "aws:eu-central-1,eu-west-3,eu-west-1,us-east-1,us-east-2,us-west-2"}]

strategies:
  - {name: measured, parameters: {placement: hotrod A, source: lab}}
  - {name: two recordings, parameters: {placement: hotrod A, source: two}}
  - {name: one recording, parameters: {placement: hotrod A, source: one}}

programs:
  duration: 1s
  start:
    - name: services
      shell: true
      run: |
        [ "$source" != lab ] || exec python3 serve.py "$placement" "$node" "$scratch" "$results"
        echo all services are up; exec sleep 3600
      files: [serve.py, orders.cjs, placements.json]
      user: nobody                       # PostgreSQL refuses to run as root
      ready: {log: all services are up}
  load:
    - on: eu-central-1
      shell: true
      run: |
        case $source in
          lab) python3 client.py "$placement" 15 "$results" ;;
          *) python3 predict.py "$placement" "$source" "$seed" "$scratch" ;;
        esac
      files:
        - client.py
        - predict.py
        - recordings/hotrod.near.json.gz
        - recordings/hotrod.far.json.gz
        - recordings/django.near.json.gz
        - recordings/django.far.json.gz
        - recordings/express.near.json.gz
        - recordings/express.far.json.gz
  metrics:
    - {name: mean, what: mean response time, unit: ms}
    - {name: p95, what: p95 of the response time, unit: ms}

sweep:
  - vary: strategies.*.parameters.placement
    over: [hotrod A, hotrod B, hotrod C, django A, django B, django C, express A, express B, express C]
    label: placement

figures:
  - {name: prediction, x: placement, y: mean}

claims:
  - {says: each calibrated mean is within 10 % of the lab, metric: mean, of: two recordings, over: measured, between: [0.9, 1.1], at: everywhere, assume: normal}
  - {says: each calibrated p95 is within 15 % of the lab, metric: p95, of: two recordings, over: measured, between: [0.85, 1.15], at: everywhere, assume: normal}
  - {says: "the control, which should fail: each mean from one recording is within 10 % of the lab", metric: mean, of: one recording, over: measured, between: [0.9, 1.1], at: everywhere, assume: normal}
