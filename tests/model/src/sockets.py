"""Plays script.csv in a lab, and logs when each frame is sent, is on the wire, and is received.

Without arguments it changes the network, and starts itself on each node to send and receive.
The log has times in milliseconds since the start of the traffic.
"""

import json
import os
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterator
from datetime import datetime

NODES = "abc"
PORTS = (7000, 7010, 7020, 7030)
# Every queue is empty by then. Waiting is free in virtual time.
END_MS = 25_000
MAX_STARTUP_MS = 1.7
SO_SNDBUFFORCE, SO_RCVBUFFORCE, SO_TIMESTAMPNS = 32, 33, 35
IP_MULTICAST_ALL = 49
SOL_PACKET, PACKET_AUXDATA, TP_STATUS_VLAN_VALID = 263, 8, 0x10
ETH_P_ALL, ETH_P_IP, ETH_P_IPV6 = 0x0003, 0x0800, 0x86DD


def script(kind: str) -> list[list[str]]:
    with open("script.csv") as file:
        return [line.strip().split(",")[1:] for line in file if line.startswith(kind)]


def since(start: int) -> float:
    return (time.time_ns() - start) / 1e6


def sleep_until(start: int, at: float) -> None:
    if (wait := at - since(start)) > 0:
        time.sleep(wait / 1e3)


def bound(family: int, kind: int, address: tuple[str, int]) -> socket.socket:
    """Returns a socket whose buffers hold all the traffic."""
    sock = socket.socket(family, kind | socket.SOCK_NONBLOCK)
    sock.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, 1 << 27)
    sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 27)
    sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    sock.bind(address)
    return sock


def drain(sock: socket.socket) -> Iterator[tuple[bytes, dict[int, bytes], tuple]]:
    """Yields the start, the control messages and the source of each waiting packet."""
    while True:
        try:
            data, control, _, source = sock.recvmsg(80, 128)
        except BlockingIOError:
            return
        yield data, {kind: value for _, kind, value in control}, source


def open_tap(protocol: int) -> socket.socket:
    tap = bound(socket.AF_PACKET, socket.SOCK_RAW, ("eth0", protocol))
    tap.setsockopt(SOL_PACKET, PACKET_AUXDATA, 1)
    return tap


def read_tap(tap: socket.socket, start: int) -> Iterator[str]:
    """Describes the incoming frames without a VLAN tag."""
    for frame, control, source in drain(tap):
        seconds, nanos = struct.unpack("qq", control[SO_TIMESTAMPNS])
        event = describe(frame, (seconds * 10**9 + nanos - start) / 1e6)
        is_tagged = control[PACKET_AUXDATA][0] & TP_STATUS_VLAN_VALID
        if event and not is_tagged and source[2] in (socket.PACKET_HOST, socket.PACKET_MULTICAST):
            yield event


def describe(frame: bytes, at: float) -> str | None:
    """Returns the index, time and ECN field of a UDP frame or fragment."""
    protocol = int.from_bytes(frame[12:14], "big")
    if protocol == ETH_P_IP and frame[23] == socket.IPPROTO_UDP:
        return f"{int.from_bytes(frame[42:46], 'big')} {at} {frame[15] & 3}"
    if protocol == ETH_P_IPV6 and frame[20] in (socket.IPPROTO_UDP, socket.IPPROTO_FRAGMENT):
        return f"{int.from_bytes(frame[70:74], 'big')} {at} {frame[15] >> 4 & 3}"
    return None


def send(node: str, start: int) -> Iterator[str]:
    ipv4 = bound(socket.AF_INET, socket.SOCK_DGRAM, ("", 6000))
    ipv4.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, 0)
    ipv6 = bound(socket.AF_INET6, socket.SOCK_DGRAM, ("", 6001))
    ipv6.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)
    ipv6.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, socket.if_nametoindex("eth0"))
    for _, to, port, is_ipv6, ecn, at, first, *sizes in script(f"send,{node}"):
        frames = list(enumerate(map(int, sizes), int(first)))
        payload = b"".join(index.to_bytes(4, "big") * (size // 4) for index, size in frames)
        traffic_class = struct.pack("i", 2 if ecn == "true" else 0)
        if is_ipv6 == "true":
            sock, control = ipv6, (socket.IPPROTO_IPV6, socket.IPV6_TCLASS, traffic_class)
            address = "ff02::1" if to == "all" else f"fd4c:48::{NODES.index(to) + 1}"
        else:
            sock, control = ipv4, (socket.IPPROTO_IP, socket.IP_TOS, traffic_class)
            address = "224.0.0.1" if to == "all" else f"10.77.0.{NODES.index(to) + 1}"
        sleep_until(start, float(at))
        sent = since(start)
        sock.sendmsg([payload], [control], 0, (address, int(port)))
        yield from (f"{node} sent {index} {sent}" for index, _ in frames)


def run_node(node: str) -> Iterator[str]:
    # A tap for all protocols gets a frame before the downlink, and again with a tag after it. A tap
    # for one protocol gets it only after the downlink, when the tag has been removed.
    places = {ETH_P_ALL: "wire", ETH_P_IP: "received", ETH_P_IPV6: "received"}
    taps = [(place, open_tap(protocol)) for protocol, place in places.items()]
    receivers = [bound(socket.AF_INET6, socket.SOCK_DGRAM, ("", port)) for port in PORTS]
    for receiver in receivers:
        receiver.setsockopt(socket.IPPROTO_IP, IP_MULTICAST_ALL, 1)
    print("ready", flush=True)
    start = int(input())
    yield from send(node, start)
    sleep_until(start, END_MS)
    for place, tap in taps:
        yield from (f"{node} {place} {event}" for event in read_tap(tap, start))
    for receiver in receivers:
        for data, _, _ in drain(receiver):
            yield f"{node} datagram {int.from_bytes(data[:4], 'big')}"


def spawn(*arguments: str) -> subprocess.Popen[str]:
    pipe = subprocess.PIPE
    return subprocess.Popen(["longhaul", *arguments], stdin=pipe, stdout=pipe, text=True)


def finish(process: subprocess.Popen[str]) -> str:
    output, _ = process.communicate()
    if process.returncode:
        sys.exit(f"{process.args!r} exited with {process.returncode}: {output}")
    return output


def status() -> dict[str, dict]:
    return json.loads(finish(spawn("status", "--json")))["nodes"]


def backends() -> list[str]:
    return [f"{node} backend {state['backend']}" for node, state in status().items()]


def first_switch(replay: subprocess.Popen[str]) -> int:
    """Waits until a replay is scheduled, and returns its start."""
    while replay.poll() is None:
        time.sleep(0.2)
        if (progress := status()["a"]["replay"]) and progress["next_switch"]:
            start = datetime.fromisoformat(progress["next_switch"].replace("Z", "+00:00"))
            return int(start.timestamp() * 1e9)
    sys.exit("the replay did not start")


def run_lab() -> Iterator[str]:
    nodes = [spawn("lab", "exec", n, "--", sys.executable, "-IS", __file__, n) for n in NODES]
    for process in nodes:
        assert process.stdout
        process.stdout.readline()
    # Link-local addresses become usable, and the nodes stop announcing themselves.
    time.sleep(5)
    replays = [spawn("replay", *arguments, "--json") for arguments in script("replay")]
    start = first_switch(replays[0]) if replays else time.time_ns() + 10**8
    for process in nodes:
        print(start, file=process.stdin, flush=True)
    for replay in replays:
        stamps = json.loads(finish(replay))["stamps"]
        yield from backends() * (len(stamps[0]) - 1)
        for node, switches in zip(NODES, stamps):
            for switch in switches[1:]:
                begun, done = ((switch[key] - start) / 1e6 for key in ("begun_ns", "done_ns"))
                yield f"{node} switch {begun} {done}"
    yield from backends()
    for at, *arguments in script("set"):
        sleep_until(start, float(at))
        process = spawn("set", *arguments)
        begun = since(start)
        finish(process)
        done = since(start)
        if done - begun < MAX_STARTUP_MS:
            # Nearly all of this time has passed before the program ran.
            begun = done - 0.2
        yield from (f"{node} switch {begun} {done}" for node in NODES)
        yield from backends()
    for process in nodes:
        yield from filter(None, finish(process).splitlines())


if len(sys.argv) > 1:
    print("\n".join(run_node(sys.argv[1])))
else:
    with open(os.path.join(os.environ["LONGHAUL_RESULTS"], "log"), "w") as log:
        log.write("\n".join(run_lab()))
