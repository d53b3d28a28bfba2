#!/usr/bin/env python3
"""Fills an API server with 100 nodes and 100 Deployments of 10 pods, to time `place --kube`.

    tests/scripts/kubernetes/large-namespace.py URL
    longhaul place --kube --namespace large --traffic edges.csv --matrix delays.csv --pin w0

URL is that of `kubectl proxy` to a test cluster whose controller manager is stopped, as no kubelet
runs these pods. The two files are written to the current folder.
"""

import json
import random
import sys
import urllib.request
from pathlib import Path
from typing import Any

NODES, WORKLOADS, REPLICAS = 100, 100, 10
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def send(method: str, path: str, body: dict[str, Any]) -> Any:
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    request = urllib.request.Request(sys.argv[1] + path, json.dumps(body).encode(), {"Content-Type": kind}, method=method)
    return json.load(OPENER.open(request))


def create(path: str, body: dict[str, Any], status: dict[str, Any]) -> None:
    send("POST", path, body)
    send("PATCH", f"{path}/{body['metadata']['name']}/status", {"status": status})


random.seed(1)
ready = [{"type": "Ready", "status": "True"}]
nodes = [f"large-{number}" for number in range(NODES)]
for node in nodes:
    room = {"cpu": "4", "memory": "16Gi", "pods": "110"}
    create("/api/v1/nodes", {"metadata": {"name": node}}, {"capacity": room, "allocatable": room, "conditions": ready})
    send("PATCH", f"/api/v1/nodes/{node}", {"spec": {"taints": []}})
send("POST", "/api/v1/namespaces", {"metadata": {"name": "large"}})
send("POST", "/api/v1/namespaces/large/serviceaccounts", {"metadata": {"name": "default"}})
for number in range(WORKLOADS):
    name, labels = f"w{number}", {"app": f"w{number}"}
    spec = {"containers": [{"name": "main", "image": "none", "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}}}]}
    deployment = {
        "metadata": {"name": name, "annotations": {"longhaul.dev/move": "safe"}},
        "spec": {"replicas": REPLICAS, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}},
    }
    counts = dict.fromkeys(["replicas", "updatedReplicas", "readyReplicas", "availableReplicas"], REPLICAS)
    create("/apis/apps/v1/namespaces/large/deployments", deployment, counts | {"observedGeneration": 1})
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{name}-abc", "uid": name, "controller": True}
    for replica, node in enumerate(random.sample(nodes, REPLICAS)):
        metadata = {"name": f"{name}-abc-{replica}", "labels": labels | {"pod-template-hash": "abc"}, "ownerReferences": [owner]}
        pod = {"metadata": metadata, "spec": spec | {"nodeName": node}}
        create("/api/v1/namespaces/large/pods", pod, {"phase": "Running", "conditions": ready})

edges = {(random.randrange(callee), callee) for callee in range(1, WORKLOADS) for _ in range(3)}
rows = [f"w{caller},w{callee},2000000,9000000,{random.randrange(100, 10000)}" for caller, callee in sorted(edges)]
Path("edges.csv").write_text("\n".join(["from,to,request,response,calls", *rows, ""]))
places = [complex(random.uniform(0, 30), random.uniform(0, 30)) for _ in nodes]
rows = [",".join([node, *(f"{abs(place - other):.2f}" for other in places)]) for node, place in zip(nodes, places)]
Path("delays.csv").write_text("\n".join([",".join(["", *nodes]), *rows, ""]))
