#!/usr/bin/env python3
"""Stands in for kubectl and a cluster with one Indexed Job.

The file `pods` has the state of each pod, and the folder `podN` has its results.
"""

import base64
import json
import os
import shutil
import sys
from pathlib import Path


def pod(index: int, state: str) -> dict:
    running: dict = {"running": {}}
    end = {"exitCode": 137, "reason": "OOMKilled"} if "killed" in state else {"exitCode": 0}
    if "refused" in state:
        end = {"exitCode": 2, "reason": "Error"}
    containers = [{"name": "proxy", "state": running}] if "sidecar" in state else []
    is_running = state in ("running", "large")
    phase = "Running" if containers or is_running else "Succeeded"
    containers.append({"name": "shard", "state": running if is_running else {"terminated": end}})
    return {
        "metadata": {
            "name": f"pod{index + 1}",
            "labels": {"controller-uid": uid},
            "annotations": {"batch.kubernetes.io/job-completion-index": str(index)},
        },
        "status": {"phase": phase, "containerStatuses": containers},
    }


def read_pod(verb: str, name: str) -> None:
    state = states[int(name.removeprefix("pod")) - 1]
    if "--container=shard" not in sys.argv or "killed" in state:
        print("starting")
    elif "refused" in state:
        print("the plan needs python3")
    elif state == "unreadable":
        sys.exit("Error from server: the kubelet does not answer")
    elif state == "pruned":
        print("unable to retrieve container logs")
    elif "--tail=1" in sys.argv:
        print("longhaul-waiting" if state == "large" else "longhaul-trials: 1")
    elif (verb, state) == ("exec", "large"):
        sys.exit("Error from server (Forbidden): pods/exec")
    else:
        archive = Path(shutil.make_archive(name, "zip", name)).read_bytes()
        print(f"longhaul-results: {base64.b64encode(archive).decode()}\nlonghaul-end")


states = Path("pods").read_text().split()
uid = os.environ.get("JOB_UID", "1")
verb, *words = (word for word in sys.argv[1:] if not word.startswith("-"))
job = Path("Job.json")
if verb == "create":
    created = json.load(sys.stdin)
    created["metadata"] |= {"name": "job", "namespace": "study", "uid": uid}
    Path(created["kind"] + ".json").write_text(json.dumps(created))
    print(json.dumps(created))
elif verb == "config":
    print(os.environ.get("SERVER", "east"))
elif verb == "delete":
    job.unlink()
elif verb == "patch":
    Path(words[0] + ".patch").write_text(sys.argv[-1])
elif verb in ("logs", "exec"):
    read_pod(verb, words[0])
elif not job.exists() or "SERVER" in os.environ:
    print('{"items": []}')
elif words == ["jobs"]:
    print(json.dumps({"items": [json.loads(job.read_text()) | {"metadata": {"uid": uid}}]}))
else:
    print(json.dumps({"items": [pod(index, state) for index, state in enumerate(states)]}))
