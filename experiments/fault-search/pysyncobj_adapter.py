"""Passes each operation on to pysyncobj_node.py."""

import json
import socket
import sys

UNKNOWN = '{"outcome": "unknown"}'
for line in sys.stdin:
    try:
        with socket.create_connection((json.loads(line)["node"], 7000), 0.9) as server:
            server.sendall(line.encode())
            print(server.makefile().read() or UNKNOWN, flush=True)
    except OSError:
        print(UNKNOWN, flush=True)
