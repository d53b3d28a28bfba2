apiVersion: longhaul/v1
name: traced-shop
question: Do traces that were recorded without delays predict the response times across regions?
testbed: lab
seed: 1
repetitions: 10
topologies: [{name: AWS, matrix: "aws:eu-central-1,eu-west-3,us-east-1"}]

strategies:
  - {name: measured, parameters: {placement: Europe, source: lab}}
  - {name: predicted, parameters: {placement: Europe, source: traces}}
  - {name: control, parameters: {placement: Europe, source: traces-without-redis}}

programs:
  duration: 1s
  start:
    - name: shop
      shell: true
      run: |
        [ "$source" != lab ] || exec python3 shop.py serve "$placement" "$node" "$scratch"
        echo listening; exec sleep 3600
      files: [shop.py, placements.json, predict.py, traces.jsonl.gz]
      ready: {log: listening}
  load:
    - on: eu-central-1
      shell: true
      run: |
        case $source in
          lab) python3 shop.py load "$placement" 24 ;;
          traces) python3 predict.py "$placement" "$seed" "$scratch" ;;
          *) python3 predict.py "$placement" "$seed" "$scratch" --without-redis ;;
        esac
  metrics:
    - {name: response, what: mean response time, unit: ms}

sweep:
  - {vary: strategies.*.parameters.placement, over: [Europe, back end in the US, scattered], label: placement}

figures:
  - {name: prediction, x: placement, y: response}

claims:
  - {says: each prediction is within 10 % of the lab, metric: response, of: predicted, over: measured, between: [0.9, 1.1], at: everywhere}
  - {says: "the control, which should fail: so is each prediction without the spans of Redis", metric: response, of: control, over: measured, between: [0.9, 1.1], at: everywhere}
