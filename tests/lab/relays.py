"""Cases for the relays. Each runs on the machine, and wraps its function `CASE_inside`."""

import contextlib
import os
import signal
import socket
import struct
import subprocess
import sys
import threading
import time

socket.setdefaulttimeout(60)
FIRST = ("127.0.0.1", 8001)
SECOND = ("127.0.0.1", 8002)
IPV6 = ("::1", 8003)
PAGE = bytes(range(256)) * 400


def start(*command):
    pipe = subprocess.PIPE
    return subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True)


def wrap(options, files=1024):
    command = f"prlimit --nofile={files} ./longhaul wrap --tolerance=100%,1min {options} --".split()
    return start(*command, sys.executable, "-u", sys.argv[0], sys.argv[1] + "_inside")


def finish(process):
    notes = process.communicate()[1]
    assert process.returncode == 0, notes
    return notes


def listen(address):
    family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
    return socket.create_server(address, family=family, backlog=1024)


def repeat(step):
    def run():
        with contextlib.suppress(OSError):
            while True:
                step()

    threading.Thread(target=run, daemon=True).start()


def send_page(server, page=PAGE):
    with server.accept()[0] as client:
        client.sendall(page)


def read_all(connection):
    with connection, connection.makefile("rb") as stream:
        return stream.read()


def fetch(address):
    return read_all(socket.create_connection(address))


def assert_raises(error, function, argument):
    with contextlib.suppress(error):
        raise AssertionError(f"got {function(argument)!r} instead of {error}")


def burst():
    server = listen(FIRST)
    repeat(lambda: send_page(server, b"hello"))
    notes = finish(wrap("--delay 0.1ms", files=400))
    assert "the relay to port 8001 failed" in notes and "ulimit" in notes, notes


def burst_inside():
    clients = [socket.create_connection(FIRST) for _ in range(350)]
    assert all(read_all(client) == b"hello" for client in clients)


def eviction():
    server = socket.socket(type=socket.SOCK_DGRAM)
    # The stub of systemd-resolved is bound in the same way.
    server.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
    server.bind(FIRST)

    def answer():
        client = server.recvfrom(9)[1]
        server.sendto(b"%d" % client[1], client)

    repeat(answer)
    stream = listen(SECOND)
    repeat(lambda: send_page(stream))
    notes = finish(wrap("--rtt 2ms", files=256))
    assert "the relay to" not in notes, notes


def eviction_inside():
    active = socket.socket(type=socket.SOCK_DGRAM)
    active.connect(FIRST)
    ports = set()
    for _ in range(20):
        active.send(b"?")
        ports.add(active.recv(9))
        clients = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(25)]
        for client in clients:
            client.sendto(b"?", FIRST)
        assert all(client.recv(9) for client in clients)
    assert len(ports) == 1, ports
    assert fetch(SECOND) == PAGE


def last_data():
    feed = listen(FIRST)
    sink = listen(SECOND)
    wrapped = wrap("--rtt 600ms")
    subscriber = feed.accept()[0]
    repeat(lambda: subscriber.send(b"tick") and time.sleep(0.02))
    finish(wrapped)
    assert read_all(sink.accept()[0]) == b"result"


def last_data_inside():
    with socket.create_connection(FIRST) as feed, socket.create_connection(SECOND) as sink:
        feed.recv(1)
        time.sleep(0.5)
        sink.sendall(b"result")


def long_wait():
    with listen(FIRST):
        wrapped = wrap("--rtt 2ms")
        assert any("waiting up to 30 s" in line for line in wrapped.stderr)
        wrapped.send_signal(signal.SIGINT)
        assert "interrupted; data" in finish(wrapped)


def long_wait_inside():
    with socket.create_connection(FIRST) as client:
        subprocess.run(["./longhaul", "set", "--rtt", "18s"], check=True)
        client.sendall(b"result")


def endings():
    server = listen(FIRST)
    wrapped = wrap("--rtt 2ms")
    with server.accept()[0] as client:
        client.sendall(read_all(client.dup()))
    with server.accept()[0] as client:
        client.recv(1)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    finish(wrapped)


def endings_inside():
    client = socket.create_connection(FIRST)
    client.sendall(PAGE)
    client.shutdown(socket.SHUT_WR)
    assert read_all(client) == PAGE
    client = socket.create_connection(FIRST)
    client.send(b"?")
    assert_raises(ConnectionResetError, read_all, client)


def publish():
    with listen(FIRST):
        refused = wrap("--publish 8001")
        notes = refused.communicate()[1]
        assert refused.returncode == 2 and "start it inside" in notes, notes
    wrapped = wrap("--rtt 100ms --publish 9001:8001 --publish 8002 --publish 8003")
    assert wrapped.stdout.readline(), finish(wrapped)
    assert_raises(ConnectionResetError, fetch, SECOND)
    # Each server has the other IP version, and the last exits with its page still on the way.
    for address in [("::1", 9001), ("127.0.0.1", 8003)]:
        started = time.monotonic()
        assert fetch(address) == PAGE
        assert time.monotonic() - started >= 0.2
    notes = finish(wrapped)
    assert "port 8002 failed once: the command has no server" in notes, notes
    assert "--publish 8004" not in notes, notes


def publish_inside():
    servers = [listen(FIRST), listen(IPV6)]
    with listen(("127.0.0.1", 8004)):
        assert_raises(ConnectionRefusedError, fetch, SECOND)
        print("ready")
        for server in servers:
            send_page(server)


def forward():
    wrapped = wrap("--rtt 2ms")
    lab = wrapped.stdout.readline().strip()
    ports = ["8002:client:8002", "8003:client:8003"]
    forwarder = start("./longhaul", "lab", "forward", "--name", lab, *ports)
    lines = [forwarder.stdout.readline() for _ in range(3)]
    assert lines[2] == "press Ctrl-C to stop\n", lines
    assert fetch(("127.0.0.1", 8003)) == PAGE
    assert_raises(ConnectionResetError, fetch, SECOND)
    finish(wrapped)
    errors = forwarder.communicate()[1]
    assert errors.count("the command has no server") == 1, errors


def forward_inside():
    server = listen(IPV6)
    repeat(lambda: send_page(server))
    print(os.environ["LONGHAUL_LAB"])
    sys.stdin.read()


globals()[sys.argv[1]]()
