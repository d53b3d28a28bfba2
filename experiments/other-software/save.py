"""Writes the files in recordings/ from a run of record.yaml.

    save.py RUN

It leaves out the warm-up, events and logs, and everything that describes the machine.
"""

import gzip
import json
import sys
from pathlib import Path
from typing import Any

Json = dict[str, Any]


def clean_jaeger(answer: Json, begin: float) -> Json:
    traces = [trace for trace in answer["data"] if all(span["startTime"] > begin * 1e6 for span in trace["spans"])]
    for trace in traces:
        for span in trace["spans"]:
            span["logs"] = []
        for process in trace["processes"].values():
            process["tags"] = []
    return {"data": traces}


def clean_otlp(batches: list[Json], begin: float) -> Json:
    resources = [resource for batch in batches for resource in batch["resourceSpans"]]
    scopes = [scope for resource in resources for scope in resource["scopeSpans"]]
    spans = [span for scope in scopes for span in scope["spans"]]
    early = {span["traceId"] for span in spans if int(span["startTimeUnixNano"]) < begin * 1e9}
    for span in spans:
        span.pop("events", None)
    for scope in scopes:
        scope["spans"] = [span for span in scope["spans"] if span["traceId"] not in early]
    for resource in resources:
        attributes = resource["resource"]["attributes"]
        attributes[:] = [item for item in attributes if item["key"].startswith(("service.name", "telemetry."))]
        resource["scopeSpans"] = [scope for scope in resource["scopeSpans"] if scope["spans"]]
    return {"resourceSpans": [resource for resource in resources if resource["scopeSpans"]]}


def main() -> None:
    for point, distance in enumerate(["near", "far"]):
        for strategy, application in enumerate(["hotrod", "django", "express"]):
            results = Path(sys.argv[1], f"trials/p{point}-t0-r0-s{strategy}/results")
            begin = float((results / "user/begin").read_text())
            [source] = results.glob("*/spans.jsonl")
            batches = [json.loads(line) for line in source.read_text().splitlines()]
            traces = clean_jaeger(batches[0], begin) if application == "hotrod" else clean_otlp(batches, begin)
            target = Path(__file__).parent / f"recordings/{application}.{distance}.json.gz"
            target.write_bytes(gzip.compress(json.dumps(traces, separators=(",", ":")).encode(), mtime=0))


if __name__ == "__main__":
    main()
