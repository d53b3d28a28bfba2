#!/usr/bin/env python3
"""Measures the processor time of the traffic agent beside 50 network namespaces. Needs root.

    unshare --mount --net tests/scripts/kubernetes/traffic-cost.py PROGRAM SHORT_PER_SECOND

PROGRAM is a build of longhaul-cluster. Each namespace has 20 open connections, and all together get
SHORT_PER_SECOND new ones. It prints the share of a core for each of five periods of 20 s.
"""

import ctypes
import json
import os
import socket
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

PODS, OPEN, PERIOD = 50, 20, 20
CLONE_NEWNET = 0x40000000


def enter(namespace: int) -> None:
    if ctypes.CDLL(None).setns(namespace, CLONE_NEWNET) != 0:
        raise OSError("cannot enter a network namespace")


def call(pod: int, listener: socket.socket) -> list[socket.socket]:
    """Makes one call to a pod from its second address, and returns both ends."""
    enter(pod)
    client = socket.create_connection(listener.getsockname(), source_address=("10.9.1.1", 0))
    server, _ = listener.accept()
    client.send(bytes(200))
    server.send(server.recv(200))
    client.recv(200)
    return [client, server]


def cpu_seconds(pid: int) -> float:
    return sum(int(file.read_text().split()[0]) for file in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def main(program: str, per_second: int) -> None:
    subprocess.run("mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns && ip link set lo up", shell=True, check=True)
    home = os.open("/proc/self/ns/net", os.O_RDONLY)
    pods = []
    for number in range(1, PODS + 1):
        subprocess.run(["ip", "netns", "add", f"p{number}"], check=True)
        setup = f"link set lo up\nlink add eth0 up type veth\naddress add 10.9.0.{number} dev eth0\naddress add 10.9.1.1 dev eth0"
        subprocess.run(["ip", "-n", f"p{number}", "-batch", "-"], input=setup, text=True, check=True)
        pod = os.open(f"/run/netns/p{number}", os.O_RDONLY)
        enter(pod)
        pods.append((pod, socket.create_server((f"10.9.0.{number}", 80))))
    kept = [call(*pod) for pod in pods for _ in range(OPEN)]
    enter(home)
    agent = subprocess.Popen([program, "traffic"])
    try:
        time.sleep(3)
        for _ in range(5):
            before, start = cpu_seconds(agent.pid), time.monotonic()
            for number in range(per_second * PERIOD):
                for end in call(*pods[number % PODS]):
                    end.close()
                time.sleep(max(0, start + (number + 1) / per_second - time.monotonic()))
            time.sleep(max(0, start + PERIOD - time.monotonic()))
            print(f"{100 * (cpu_seconds(agent.pid) - before) / (time.monotonic() - start):.2f} % of a core", flush=True)
        enter(home)
        report = json.load(urllib.request.build_opener(urllib.request.ProxyHandler({})).open("http://127.0.0.1:9104/flows?seconds=600"))
        print(f"{len(kept)} open connections; the agent reports {len(report['flows'])} flows and {report['gaps']} gaps")
    finally:
        agent.terminate()


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
