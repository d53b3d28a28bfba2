"""Causes each fault through the plugin, and observes it with sockets."""

import random
import socket
import subprocess
import time

import pytest
from pytest_longhaul import LonghaulError

PATIENCE = 30
PONG = b"+PONG\r\n"


def connect(lab, source="app"):
    return socket.create_connection(("127.0.0.1", lab.port(source, "db", 6379)), PATIENCE)


def ping(connection):
    start = time.monotonic()
    connection.sendall(b"PING\r\n")
    assert connection.recv(64) == PONG
    return time.monotonic() - start


def observe(lab, source, timeout):
    try:
        with connect(lab, source) as connection:
            connection.settimeout(timeout)
            ping(connection)
    except TimeoutError:
        return "silence"
    except ConnectionError:
        return "reset"
    return "answer"


def test_ports_take_the_path_of_their_source(lab):
    with connect(lab) as far, connect(lab, "other") as near:
        assert min(ping(far) for _ in range(3)) >= 0.08
        assert 0.01 <= min(ping(near) for _ in range(20)) < 0.08
        with lab.set("app", "db", delay="+200ms"):
            lab.partition("db").end()
            lab.set("*", "db", loss="1%").end()
            assert ping(far) >= 0.28
        assert min(ping(far) for _ in range(10)) < 0.28


def test_half_closed_connection_gets_its_answer(lab):
    with connect(lab) as connection, connection.makefile("rb") as answer:
        connection.sendall(b"PING\r\n")
        connection.shutdown(socket.SHUT_WR)
        assert answer.read() == PONG


def test_write_crosses_only_the_open_direction(lab):
    read = lab.command("db", "redis-cli", "blpop", "list")
    for sides, wait, expected in (("app", "db"), 1, []), (("db", "app"), PATIENCE, ["list", "x"]):
        with connect(lab) as connection:
            ping(connection)
            with lab.partition(*sides, one_way=True):
                connection.sendall(b"RPUSH list x\r\n")
                assert subprocess.check_output([*read, str(wait)], text=True).split() == expected
            connection.recv(64)
            subprocess.check_output(lab.command("db", "redis-cli", "flushall"))


def test_reject_resets_a_waiting_client(lab):
    with connect(lab) as connection:
        ping(connection)
        with lab.reject("db", 6379), pytest.raises(ConnectionResetError):
            connection.recv(1)


@pytest.mark.parametrize(
    ("fault", "target", "effect"),
    [
        ("partition", "db", "silence"),
        ("pause", "redis", "silence"),
        ("reject", "db", "reset"),
        ("kill", "redis", "reset"),
    ],
)
def test_inner_fault_leaves_the_same_outer_one(lab, fault, target, effect):
    with getattr(lab, fault)(target):
        getattr(lab, fault)(target).end()
        assert observe(lab, "app", 0.5 if effect == "silence" else PATIENCE) == effect
    assert observe(lab, "app", PATIENCE) == "answer"


def test_faults_may_end_before_their_blocks(lab):
    with lab.partition("db"), lab.pause("redis"), lab.kill("redis", on=["db"]):
        lab.heal()
        lab.restart("redis")
        connection = connect(lab)
        ping(connection)
    with connection:
        ping(connection)


def test_rejection_outlasts_a_flushed_firewall(lab):
    with lab.reject("db"):
        subprocess.run(lab.command("db", "/usr/sbin/nft", "flush", "ruleset"), check=True)
        assert observe(lab, "app", PATIENCE) == "reset"


def test_partitions_of_different_ports_end_separately(lab):
    with lab.partition("db", only=6379):
        with lab.partition("db"):
            assert observe(lab, "app", 0.5) == "silence"
        assert observe(lab, "app", 0.5) == "silence"
    assert observe(lab, "app", PATIENCE) == "answer"


@pytest.mark.parametrize("seed", range(3))
def test_overlapping_faults_agree_with_a_model(lab, seed):
    causes = {
        "cut": lambda: lab.partition("app", "db"),
        "isolated": lambda: lab.partition("db"),
        "rejected": lambda: lab.reject("db", source="app"),
        "paused": lambda: lab.pause("redis"),
        "killed": lambda: lab.kill("redis"),
    }
    rng, active = random.Random(seed), {}
    for _ in range(10):
        name = rng.choice([*causes, *active, *active])
        if name in active:
            active.pop(name).end()
        elif not {"paused", "killed"} <= {name, *active}:
            active[name] = causes[name]()
        for source in "app", "other":
            faults = set(active) - ({"cut", "rejected"} if source == "other" else set())
            if faults & {"cut", "isolated"} or faults == {"paused"}:
                assert observe(lab, source, 0.4) == "silence", (source, faults)
            else:
                expected = "reset" if faults else "answer"
                assert observe(lab, source, PATIENCE) == expected, (source, faults)


def test_unknown_names_are_errors(lab):
    for call in lab.partition, lab.kill, lab.reject, lambda name: lab.port(name, "db", 1):
        with pytest.raises(LonghaulError, match="nowhere"):
            call("nowhere")
