"""Runs the services that a placement puts on a node, and saves their spans in RESULTS.

    serve.py PLACEMENT NODE SCRATCH RESULTS
"""

import json
import os
import socket
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

# A service comes after those that it needs.
PORTS = {
    "jaeger": 16686, "customer": 8081, "driver": 8082, "route": 8083, "frontend": 8080,
    "postgres": 5432, "admin": 8000,
    "collector": 4318, "redis": 6379, "rabbitmq": 5672, "orders": 3000,
}
TRACING = {"OTEL_METRICS_EXPORTER": "none", "OTEL_LOGS_EXPORTER": "none", "OTEL_BSP_SCHEDULE_DELAY": "1000"}
PASSWORD = "example"


def wait_for(host: str, port: int) -> None:
    while True:
        with socket.socket() as probe:
            if probe.connect_ex((host, port)) == 0:
                return
        time.sleep(0.1)


def start(*command: str, **variables: str) -> None:
    subprocess.Popen(command, env=os.environ | variables)


def run(*command: str, **variables: str) -> None:
    subprocess.run(command, env=os.environ | variables, check=True)


def start_hotrod(service: str, nodes: dict[str, str]) -> None:
    if service == "frontend":
        # The front end expects the other services on its own machine.
        for callee in ("customer", "driver", "route"):
            port = PORTS[callee]
            wait_for(nodes[callee], port)
            if nodes[callee] != nodes["frontend"]:
                start("socat", f"TCP-LISTEN:{port},fork,nodelay", f"TCP:{nodes[callee]}:{port},nodelay")
    start("example-hotrod", service, JAEGER_AGENT_HOST=nodes["jaeger"])


def create_django_project(database_host: str) -> None:
    if Path("manage.py").exists():
        return
    run("django-admin", "startproject", "project", ".")
    database = {"ENGINE": "django.db.backends.postgresql", "HOST": database_host,
                "NAME": "postgres", "USER": "django", "PASSWORD": PASSWORD}
    with open("project/settings.py", "a") as settings:
        settings.write(f"DEBUG = False\nALLOWED_HOSTS = ['*']\nDATABASES = {{'default': {database}}}\n")


def start_postgres(node: str) -> None:
    Path("password").write_text(PASSWORD)
    run("initdb", "-D", "data", "-U", "django", "--pwfile=password", "--auth=scram-sha-256", "--no-sync")
    Path("data/pg_hba.conf").write_text("host all all all scram-sha-256\n")
    start("postgres", "-D", "data", "-h", "*", "-k", "")
    run("sh", "-c", "until pg_isready -q -h localhost -U django -d postgres; do sleep 0.1; done")
    # The tables are created here, because that takes hundreds of round trips.
    create_django_project(node)
    run("python3", "manage.py", "migrate")
    run("python3", "manage.py", "createsuperuser", "--no-input", "--username=admin", "--email=admin@example.org",
        DJANGO_SUPERUSER_PASSWORD=PASSWORD)


def start_admin(database_host: str, spans: Path) -> None:
    create_django_project(database_host)
    server = "gunicorn project.wsgi --bind 0.0.0.0:8000 --threads 2 --keep-alive 60"
    start("sh", "-c", f'exec opentelemetry-instrument {server} > "$0"', str(spans),
          **TRACING, OTEL_SERVICE_NAME="admin", OTEL_TRACES_EXPORTER="otlp_json_file",
          DJANGO_SETTINGS_MODULE="project.settings", PYTHONPATH=os.getcwd())


def start_collector(spans: Path) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            # The exporter of Node.js sends its batches in chunks.
            batch = b""
            while size := int(self.rfile.readline(), 16):
                batch += self.rfile.read(size + 2)[:size]
            self.rfile.readline()
            with spans.open("ab") as file:
                file.write(batch + b"\n")
            self.send_response(200)
            self.end_headers()

    threading.Thread(target=ThreadingHTTPServer(("", PORTS["collector"]), Handler).serve_forever).start()


def start_rabbitmq() -> None:
    Path("rabbitmq.conf").write_text("loopback_users = none\n")
    start("rabbitmq-server", RABBITMQ_NODENAME="rabbit@localhost", RABBITMQ_LOGS="-",
          RABBITMQ_CONFIG_FILE=os.path.abspath("rabbitmq.conf"), RABBITMQ_MNESIA_BASE=os.path.abspath("queues"),
          RABBITMQ_LOG_BASE=os.getcwd(), RABBITMQ_ENABLED_PLUGINS_FILE=os.path.abspath("plugins"))


def start_orders(nodes: dict[str, str]) -> None:
    for store in ("redis", "rabbitmq"):
        wait_for(nodes[store], PORTS[store])
    # The default resource detectors would query the metadata servers of clouds.
    start("node", "--require", "@opentelemetry/auto-instrumentations-node/register",
          str(Path(__file__).with_name("orders.cjs")), nodes["redis"], nodes["rabbitmq"],
          **TRACING, OTEL_SERVICE_NAME="orders", OTEL_NODE_RESOURCE_DETECTORS="env",
          OTEL_EXPORTER_OTLP_PROTOCOL="http/json",
          OTEL_EXPORTER_OTLP_ENDPOINT=f"http://{nodes['collector']}:{PORTS['collector']}")


def main() -> None:
    placement, node, scratch, results = sys.argv[1:]
    nodes = json.loads(Path("placements.json").read_text())[placement]
    nodes["jaeger" if "frontend" in nodes else "collector"] = nodes["user"]
    spans = Path(results) / "spans.jsonl"
    os.chdir(scratch)
    os.environ["HOME"] = scratch

    for service, port in PORTS.items():
        if nodes.get(service) != node:
            continue
        match service:
            case "jaeger":
                start("jaeger-all-in-one")
            case "postgres":
                start_postgres(node)
            case "admin":
                start_admin(nodes["postgres"], spans)
            case "collector":
                start_collector(spans)
            case "redis":
                start("redis-server", "--save", "", "--protected-mode", "no")
            case "rabbitmq":
                start_rabbitmq()
            case "orders":
                start_orders(nodes)
            case _:
                start_hotrod(service, nodes)
        wait_for("127.0.0.1", port)
    print("all services are up", flush=True)
    threading.Event().wait()


if __name__ == "__main__":
    main()
