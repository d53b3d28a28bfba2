apiVersion: longhaul/v1
name: python
question: Does a trial repeat?
testbed: virtual
repetitions: 2
topologies: [{name: near, uniform: {nodes: 2, delay: 10ms}}]
strategies: [{name: default}]
programs:
  duration: 1s
  start:
    - {name: web, on: n1, run: "python3 -m http.server 8000 --directory {scratch}", ready: {port: 8000}}
  load:
    - on: n2
      shell: true
      run: >
        python3 -c 'import urllib.request as web; [web.urlopen("http://n1:8000/").read() for _ in range(20)]' &&
        echo '{"metric": "done", "value": 1}'
  metrics:
    - {name: done, what: loads that ended, unit: count}
