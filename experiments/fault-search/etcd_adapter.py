"""Writes and reads registers in etcd."""

import binascii
import json
import socket
import sys
from typing import Any


def encode(text: str) -> str:
    return binascii.b2a_base64(text.encode(), newline=False).decode()


def post(op: dict[str, str], verb: str, **fields: object) -> Any:
    body = json.dumps({"key": encode(op["key"]), **fields})
    head = f"POST /v3/kv/{verb} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n"
    with socket.create_connection((op["node"], 2379), 0.9) as connection:
        connection.sendall((head + body).encode())
        answer = connection.makefile("rb").read().decode()
    if not answer.startswith("HTTP/1.0 200"):
        raise OSError(answer[-100:])
    return json.loads(answer.split("\r\n\r\n")[1])


def perform(op: dict[str, str]) -> str | None:
    if op["op"] == "write":
        post(op, "put", value=encode(op["value"]))
        return None
    found = post(op, "range", serializable=sys.argv[1] == "serializable").get("kvs")
    return binascii.a2b_base64(found[0]["value"]).decode() if found else None


for op in map(json.loads, sys.stdin):
    try:
        result = {"outcome": "ok", "value": perform(op)}
    except OSError as error:
        result = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(result), flush=True)
