"""Simulates the shop from its traces, and prints the mean response time.

    predict.py PLACEMENT SEED FOLDER [--without-redis]
"""

import csv
import gzip
import json
import subprocess
import sys
from pathlib import Path

TRACES = Path("traces.jsonl.gz")


def remove_queries(target: Path) -> None:
    """Writes the traces that the shop would have if it did not trace its calls to Redis."""
    batches = [json.loads(line) for line in gzip.decompress(TRACES.read_bytes()).splitlines()]
    for batch in batches:
        for resource in batch["resourceSpans"]:
            for scope in resource["scopeSpans"]:
                scope["spans"] = [span for span in scope["spans"] if "db.system" not in str(span)]
    target.write_text("\n".join(map(json.dumps, batches)))


def main() -> None:
    placement, seed, scratch, *options = sys.argv[1:]
    folder = Path(scratch)
    nodes = json.loads(Path("placements.json").read_text())[placement]
    traces = TRACES.resolve()
    if options == ["--without-redis"]:
        traces = folder / "traces.jsonl"
        remove_queries(traces)
        del nodes["redis"]

    plan = {
        "apiVersion": "longhaul/v1",
        "name": "prediction",
        "testbed": "simulation",
        "seed": int(seed),
        "topologies": [{"matrix": "aws:eu-central-1,eu-west-3,us-east-1"}],
        "strategies": [{"policy": "stay"}],
        "rescheduling": {
            "application": str(traces),
            "nodes": {"cpu": 4000, "memory": 8192},
            "pinned": nodes,
            "clients": "eu-central-1",
            "duration": "60s",
            "load": {"rate": "20/s"},
            "trigger": {"every": "60s", "window": "60s", "target": "10s", "coolDown": "60s"},
        },
    }
    (folder / "plan.json").write_text(json.dumps(plan))
    subprocess.run(["longhaul", "run", "plan.json", "--output", "run"], cwd=folder, check=True)

    rows = csv.DictReader((folder / "run/metrics.csv").read_text().splitlines())
    mean = next(float(row["value"]) for row in rows if row["metric"] == "meanTime")
    print(json.dumps({"metric": "response", "value": mean}))


if __name__ == "__main__":
    main()
