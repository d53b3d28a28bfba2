#!/usr/bin/env python3
"""Measures the memory and the requests of longhaul against a stand-in for a large API server.

    tests/scripts/kubernetes/large-cluster.py place PATH/longhaul
    tests/scripts/kubernetes/large-cluster.py controller PATH/longhaul-cluster

The server has 300 nodes, and 30,000 pods of 9.5 kB in 100 namespaces. Like metrics-server, it does
not page the pods' usage. `place` needs curl. The controller manages eight namespaces, and opens its
usual ports, so run it in a network namespace that has only a loopback interface.
"""

import argparse
import json
import os
import subprocess
import tempfile
import threading
import time
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

NODES, NAMESPACES, WORKLOADS, REPLICAS = 300, 100, 30, 10
PER_NAMESPACE = WORKLOADS * REPLICAS
POD_BYTES = 9_500
WARM_UP_SECONDS = 30

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("subject", choices=["place", "controller"])
parser.add_argument("program", type=os.path.abspath)
parser.add_argument("--reschedulers", type=int, default=8, help="namespaces with a Rescheduler")
parser.add_argument("--no-watch", action="store_true", help="forbid watches")
parser.add_argument("--seconds", type=int, default=60, help="time to count the controller's requests")
options = parser.parse_args()
reads: Counter[str] = Counter()
statuses: dict[str, Any] = {}


def pod_template() -> str:
    """Returns a pod with two containers and four volumes, as JSON with placeholders."""
    labels = {f"app.kubernetes.io/{key}": "$APP" for key in ["name", "instance", "component", "part-of", "version"]}
    container = {
        "image": "example.org/shop/$APP:1.2.3",
        "env": [{"name": f"SETTING_{number}", "value": "x" * 30} for number in range(15)],
        "ports": [{"containerPort": 8080}],
        "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}},
        "readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 10},
        "lifecycle": {"preStop": {"sleep": {"seconds": 5}}},
        "volumeMounts": [{"name": name, "mountPath": f"/var/run/{name}"} for name in ["token", "config", "key", "tmp"]],
    }
    conditions = ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"]
    pod = {
        "metadata": {
            "name": "$APP-5d8f7c9b6d-$ID",
            "namespace": "$NAMESPACE",
            "uid": "00000000-0000-0000-0000-0000000$ID",
            "resourceVersion": "1",
            "labels": labels | {"pod-template-hash": "5d8f7c9b6d"},
            "annotations": {f"example.org/checksum-{number}": "0" * 64 for number in range(5)},
            "ownerReferences": [{"kind": "ReplicaSet", "name": "$APP-5d8f7c9b6d", "uid": "0" * 36, "controller": True}],
            "managedFields": [{"manager": "$PADDING"}],
        },
        "spec": {
            "nodeName": "$NODE",
            "containers": [container | {"name": name} for name in ["main", "logs"]],
            "tolerations": [{"key": f"node.kubernetes.io/{key}", "operator": "Exists"} for key in ["not-ready", "unreachable"]],
            "volumes": [
                {"name": "token", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}, {"configMap": {"name": "ca"}}]}},
                {"name": "config", "configMap": {"name": "$APP"}},
                {"name": "key", "secret": {"secretName": "$APP"}},
                {"name": "tmp", "emptyDir": {}},
            ],
        },
        "status": {
            "phase": "Running",
            "conditions": [{"type": kind, "status": "True"} for kind in conditions],
            "hostIP": "192.0.2.1",
            "podIPs": [{"ip": "192.0.2.2"}],
            "containerStatuses": [{"state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}}] * 2,
        },
    }
    text = json.dumps(pod)
    return text.replace("$PADDING", "x" * (POD_BYTES - len(text)))


POD = pod_template()
USAGE = json.dumps({
    "metadata": {key: json.loads(POD)["metadata"][key] for key in ["name", "namespace", "labels"]},
    "containers": [{"usage": {"cpu": "12000000n", "memory": "40Mi"}}] * 2,
})
NODE = json.dumps({
    "metadata": {"name": "$NODE", "resourceVersion": "1"},
    "status": {"allocatable": {"cpu": "32", "memory": "64Gi", "pods": "110"}, "conditions": [{"type": "Ready", "status": "True"}]},
})
DEPLOYMENT = json.dumps({
    "metadata": {"name": "$APP", "annotations": {"longhaul.dev/move": "safe"}},
    "spec": {"replicas": REPLICAS},
    "status": dict.fromkeys(["replicas", "updatedReplicas", "availableReplicas"], REPLICAS),
})


def render(template: str, number: int) -> str:
    text = template.replace("$APP", f"w{number % WORKLOADS}").replace("$ID", str(number))
    return text.replace("$NAMESPACE", f"team{number // PER_NAMESPACE}").replace("$NODE", f"n{number % NODES}")


def page(path: str, team: int | None, query: dict[str, str]) -> str:
    pods = range(NAMESPACES * PER_NAMESPACE) if team is None else range(team * PER_NAMESPACE, (team + 1) * PER_NAMESPACE)
    kinds = {"pods": (POD, pods), "nodes": (NODE, range(NODES)), "deployments": (DEPLOYMENT, range(WORKLOADS))}
    template, numbers = kinds.get(Path(path).name, ("", range(0)))
    if "labelSelector" in query:
        numbers = range(0)
    if "metrics.k8s.io" in path:
        template, query = USAGE, {}
    start = int(query.get("continue", 0))
    end = start + int(query.get("limit", len(numbers)))
    metadata = json.dumps({"resourceVersion": "1", "continue": str(end) if end < len(numbers) else ""})
    items = ",".join(render(template, number) for number in numbers[start:end])
    return f'{{"metadata": {metadata}, "items": [{items}]}}'


class Handler(BaseHTTPRequestHandler):
    def answer(self, code: int, body: str) -> None:
        self.send_response(code)
        self.end_headers()
        self.wfile.write(body.encode())

    def refuse(self, code: int) -> None:
        self.answer(code, json.dumps({"kind": "Status", "status": "Failure", "code": code, "message": "refused"}))

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        namespace = url.path.partition("/namespaces/")[2].split("/")[0]
        team = int(namespace.removeprefix("team")) if namespace.startswith("team") else None
        reads[("watch " if "watch" in query else "get ") + url.path.replace(f"/team{team}/", "/*/")] += 1
        if namespace == "longhaul-trial" or ("watch" in query and options.no_watch):
            self.refuse(403)
        elif "watch" in query:
            self.answer(200, "")
            time.sleep(int(query["timeoutSeconds"]))
        elif "/reschedulers/" not in url.path:
            self.answer(200, page(url.path, team, query))
        elif team is not None and team < options.reschedulers:
            metadata = {"name": "longhaul", "namespace": namespace, "uid": namespace, "generation": 1}
            self.answer(200, json.dumps({"metadata": metadata, "spec": {}, "status": statuses.get(url.path, {})}))
        else:
            self.refuse(404)

    def do_PATCH(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path.endswith("/status"):
            statuses[self.path.removesuffix("/status")] = body[-1]["value"]
        self.answer(200, "{}")

    def do_POST(self) -> None:
        self.do_PATCH()

    def log_message(self, *_: Any) -> None:
        pass


def place(folder: Path, url: str) -> subprocess.Popen[bytes]:
    (folder / "kubectl").write_text(f'#!/bin/sh\nexec curl --silent --noproxy "*" "{url}$3"\n')
    (folder / "kubectl").chmod(0o755)
    edges = [f"w{callee // 2},w{callee},2000000,9000000,1000" for callee in range(1, WORKLOADS)]
    (folder / "edges.csv").write_text("\n".join(["from,to,request,response,calls", *edges]))
    rows = [",".join([f"n{a}", *(str(abs(a - b) / 10) for b in range(NODES))]) for a in range(NODES)]
    (folder / "delays.csv").write_text("\n".join(["".join(f",n{a}" for a in range(NODES)), *rows]))
    arguments = "place --kube --namespace team0 --traffic edges.csv --matrix delays.csv --pin w0"
    return subprocess.Popen([options.program, *arguments.split()], cwd=folder, env=os.environ | {"LONGHAUL_KUBECTL": "./kubectl"})


def controller(folder: Path, url: str) -> subprocess.Popen[bytes]:
    config = {
        "current-context": "large",
        "contexts": [{"name": "large", "context": {"cluster": "large"}}],
        "clusters": [{"name": "large", "cluster": {"server": url}}],
    }
    (folder / "config").write_text(json.dumps(config))
    namespaces = ",".join(f"team{number}" for number in range(8))
    # The allocator has the same settings as in the manifest.
    environment = {"KUBECONFIG": str(folder / "config"), "MALLOC_ARENA_MAX": "1", "MALLOC_MMAP_THRESHOLD_": "131072"}
    child = subprocess.Popen([options.program, "rescheduler", f"--namespaces={namespaces}"], env=environment)
    time.sleep(WARM_UP_SECONDS)
    reads.clear()
    time.sleep(options.seconds)
    child.terminate()
    return child


ThreadingHTTPServer.request_queue_size = 256
server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
with tempfile.TemporaryDirectory() as temporary:
    process = (place if options.subject == "place" else controller)(Path(temporary), f"http://127.0.0.1:{server.server_port}")
    _, status, usage = os.wait4(process.pid, 0)
for request, count in reads.most_common():
    print(f"{count:6} {request}")
print(f"{reads.total()} reads, peak memory {usage.ru_maxrss * 1024 / 1e6:.0f} MB, exit code {os.waitstatus_to_exitcode(status)}")
