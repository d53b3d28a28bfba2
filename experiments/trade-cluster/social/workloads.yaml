# Eleven workloads in the shape of DeathStarBench's social network. Their requests are such that a
# node with two cores has room for five.
apiVersion: v1
kind: List
items:
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: front}
    spec:
      selector: {matchLabels: {app: front}}
      template:
        metadata: {labels: {app: front}}
        spec: &nginx
          volumes: [{name: code, configMap: {name: code}}]
          containers:
            - &container
              name: main
              image: localhost/social:1
              command: [nginx, -e, stderr, -c, /code/nginx.conf]
              resources: {requests: {cpu: 270m, memory: 32Mi}}
              readinessProbe: {httpGet: {path: /ready, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
              lifecycle: {preStop: {exec: {command: [sleep, "3"]}}}
              volumeMounts: [{name: code, mountPath: /code}]
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: compose}
    spec: {selector: {matchLabels: {app: compose}}, template: {metadata: {labels: {app: compose}}, spec: *nginx}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: text}
    spec: {selector: {matchLabels: {app: text}}, template: {metadata: {labels: {app: text}}, spec: *nginx}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: users}
    spec: {selector: {matchLabels: {app: users}}, template: {metadata: {labels: {app: users}}, spec: *nginx}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: posts}
    spec: {selector: {matchLabels: {app: posts}}, template: {metadata: {labels: {app: posts}}, spec: *nginx}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: user-timeline}
    spec: {selector: {matchLabels: {app: user-timeline}}, template: {metadata: {labels: {app: user-timeline}}, spec: *nginx}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: home-timeline}
    spec: {selector: {matchLabels: {app: home-timeline}}, template: {metadata: {labels: {app: home-timeline}}, spec: *nginx}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: graph}
    spec: {selector: {matchLabels: {app: graph}}, template: {metadata: {labels: {app: graph}}, spec: *nginx}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: posts-memcached, annotations: {longhaul.dev/local-data: discard}}
    spec:
      selector: {matchLabels: {app: posts-memcached}}
      template:
        metadata: {labels: {app: posts-memcached}}
        spec:
          containers:
            - <<: *container
              command: [memcached, --threads=1]
              readinessProbe: {tcpSocket: {port: 11211}, periodSeconds: 2, timeoutSeconds: 5}
              volumeMounts: []
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: timeline-redis, annotations: {longhaul.dev/local-data: discard}}
    spec:
      selector: {matchLabels: {app: timeline-redis}}
      template:
        metadata: {labels: {app: timeline-redis}}
        spec: &redis
          containers:
            - <<: *container
              command: [redis-server, --save, "", --protected-mode, "no"]
              readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 2, timeoutSeconds: 5}
              volumeMounts: []
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: graph-redis, annotations: {longhaul.dev/local-data: discard}}
    spec: {selector: {matchLabels: {app: graph-redis}}, template: {metadata: {labels: {app: graph-redis}}, spec: *redis}}
  - {apiVersion: v1, kind: Service, metadata: {name: front}, spec: {selector: {app: front}, ports: [{port: 8080}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: compose}, spec: {selector: {app: compose}, ports: [{port: 8080}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: text}, spec: {selector: {app: text}, ports: [{port: 8080}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: users}, spec: {selector: {app: users}, ports: [{port: 8080}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: posts}, spec: {selector: {app: posts}, ports: [{port: 8080}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: user-timeline}, spec: {selector: {app: user-timeline}, ports: [{port: 8080}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: home-timeline}, spec: {selector: {app: home-timeline}, ports: [{port: 8080}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: graph}, spec: {selector: {app: graph}, ports: [{port: 8080}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: posts-memcached}, spec: {selector: {app: posts-memcached}, ports: [{port: 11211}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: timeline-redis}, spec: {selector: {app: timeline-redis}, ports: [{port: 6379}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: graph-redis}, spec: {selector: {app: graph-redis}, ports: [{port: 6379}]}}
