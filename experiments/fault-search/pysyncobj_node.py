"""Keeps sets in PySyncObj, and answers longhaul's operations on a TCP port."""

import json
import socket
import socketserver
import sys

from pysyncobj import SyncObj, SyncObjConf, SyncObjException
from pysyncobj.batteries import ReplList

own = socket.gethostbyname(socket.gethostname()) + ":4321"
others = [peer for peer in (f"10.77.0.{number}:4321" for number in (1, 2, 3)) if peer != own]
elements = ReplList()
raft = SyncObj(own, others, SyncObjConf(journalFile=sys.argv[1]), [elements])


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        op = json.loads(self.rfile.readline())
        try:
            # A read goes through the log too, so that it sees all earlier writes.
            elements.append((op["key"], op.get("value")), sync=True, timeout=0.8)
            values = [value for key, value in elements.rawData() if key == op["key"] and value]
            result = {"outcome": "ok", "value": values}
        except SyncObjException as error:
            result = {"outcome": "unknown", "error": str(error.errorCode)}
        self.wfile.write(json.dumps(result).encode())


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("", 7000), Handler).serve_forever()
