"""Servers of a stand-in machine, and everyday tasks that each print one line."""

import contextlib
import errno
import pathlib
import resource
import socket
import subprocess
import sys
import tempfile
import threading
import time

GREETER, ECHO, FEED, SINK = (("127.0.0.1", port) for port in range(7001, 7005))
FAR_SOURCE, FAR_SINK = (("203.0.113.2", port) for port in (7005, 7006))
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


def serve_far():
    def source(client):
        with client:
            client.sendall(bytes(300_000))

    for address, handle in [(FAR_SOURCE, source), (FAR_SINK, sink)]:
        threading.Thread(target=accept_all, args=(socket.create_server(address), handle)).start()
    pathlib.Path("serving-far").touch()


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


def far_errors():
    codes = []
    for host in ["203.0.113.2", "203.0.113.99"]:
        client = socket.socket()
        client.settimeout(TIMEOUT)
        codes.append(errno.errorcode.get(client.connect_ex((host, 9)), "connected"))
    return " ".join(codes)


def far_download():
    """Counts segments, which unlike the time do not depend on the machine's load."""
    client = socket.create_connection(FAR_SOURCE, TIMEOUT)
    size = len(client.makefile("rb").read())
    info = client.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 144)
    segments = int.from_bytes(info[140:], sys.byteorder)
    return f"{size} bytes, {'few' if segments < size / 1000 else 'many'} duplicates"


def far_last_data():
    with socket.create_connection(FAR_SINK, TIMEOUT) as writer:
        writer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
        writer.sendall(bytes(300_000))
    return "sent"


def ipv6():
    socket.socket(socket.AF_INET6, socket.SOCK_DGRAM).connect_ex(("2001:db8::2", 9))
    return "tried"


if sys.argv[1] == "name-server":
    name_server(*sys.argv[2:])
elif sys.argv[1] == "serve":
    serve()
elif sys.argv[1] == "serve-far":
    serve_far()
else:
    for task in sys.argv[1:]:
        try:
            result = globals()[task.replace("-", "_")]()
        except (OSError, subprocess.SubprocessError) as error:
            result = error
        print(f"{task}: {result}")
