"""Compares the packets of each fault with a model, and looks for ways around the network."""

import contextlib
import json
import random
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest
from pytest_longhaul import Lab, LonghaulError

HERE = Path(__file__).parent


@pytest.mark.parametrize("seed", range(3))
def test_counts_match_a_model_of_overlapping_faults(seed, tmp_path):
    draw = random.Random(seed)
    (tmp_path / "net.csv").write_text(",a,b,c\na,0,1,2\nb,1,0,3\nc,2,3,0\n")
    expected, active = [], {}
    with Lab(tmp_path / "net.csv") as lab:
        for _ in range(14):
            path, both = tuple(draw.sample("abc", 2)), draw.random() < 0.5
            paths = {path, path[::-1]} if both else {path}
            action = draw.choice(["partition", "set", "end"])
            cuts = [own for kind, own, _ in active.values() if kind == "partition"]
            if action == "end" and active:
                active.pop(draw.choice(list(active)))[2].end()
            elif action == "partition" and paths not in cuts:
                active[len(expected)] = action, paths, lab.partition(*path, one_way=not both)
                expected.append(0)
            else:
                fields = draw.choice([{"delay": "+5ms"}, {"delay": "9ms", "loss": "50%"}])
                active[len(expected)] = "set", paths, lab.set(*path, both=both, **fields)
                expected.append(0)
            path, count = tuple(draw.sample("abc", 2)), draw.randint(1, 5)
            send = f"echo > /dev/udp/{path[1]}/9;" * count
            subprocess.run(lab.command(path[0], "bash", "-c", send), check=True)
            met = [index for index, (_, own, _) in active.items() if path in own]
            for index in [index for index in met if active[index][0] == "partition"] or met:
                expected[index] += count
        faults = json.loads(lab.call("status", "--json"))["faults"]
    assert [fault["packets"] for fault in faults] == expected
    assert [index for index, fault in enumerate(faults) if fault["active"]] == list(active)


@pytest.mark.parametrize("delay", [0, 1, 10, 30])
def test_acknowledgements_are_no_evidence(lab, delay):
    lab.set("app", "db", both=True, delay=f"{delay}ms")
    with socket.create_connection(("127.0.0.1", lab.port("app", "db", 6379)), 30) as db:

        def ping():
            db.sendall(b"PING\r\n")
            assert db.recv(7) == b"+PONG\r\n"

        for _ in range(25):
            ping()
            ping()
            with lab.set("app", "db", both=True, loss="0.0001%"):
                time.sleep(0.05)
        with lab.partition("app", "db", hang=True):
            db.sendall(b"PING\r\n")
            db.settimeout(0.3)
            pytest.raises(TimeoutError, db.recv, 7)
    counts = [fault["affected"] for fault in json.loads(lab.call("status", "--json"))["faults"]]
    assert (counts[-26:-1], counts[-1] > 0) == ([0] * 25, True)


# Sends one datagram for each pair of ports.
SEND = """
import socket, sys
family = getattr(socket, sys.argv[1])
for source in 7001, 7002, 7005, 40000, 900:
    with socket.socket(family, socket.SOCK_DGRAM) as udp:
        udp.bind(("", source))
        for port in 7001, 7002, 7005, 40000, 900:
            udp.sendto(b"", ("b", port))
"""


@pytest.mark.parametrize("family", ["AF_INET", "AF_INET6"])
@pytest.mark.parametrize(
    ("exempt", "impaired", "expected"),
    [
        ("tcp:7001", "udp:7002", 25),
        ("udp:7001", "udp:7002", 17),
        ("udp:sport=7001", "udp:7000-7009", 20),
        ("udp:7000-7003", "udp:7000-7009", 11),
        ("udp:1024-65535", "udp:dport=7001", 6),
        ("udp", "udp:7001", 9),
    ],
)
def test_set_counts_only_the_services_that_it_affects(family, exempt, impaired, expected, tmp_path):
    (tmp_path / "net.csv").write_text(",a,b\na,0,1\nb,1,0\n")
    (tmp_path / "net.yaml").write_text(
        "apiVersion: longhaul/v1\nmatrix: net.csv\n"
        f"paths: [{{except: ['{exempt}']}}, {{service: '{impaired}', delay: 2ms}}]\n"
    )
    with Lab(tmp_path / "net.yaml") as lab:
        send = lab.command("a", sys.executable, "-c", SEND, family)
        with lab.set("a", "b", loss="100%"):
            subprocess.run(send, check=True)
        with lab.partition("a", "b", one_way=True):
            subprocess.run(send, check=True)
        faults = json.loads(lab.call("status", "--json"))["faults"]
    assert [fault["packets"] for fault in faults] == [expected, 25]


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ("--link ab --loss 100%; b --down 1mbit; a b --delay 5ms", [1, 0, 0]),
        ("--link ab --loss 100%; --link ab --rate 1mbit", [1, 0]),
        ("--link ab --delay 50ms; --link ab --loss 100%; --link ac --loss 1%", [1, 0, 1]),
        ("--link ab --fail; --link ac --fail; a b --delay 5ms", [1, 1, 0]),
        ("--link ab --fail; --link cb --delay 2ms; a b --delay 5ms", [1, 1, 1]),
        ("--link ab --fail; --link ac --loss 100%; --link cb --loss 100%", [1, 1, 0]),
        ("--link ac --fail; --link ab --loss 1%", [0, 1]),
    ],
)
def test_counts_follow_the_routes_and_losses_of_links(changes, expected, tmp_path):
    links = [f"{x}{y}: {{between: [{x}, {y}], delay: 1ms}}" for x, y in ("ab", "ac", "cb")]
    (tmp_path / "net.yaml").write_text(f"apiVersion: longhaul/v1\nlinks: {{{', '.join(links)}}}\n")
    with Lab(tmp_path / "net.yaml") as lab:
        for change in changes.split(";"):
            lab.call("set", *change.split())
        subprocess.run(lab.command("a", "bash", "-c", "echo > /dev/udp/b/9"), check=True)
        faults = json.loads(lab.call("status", "--json"))["faults"]
    assert [fault["packets"] for fault in faults] == expected


def test_set_is_not_credited_with_the_packets_of_a_port_partition():
    with Lab(HERE / "net.csv") as lab:
        lab.set("app", "db", delay="+5ms")
        lab.call("partition", "app", "db", "--only=udp:9")
        send = "for port in 9 9 10; do echo > /dev/udp/db/$port; done"
        subprocess.run(lab.command("app", "bash", "-c", send), check=True)
        faults = json.loads(lab.call("status", "--json"))["faults"]
    assert [fault["packets"] for fault in faults] == [1, 2]


def test_exempt_stream_does_not_count_while_a_fault_begins(tmp_path):
    (tmp_path / "net.csv").write_text(",a,b\na,0,1\nb,1,0\n")
    (tmp_path / "net.yaml").write_text(
        "apiVersion: longhaul/v1\nmatrix: net.csv\npaths: [{except: ['udp:1-30000']}]\n"
    )
    stream = "echo; while read -t 0.002; (($? > 128)); do echo > /dev/udp/b/30000; done"
    with Lab(tmp_path / "net.yaml") as lab:
        argv = lab.command("a", "bash", "-c", stream)
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as sender:
            sender.stdout.readline()
            lab.set("a", "b", loss="100%")
            faults = json.loads(lab.call("status", "--json"))["faults"]
    assert [fault["packets"] for fault in faults] == [0]


@pytest.mark.parametrize("kind", ["SOCK_STREAM", "SOCK_DGRAM"])
def test_unix_socket_is_a_finding_only_between_nodes(kind, tmp_path, monkeypatch):
    monkeypatch.setenv("LONGHAUL_UNIX_SOCKETS", "intercept")
    monkeypatch.chdir(tmp_path)
    start = f"from socket import *; s = socket(AF_UNIX, {kind});"
    serve = start + "s.bind('s'); s.type == SOCK_DGRAM or s.listen(); print(flush=True); input()"
    connect = [sys.executable, "-c", start + "s.connect('s')"]
    with Lab(HERE / "net.csv") as lab:
        argv = lab.command("db", sys.executable, "-c", serve)
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
            server.stdout.readline()
            subprocess.run(lab.command("db", *connect), check=True)
            lab.check()
            subprocess.run(lab.command("app", *connect), check=True)
            server.communicate(b"\n")
        with pytest.raises(LonghaulError, match="`app` connected to `db` through the Unix socket"):
            lab.check()


@pytest.mark.parametrize("kind", ["SOCK_STREAM", "SOCK_DGRAM"])
def test_polling_finds_open_unix_connections(kind, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with Lab(HERE / "net.csv") as lab, contextlib.ExitStack() as stack:

        def start(node, code):
            code = f"from socket import *; s = socket(AF_UNIX, {kind}); {code}; open(0).read()"
            argv = lab.command(node, sys.executable, "-uc", code)
            process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            stack.enter_context(process)
            stack.callback(process.terminate)
            assert process.stdout.readline()
            return process

        accept = "s.listen(); print(); kept = s.accept(), s.accept()"
        serve = accept if kind == "SOCK_STREAM" else "print()"
        server = start("db", f"s.bind('s'); {serve}; print()")
        start("db", "s.connect('s'); print()")
        lab.check()
        start("app", "s.connect('s'); print()")
        server.stdout.readline()
        with pytest.raises(LonghaulError, match="`app` connected to `db` through the Unix socket"):
            lab.check()


def test_programs_get_no_filter():
    argv = ["grep", "^Seccomp", "/proc/self/status"]
    with Lab(HERE / "net.csv") as lab:
        assert subprocess.check_output(lab.command("app", *argv)) == subprocess.check_output(argv)


def test_old_connections_stay_dead_while_new_ones_work(lab):
    address = "127.0.0.1", lab.port("app", "db", 6379)
    with socket.create_connection(address, 30) as old:
        old.sendall(b"ping\n")
        assert old.recv(9) == b"+PONG\r\n"
        with lab.reject("db", 6379, drop_open=True), socket.create_connection(address, 30) as new:
            old.sendall(b"set key 1\n")
            new.sendall(b"exists key\n")
            assert new.recv(9) == b":0\r\n"
        assert old.recv(9) == b"+OK\r\n"
