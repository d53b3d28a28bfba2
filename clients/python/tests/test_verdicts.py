"""Runs small suites in other processes, and checks their results and what they leave behind."""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest

pytest_plugins = ["pytester"]


@pytest.fixture
def suite(pytester):
    for name in "lab.yaml", "net.csv":
        shutil.copy(Path(__file__).with_name(name), pytester.path)
    return pytester


def test_faulty_labs_fail_passing_tests(suite):
    daemon = Path("lab.yaml").read_text().replace("ready: {port: 6379},", "")
    options = "--daemonize yes --pidfile {scratch}/pid --enable-debug-command yes --dir"
    suite.makefile(".yaml", daemon=daemon.replace("--dir", options))
    suite.makepyfile("""
        import subprocess, time, pytest, pytest_longhaul

        def test_cleared(lab):
            lab.call("clear")
            lab.call("apply", "net.csv")

        def test_crashed(lab):
            subprocess.run(lab.command("db", "redis-cli", "shutdown"), check=True)
            while "exited" not in lab.call("lab", "programs"):
                time.sleep(0.01)

        @pytest.mark.lab("daemon.yaml")
        def test_daemon(lab):
            while "exited" not in lab.call("lab", "programs"):
                subprocess.run(lab.command("db", "redis-cli", "debug", "segfault"))

        def test_planned(lab):
            lab.kill("redis")
            lab.partition("app")
            subprocess.run(lab.command("app", "bash", "-c", "echo > /dev/udp/db/9"))

        @pytest.mark.lab("net.csv", "--mtu", "1300", "--require-traffic=no")
        def test_marker(lab):
            mtu = lab.command("app", "cat", "/sys/class/net/eth0/mtu")
            assert int(subprocess.check_output(mtu)) == 1300

        @pytest.fixture(scope="module")
        def shared():
            with pytest_longhaul.Lab("lab.yaml") as lab:
                yield lab

        def test_shared(shared):
            shared.call("clear")
    """)
    result = suite.runpytest_subprocess(timeout=120)
    result.assert_outcomes(passed=2, failed=4)
    failed = [f"FAILED *::test_{name}*" for name in ("cleared", "crashed", "daemon", "shared")]
    result.stdout.fnmatch_lines(["*output of redis on db*", "*Ready to accept*", *failed])


def test_missing_and_wrong_files_are_errors(pytester):
    pytester.makefile(".csv", wrong=",a,b\na,0,soon\nb,1,0")
    pytester.makepyfile("""
        import pytest

        def test_missing(lab): ...

        @pytest.mark.lab("wrong.csv")
        def test_wrong(lab): ...

        @pytest.mark.lab("wrong.csv")
        def test_without_fixture(): ...
    """)
    result = pytester.runpytest_subprocess(timeout=120)
    result.assert_outcomes(errors=2, failed=1)
    result.stdout.fnmatch_lines(["run this test with *, or write a lab.yaml in *", "E *soon*"])


def test_suite_on_a_node_uses_the_enclosing_lab(suite):
    suite.makepyfile("""
        import socket, pytest, pytest_longhaul

        def test_leaves_faults(lab):
            lab.kill("redis")
            lab.partition("db", require_traffic=False)

        def test_connect(lab):
            with lab.partition("app", "db"), pytest.raises(TimeoutError):
                socket.create_connection(("db", 6379), 0.3)
            with lab.kill("redis"), pytest.raises(ConnectionRefusedError):
                socket.create_connection(("db", 6379), 30)
            socket.create_connection(("db", 6379), 30).close()
            with pytest.raises(pytest_longhaul.LonghaulError, match="second lab"):
                pytest_longhaul.Lab("lab.yaml")
    """)
    program = os.environ.get("LONGHAUL", "longhaul")
    on_node = [program, "lab", "run", "lab.yaml", "--", program, "lab", "exec", "app", "--"]
    suite.run(*on_node, sys.executable, "-m", "pytest", timeout=120).assert_outcomes(passed=2)


def test_faults_end_with_their_test_whoever_caused_them(suite):
    suite.makepyfile("""
        import socket, subprocess, time, pytest

        def ask(command):
            with socket.create_connection(("db", 6379), 10) as db:
                db.sendall(command + b"\\r\\n")
                return db.recv(99)

        @pytest.fixture
        def cleans_up():
            yield
            assert ask(b"PING") == b"+PONG\\r\\n"

        @pytest.mark.parametrize("command", ["partition db", "set db --loss 100%", "lab kill redis"])
        @pytest.mark.parametrize("passes", [True, False])
        def test_command(lab, cleans_up, command, passes):
            lab.call(*command.split(), "--require-traffic=no")
            assert passes

        @pytest.fixture
        def outage(lab):
            with lab.reject("db"):
                yield
                pytest.raises(ConnectionRefusedError, ask, b"PING")

        def test_fault_of_a_fixture_stays(lab, outage):
            pytest.raises(ConnectionRefusedError, ask, b"PING")
            lab.partition("db", require_traffic=False)

        def test_abandoned_write(lab):
            with socket.create_connection(("db", 6379), 10) as db:
                db.settimeout(4.8)
                lab.partition("db")
                db.sendall(b"INCR orders\\r\\n")
                pytest.raises(TimeoutError, db.recv, 99)

        def test_nothing_is_left_to_send(lab):
            listing = subprocess.check_output(["ss", "-Htn", "state", "fin-wait-1"], text=True)
            assert all(int(line.split()[1]) <= 1 for line in listing.splitlines())
            assert ask(b"PING") == b"+PONG\\r\\n"

        def test_delayed_write(lab):
            global sent
            with socket.create_connection(("db", 6379), 10) as db:
                lab.set("app", "db", delay="3s")
                sent = time.monotonic()
                db.sendall(b"INCR orders\\r\\n")

        def test_nothing_is_in_flight(lab):
            assert time.monotonic() - sent >= 3
    """)
    program = os.environ.get("LONGHAUL", "longhaul")
    on_node = [program, "lab", "run", "lab.yaml", "--", program, "lab", "exec", "app", "--"]
    result = suite.run(*on_node, sys.executable, "-m", "pytest", timeout=120)
    result.assert_outcomes(passed=8, failed=3)


def leftovers(folder):
    found = os.listdir(folder)
    for process in Path("/proc").glob("[0-9]*/"):
        with contextlib.suppress(OSError):
            if os.fsencode(folder) in (process / "environ").read_bytes():
                found.append((process / "cmdline").read_text())
    return found


@pytest.mark.parametrize("kill", [os.kill, os.killpg])
def test_nothing_is_left_after_sigkill(suite, kill):
    suite.makepyfile("""
        import subprocess, time

        def test_hangs(lab):
            lab.port("app", "db", 6379)
            lab.pause("redis")
            subprocess.Popen(lab.command("app", "sh", "-c", "echo ready; sleep 100"))
            time.sleep(100)
    """)
    before = set(os.listdir())
    with tempfile.TemporaryDirectory() as folder:
        env = {**os.environ, "TMPDIR": folder, "LONGHAUL_RUNTIME_DIR": f"{folder}/run"}
        argv = [sys.executable, "-B", "-m", "pytest", "-sq"]
        with subprocess.Popen(argv, env=env, stdout=subprocess.PIPE, start_new_session=True) as run:
            assert run.stdout.readline() == b"ready\n"
            assert any("forward" in entry for entry in leftovers(folder))
            kill(run.pid, signal.SIGKILL)
        deadline = time.monotonic() + 30
        while found := leftovers(folder):
            assert time.monotonic() < deadline, found
            time.sleep(0.05)
    assert set(os.listdir()) == before


def test_void_tests_fail_unless_they_opt_out(suite):
    suite.makepyfile("""
        import subprocess, pytest, pytest_longhaul
        pytestmark = pytest.mark.lab("net.csv")

        def send(lab):
            subprocess.run(lab.command("app", "bash", "-c", "echo > /dev/udp/db/9"), check=True)

        def test_void_lab(lab): ...

        def test_void_fault(lab):
            send(lab)
            lab.partition("app", "db")

        def test_void_command(lab):
            send(lab)
            lab.call("reject", "db")

        def test_void_block():
            with pytest_longhaul.Lab("net.csv"): ...

        def test_used(lab):
            with lab.set("app", "db", delay="1ms"):
                send(lab)

        def test_marked_fault(lab):
            send(lab)
            lab.partition("app", "db", require_traffic=False)

        @pytest.mark.lab("net.csv", "--require-traffic=no")
        def test_marked_lab(lab):
            lab.partition("app", "db")

        def test_skipped(lab):
            pytest.skip()
    """)
    for options in [], ["--longhaul-require-traffic", "."]:
        result = suite.runpytest_subprocess("--junitxml=out.xml", *options, timeout=120)
        result.assert_outcomes(passed=3, failed=4, skipped=1)
        result.stdout.fnmatch_lines(["FAILED *::test_void_*"] * 4)
    assert 'delay 1ms" value="1"' in Path("out.xml").read_text()
    result = suite.runpytest_subprocess("-Werror", "--longhaul-require-traffic=no", timeout=120)
    result.assert_outcomes(passed=7, skipped=1)


def test_idle_fault_of_a_shared_lab_fails_only_its_test(suite):
    suite.makepyfile("""
        import subprocess, pytest, pytest_longhaul

        @pytest.fixture(scope="module")
        def lab():
            with pytest_longhaul.Lab("net.csv") as lab:
                yield lab

        def test_nothing_yet(lab): ...

        def test_idle(lab):
            lab.partition("app", "db").end()

        def test_used(lab):
            subprocess.run(lab.command("app", "bash", "-c", "echo > /dev/udp/db/9"), check=True)
    """)
    result = suite.runpytest_subprocess(timeout=120)
    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines(["FAILED *::test_idle*"])


def test_packets_of_a_dropped_service_are_no_evidence(suite):
    Path("lossy.yaml").write_text(
        "apiVersion: longhaul/v1\nmatrix: net.csv\n"
        "paths: [{from: app, to: db, loss: 100%, service: 'udp:9'}]\n"
    )
    suite.makepyfile("""
        import subprocess, pytest

        @pytest.mark.lab("lossy.yaml")
        def test_dropped(lab):
            with lab.set("app", "db", delay="1ms"):
                subprocess.run(lab.command("app", "bash", "-c", "echo > /dev/udp/db/9"), check=True)
    """)
    result = suite.runpytest_subprocess(timeout=120)
    result.assert_outcomes(failed=1)
    assert "met no traffic" in result.stdout.str()


def test_marker_is_refused_with_another_lab_and_skips_on_other_systems(suite):
    suite.makepyfile("""
        import subprocess, pytest, pytest_longhaul

        @pytest.fixture(scope="module")
        def lab():
            with pytest_longhaul.Lab("net.csv") as lab:
                yield lab

        @pytest.mark.lab("net.csv")
        def test_same(lab):
            subprocess.run(lab.command("app", "bash", "-c", "echo > /dev/udp/db/9"), check=True)

        @pytest.mark.lab("lab.yaml")
        def test_other(lab): ...
    """)
    option = "--longhaul-skip-unsupported"
    suite.runpytest_subprocess(option, timeout=120).assert_outcomes(passed=1, failed=1)
    suite.makeconftest("import sys; sys.platform = 'freebsd14'")
    suite.runpytest_subprocess(option, timeout=120).assert_outcomes(skipped=2)


@pytest.mark.parametrize("has_lab_file", [False, True])
def test_test_for_wrap_says_how_to_run_it_or_is_skipped(suite, has_lab_file):
    if not has_lab_file:
        (suite.path / "lab.yaml").unlink()
    suite.makepyfile("def test_cut(lab):\n    lab.partition(only=6379)")
    result = suite.runpytest_subprocess(timeout=120)
    result.assert_outcomes(**{"failed" if has_lab_file else "errors": 1})
    advice = "run this test with `longhaul wrap --only PORT -- pytest`, or *"
    result.stdout.fnmatch_lines(["*_ *test_cut _*", advice], consecutive=True)

    result = suite.runpytest_subprocess("--longhaul-skip-unsupported", "-rs", timeout=120)
    result.assert_outcomes(skipped=1)
    result.stdout.fnmatch_lines([f"SKIPPED * {advice}"])


def test_note_of_a_parallel_worker_is_shown(pytester):
    pytester.makepyfile("""
        from pytest_longhaul.lab import closing_notes

        def test_note():
            closing_notes.append("note: a Unix socket")
    """)
    result = pytester.runpytest_subprocess("-n1", timeout=120)
    result.stdout.fnmatch_lines(["longhaul: note: a Unix socket"])


@pytest.mark.parametrize("version", ["0.8.0 (4b5af88d3c11)", "0.90.0"])
def test_program_of_another_release_is_named(suite, monkeypatch, version):
    program = suite.makefile("", longhaul=f"#!/bin/sh\necho 'longhaul {version}'")
    program.chmod(0o755)
    monkeypatch.setenv("LONGHAUL", str(program))
    suite.makepyfile("def test_anything(lab): pass")

    result = suite.runpytest_subprocess()

    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines([f"*is for longhaul *, but {program} is {version.split()[0]}; *"])
