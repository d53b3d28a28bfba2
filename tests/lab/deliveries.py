"""Seeded clients and their server, which must see the same in a lab and under `wrap`.

Usage: deliveries.py serve PORT | send HOST PORT SEED | await PORT SEED | compare PLACE SEED...
"""

import json
import os
import random
import socket
import struct
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TOLERANCE = "--tolerance=100%,1min"
FAR = "203.0.113.2"
SIZES = [0, 1, 1400, 10_000, 300_000]
DATAGRAMS = [1, 1472, 1473, 2000, 8000, 60_000]
# A last connection sends its data and exits at once, perhaps during an outage.
ENDINGS = ["close", "half-close", "reset", "rejected"]


def draw(seed):
    rng = random.Random(seed)
    connections = [(rng.choice(SIZES), ending) for ending in rng.sample(ENDINGS, 4)]
    last = (rng.choice(SIZES[1:]), rng.choice(["exit", "outage"] if seed > 1 else ["outage"]))
    return [*connections, last], [rng.choice(DATAGRAMS) for _ in range(12)]


def expected(seed):
    connections, datagrams = draw(seed)
    seen = [
        [number, size, "reset" if ending in ("reset", "rejected") else "close"]
        for number, (size, ending) in enumerate(connections)
    ]
    return sorted([*seen, *(["udp", size, "whole"] for size in datagrams)], key=str)


def record(port, entry):
    with open(f"seen-{port}", "a") as file:
        file.write(json.dumps(entry) + "\n")


def seen(port):
    path = Path(f"seen-{port}")
    return sorted(map(json.loads, path.read_text().splitlines() if path.exists() else []), key=str)


def receive(port, connection):
    number, size = struct.unpack("!II", connection.recv(8, socket.MSG_WAITALL))
    connection.sendall(b"!")
    total, end = 0, "close"
    try:
        while data := connection.recv(65536):
            total += len(data)
            if total == size:
                connection.sendall(b"!")
        connection.sendall(b"%d" % total)
    except ConnectionError:
        end = "reset"
    record(port, [number, total, end])
    connection.close()


def serve(port):
    def datagrams():
        while True:
            data, client = link.recvfrom(65535)
            record(port, ["udp", len(data), "whole" if data == pattern(len(data)) else "changed"])
            link.sendto(data, client)

    link = socket.socket(type=socket.SOCK_DGRAM)
    link.bind(("0.0.0.0", port))
    listener = socket.create_server(("0.0.0.0", port))
    threading.Thread(target=datagrams, daemon=True).start()
    Path(f"ready-{port}").touch()
    while True:
        threading.Thread(target=receive, args=(port, listener.accept()[0]), daemon=True).start()


def pattern(size):
    return random.Random(size).randbytes(size)


def longhaul(*argv):
    subprocess.run(["./longhaul", *map(str, argv)], check=True, stdout=subprocess.DEVNULL)


def is_refused(address):
    try:
        socket.create_connection(address, 20).close()
    except ConnectionRefusedError:
        return True
    return False


def use(address, number, size, ending):
    connection = socket.create_connection(address, 20)
    awaits_receipt = ending in ("reset", "rejected") and size > 0
    connection.sendall(struct.pack("!II", number, size if awaits_receipt else 0))
    assert connection.recv(1) == b"!"
    if ending == "outage":
        longhaul("partition", "client", "--for", "2s")
    connection.sendall(pattern(size))
    if awaits_receipt:
        assert connection.recv(1) == b"!"
    if ending == "half-close":
        connection.shutdown(socket.SHUT_WR)
        assert connection.recv(20) == b"%d" % size
    elif ending == "reset":
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    elif ending == "rejected":
        longhaul("reject", address[1])
        try:
            connection.recv(1)
            raise AssertionError("the connection has outlasted `reject`")
        except ConnectionError as error:
            assert type(error) is ConnectionResetError, error
        assert is_refused(address)
        longhaul("heal")
    connection.close()


def send(host, port, seed):
    wait(Path(f"ready-{port}").exists)
    connections, datagrams = draw(seed)
    link = socket.socket(type=socket.SOCK_DGRAM)
    link.settimeout(20)
    for size in datagrams[:-1]:
        link.sendto(pattern(size), (host, port))
        assert link.recv(65535) == pattern(size), size
    for number, (size, ending) in enumerate(connections):
        if ending in ("exit", "outage"):
            link.sendto(pattern(datagrams[-1]), (host, port))
        if ending == "outage":
            assert link.recv(65535) == pattern(datagrams[-1])
        use((host, port), number, size, ending)
    os._exit(0)


def wait(condition):
    deadline = time.monotonic() + 30
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.02)


def await_all(port, seed):
    wait(lambda: len(seen(port)) >= len(expected(seed)))


def compare(place, seed):
    port = 7000 + seed + 100 * ["lab", "inside", "machine", "far"].index(place)
    me = f"{sys.executable} {sys.argv[0]}"
    on_node = "./longhaul lab exec {} -- ".format
    serving, waiting = f"{me} serve {port}", f"{me} await {port} {seed}"
    wrap = ["./longhaul", "wrap", "--rtt", "20ms", TOLERANCE, "--", "sh", "-ec"]
    if place == "lab":
        sending = f"{on_node('client')}{me} send 10.77.0.2 {port} {seed}"
        script = f"{on_node('server')}{serving} & {sending}; {waiting}"
        argv = ["./longhaul", "lab", "run", "net.csv", TOLERANCE, "--", "sh", "-ec", script]
    elif place == "inside":
        sending = f"{me} send 127.0.0.1 {port} {seed}"
        argv = [*wrap, f"{serving} & trap 'kill $!; wait' EXIT; {sending}; {waiting}"]
    else:
        argv = [*wrap, f"exec {me} send {FAR if place == 'far' else '127.0.0.1'} {port} {seed}"]

    done = subprocess.run(argv, capture_output=True, text=True, timeout=100)
    await_all(port, seed)
    context = f"{place}, seed {seed}: {draw(seed)}\n{done.stderr}"
    assert done.returncode == 0 and "lost" not in done.stderr, context
    assert seen(port) == expected(seed), f"{seen(port)}\n{context}"


def give_up(host, port):
    """The server must not take the first part of an upload for all of it."""
    start = f"""
import os, socket, struct, subprocess, time
connection = socket.create_connection(({host!r}, {port}))
connection.sendall(struct.pack('!II', 0, 2000))
connection.recv(1)
connection.sendall(bytes(2000))
connection.recv(1)
"""
    faults = "subprocess.run('./longhaul {}'.split(), check=True); connection.sendall(bytes(8000))"
    lost = "does not end in time, so it is lost; {}:{} gets a reset instead of up to 8000 bytes"
    endings = {
        faults.format("partition --for 60s"): lost.format(host, port),
        faults.format(f"reject {port} --drop-open"): lost.format(host, port),
        "if os.fork() == 0: os.closerange(1, 3); time.sleep(5)": "left processes behind",
    }
    wait(Path(f"ready-{port}").exists)
    for count, (ending, warning) in enumerate(endings.items(), 1):
        argv = ["./longhaul", "wrap", "--rtt", "20ms", "--", sys.executable, "-c", start + ending]
        done = subprocess.run(argv, capture_output=True, text=True, timeout=100)
        wait(lambda count=count: len(seen(port)) == count)
        assert warning in done.stderr, done.stderr
        assert seen(port) == [[0, 2000, "reset"]] * count, (host, ending, seen(port))


match sys.argv[1:]:
    case ["serve", port]:
        serve(int(port))
    case ["send", host, port, seed]:
        send(host, int(port), int(seed))
    case ["await", port, seed]:
        await_all(int(port), int(seed))
    case ["compare", place, *seeds]:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda seed: compare(place, int(seed)), seeds))
        if place in ("machine", "far"):
            give_up(*{"machine": ("127.0.0.1", 7200), "far": (FAR, 7300)}[place])
        print(place, "agrees")
