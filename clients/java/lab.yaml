apiVersion: longhaul/v1
matrix: net.csv
programs:
  start:
    - {name: redis, on: db, ready: {port: 6379}, run: "redis-server --dir {scratch} --protected-mode no"}
