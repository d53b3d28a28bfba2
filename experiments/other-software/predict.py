"""Simulates a placement from one or two recordings, and prints the mean response time and its p95.

    predict.py PLACEMENT one|two SEED FOLDER
"""

import csv
import json
import re
import subprocess
import sys
from pathlib import Path

REGIONS = "aws:eu-central-1,eu-west-3,eu-west-1,us-east-1,us-east-2,us-west-2"


def main() -> None:
    placement, recordings, seed, scratch = sys.argv[1:]
    folder = Path(scratch)
    application = placement.split()[0]
    nodes = json.loads(Path("placements.json").read_text())[placement]
    if application == "hotrod":
        # HotROD only pretends to call its stores.
        nodes |= {"mysql": nodes["customer"], "redis": nodes["driver"]}

    graph = folder / "application.yaml"
    command = ["longhaul", "import", f"recordings/{application}.near.json.gz", "--output", str(graph)]
    if recordings == "two":
        command += ["--delayed", f"recordings/{application}.far.json.gz", "--rtt", "100ms"]
    subprocess.run(command, check=True)
    services = re.findall(r"name: (\w+)", graph.read_text())

    plan = {
        "apiVersion": "longhaul/v1",
        "name": "prediction",
        "testbed": "simulation",
        "seed": int(seed),
        "topologies": [{"matrix": REGIONS}],
        "strategies": [{"policy": "stay"}],
        "rescheduling": {
            "application": graph.name,
            "nodes": {"cpu": 4000, "memory": 8192},
            "pinned": {service: nodes[service] for service in services},
            "clients": nodes["user"],
            "duration": "300s",
            "load": {"rate": "1/s"},
            "trigger": {"every": "300s", "window": "300s", "target": "10s", "coolDown": "300s"},
        },
    }
    (folder / "plan.json").write_text(json.dumps(plan))
    subprocess.run(["longhaul", "run", "plan.json", "--output", "run"], cwd=folder, check=True)

    rows = csv.DictReader((folder / "run/metrics.csv").read_text().splitlines())
    values = {row["metric"]: row["value"] for row in rows}
    print(json.dumps({"metric": "mean", "value": float(values["meanTime"])}))
    print(json.dumps({"metric": "p95", "value": float(values["p95"])}))


if __name__ == "__main__":
    main()
