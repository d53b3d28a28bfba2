"""A lab and the faults that a test can cause in it."""

from __future__ import annotations

import contextlib
import json
import os
import secrets
import subprocess
from collections.abc import Callable, Iterable
from typing import Any, ClassVar

from .command import LonghaulError, Server, enclosing_lab, find_program, is_in_project

Nodes = str | Iterable[str]
"""A node, a region, a pattern such as `db*`, or several of them."""

Ports = int | str | Iterable[int | str]
"""A port, a range or protocol such as `8000-8010` or `udp:53`, a host under `wrap`, or several."""

LOG_TAIL_BYTES = 4000

ENDS = {"set": "set", "partition": "heal", "reject": "heal"}
"""The command that ends each kind of fault of the network."""

REVIVALS = {"paused": "resume", "killed": "restart", "stopped": "restart"}
"""The command that ends each state into which a fault can put a program."""

open_labs: list[Lab] = []
"""The labs that are checked after each test, whichever fixture opened them."""

new_evidence: list[dict[str, Any]] = []
"""The records of faults that the plugin has yet to judge."""

new_idle: list[str] = []
"""The findings of labs whose delays met no traffic."""

new_warnings: list[str] = []

closing_notes: list[str] = []


class NeedsWrapError(LonghaulError):
    """A test that was written for `longhaul wrap` runs without it."""

    def __init__(self, alternative: str) -> None:
        super().__init__(f"run this test with `longhaul wrap --only PORT -- pytest`, {alternative}")


class Fault:
    """A fault that is in effect. It lasts until `end()`, or the end of its block or its test."""

    def __init__(self, undo: Callable[[], object], *, needs_network: bool = False) -> None:
        self._undo: Callable[[], object] | None = undo
        self._needs_network = needs_network

    def end(self) -> None:
        undo, self._undo = self._undo, None
        if undo:
            undo()

    def __enter__(self) -> Fault:
        return self

    def __exit__(self, *_: object) -> None:
        self.end()


class Lab:
    """An emulated network with the programs of its file, or the containers of a job.

    A test fails if one of its faults meets no traffic, unless that has `require_traffic=False`.
    """

    requires_traffic: ClassVar[bool] = True
    """False with `--longhaul-require-traffic=no`."""

    def __init__(self, file: str | os.PathLike[str] | None, *options: str) -> None:
        """Starts a lab, with `options` for `longhaul lab up`.

        If `file` is None, uses the lab or Compose project that the tests run with, and leaves it
        running.
        """
        self._program = find_program()
        # A copy, so that a test which patches the environment still reaches its lab.
        self._env = dict(os.environ)
        self._holder: Server | None = None
        self._forwarders: list[Server] = []
        self._ports: dict[tuple[str, str, int], int] = {}
        self._faults: dict[object, list[str]] = {}
        self._caused: list[Fault] = []
        self._before_test: tuple[list[Fault], int, frozenset[tuple[str, str, str]]] | None = None
        self._may_hold_data = False
        self._judged: frozenset[int] = frozenset()
        self._source = (file and os.path.realpath(file), options)
        self._reported: list[str] = []
        self._counts_faults = True
        self._excuses_idle = False
        self.name = outer = enclosing_lab()
        self._is_project = file is None and not outer and is_in_project()
        if file is not None:
            if outer:
                raise LonghaulError(
                    f"these tests run with the lab `{outer}`, which the faults of a "
                    "second lab would not affect; use the plain fixture `lab`, or run pytest alone"
                )
            argv = ["lab", "up", os.path.abspath(file), *options, "--json", "--until-eof"]
            self._holder = Server([self._program, *argv], self._env)
            try:
                started = self._holder.read()
            except BaseException:
                self._holder.close()
                raise
            self._env["LONGHAUL_LAB"] = self.name = started["lab"]
            new_warnings.extend(note for note in started["notes"] if note.startswith("warning"))
        elif outer or self._is_project:
            if outer:
                self._env["LONGHAUL_LAB"] = outer
            status = self._status()
            self.name = outer or status["testbed"]
            self._judged = frozenset(range(len(status.get("faults", []))))
            self._counts_faults = "faults" in status
        else:
            raise LonghaulError("LONGHAUL_LAB is not set; name a lab file, or use `longhaul wrap`")
        open_labs.append(self)

    def port(self, source: str, node: str, port: int) -> int:
        """Returns a port of 127.0.0.1 that leads to `port` of `node`, by the path from `source`."""
        key = (source, node, port)
        if key not in self._ports:
            argv = ["lab", "forward", f"--client={source}", f"0:{node}:{port}", "--json"]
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
        self._require_lab()
        prefix = [self._program, "lab", "exec", f"--name={self.name}", node, "--"]
        return [*prefix, *(os.fspath(argument) for argument in argv)]

    def partition(
        self,
        a: Nodes | None = None,
        b: Nodes | None = None,
        *,
        one_way: bool = False,
        only: Ports | None = None,
        hang: bool = False,
        require_traffic: bool = True,
    ) -> Fault:
        """Drops the packets between `a` and `b`, or between `a` and all other nodes.

        Under `wrap`, `a` defaults to the tests. `only` limits the partition to some ports. With
        `hang`, TCP servers still get their requests, and only their replies are held.
        """
        self._require_nodes(a)
        sides = [_join(side) for side in (a, b) if side is not None]
        sides = [*sides, "--one-way"] if one_way else sorted(sides)
        argv = ["partition", *sides, *_only(only), *(["--hang"] if hang else [])]
        return self._cause(argv, require_traffic)

    def heal(self) -> None:
        """Ends all partitions and rejections."""
        self.call("heal")
        self._faults.clear()

    def set(
        self,
        source: Nodes | None = None,
        node: Nodes | None = None,
        *,
        both: bool = False,
        only: Ports | None = None,
        require_traffic: bool = True,
        **fields: str,
    ) -> Fault:
        """Changes paths as `longhaul set` does, such as with `delay="+50ms"` or `loss="1%"`.

        Under `wrap`, the default is both directions. Ending the fault restores the values of the
        lab file and of other changes on these paths.
        """
        self._require_nodes(source)
        ends = [_join(end) for end in (source, node) if end is not None]
        paths = [*ends, *(["--both"] if both else []), *_only(only)]
        options = [f"--{name.replace('_', '-')}={value}" for name, value in fields.items()]
        tag = f"--tag={secrets.randbits(52)}"
        self.call("set", *paths, *options, *self._traffic_option(require_traffic), tag)
        return self._track(lambda: self.call("set", "--clear", tag))

    def reject(
        self,
        node: str | int,
        port: int | None = None,
        *,
        source: str | None = None,
        drop_open: bool = False,
        require_traffic: bool = True,
    ) -> Fault:
        """Resets the TCP connections to a node, or to a port of any server, and refuses new ones.

        With `drop_open`, the open connections lose all packets instead, and new ones work.
        """
        target = str(node) if port is None else f"{node}:{port}"
        argv = ["reject", target, *_option("client", source), *(["--drop-open"] if drop_open else [])]
        return self._cause(argv, require_traffic)

    def kill(
        self, program: str, *, on: Iterable[str] | None = None, require_traffic: bool = True
    ) -> Fault:
        """Kills a program of the lab file. Ending the fault starts it again."""
        return self._control(program, on, ("kill", "killed", "restart"), require_traffic)

    def stop(
        self, program: str, *, on: Iterable[str] | None = None, require_traffic: bool = True
    ) -> Fault:
        """Sends SIGTERM to a program, and waits for its exit. Ending the fault starts it again."""
        return self._control(program, on, ("stop", "stopped", "restart"), require_traffic)

    def restart(self, program: str, *, on: Iterable[str] | None = None) -> None:
        """Starts a program again, and waits until it is ready."""
        self._require_lab()
        self.call("lab", "restart", program, *_option("on", on))

    def pause(
        self, program: str, *, on: Iterable[str] | None = None, require_traffic: bool = True
    ) -> Fault:
        """Freezes a program. Ending the fault resumes it."""
        return self._control(program, on, ("pause", "paused", "resume"), require_traffic)

    def resume(self, program: str, *, on: Iterable[str] | None = None) -> None:
        """Continues a paused program."""
        self._require_lab()
        self.call("lab", "resume", program, *_option("on", on))

    def _require_lab(self) -> None:
        if self._is_project:
            raise LonghaulError("only labs run programs; use the container engine's commands")

    def _require_nodes(self, nodes: Nodes | None) -> None:
        if nodes is None and self._holder is not None:
            raise NeedsWrapError("or name the nodes of its faults")

    def _traffic_option(self, require_traffic: bool) -> list[str]:
        if not (require_traffic and self.requires_traffic):
            return ["--require-traffic=no"]
        if not self._counts_faults:
            raise LonghaulError(
                f"lab `{self.name}` cannot show that a fault meets traffic; run pytest with "
                "`longhaul ci --lab`, `lab run` or `wrap`, or add --longhaul-require-traffic=no"
            )
        return []

    def _track(self, undo: Callable[[], object], *, needs_network: bool = False) -> Fault:
        fault = Fault(undo, needs_network=needs_network)
        self._may_hold_data = True
        # A program may become ready only after the network's faults have ended.
        self._caused.insert(len(self._caused) if needs_network else 0, fault)
        return fault

    def _end_faults(self) -> None:
        """Keeps a test's faults from reaching the next test of the same job."""
        if self._holder is None:
            for fault in self._caused:
                fault.end()

    def _begin_test(self) -> None:
        """Notes the faults so far, which belong to fixtures."""
        records = self._status().get("faults", [])
        self._before_test = (self._caused.copy(), len(records), self._programs_down(records))

    def _programs_down(self, records: list[dict[str, Any]]) -> frozenset[tuple[str, str, str]]:
        """Returns the program, node and state of each instance that a fault keeps from running."""
        if not any(record["unit"] == "programs" for record in records):
            return frozenset()
        entries = ((entry["program"], entry["node"], entry["state"]) for entry in self._programs())
        return frozenset(entry for entry in entries if entry[2] in REVIVALS)

    def _end_test(self) -> None:
        """Ends the faults that began since `_begin_test`, whoever has caused them."""
        __tracebackhide__ = True
        before, self._before_test = self._before_test, None
        if before is None:
            return
        earlier, count, down = before
        own = [fault for fault in self._caused if fault not in earlier]
        self._caused = earlier
        for fault in own:
            if not fault._needs_network:
                fault.end()

        records = self._status().get("faults", [])
        self._may_hold_data |= len(records) > count
        self._end_records(records, count)
        for fault in own:
            fault.end()
        for program, node, state in sorted(self._programs_down(records[count:]) - down):
            self.call("lab", REVIVALS[state], program, f"--on={node}")
        self._reset_abandoned()

    def _end_records(self, records: list[dict[str, Any]], first: int) -> None:
        """Ends the faults of the network from number `first` on."""
        __tracebackhide__ = True
        for end in "set", "heal":
            active = [
                index
                for index, record in enumerate(records)
                if record["active"] and ENDS.get(record["command"]) == end
            ]
            if not active or active[-1] < first:
                continue
            if active[0] < first:
                raise LonghaulError(
                    f"the test has left `{records[active[-1]]['fault']}`, which cannot be ended "
                    f"without the earlier `{records[active[0]]['fault']}`; end it in the test"
                )
            if end == "set":
                self.call("set", "--clear")
            else:
                self.heal()

    def _reset_abandoned(self) -> None:
        """Keeps the data that a fault has lost or delayed from arriving later.

        This follows the end of the faults, so that the resets reach the servers.
        """
        is_running = self._holder is None or self in open_labs
        if self._may_hold_data and is_running:
            self.call("heal", "--abandoned")

    def _cause(self, start: list[str], require_traffic: bool) -> Fault:
        """Starts a fault that lasts until the last of all equal faults has ended."""
        self.call(*start, *self._traffic_option(require_traffic))
        token = object()
        self._faults[token] = start

        def undo() -> None:
            if self._faults.pop(token, None) and start not in self._faults.values():
                self.call(*start, "--clear")

        return self._track(undo)

    def _control(
        self,
        program: str,
        on: Iterable[str] | None,
        words: tuple[str, str, str],
        require_traffic: bool,
    ) -> Fault:
        """Puts a program into a state. The end affects only instances that this call put there."""
        verb, state, undo_verb = words
        self._require_lab()
        before = self._nodes_in_state(program, state)
        self.call("lab", verb, program, *_option("on", on), *self._traffic_option(require_traffic))
        affected = self._nodes_in_state(program, state) - before

        def undo() -> None:
            if nodes := affected & self._nodes_in_state(program, state):
                self.call("lab", undo_verb, program, *_option("on", nodes))

        return self._track(undo, needs_network=True)

    def _nodes_in_state(self, program: str, state: str) -> frozenset[str]:
        return frozenset(
            entry["node"]
            for entry in self._programs()
            if (entry["program"], entry["state"]) == (program, state)
        )

    def _programs(self) -> Any:
        return json.loads(self.call("lab", "programs", "--json"))["programs"]

    def call(self, *argv: str) -> str:
        """Runs any longhaul command on this lab, and returns its output."""
        __tracebackhide__ = True
        return self._call(argv, accepts_no=False)

    def _call(self, argv: tuple[str, ...], *, accepts_no: bool) -> str:
        __tracebackhide__ = True
        done = subprocess.run(
            [self._program, *argv],
            env=self._env,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
        )
        if done.returncode != 0 and not (accepts_no and done.returncode == 1):
            raise LonghaulError(f"longhaul {' '.join(argv)}\n{done.stdout}{done.stderr}".strip())
        new_warnings.extend(line for line in done.stderr.splitlines() if line.startswith("warning"))
        return done.stdout

    def _status(self) -> Any:
        return json.loads(self._call(("status", "--json"), accepts_no=True))

    def _take_evidence(self, report: dict[str, Any], *, is_final: bool) -> None:
        """Hands the faults that have ended to the plugin, or all of them if `is_final`."""
        for index, record in enumerate(report.get("faults", [])):
            if record["finding"] in report.get("warnings", []):
                record = {**record, "finding": None}  # The lab has --require-traffic=no.
            if record["command"] == "timeline":
                continue  # The job judges these.
            if index not in self._judged and (is_final or not record["active"]):
                self._judged |= {index}
                new_evidence.append(record)
        of_faults = [record["finding"] for record in report.get("faults", [])]
        for finding in report.get("idle", []):
            if finding not in of_faults and not self._excuses_idle:
                self._excuses_idle = True
                new_idle.append(finding)
        if is_final and report.get("blind_spot"):
            new_warnings.append(report["blind_spot"])
        if is_final and "findings" in report:
            closing_notes.extend(report.get("notes", []))

    def logs(self) -> dict[str, str]:
        """Returns the end of each program's output, and the errors of forwarded connections."""
        logs = {"forwarded ports": "\n".join(server.errors() for server in self._forwarders)}
        for program in [] if self._is_project else self._programs():
            with contextlib.suppress(FileNotFoundError), open(program["log"], "rb") as log:
                log.seek(max(0, log.seek(0, os.SEEK_END) - LOG_TAIL_BYTES))
                title = f"{program['program']} on {program['node']}"
                logs[title] = log.read().decode(errors="replace")
        return {title: text for title, text in logs.items() if text.strip()}

    def check(self) -> None:
        """Raises an error if delays have been missing or late, or a server has ended by itself."""
        __tracebackhide__ = True
        self._check(is_final=False)

    def _check(self, *, is_final: bool) -> None:
        __tracebackhide__ = True
        # A test may stop containers, and `longhaul ci` judges their delays.
        if self._holder is None and not self._is_project:
            self.call("status")
        report = self._holder.ask("final" if is_final else "") if self._holder else self._status()
        self._take_evidence(report, is_final=is_final)
        if findings := _lab_findings(report):
            self._reported.extend(findings)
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
            # A test may have ended the lab, which `check` reports.
            with contextlib.suppress(LonghaulError):
                self._take_evidence(self._status(), is_final=True)
            return
        with contextlib.closing(self._holder) as holder:
            holder.end_input()
            report = holder.read()
        self._take_evidence(report, is_final=True)
        new_warnings.extend(report.get("warnings", []))
        if new := [finding for finding in _lab_findings(report) if finding not in self._reported]:
            raise LonghaulError("\n".join(new))

    def __enter__(self) -> Lab:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _lab_findings(report: dict[str, Any]) -> list[str]:
    """Returns the findings that concern every test of a lab, unlike a lack of traffic."""
    return [finding for finding in report.get("findings", []) if finding not in report["idle"]]


def _join(nodes: Nodes) -> str:
    return nodes if isinstance(nodes, str) else ",".join(sorted(nodes))


def _only(ports: Ports | None) -> list[str]:
    if ports is None:
        return []
    names = [str(ports)] if isinstance(ports, int | str) else sorted(map(str, ports))
    if not names:
        raise LonghaulError("`only` is empty; name a port, or omit it for all ports")
    return [f"--only={','.join(names)}"]


def _option(name: str, values: Iterable[str] | None) -> list[str]:
    if values is None:
        return []
    values = [values] if isinstance(values, str) else list(values)
    if not values:
        raise LonghaulError(f"`{name}` is empty; name a node, or omit it for all nodes")
    return [f"--{name}={value}" for value in values]
