"""A TLS 1.3 server of any number of bytes, or a client that times downloads on new connections."""

import contextlib
import json
import socket
import ssl
import sys
import threading
import time
from statistics import median

PORT = 4433
SMALL, LARGE = 10_000, 1_000_000
DOWNLOADS = 21
# Seconds from the start. The plan's spell of loss lies within this period.
LOSS_BEGINS, LOSS_IS_OVER = 1.5, 25


def answer(context: ssl.SSLContext, tcp: socket.socket) -> None:
    """Closes first, as nginx does for `ab`. Only then does the kernel store a threshold."""
    with contextlib.suppress(OSError), context.wrap_socket(tcp, server_side=True) as tls:
        tls.sendall(bytes(int(tls.recv(99))))


def serve(folder: str) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{folder}/certificate.pem", f"{folder}/key.pem")
    listener = socket.create_server(("", PORT))
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    print("listening", flush=True)
    while True:
        threading.Thread(target=answer, args=(context, listener.accept()[0])).start()


def download(context: ssl.SSLContext, address: str, size: int) -> float:
    """Returns the milliseconds from the start of a connection to its last byte."""
    start = time.monotonic()
    tcp = socket.create_connection((address, PORT))
    tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with context.wrap_socket(tcp) as tls:
        tls.send(b"%d" % size)
        while size > 0:
            data = tls.recv(size)
            if not data:
                sys.exit("the server closed the connection")
            size -= len(data)
        return (time.monotonic() - start) * 1000


def fetch(host: str, early: str) -> None:
    start = time.monotonic()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    address = socket.gethostbyname(host)

    time.sleep(LOSS_BEGINS)
    for _ in range(int(early)):
        download(context, address, SMALL)
    time.sleep(max(0, start + LOSS_IS_OVER - time.monotonic()))

    times = [download(context, address, LARGE) for _ in range(DOWNLOADS)]
    print(json.dumps({"metric": "download", "value": round(median(times), 1)}))


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve(sys.argv[2])
    else:
        fetch(sys.argv[2], sys.argv[3])
