"""A shop of five HTTP services and a Redis, traced with OpenTelemetry's SDK.

`shop.py serve PLACEMENT NODE FOLDER` runs the services of NODE, and writes their spans to FOLDER.
`shop.py load PLACEMENT COUNT` sends requests one after the other, and prints their times.
"""

import contextvars
import http.client
import json
import multiprocessing
import queue
import random
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import redis
from opentelemetry import propagate, trace
from opentelemetry.exporter.otlp.json.file.trace_exporter import FileSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.sdk.trace.sampling import ALWAYS_ON, ParentBased

PORTS = {"web": 8000, "catalogue": 8001, "recommend": 8002, "cart": 8003, "pay": 8004, "redis": 6379}
MIX = ["/browse", "/browse", "/checkout"]
# Requests with this header are not traced.
UNSAMPLED = {"traceparent": f"00-{'1' * 32}-{'1' * 16}-00"}
EXPORT_INTERVAL_MS = 1000

tracer = trace.get_tracer("shop")
threads = ThreadPoolExecutor()


def work(median_ms: float) -> None:
    time.sleep(median_ms * random.lognormvariate(0, 0.3) / 1000)


class Shop:
    """The calls of one process to the other services, over connections that stay open."""

    def __init__(self, nodes: dict[str, str]) -> None:
        self.nodes = nodes
        self.idle = {service: queue.SimpleQueue[http.client.HTTPConnection]() for service in PORTS}
        self.store = redis.Redis(nodes["redis"])

    def get(self, service: str, path: str, headers: dict[str, str]) -> None:
        try:
            connection = self.idle[service].get_nowait()
        except queue.Empty:
            connection = http.client.HTTPConnection(self.nodes[service], PORTS[service], timeout=20)
        connection.request("GET", path, headers=headers)
        connection.getresponse().read()
        self.idle[service].put(connection)

    def call(self, service: str, path: str) -> None:
        with tracer.start_as_current_span("GET", kind=trace.SpanKind.CLIENT):
            headers: dict[str, str] = {}
            propagate.inject(headers)
            self.get(service, path, headers)

    def call_together(self, *calls: tuple[str, str]) -> None:
        futures = [threads.submit(contextvars.copy_context().run, self.call, *call) for call in calls]
        for future in futures:
            future.result()

    def query(self, *command: str) -> None:
        attributes = {"db.system.name": "redis", "db.query.text": " ".join(command)}
        with tracer.start_as_current_span(command[0], kind=trace.SpanKind.CLIENT, attributes=attributes):
            self.store.execute_command(*command)

    def browse(self) -> None:
        work(3)
        self.call_together(("catalogue", "/product"), ("recommend", "/similar"))
        self.call("cart", "/size")

    def checkout(self) -> None:
        work(2)
        self.call("cart", "/order")
        self.call_together(("pay", "/charge"), ("catalogue", "/product"))

    def product(self) -> None:
        work(4)
        self.query("GET", "product")

    def similar(self) -> None:
        work(8)
        self.call("catalogue", "/product")

    def size(self) -> None:
        work(1)
        self.query("LLEN", "cart")

    def order(self) -> None:
        work(3)
        self.query("LRANGE", "cart", "0", "-1")
        self.query("DEL", "cart")

    def charge(self) -> None:
        work(20)


def run_service(service: str, nodes: dict[str, str], folder: Path) -> None:
    provider = TracerProvider(ParentBased(ALWAYS_ON), Resource({"service.name": service}))
    exporter = FileSpanExporter(folder / f"{service}.jsonl")
    provider.add_span_processor(BatchSpanProcessor(exporter, schedule_delay_millis=EXPORT_INTERVAL_MS))
    trace.set_tracer_provider(provider)
    random.seed()
    shop = Shop(nodes)

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def do_GET(self) -> None:
            handle: Callable[[], None] = getattr(shop, self.path.lstrip("/"))
            parent = propagate.extract(dict(self.headers))
            with tracer.start_as_current_span(f"GET {self.path}", parent, trace.SpanKind.SERVER):
                handle()
                self.send_response_only(204)
                self.end_headers()

    ThreadingHTTPServer(("", PORTS[service]), Handler).serve_forever()


def wait_for_port(port: int) -> None:
    while True:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.05)


def serve(nodes: dict[str, str], node: str, folder: Path) -> None:
    own = [service for service in PORTS if nodes[service] == node]
    for service in own:
        if service == "redis":
            subprocess.Popen(["redis-server", "--save", "", "--protected-mode", "no"])
        else:
            multiprocessing.Process(target=run_service, args=(service, nodes, folder)).start()
    for service in own:
        wait_for_port(PORTS[service])
    print("listening", flush=True)
    while True:
        time.sleep(3600)


def load(nodes: dict[str, str], count: int) -> None:
    shop = Shop(nodes)
    # The first requests open the connections.
    for path in MIX:
        shop.get("web", path, UNSAMPLED)

    for number in range(count):
        begun = time.perf_counter()
        shop.get("web", MIX[number % len(MIX)], {})
        print(json.dumps({"metric": "response", "value": (time.perf_counter() - begun) * 1000}))
    time.sleep(1.5 * EXPORT_INTERVAL_MS / 1000)


def main() -> None:
    mode, placement, *rest = sys.argv[1:]
    nodes = json.loads(Path("placements.json").read_text())[placement]
    if mode == "serve":
        serve(nodes, rest[0], Path(rest[1]))
    else:
        load(nodes, int(rest[0]))


if __name__ == "__main__":
    main()
