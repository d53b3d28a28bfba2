#!/usr/bin/env python3
"""Writes a read-only stand-in for a cluster with a shop, for the manual's examples and picture.

    export LONGHAUL_KUBECTL=$(tests/scripts/kubernetes/shop.py)

The files go into the folder `cluster`. The output is the path of the stand-in for kubectl.
"""

import json
import time
from pathlib import Path

FOLDER = Path("cluster").resolve()

# A made-up shop: caller, server, calls per minute, and the bytes of a request and of a response.
SHOP = [
    ("frontend", "catalogue", 6000, 300, 9000),
    ("frontend", "cart", 2400, 400, 1500),
    ("catalogue", "store", 4500, 200, 6000),
    ("cart", "redis", 4800, 150, 450),
]
PLACEMENT = {"frontend": "n1", "cart": "n2", "redis": "n2", "store": "n2", "catalogue": "n3"}
ADDRESSES = {name: f"192.0.2.{number}" for number, name in enumerate(PLACEMENT, 1)}
ROUND_TRIPS = {
    "n1": {"n2": "2ms", "n3": "12ms"},
    "n2": {"n1": "2ms", "n3": "10ms"},
    "n3": {"n1": "12ms", "n2": "10ms"},
}

READY = [{"type": "Ready", "status": "True"}]

# Answers `kubectl get` with the file of the resource, or of the pod that is queried.
KUBECTL = """#!/bin/sh
for word; do
  cat "${0%/*}/$(basename -- "${word%%[?:]*}" .longhaul.dev).json" 2> /dev/null && exit
done
echo '{"metadata": {}, "items": []}'
"""


def node_object(name: str) -> dict[str, object]:
    allocatable = {"cpu": "4", "memory": "16Gi", "pods": "110"}
    return {
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
        "status": {"allocatable": allocatable, "conditions": READY},
    }


def deployment(name: str) -> dict[str, object]:
    return {
        "metadata": {"name": name},
        "spec": {"replicas": 1, "selector": {"matchLabels": {"app.kubernetes.io/name": name}}},
        "status": {"replicas": 1, "updatedReplicas": 1, "availableReplicas": 1},
    }


def pod(namespace: str, kind: str, workload: str, node: str) -> dict[str, object]:
    owner = f"{workload}-h" if kind == "ReplicaSet" else workload
    container = {
        "resources": {"requests": {"cpu": "100m"}},
        "readinessProbe": {},
        "lifecycle": {"preStop": {}},
    }
    return {
        "metadata": {
            "name": f"{workload}-{node}",
            "namespace": namespace,
            "creationTimestamp": "2026-01-01T00:00:00Z",
            "labels": {"app.kubernetes.io/name": workload, "pod-template-hash": "h"},
            "ownerReferences": [{"kind": kind, "name": owner, "controller": True}],
        },
        "spec": {"nodeName": node, "containers": [container]},
        "status": {
            "phase": "Running",
            "conditions": READY,
            "podIPs": [{"ip": ADDRESSES[workload]}] if workload in ADDRESSES else [],
        },
    }


def node_latencies(node: str) -> dict[str, object]:
    paths = [
        {"to": to, "min": rtt, "p50": rtt, "p99": rtt, "max": rtt, "lost": 0}
        for to, rtt in ROUND_TRIPS[node].items()
    ]
    return {
        "metadata": {"name": node},
        "spec": {"interval": "1m", "probes": 10, "peers": []},
        "status": {"measuredAt": time.strftime("%FT%TZ", time.gmtime()), "paths": paths},
    }


def agent_report(node: str) -> dict[str, object]:
    flows = [
        {
            "caller": ADDRESSES[caller],
            "server": ADDRESSES[server],
            "port": 80,
            "calls": calls,
            "request": calls * request,
            "response": calls * response,
            "uncertainCalls": 0,
            "connections": 1,
        }
        for caller, server, calls, request, response in SHOP
        if PLACEMENT[server] == node
    ]
    return {
        "format": "longhaul/sockets/v1",
        "milliseconds": 60_000,
        "quietMilliseconds": 30_000,
        "observed": list(ADDRESSES.values()),
        "open": dict.fromkeys(ADDRESSES.values(), 1),
        "gaps": 0,
        "flows": flows,
    }


def write_list(resource: str, items: list[dict[str, object]]) -> None:
    (FOLDER / f"{resource}.json").write_text(json.dumps({"metadata": {}, "items": items}))


def main() -> None:
    FOLDER.mkdir(exist_ok=True)
    pods = [pod("shop", "ReplicaSet", name, node) for name, node in PLACEMENT.items()]
    for node in ROUND_TRIPS:
        pods.append(pod("longhaul-traffic", "DaemonSet", "longhaul-traffic", node))
        (FOLDER / f"longhaul-traffic-{node}.json").write_text(json.dumps(agent_report(node)))
    write_list("pods", pods)
    write_list("deployments", [deployment(name) for name in PLACEMENT])
    write_list("nodes", [node_object(node) for node in ROUND_TRIPS])
    write_list("nodelatencies", [node_latencies(node) for node in ROUND_TRIPS])
    kubectl = FOLDER / "kubectl"
    kubectl.write_text(KUBECTL)
    kubectl.chmod(0o755)
    print(kubectl)


if __name__ == "__main__":
    main()
