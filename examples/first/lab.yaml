# A lab that starts a web server on two of its nodes.
apiVersion: longhaul/v1
matrix: net.csv
programs:
  start:
    - name: web
      on: [paris, tokyo]
      run: longhaul service --listen 0.0.0.0:8080
      ready: {port: 8080}
