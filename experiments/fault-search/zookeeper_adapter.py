"""Uses the ZooKeeper on this node: the root's data as a register, or its children as a set."""

import json
import socket
import struct
import sys
from io import BufferedRWPair

CREATE, GET_DATA, SET_DATA, GET_CHILDREN, SYNC = 1, 4, 5, 8, 9
session: list[BufferedRWPair] = []


def text(value: str) -> bytes:
    return struct.pack(">i", len(value)) + value.encode()


def texts(data: bytes, count: int) -> list[str]:
    found = []
    for _ in range(count):
        length = max(0, int.from_bytes(data[:4], signed=True))
        found.append(data[4 : 4 + length].decode())
        data = data[4 + length :]
    return found


def exchange(file: BufferedRWPair, body: bytes) -> bytes:
    file.write(struct.pack(">i", len(body)) + body)
    file.flush()
    answer = file.read(int.from_bytes(file.read(4)))
    if not answer:
        raise OSError("the connection is closed")
    return answer


def call(verb: int, body: bytes) -> bytes:
    """Sends a request. After an error, the next one opens a new session."""
    if session:
        file = session.pop()
    else:
        file = socket.create_connection(("127.0.0.1", 2181), 0.9).makefile("rwb")
        exchange(file, struct.pack(">iqiqi16s?", 0, 0, 10000, 0, 16, b"", False))
    answer = exchange(file, struct.pack(">ii", 1, verb) + body)
    if answer[12:16] != bytes(4):
        raise OSError(f"error {int.from_bytes(answer[12:16], signed=True)}")
    session.append(file)
    return answer[16:]


def perform(op: dict[str, str]) -> object:
    if op["op"] == "add":
        access = struct.pack(">ii", 1, 31) + text("world") + text("anyone")
        call(CREATE, text("/" + op["value"]) + text("") + access + bytes(4))
    elif op["op"] == "write":
        call(SET_DATA, text("/") + text(op["value"]) + struct.pack(">i", -1))
    elif op["type"] == "register":
        return texts(call(GET_DATA, text("/") + b"\0"), 1)[0] or None
    else:
        call(SYNC, text("/"))
        answer = call(GET_CHILDREN, text("/") + b"\0")
        return [name for name in texts(answer[4:], int.from_bytes(answer[:4])) if name != "zookeeper"]
    return None


for op in map(json.loads, sys.stdin):
    try:
        result = {"outcome": "ok", "value": perform(op)}
    except OSError as error:
        result = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(result), flush=True)
