#!/usr/bin/env python3
"""Measures the round-trip error in a cluster, idle and while its pods fill the CPUs. Needs root.

    manifests/image longhaul:VERSION image.tar longhaul-cluster /usr/bin/{sh,ping,iperf3}
    tests/scripts/kubernetes/up FOLDER "$(tests/scripts/kubernetes/programs)" 2 image.tar
    tests/scripts/kubernetes/loaded-error.py FOLDER longhaul
    tests/scripts/kubernetes/down FOLDER

Each node gets one pod. Under load it spins on every CPU, and sends TCP to the next pod. The error
is ping's round trip minus the intended one. The row without delays shows what the load alone adds.
"""

import argparse
import json
import os
import re
import subprocess
import tempfile
import time
from pathlib import Path

ROUND_TRIP_MS = 40
PINGS_PER_SECOND = 100
WARM_UP_SECONDS = 3
# Below the root cgroup's default budget.
REAL_TIME_MICROSECONDS = 900_000


def run(*command: str | Path, text: str = "") -> str:
    return subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def kubectl(command: str, text: str = "") -> str:
    return run(os.environ["LONGHAUL_KUBECTL"], *command.split(), text=text)


def items(query: str) -> list[dict]:
    return json.loads(kubectl(f"get {query} --output=json"))["items"]


def in_pod(pod: dict, script: str) -> list[str]:
    return [os.environ["LONGHAUL_KUBECTL"], "exec", pod["metadata"]["name"], "--", "sh", "-c", script]


def install_agents(options: argparse.Namespace, name: str) -> list[dict]:
    kubectl("apply -f -", run(options.program, "manifests", options.set))
    if options.agent_cpu:
        kubectl(f"set resources -n {name} daemonset/{name} -c agent --requests=cpu={options.agent_cpu}")
    # The DaemonSet replaces only deleted pods.
    kubectl(f"delete pods -n {name} --all")
    count = len(items("nodes"))
    kubectl(f"wait -n {name} daemonset/{name} --for=jsonpath={{.status.numberReady}}={count} --timeout=180s")
    kubectl(f"wait -n {name} pods --all --for=condition=Ready --timeout=180s")
    return items(f"pods -n {name}")


def grant_real_time(cluster_group: Path, agents: list[dict]) -> None:
    """Divides a real-time budget among the agents' containers, which take it with them when they end."""
    (cluster_group / "cpu.rt_runtime_us").write_text(str(REAL_TIME_MICROSECONDS))
    for agent in agents:
        status = next(status for status in agent["status"]["containerStatuses"] if status["name"] == "agent")
        container = next(cluster_group.rglob(status["containerID"].split("/")[-1]))
        group = cluster_group
        for part in container.relative_to(cluster_group).parts:
            group /= part
            (group / "cpu.rt_runtime_us").write_text(str(REAL_TIME_MICROSECONDS // len(agents)))


def start_pods(nodes: list[str], image: str, cpu: str) -> list[dict]:
    container = {"name": "load", "image": image, "command": ["iperf3", "--server"], "resources": {"requests": {"cpu": cpu}}}
    for node in nodes:
        metadata = {"name": f"load-{node}", "labels": {"app": "load", "longhaul.dev/region": node}}
        spec = {"nodeName": node, "terminationGracePeriodSeconds": 1, "containers": [container]}
        kubectl("apply -f -", json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}))
    kubectl("wait pods -l app=load --for=condition=Ready --timeout=180s")
    return items("pods -l app=load")


def apply_delays(program: str, nodes: list[str], selection: list[str]) -> None:
    local_delay = ["--local-delay=1ms"] if "--pods=app=load" in selection else []
    with tempfile.NamedTemporaryFile("w", suffix=".csv") as file:
        print("# kind: rtt", file=file)
        print("", *nodes, sep=",", file=file)
        for node in nodes:
            print(node, *(0 if node == peer else ROUND_TRIP_MS for peer in nodes), sep=",", file=file, flush=True)
        run(program, "apply", file.name, *selection, *local_delay, "--split-rtt=halves", "--backend=userspace", "--for=1h")


def print_lines(cluster_group: Path) -> None:
    for tasks in sorted(cluster_group.rglob("tasks")):
        for thread in map(int, tasks.read_text().split()):
            try:
                name = Path(f"/proc/{thread}/comm").read_text().strip()
            except (FileNotFoundError, ProcessLookupError):
                continue
            if name == "longhaul-line":
                is_real_time = os.sched_getscheduler(thread) & ~os.SCHED_RESET_ON_FORK == os.SCHED_RR
                policy = "SCHED_RR" if is_real_time else f"SCHED_OTHER, niceness {os.getpriority(os.PRIO_PROCESS, thread)}"
                shares = tasks.with_name("cpu.shares").read_text().strip()
                print(f"line on {tasks.relative_to(cluster_group).parts[0]}: {policy}, {shares} shares")


def ping(pods: list[dict], intended_ms: int, seconds: int) -> str:
    output = run(*in_pod(pods[0], f"ping -n -i {1 / PINGS_PER_SECOND} -w {seconds} {pods[1]['status']['podIP']}"))
    errors = sorted(abs(float(ms) - intended_ms) for ms in re.findall(r"time=([\d.]+)", output))
    sent = re.findall(r"(\d+) packets transmitted", output)[0]
    return f"p50 {errors[len(errors) // 2]:.1f} ms, p99 {errors[len(errors) * 99 // 100]:.1f} ms, {len(errors)} of {sent} pings"


def ping_under_load(pods: list[dict], intended_ms: int, options: argparse.Namespace) -> str:
    spin = 'while :; do :; done & spinners="$spinners $!"; ' * len(os.sched_getaffinity(0))
    duration = options.seconds + 3 * WARM_UP_SECONDS
    senders = []
    for index, pod in enumerate(pods):
        peer = pods[(index + 1) % len(pods)]["status"]["podIP"]
        script = f"{spin} iperf3 --json --client {peer} --time {duration} --bitrate {options.rate}; kill $spinners"
        senders.append(subprocess.Popen(in_pod(pod, script), stdout=subprocess.PIPE))
    time.sleep(WARM_UP_SECONDS)
    errors = ping(pods, intended_ms, options.seconds)
    reports = [json.loads(sender.communicate()[0]) for sender in senders]
    for report in reports:
        if "error" in report:
            raise SystemExit(f"iperf3: {report['error']}")
    bits = sum(report["end"]["sum_received"]["bits_per_second"] for report in reports)
    return f"{errors}, {bits / 1e6:.0f} Mbit/s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("program")
    parser.add_argument("--set", choices=["testbed", "pods"], default="testbed", help="delay nodes or pods")
    parser.add_argument("--agent-cpu", help="CPU request of the agents, instead of the manifest's")
    parser.add_argument("--pod-cpu", default="500m", help="CPU request of each loading pod")
    parser.add_argument("--rate", default="200M", help="bit/s of each stream; 0 is unlimited")
    parser.add_argument("--seconds", type=int, default=15, help="duration of each measurement")
    parser.add_argument("--real-time-budget", action="store_true", help="for kernels with CONFIG_RT_GROUP_SCHED")
    options = parser.parse_args()
    os.environ["LONGHAUL_KUBECTL"] = str(options.folder.resolve() / "kubectl")
    cluster_group = Path("/sys/fs/cgroup/cpu") / (options.folder / "prefix").read_text().strip()
    selection = ["--kube", "--pods=app=load"] if options.set == "pods" else ["--kube"]
    namespace = f"longhaul-{options.set}"
    try:
        agents = install_agents(options, namespace)
        if options.real_time_budget:
            grant_real_time(cluster_group, agents)
        nodes = sorted(agent["spec"]["nodeName"] for agent in agents)
        pods = start_pods(nodes, agents[0]["spec"]["containers"][0]["image"], options.pod_cpu)
        print("no delays, loaded:", ping_under_load(pods, 0, options), flush=True)
        try:
            apply_delays(options.program, nodes, selection)
            print(f"{ROUND_TRIP_MS} ms, idle:", ping(pods, ROUND_TRIP_MS, options.seconds), flush=True)
            print(f"{ROUND_TRIP_MS} ms, loaded:", ping_under_load(pods, ROUND_TRIP_MS, options), flush=True)
            print_lines(cluster_group)
        finally:
            run(options.program, "clear", *selection)
    finally:
        kubectl("delete pods -l app=load")
        kubectl(f"delete daemonset -n {namespace} {namespace} --cascade=foreground --ignore-not-found")


if __name__ == "__main__":
    main()
