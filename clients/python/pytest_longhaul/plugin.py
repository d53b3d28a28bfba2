"""The fixture `lab`, and the hooks that judge a test by its labs."""

import contextlib
import os
import warnings
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import pytest

from .command import LonghaulError, enclosing_lab, is_in_project, is_supported
from .lab import Lab, NeedsWrapError, closing_notes, new_evidence, new_idle, new_warnings, open_labs

DEFAULT_FILE = "lab.yaml"

OPT_OUT = (
    "if that is intended, give the fault require_traffic=False, or the lab's marker the option "
    "--require-traffic=no"
)

OWN_LAB = pytest.StashKey[Lab]()
"""The lab that ends with a test."""

USED_LABS = pytest.StashKey[list[Lab]]()
"""The labs that were open when a test function began."""


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("longhaul")
    # An optional value would take the name of a test file that follows the option.
    group.addoption(
        "--longhaul-require-traffic",
        "--longhaul-require-traffic=yes",
        dest="longhaul_require_traffic",
        action="store_true",
        default=True,
        help="fail a test whose lab or fault meets no traffic (the default)",
    )
    group.addoption(
        "--longhaul-require-traffic=no",
        dest="longhaul_require_traffic",
        action="store_false",
        help="let such a test pass",
    )
    group.addoption(
        "--longhaul-skip-unsupported",
        action="store_true",
        help="skip the tests that need Linux on other systems, and those that need `wrap` without it",
    )


def pytest_configure(config: pytest.Config) -> None:
    Lab.requires_traffic = config.getoption("longhaul_require_traffic")
    config.addinivalue_line(
        "markers", "lab(file, *options): the lab file of this test, and options for `lab up`"
    )


@pytest.fixture
def lab(request: pytest.FixtureRequest) -> Iterator[Lab]:
    """A longhaul lab, from the file in the marker `lab` or from the nearest lab.yaml."""
    with _open(request) as opened:
        request.node.stash[OWN_LAB] = opened
        yield opened
        opened._end_faults()


def _marked_lab(item: pytest.Item) -> tuple[Path, list[str]] | None:
    if not (marker := item.get_closest_marker("lab")):
        return None
    if not marker.args or marker.kwargs:
        raise LonghaulError('write the marker as @pytest.mark.lab("FILE", "OPTION", ...)')
    file, *options = marker.args
    return item.path.parent / file, options


def _open(request: pytest.FixtureRequest) -> Lab:
    if marked := _marked_lab(request.node):
        return Lab(marked[0], *marked[1])
    if not enclosing_lab() and not is_in_project():
        return Lab(_nearest_file(request.path, request.config.rootpath))
    if getattr(request.config, "workerinput", {}).get("workercount", 1) > 1:
        raise LonghaulError(
            "parallel tests would share the faults of the lab or project that they run with; "
            "run pytest without -n, or outside of the lab"
        )
    return Lab(None)


def _nearest_file(test: Path, root: Path) -> Path:
    for folder in test.parents:
        if (folder / DEFAULT_FILE).exists():
            return folder / DEFAULT_FILE
        # A lab file runs programs, so one from outside of the project must not be used.
        if folder == root or not folder.is_relative_to(root):
            break
    raise NeedsWrapError(f"or write a {DEFAULT_FILE} in its folder or above it in the rootdir")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    needs_lab = "lab" in getattr(item, "fixturenames", ()) or item.get_closest_marker("lab")
    if needs_lab and not is_supported() and item.config.getoption("longhaul_skip_unsupported"):
        pytest.skip("longhaul needs Linux")


@pytest.hookimpl(tryfirst=True, specname="pytest_runtest_call")
def pytest_check_labs(item: pytest.Item) -> None:
    """Refuses a marker that would have no effect on a test's labs."""
    labs = [value for value in getattr(item, "funcargs", {}).values() if isinstance(value, Lab)]
    sources = [opened._source for opened in labs or open_labs]
    if not sources and any(marker.name == "lab" for marker in item.own_markers):
        raise LonghaulError("the marker `lab` has no effect without the fixture `lab`; add it")
    if sources and (marked := _marked_lab(item)):
        file, options = os.path.realpath(marked[0]), set(marked[1])
        if not any(own == file and options <= set(given) for own, given in sources):
            raise LonghaulError(
                f"the marker `lab` names {marked[0].name}, but a fixture gives this test another "
                "lab; remove the marker, or rename the shared fixture and use the plugin's `lab`"
            )


@pytest.hookimpl(hookwrapper=True, specname="pytest_runtest_call")
def pytest_limit_faults_to_test(item: pytest.Item) -> Generator[None, Any, None]:
    """Ends the faults of a failed test before its fixtures clean up."""
    item.stash[USED_LABS] = open_labs.copy()
    for opened in open_labs:
        # A lab that has ended reports that in its check.
        with contextlib.suppress(LonghaulError):
            opened._begin_test()
    yield
    for opened in open_labs:
        try:
            opened._end_test()
        except LonghaulError as error:
            new_warnings.append(str(error))


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Fails a test that has passed although one of its labs was faulty."""
    for opened in open_labs:
        opened._end_test()
        opened._check(is_final=opened is item.stash.get(OWN_LAB, None))
    _judge_evidence(item)


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item) -> None:
    # Fixtures may have closed further sockets.
    for opened in item.stash.get(USED_LABS, []):
        with contextlib.suppress(LonghaulError):
            opened._reset_abandoned()
        opened._may_hold_data = False
    _judge_evidence(item)


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session: pytest.Session) -> None:
    """Hands the notes of an xdist worker, which has no terminal, to the controller."""
    getattr(session.config, "workeroutput", {})["longhaul_notes"] = closing_notes[:1]


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: object) -> None:
    closing_notes.extend(getattr(node, "workeroutput", {}).get("longhaul_notes", []))


def pytest_terminal_summary(terminalreporter: "pytest.TerminalReporter") -> None:
    # The notes of further labs differ only in the socket that they name.
    if closing_notes:
        terminalreporter.write_line(f"longhaul: {closing_notes[0]}")
        closing_notes.clear()


def _judge_evidence(item: pytest.Item, *, may_fail: bool = True) -> None:
    """Records the effect of each fault for JUnit, and reports the faults that had none."""
    __tracebackhide__ = True
    unused = new_idle.copy()
    new_idle.clear()
    while new_evidence:
        record = new_evidence.pop(0)
        item.user_properties.append((f"{record['unit']} of {record['fault']}", record["affected"]))
        if record["finding"]:
            unused.append(record["finding"])
    if unused and may_fail and Lab.requires_traffic:
        raise LonghaulError("\n".join([*unused, OPT_OUT]))
    for text in dict.fromkeys([*new_warnings, *unused]):
        # Unlike `warnings.warn`, this does not fail the suites that turn warnings into errors.
        warning = pytest.PytestWarning(text.removeprefix("warning: "))
        line = (item.location[1] or 0) + 1
        message = warnings.WarningMessage(warning, type(warning), str(item.path), line)
        item.ihook.pytest_warning_recorded.call_historic(
            kwargs=dict(warning_message=message, when="runtest", nodeid=item.nodeid, location=None)
        )
    new_warnings.clear()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    """Adds the programs' output to the report of a failed test."""
    if call.excinfo is None:
        return
    for opened in open_labs:
        # A test that has failed or was skipped need not have come to use its lab.
        opened._excuses_idle = True
        # A lab that has ended has no logs, and reports that itself.
        with contextlib.suppress(LonghaulError):
            for title, text in opened.logs().items():
                item.add_report_section(call.when, f"output of {title},", text)
            is_own = opened is item.stash.get(OWN_LAB, None)
            opened._take_evidence(opened._status(), is_final=is_own)
    # The faults of a failed test must not fail the next one.
    _judge_evidence(item, may_fail=False)


@pytest.hookimpl(hookwrapper=True, specname="pytest_runtest_makereport")
def pytest_report_missing_wrap(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, Any, None]:
    """Reports a test that needs `wrap` in one line, or skips it."""
    report: pytest.TestReport = (yield).get_result()
    if not (report.failed and call.excinfo and call.excinfo.errisinstance(NeedsWrapError)):
        return
    advice = str(call.excinfo.value)
    if item.config.getoption("longhaul_skip_unsupported"):
        report.outcome = "skipped"
        report.longrepr = (str(item.path), (item.location[1] or 0) + 1, advice)
    else:
        report.longrepr = advice
