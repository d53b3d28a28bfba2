"""Servers of a stand-in machine, and everyday tasks that each print one line."""

import contextlib
import pathlib
import resource
import socket
import subprocess
import sys
import tempfile
import threading
import time

GREETER, ECHO, FEED, SINK = (("127.0.0.1", port) for port in range(7001, 7005))
TIMEOUT = 20


def name_server(address, port):
    """Gives every name the IPv4 address of the other host."""
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind((address, int(port)))
    record = bytes.fromhex("c00c 0001 0001 00000000 0004") + socket.inet_aton("203.0.113.2")
    while True:
        query, client = server.recvfrom(1500)
        question = query[12 : query.index(0, 12) + 5]
        answers = int(question[-4:-2] == b"\0\1")
        header = query[:2] + bytes([0x81, 0x80, 0, 1, 0, answers, 0, 0, 0, 0])
        server.sendto(header + question + record * answers, client)


def accept_all(listener, handle):
    while True:
        with contextlib.suppress(ConnectionError):
            handle(listener.accept()[0])


def feed(client):
    while True:
        client.sendall(b"news\n")
        time.sleep(0.002)


def sink(client):
    size = len(client.makefile("rb").read())
    pathlib.Path("received").write_text(f"{size} bytes arrived\n")


def serve():
    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
    kept_open = []

    def greet(client):
        kept_open.append(client)
        client.sendall(b"hello")

    for address, handle in [(("", GREETER[1]), greet), (FEED, feed), (SINK, sink)]:
        listener = socket.create_server(address, backlog=4096)
        threading.Thread(target=accept_all, args=(listener, handle)).start()
    echo = socket.socket(type=socket.SOCK_DGRAM)
    echo.bind(ECHO)
    pathlib.Path("serving").touch()
    while True:
        echo.sendto(*echo.recvfrom(100))


def output(*command):
    return subprocess.check_output(command, text=True, stdin=subprocess.DEVNULL, timeout=TIMEOUT)


def names():
    return output("getent", "hosts", "shop.test").split()[0]


def git():
    with tempfile.TemporaryDirectory() as clone:
        output("git", "clone", "-q", "shop.test:repository", clone)
        return output("git", "-C", clone, "log", "--format=%s").strip()


def ciphers():
    settings = output("ssh", "-TG", "shop.test").splitlines()
    return next(line.split()[1] for line in settings if line.startswith("ciphers "))


def own_address():
    return socket.create_connection(("203.0.113.1", GREETER[1]), TIMEOUT).recv(5).decode()


def source_address():
    """Looks for the default route's address, as WebRTC does."""
    socket.socket(type=socket.SOCK_DGRAM).connect(("203.0.113.2", 53))
    return "found"


def refusals():
    """Counts the protocols for which a closed port of the other host is an error, not a timeout."""
    count = 0
    for kind in [socket.SOCK_STREAM, socket.SOCK_DGRAM]:
        client = socket.socket(type=kind)
        client.settimeout(TIMEOUT)
        try:
            client.connect(("203.0.113.2", 9))
            client.send(b"x")
            client.recv(1)
        except OSError as error:
            count += error.errno is not None
    return count


def burst():
    clients = [socket.socket() for _ in range(1000)]
    for client in clients:
        client.setblocking(False)
        client.connect_ex(GREETER)
    for client in clients:
        client.settimeout(TIMEOUT)
    return sum(client.recv(5) == b"hello" for client in clients)


def udp_ports():
    answered = 0
    # Each batch fits into the server's receive buffer.
    for first in range(10_000, 20_000, 100):
        ports = range(first, first + 100)
        clients = {port: socket.socket(type=socket.SOCK_DGRAM) for port in ports}
        for port, client in clients.items():
            client.settimeout(TIMEOUT)
            client.bind(("127.0.0.1", port))
            client.sendto(b"%d" % port, ECHO)
        answered += sum(client.recv(100) == b"%d" % port for port, client in clients.items())
    return answered


def last_data():
    """Writes to one server while another one sends. Only the exit closes the connections."""
    subscriber = socket.create_connection(FEED, TIMEOUT)
    subscriber.recv(5)
    writer = socket.create_connection(SINK, TIMEOUT)
    writer.sendall(bytes(100_000))
    subscriber.detach()
    writer.detach()
    return "sent"


if sys.argv[1] == "name-server":
    name_server(*sys.argv[2:])
elif sys.argv[1] == "serve":
    serve()
else:
    for task in sys.argv[1:]:
        try:
            result = globals()[task.replace("-", "_")]()
        except (OSError, subprocess.SubprocessError) as error:
            result = error
        print(f"{task}: {result}")
