"""Sends requests over one connection, and prints their mean response time and its p95.

    client.py PLACEMENT COUNT RESULTS

The file RESULTS/begin gets the Unix time at which the warm-up ended.
"""

import json
import statistics
import sys
import time
from http.client import HTTPConnection
from http.cookies import SimpleCookie
from pathlib import Path
from urllib.parse import urlencode

from serve import PASSWORD, PORTS

PAGES = {"frontend": "/dispatch?customer=123", "admin": "/admin/auth/user/", "orders": "/order"}
WARM_UP = 3


class Browser:
    def __init__(self, host: str, port: int) -> None:
        self.connection = HTTPConnection(host, port, timeout=20)
        self.cookies = SimpleCookie()

    def request(self, path: str, form: dict[str, str] | None = None) -> float:
        """Returns the response time in milliseconds."""
        headers = {"Cookie": "; ".join(f"{name}={cookie.value}" for name, cookie in self.cookies.items())}
        begun = time.perf_counter()
        if form:
            headers["Content-Type"] = "application/x-www-form-urlencoded"
            self.connection.request("POST", path, urlencode(form), headers)
        else:
            self.connection.request("GET", path, headers=headers)
        response = self.connection.getresponse()
        response.read()
        elapsed = time.perf_counter() - begun
        if response.status != (302 if form else 200) or response.will_close:
            sys.exit(f"{path}: unexpected status {response.status}, or a closed connection")
        for cookie in response.headers.get_all("Set-Cookie", []):
            self.cookies.load(cookie)
        return elapsed * 1000

    def log_in(self) -> None:
        self.request("/admin/login/")
        token = self.cookies["csrftoken"].value
        self.request("/admin/login/", {"username": "admin", "password": PASSWORD, "csrfmiddlewaretoken": token})


def main() -> None:
    placement, count, results = sys.argv[1:]
    nodes = json.loads(Path("placements.json").read_text())[placement]
    service = next(service for service in PAGES if service in nodes)
    browser = Browser(nodes[service], PORTS[service])
    if service == "admin":
        browser.log_in()
    for _ in range(WARM_UP):
        browser.request(PAGES[service])

    # The start times of Node.js's spans are only accurate to a millisecond.
    time.sleep(0.01)
    Path(results, "begin").write_text(str(time.time()))
    time.sleep(0.01)
    times = [browser.request(PAGES[service]) for _ in range(int(count))]
    print(json.dumps({"metric": "mean", "value": statistics.mean(times)}))
    print(json.dumps({"metric": "p95", "value": statistics.quantiles(times, n=20, method="inclusive")[-1]}))


if __name__ == "__main__":
    main()
