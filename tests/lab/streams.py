"""Sends a UDP and a TCP stream to `b`, where another copy prints what it saw of both, as JSON."""

import json
import socket
import statistics
import struct
import sys
import time

DATAGRAMS = 4000
DATA = bytes(range(251)) * 2000
# The offset of `tcpi_total_retrans` in `struct tcp_info`.
RETRANSMISSIONS = 100


def send():
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        address = (socket.gethostbyname("b"), 9000)
        for number in range(DATAGRAMS):
            udp.sendto(struct.pack("qd", number, time.time()).ljust(1208), address)
            time.sleep(0.001)
    time.sleep(3)
    with socket.create_connection(address) as tcp:
        start = time.time()
        tcp.sendall(DATA)
        tcp.shutdown(socket.SHUT_WR)
        seen = json.loads(tcp.makefile().read())
        info = tcp.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, RETRANSMISSIONS + 4)
        (seen["retransmissions"],) = struct.unpack_from("I", info, RETRANSMISSIONS)
        print(json.dumps({**seen, "seconds": time.time() - start}))


def receive():
    numbers, delays = [], []
    with socket.create_server(("", 9000)) as server, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.bind(("", 9000))
        try:
            while True:
                number, sent = struct.unpack_from("qd", udp.recv(2000))
                numbers.append(number)
                delays.append((time.time() - sent) * 1e3)
                udp.settimeout(2)
        except TimeoutError:
            pass
        seen = {
            "lost": 1 - len(set(numbers)) / DATAGRAMS,
            "duplicated": (len(numbers) - len(set(numbers))) / DATAGRAMS,
            "reordered": sum(b < a for a, b in zip(numbers, numbers[1:], strict=False)) / DATAGRAMS,
            "mean": statistics.mean(delays),
            "deviation": statistics.stdev(delays),
        }
        with server.accept()[0] as tcp:
            seen["intact"] = tcp.makefile("rb").read() == DATA
            tcp.sendall(json.dumps(seen).encode())


send() if sys.argv[1] == "send" else receive()
