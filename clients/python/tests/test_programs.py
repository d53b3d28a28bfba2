"""Runs a project's own programs, and signals them."""

import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from pytest_longhaul import Lab, LonghaulError
from pytest_longhaul.lab import new_warnings

SERVER = """
import signal, socket, sys, time
signal.signal(signal.SIGTERM, lambda *_: (time.sleep(0.2), open("saved", "w"), sys.exit()))
server = socket.create_server(("127.0.0.1", 80))
signal.pause()
"""

ECHO = """
import signal
signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
print(flush=True)
while True: print(int(signal.sigwait(signal.valid_signals())), flush=True)
"""


def test_package_runs_in_the_checkout_and_stops_gracefully(tmp_path):
    shutil.copy(Path(__file__).with_name("net.csv"), tmp_path)
    (tmp_path / "src/shop").mkdir(parents=True)
    (tmp_path / "src/shop/__main__.py").write_text(SERVER)
    (tmp_path / "python").symlink_to(sys.executable)
    (tmp_path / "lab.yaml").write_text("""
apiVersion: longhaul/v1
matrix: net.csv
programs:
  start:
    - {name: shop, on: db, cwd: src, shell: true, run: ../python -m shop; true, ready: {port: 80}}
""")
    with Lab(tmp_path / "lab.yaml") as lab:
        assert "`db` listens only on 127.0.0.1:80" in new_warnings.pop()
        lab.pause("shop")
        with lab.stop("shop"):
            assert (tmp_path / "src/saved").exists()
        assert "running" in lab.call("lab", "programs")


@pytest.mark.lab("net.csv")
def test_signals_reach_the_program(lab):
    stopped = lab.command("db", "sh", "-c", "grep -qs '^State:.T' /proc/*/status")
    argv = lab.command("db", sys.executable, "-c", ECHO)
    with subprocess.Popen(argv, stdout=subprocess.PIPE) as program:
        try:
            program.stdout.readline()
            program.send_signal(signal.SIGSTOP)
            deadline = time.monotonic() + 30
            while subprocess.call(stopped) != 0:
                assert time.monotonic() < deadline
            for name in "CONT INT QUIT TSTP WINCH ALRM ABRT TERM RTMAX".split():
                number = getattr(signal, f"SIG{name}")
                program.send_signal(number)
                assert int(program.stdout.readline()) == number
        finally:
            program.kill()


def test_restarts_warn_and_a_crash_loop_fails(tmp_path):
    shutil.copy(Path(__file__).with_name("net.csv"), tmp_path)
    (tmp_path / "lab.yaml").write_text("""
apiVersion: longhaul/v1
matrix: net.csv
programs:
  start:
    - name: shop
      on: [app, db]
      cwd: .
      restart: on-failure
      ready: {log: listening}
      shell: true
      run: |
        test -e broken-$node && exit 1
        echo listening
        until rm crash-$node; do sleep 0.1; done
        exit 1
""")
    with Lab(tmp_path / "lab.yaml") as lab:
        for name in "broken-db", "crash-db", "crash-app":
            (tmp_path / name).touch()
        deadline = time.monotonic() + 30
        while lab.call("lab", "programs", "--json").count('"restarts"') < 2:
            assert time.monotonic() < deadline
        assert "restarting" in lab.call("lab", "programs")
        with pytest.raises(LonghaulError, match="^program `shop` on `db` .* did not recover.*$"):
            lab.close()
    assert "restarts of program `shop` on `app` after a failure: 1" in new_warnings
    new_warnings.clear()
