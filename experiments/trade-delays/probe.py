"""Measures one-way delays over UDP between nodes that share a clock.

`probe.py serve` answers each probe with the time of its arrival.
`probe.py MATRIX NODE` prints the error of each path from NODE. A lost probe fails the trial.
"""

import csv
import json
import socket
import statistics
import struct
import sys
import time
from pathlib import Path

PORT = 7000
PROBES = 9
SO_TIMESTAMPNS = 35
TIMESPEC = struct.Struct("ll")


def serve(udp: socket.socket) -> None:
    # The kernel's timestamp excludes the time that this process waits for a CPU.
    udp.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    udp.bind(("", PORT))
    print("listening", flush=True)
    while True:
        _, ancillary, _, sender = udp.recvmsg(1, socket.CMSG_SPACE(TIMESPEC.size))
        _, _, timestamp = ancillary[0]
        udp.sendto(timestamp, sender)


def delay_ms(udp: socket.socket) -> float:
    sent = time.time_ns()
    udp.send(b"?")
    seconds, nanoseconds = TIMESPEC.unpack(udp.recv(TIMESPEC.size))
    return float(seconds * 10**9 + nanoseconds - sent) / 1e6


def measure(udp: socket.socket, matrix: Path, node: str) -> None:
    lines = [line for line in matrix.read_text().splitlines() if not line.startswith("#")]
    rows = {row.pop(""): row for row in csv.DictReader(lines)}
    udp.settimeout(10)
    for peer, cell in rows[node].items():
        if peer == node:
            continue
        udp.connect((peer, PORT))
        injected = float(cell)
        measured = statistics.median(delay_ms(udp) for _ in range(PROBES))
        metric = "error" if injected > 0 else "otherDelay"
        print(json.dumps({"metric": metric, "value": abs(measured - injected)}))


def main() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        if sys.argv[1] == "serve":
            serve(udp)
        else:
            measure(udp, Path(sys.argv[1]), sys.argv[2])


if __name__ == "__main__":
    main()
