"""A lab and the faults that a test can cause in it."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
from collections.abc import Callable, Iterable

from .command import LonghaulError, Server, find_program

Nodes = str | Iterable[str]
"""A node, a region, a pattern such as `db*`, or several of them."""

LOG_TAIL_BYTES = 4000

open_labs: list[Lab] = []
"""The labs that are checked after each test, whichever fixture opened them."""


class Fault:
    """A fault that is in effect. It lasts until `end()` or the end of its `with` block."""

    def __init__(self, undo: Callable[[], object]) -> None:
        self._undo: Callable[[], object] | None = undo

    def end(self) -> None:
        undo, self._undo = self._undo, None
        if undo:
            undo()

    def __enter__(self) -> Fault:
        return self

    def __exit__(self, *_: object) -> None:
        self.end()


class Lab:
    """An emulated network with the programs of its file."""

    def __init__(self, file: str | os.PathLike[str] | None, *options: str) -> None:
        """Starts a lab, with `options` for `longhaul lab up`.

        If `file` is None, uses the running lab that LONGHAUL_LAB names, and leaves it running.
        """
        self._program = find_program()
        # A copy, so that a test which patches the environment still reaches its lab.
        self._env = dict(os.environ)
        self._holder: Server | None = None
        self._forwarders: list[Server] = []
        self._ports: dict[tuple[str, str, int], int] = {}
        self._faults: dict[object, list[str]] = {}
        self._changes: dict[object, tuple[frozenset[tuple[str, str]], list[str]]] = {}
        self._reported: list[str] = []
        if file is not None:
            if outer := self._env.get("LONGHAUL_LAB"):
                raise LonghaulError(
                    f"these tests run with the lab `{outer}` (LONGHAUL_LAB), which the faults of a "
                    "second lab would not affect; use the plain fixture `lab`, or run pytest alone"
                )
            argv = ["lab", "up", os.path.abspath(file), *options, "--json", "--until-eof"]
            self._holder = Server([self._program, *argv], self._env)
            try:
                self._env["LONGHAUL_LAB"] = self._holder.read()["lab"]
            except BaseException:
                self._holder.close()
                raise
        self.name = self._env.get("LONGHAUL_LAB", "")
        if not self.name:
            raise LonghaulError("LONGHAUL_LAB is not set; name a lab file")
        open_labs.append(self)

    def port(self, source: str, node: str, port: int) -> int:
        """Returns a port of 127.0.0.1 that leads to `port` of `node`, by the path from `source`."""
        key = (source, node, port)
        if key not in self._ports:
            argv = ["lab", "forward", f"--from={source}", f"0:{node}:{port}", "--json"]
            forwarder = Server([self._program, *argv], self._env)
            try:
                self._ports[key] = forwarder.read()["ports"][0]["port"]
            except BaseException:
                forwarder.kill()
                forwarder.close()
                raise
            self._forwarders.append(forwarder)
        return self._ports[key]

    def command(self, node: str, *argv: str | os.PathLike[str]) -> list[str]:
        """Returns the arguments with which `subprocess` runs a program on `node`."""
        prefix = [self._program, "lab", "exec", f"--name={self.name}", node, "--"]
        return [*prefix, *(os.fspath(argument) for argument in argv)]

    def partition(self, a: Nodes, b: Nodes | None = None, *, one_way: bool = False) -> Fault:
        """Drops all packets between `a` and `b`, or between `a` and all other nodes."""
        sides = [_join(side) for side in (a, b) if side is not None]
        argv = [*sides, "--one-way"] if one_way else sorted(sides)
        return self._cause(["partition", *argv], ["heal", *argv])

    def heal(self) -> None:
        """Ends all partitions."""
        self.call("heal")
        self._faults = {key: argv for key, argv in self._faults.items() if argv[0] != "partition"}

    def set(self, source: Nodes, node: Nodes, *, both: bool = False, **fields: str) -> Fault:
        """Changes paths as `longhaul set` does, such as with `delay="+50ms"` or `loss="1%"`.

        Ending the fault restores the values of the lab file and of other changes on these paths.
        """
        paths = [_join(source), _join(node), *(["--both"] if both else [])]
        options = [f"--{name.replace('_', '-')}={value}" for name, value in fields.items()]
        result = json.loads(self.call("set", *paths, *options, "--json"))
        changed = frozenset((path["from"], path["to"]) for path in result["paths"])
        token = object()
        self._changes[token] = (changed, options)

        def undo() -> None:
            del self._changes[token]
            self.call("set", *paths, "--clear")
            for other_paths, other_options in list(self._changes.values()):
                for path in changed & other_paths:
                    self.call("set", *path, *other_options)

        return Fault(undo)

    def reject(self, node: str, port: int | None = None, *, source: str | None = None) -> Fault:
        """Resets the TCP connections to `node`, and refuses new ones."""
        target = node if port is None else f"{node}:{port}"
        argv = ["lab", "reject", target, *_option("from", source)]
        return self._cause(argv, [*argv, "--clear"])

    def kill(self, program: str, *, on: Iterable[str] | None = None) -> Fault:
        """Kills a program of the lab file. Ending the fault starts it again."""
        return self._control(program, on, "kill", "killed", "restart")

    def restart(self, program: str, *, on: Iterable[str] | None = None) -> None:
        """Starts a program again, and waits until it is ready."""
        self.call("lab", "restart", program, *_option("on", on))

    def pause(self, program: str, *, on: Iterable[str] | None = None) -> Fault:
        """Freezes a program. Ending the fault resumes it."""
        return self._control(program, on, "pause", "paused", "resume")

    def resume(self, program: str, *, on: Iterable[str] | None = None) -> None:
        """Continues a paused program."""
        self.call("lab", "resume", program, *_option("on", on))

    def _cause(self, start: list[str], end: list[str]) -> Fault:
        """Starts a fault that lasts until the last of all equal faults has ended."""
        self.call(*start)
        token = object()
        self._faults[token] = start

        def undo() -> None:
            if self._faults.pop(token, None) and start not in self._faults.values():
                self.call(*end)

        return Fault(undo)

    def _control(
        self, program: str, on: Iterable[str] | None, verb: str, state: str, undo_verb: str
    ) -> Fault:
        """Puts a program into `state`. The end affects only instances that this call put there."""
        before = self._nodes_in_state(program, state)
        self.call("lab", verb, program, *_option("on", on))
        affected = self._nodes_in_state(program, state) - before

        def undo() -> None:
            if nodes := affected & self._nodes_in_state(program, state):
                self.call("lab", undo_verb, program, *_option("on", nodes))

        return Fault(undo)

    def _nodes_in_state(self, program: str, state: str) -> frozenset[str]:
        return frozenset(
            entry["node"]
            for entry in json.loads(self.call("lab", "programs", "--json"))["programs"]
            if (entry["program"], entry["state"]) == (program, state)
        )

    def call(self, *argv: str) -> str:
        """Runs any longhaul command on this lab, and returns its output."""
        __tracebackhide__ = True
        done = subprocess.run(
            [self._program, *argv],
            env=self._env,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
        )
        if done.returncode != 0:
            raise LonghaulError(f"longhaul {' '.join(argv)}\n{done.stdout}{done.stderr}".strip())
        return done.stdout

    def logs(self) -> dict[str, str]:
        """Returns the end of each program's output, and the errors of forwarded connections."""
        logs = {"forwarded ports": "\n".join(server.errors() for server in self._forwarders)}
        for program in json.loads(self.call("lab", "programs", "--json"))["programs"]:
            with contextlib.suppress(FileNotFoundError), open(program["log"], "rb") as log:
                log.seek(max(0, log.seek(0, os.SEEK_END) - LOG_TAIL_BYTES))
                title = f"{program['program']} on {program['node']}"
                logs[title] = log.read().decode(errors="replace")
        return {title: text for title, text in logs.items() if text.strip()}

    def check(self) -> None:
        """Raises an error if delays have been missing, or a server has ended by itself."""
        __tracebackhide__ = True
        if self._holder is None:
            self.call("status")
        elif findings := self._holder.ask()["findings"]:
            self._reported = findings
            raise LonghaulError("\n".join(findings))
        if any(forwarder.has_exited() for forwarder in self._forwarders):
            raise LonghaulError("a forwarded port has closed, as its `lab forward` was ended")

    def close(self) -> None:
        """Removes the lab. Raises an error for what `check` has not reported yet."""
        __tracebackhide__ = True
        if self not in open_labs:
            return
        open_labs.remove(self)
        for forwarder in self._forwarders:
            forwarder.kill()
            forwarder.close()
        if self._holder is None:
            return
        with contextlib.closing(self._holder) as holder:
            holder.end_input()
            findings = holder.read()["findings"]
        if new := [finding for finding in findings if finding not in self._reported]:
            raise LonghaulError("\n".join(new))

    def __enter__(self) -> Lab:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _join(nodes: Nodes) -> str:
    return nodes if isinstance(nodes, str) else ",".join(sorted(nodes))


def _option(name: str, values: Iterable[str] | None) -> list[str]:
    if values is None:
        return []
    values = [values] if isinstance(values, str) else list(values)
    if not values:
        raise LonghaulError(f"`{name}` is empty; name a node, or omit it for all nodes")
    return [f"--{name}={value}" for value in values]
