# Managers move real web servers with a script. In one strategy every server that a migration starts
# in us-east4 dies before the managers have checked it.
apiVersion: longhaul/v1
name: dreams-cost-rollback
question: Does every service end with exactly one instance, also when the target of a migration fails?
testbed: lab
repetitions: 3

topologies:
  - {name: clouds, matrix: ../../matrices/gcp-dreams.csv}

strategies:
  - {name: healthy, parameters: {failing: none}}
  - {name: failing target, parameters: {failing: us-east4}}

programs:
  duration: 40s
  start:
    - name: domain
      run: 'python3 domain.py run {node} {failing} {scratch} {results} {each: "{node}={address}"}'
      files: [migrate.sh]
      ready: {log: listening}
  load:
    - {on: europe-west3, run: 'python3 domain.py count {duration} {each domain: "{node}"}'}
  metrics:
    - {name: stray, what: services with no instance or several, unit: count, better: less}
    - {name: moved, what: services outside their first domain, unit: count}
    - {name: undone, what: migrations that were undone, unit: count, from: steps.csv, column: stage, where: {stage: undone}, take: count}

claims:
  - id: D16
    source: {paper: "DREAMS, arXiv 2509.07497", place: "section III"}
    says: "failed migrations are rolled back"
    deviation: "the paper describes rollback without evaluating it; these are longhaul's managers"
    metric: undone
    of: failing target
    atLeast: 1
    invariant: true
  # longhaul's own questions.
  - id: D16
    says: "after a rollback, no service is missing or runs twice"
    metric: stray
    of: failing target
    atMost: 0
    invariant: true
