"""Tries each row of the guide's table for Toxiproxy's users with `requests`.

It runs under `longhaul wrap --only 8080`, beside a server of HTTP/1.1 with the files `small` and
`large`.
"""

import threading
import time

import pytest
import requests

SMALL, LARGE = "http://127.0.0.1:8080/small", "http://127.0.0.1:8080/large"
LARGE_BYTES = 125_000


@pytest.fixture
def run(lab):
    yield lambda command: lab.call(*command.split())
    lab.heal()
    lab.call("set", "--clear")


@pytest.fixture
def session():
    """A client with an open connection."""
    with requests.Session() as opened:
        opened.get(SMALL, timeout=30)
        yield opened


def seconds(client, url):
    start = time.monotonic()
    client.get(url, timeout=30).raise_for_status()
    return time.monotonic() - start


def cause(error):
    """Returns the type of the first exception in a chain."""
    return cause(error.__context__) if error.__context__ else type(error)


def test_latency(run, session):
    run("set server client --only 8080 --delay +500ms")
    assert seconds(session, SMALL) >= 0.5
    with pytest.raises(requests.ReadTimeout):
        session.get(SMALL, timeout=0.1)
    with pytest.raises(requests.ConnectTimeout):
        requests.get(SMALL, timeout=0.1)


def test_jitter(run, session):
    run("set server client --only 8080 --delay 100ms --jitter 50ms")
    times = [seconds(session, SMALL) for _ in range(20)]
    assert min(times) >= 0.05
    assert max(times) - min(times) >= 0.02


@pytest.mark.parametrize("command", ["set --down 1mbit", "set --only 8080 --rate 1mbit"])
def test_bandwidth(run, session, command):
    run(command)
    assert seconds(session, LARGE) >= 0.95


def test_timeout(run, session):
    run("partition --only 8080 --hang")
    for client in (session, requests):
        with pytest.raises(requests.ReadTimeout):
            client.get(SMALL, timeout=(30, 0.3))


def test_timeout_that_closes(run):
    run("partition --only 8080 --hang")
    closer = threading.Timer(1, run, ["reject 8080"])
    closer.start()
    start = time.monotonic()
    with pytest.raises(requests.ConnectionError) as caught:
        requests.get(SMALL, timeout=30)
    closer.join()
    assert cause(caught.value) is ConnectionResetError
    assert time.monotonic() - start >= 0.9


def test_reset_peer(run):
    run("set --down 100kbit")
    download = requests.get(LARGE, timeout=30, stream=True)
    run("reject 8080")
    with pytest.raises(requests.exceptions.ChunkedEncodingError) as caught:
        b"".join(download.iter_content(1000))
    assert cause(caught.value) is ConnectionResetError

    with pytest.raises(requests.ConnectionError) as caught:
        requests.get(SMALL, timeout=30)
    assert cause(caught.value) is ConnectionRefusedError


def test_slicer(run):
    run("set --only 8080 --rate 100kbit --per-packet true")
    with requests.get(LARGE, timeout=30, stream=True) as download:
        pieces = [len(download.raw.read1(LARGE_BYTES)) for _ in range(8)]
    assert 0 < min(pieces) <= 1500


@pytest.mark.parametrize(
    ("fault", "end"),
    [
        ("set --only 8080 --delay 5s", "set --clear"),
        ("partition --only 8080 --hang", "heal --only 8080"),
    ],
)
def test_removal(run, fault, end):
    run(fault)
    with pytest.raises(requests.Timeout):
        requests.get(SMALL, timeout=0.3)
    run(end)
    assert requests.get(SMALL, timeout=4).ok


def test_timed_removal(run):
    start = time.monotonic()
    run("partition --only 8080 --hang --for 500ms")
    assert requests.get(SMALL, timeout=30).ok
    assert time.monotonic() - start >= 0.5
