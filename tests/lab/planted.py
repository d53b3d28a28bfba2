"""A store whose node n2 forwards to n1, with the bug that its argument names, and its adapter."""

import json
import socket
import sys


def ask(node, request, timeout):
    with socket.socket(type=socket.SOCK_DGRAM) as own:
        own.settimeout(timeout)
        own.sendto(json.dumps(request).encode(), (f"10.77.0.{node[1:]}", 7000))
        try:
            return json.loads(own.recv(60000))
        except TimeoutError:
            return {"outcome": "unknown"}


if len(sys.argv) == 1:
    for request in map(json.loads, sys.stdin):
        print(json.dumps(ask(request["node"], request, 0.2)), flush=True)
    sys.exit()

bug, log = sys.argv[1], open(sys.argv[2], "a+", buffering=1)
log.seek(0)
writes = [] if bug == "lost" else [json.loads(line) for line in log]
if bug == "duplicate":
    writes += writes[:1]
port = socket.socket(type=socket.SOCK_DGRAM)
port.bind(("", 7001 if bug == "dead" and writes else 7000))
is_alone = False
while True:
    data, client = port.recvfrom(1000)
    request = json.loads(data)
    is_read = request["op"] == "read"
    if socket.gethostname() == "n1" or is_alone and (bug == "split" or bug == "stale" and is_read):
        if not is_read:
            print(json.dumps(request), file=log)
            writes.append(request)
        values = [write["value"] for write in writes if write["key"] == request["key"]]
        reply = {"outcome": "ok", "value": values if request["type"] == "set" else [None, *values][-1]}
    else:
        reply = ask("n1", request, 0.05)
        is_alone |= reply["outcome"] != "ok"
    port.sendto(json.dumps(reply).encode(), client)
