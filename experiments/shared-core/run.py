"""Loads four services on one core, really or in simulation, and prints the metrics.

    run.py real|simulated PERCENT SEED FOLDER

PERCENT is the share of the core that the requests need. Beyond 100, only eight are open at a time.
"""

import csv
import json
import os
import random
import shutil
import statistics
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

SERVICES = ["web", "cart", "stock", "price"]
WORK_MS = 10
SECONDS = 15
IN_FLIGHT = 8
PROXY = "127.0.0.1:8080"


def write_trace(rate: float, seed: int) -> None:
    """Writes Poisson arrivals, of which exactly the expected number falls into the run."""
    rng = random.Random(seed)
    times = sorted(rng.uniform(0, SECONDS * 1000) for _ in range(round(rate * SECONDS)))
    Path("trace.csv").write_text("at_ms,client,request\n" + "".join(f"{at:.3f},0,buy\n" for at in times))


def start(stack: ExitStack, cpu: int, *arguments: str) -> None:
    """Starts a longhaul server on one CPU, and waits until it listens."""
    command = ["taskset", "--cpu-list", str(cpu), "longhaul", *arguments]
    process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
    stack.callback(process.kill)
    if not (process.stdout and process.stdout.readline()):
        sys.exit(f"`longhaul {arguments[0]}` did not start")


def measure(is_overloaded: bool) -> tuple[float, float]:
    """Returns the mean response time and the throughput of services that compute."""
    other, *_, shared = sorted(os.sched_getaffinity(0))
    instances = [
        {"name": name, "service": name, "address": f"127.0.0.1:{9000 + number}"}
        for number, name in enumerate(SERVICES)
    ]
    Path("instances.json").write_text(json.dumps({"apiVersion": "longhaul/v1", "instances": instances}))
    services = [{"name": name, "policy": "round-robin"} for name in SERVICES]
    proxy = {"apiVersion": "longhaul/v1", "listen": PROXY, "instances": "instances.json", "services": services}
    Path("proxy.json").write_text(json.dumps(proxy))

    application = ["--application", "application.yml"]
    with ExitStack() as stack:
        for instance in instances:
            work = ["--work=cpu", f"--time={WORK_MS}ms", f"--proxy={PROXY}"]
            start(stack, shared, "service", f"--listen={instance['address']}", *work, *application)
        start(stack, other, "proxy", "--config=proxy.json")
        load = ["longhaul", "load", f"http://{PROXY}/", "--trace=trace.csv", "--csv=requests.csv", *application]
        load += [f"--in-flight={IN_FLIGHT}"] if is_overloaded else []
        subprocess.run(["taskset", "--cpu-list", str(other), *load], check=False)

    rows = [row for row in csv.DictReader(Path("requests.csv").read_text().splitlines()) if row["outcome"] == "ok"]
    in_time = sum(float(row["intended_ms"]) + float(row["latency_ms"]) < SECONDS * 1000 for row in rows)
    return statistics.mean(float(row["latency_ms"]) for row in rows), in_time / SECONDS


def simulate(rate: float, is_overloaded: bool) -> tuple[float, float]:
    load_test = {"each": f"{SECONDS}s", "rates": [f"{rate}/s"], "inFlight": IN_FLIGHT}
    plan = {
        "apiVersion": "longhaul/v1",
        "name": "prediction",
        "testbed": "simulation",
        "topologies": [{"uniform": {"nodes": 2, "rtt": "1ms"}}],
        "strategies": [{"policy": "stay"}],
        "rescheduling": {
            "application": "application.yml",
            "nodes": {"cpu": 1000, "memory": 1024},
            "pinned": dict.fromkeys(SERVICES, "n1"),
            "service": {"time": {"fixed": f"{WORK_MS}ms"}},
            "duration": f"{SECONDS}s",
            "trigger": {"every": "60s", "window": "60s", "target": "10s", "coolDown": "60s"},
            **({"load": {"rate": "1/s"}, "loadTest": load_test} if is_overloaded else {"load": {"trace": "trace.csv"}}),
        },
    }
    Path("plan.json").write_text(json.dumps(plan))
    subprocess.run(["longhaul", "run", "plan.json", "--output", "run"], check=True)
    metrics = {row["metric"]: row["value"] for row in csv.DictReader(Path("run/metrics.csv").read_text().splitlines())}
    return float(metrics["meanTime"]), float(metrics["throughput" if is_overloaded else "answered"])


def main() -> None:
    source, percent, seed, folder = sys.argv[1:]
    shutil.copy("application.yml", folder)
    os.chdir(folder)
    rate = int(percent) * 10 / (WORK_MS * len(SERVICES))
    is_overloaded = int(percent) > 100
    write_trace(rate, int(seed))

    response, throughput = measure(is_overloaded) if source == "real" else simulate(rate, is_overloaded)
    # Under overload, the response time only reflects the limit on open requests.
    name, value = ("throughput", throughput) if is_overloaded else ("response", response)
    print(json.dumps({"metric": name, "value": value}))


if __name__ == "__main__":
    main()
