# Real programs run on the nodes of a lab: here a web server, and a client 50 ms away (one way).
apiVersion: longhaul/v1
name: programs                     # names the run directory
question: How long does a download take when the server is 50 ms away?
testbed: lab
tcp: {congestion: cubic}           # choose that of your servers
repetitions: 3                     # intervals need at least two
topologies: [{name: far, uniform: {nodes: 2, delay: 50ms}}]    # n1 and n2
strategies:
  - {name: 10 kB, parameters: {size: 10000}}
  - {name: 1 MB, parameters: {size: 1000000}}
programs:
  duration: 2s
  prepare:
    - {on: n1, shell: true, run: 'head -c "$size" /dev/zero > "$scratch/file"'}
  start:
    - {name: web, on: n1, run: "python3 -m http.server 8000 --directory {scratch}", ready: {port: 8000}}
  load:
    - on: n2
      run: >
        curl -4 -fsS -o /dev/null -w '{"metric": "download", "value": %{{time_total}}' http://n1:8000/file
  metrics:
    - {name: download, what: time of a download, unit: s}
claims:
  - {says: a large file takes several round trips more, metric: download, of: 1 MB, over: 10 kB, between: [1.5, 10]}
