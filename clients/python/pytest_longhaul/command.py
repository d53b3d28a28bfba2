"""Runs the `longhaul` command."""

import contextlib
import functools
import importlib.metadata
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

RELEASE = "0.9"
"""The release of longhaul whose commands this plugin sends. Its patch versions work too."""

JOB_SOCKET = Path("/run/longhaul.sock")
"""The path at which a container mounts the socket of `longhaul ci`."""


class LonghaulError(Exception):
    """A longhaul command failed, or a lab did not behave as its file describes."""


@functools.cache
def _bundled_program() -> str | None:
    """Returns the program that was installed with this package, even if it is not on PATH."""
    with contextlib.suppress(importlib.metadata.PackageNotFoundError):
        for file in importlib.metadata.files("pytest-longhaul") or []:
            if file.name == "longhaul" and (path := shutil.which(str(file.locate()))):
                return path
        # This is the layout of `pip install --target`.
        return shutil.which(str(Path(__file__).parent.with_name("bin") / "longhaul"))
    return None


def is_supported() -> bool:
    return sys.platform == "linux"


def find_program() -> str:
    """Returns the path of the program, which must be of the same release as this plugin."""
    program = _locate_program()
    _check_release(program)
    return program


@functools.cache
def _check_release(program: str) -> None:
    printed = subprocess.run([program, "--version"], capture_output=True, text=True).stdout
    if not (version := re.match(r"\S+ ((\d+\.\d+)\.\S+)", printed)):
        raise LonghaulError(f"{program} prints no version of longhaul; set LONGHAUL to its path")
    if version[2] != RELEASE:
        raise LonghaulError(
            f"pytest-longhaul is for longhaul {RELEASE}, but {program} is {version[1]}; install "
            "both from the same release, or set LONGHAUL to the path of a matching program"
        )


def _locate_program() -> str:
    if not is_supported():
        raise LonghaulError(
            "longhaul needs Linux; to skip these tests here, use --longhaul-skip-unsupported"
        )
    name = os.environ.get("LONGHAUL") or _bundled_program() or "longhaul"
    if path := shutil.which(name):
        return os.path.abspath(path)
    raise LonghaulError(
        f"cannot find the program `{name}`; install it as docs/start/install.md in longhaul's "
        "repository describes, or set LONGHAUL to its path (the Python package `longhaul` is "
        "unrelated)"
    )


@functools.cache
def _enclosing_job(program: str) -> dict[str, str]:
    """Asks for the job's `lab` or `project`, as tools such as tox drop its variables."""
    # The answer is cached, so it must not depend on a lab that one test has selected.
    env = {name: value for name, value in os.environ.items() if name != "LONGHAUL_LAB" or not value}
    argv = [program, "lab", "list", "--json"]
    done = subprocess.run(argv, env=env, capture_output=True, text=True)
    if done.returncode != 0:
        raise LonghaulError(done.stderr.strip())
    answer = json.loads(done.stdout)
    return {"lab": answer["enclosing"]} if "enclosing" in answer else answer.get("job", {})


def enclosing_lab() -> str:
    """Returns the name of the lab that these tests run with, or an empty string."""
    return os.environ.get("LONGHAUL_LAB") or _enclosing_job(find_program()).get("lab", "")


def is_in_project() -> bool:
    """Returns whether these tests are those of `longhaul ci` with containers."""
    return JOB_SOCKET.is_socket() or bool(job_project())


def job_project() -> str:
    """Returns the Compose project of the enclosing `longhaul ci`, or an empty string."""
    if not is_supported():
        return ""
    return os.environ.get("LONGHAUL_PROJECT") or _enclosing_job(find_program()).get("project", "")


class Server:
    """A long-running command that prints lines of JSON."""

    def __init__(self, argv: list[str], env: dict[str, str]) -> None:
        # Unlike a pipe, a socket can be shut down while a forked child still has a copy.
        self._socket, theirs = socket.socketpair()
        for end in self._socket, theirs:
            end.settimeout(None)
        self._lines = self._socket.makefile("rb")
        self._errors = tempfile.TemporaryFile()
        with theirs:
            # In its own session, the command outlives a kill of the process group and cleans up.
            self._process = subprocess.Popen(
                argv,
                env=env,
                stdin=theirs.fileno(),
                stdout=theirs.fileno(),
                stderr=self._errors,
                start_new_session=True,
            )

    def read(self) -> Any:
        """Returns the next line. Raises the command's error if it has exited."""
        with contextlib.suppress(ConnectionError):
            if line := self._lines.readline():
                return json.loads(line)
        code = self._process.wait()
        raise LonghaulError(self.errors() or f"longhaul exited with code {code}")

    def ask(self, line: str) -> Any:
        """Sends a line and returns the answer."""
        with contextlib.suppress(ConnectionError):
            self._socket.sendall(f"{line}\n".encode())
        return self.read()

    def errors(self) -> str:
        return os.pread(self._errors.fileno(), 1 << 16, 0).decode(errors="replace").strip()

    def has_exited(self) -> bool:
        return self._process.poll() is not None

    def end_input(self) -> None:
        self._socket.shutdown(socket.SHUT_WR)

    def kill(self) -> None:
        self._process.kill()

    def close(self) -> None:
        """Ends the input, and waits for the command to exit."""
        with self._socket, self._lines, self._errors:
            self.end_input()
            self._process.wait()
