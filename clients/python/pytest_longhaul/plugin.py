"""The fixture `lab`, and the hooks that judge a test by its labs."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from .command import LonghaulError
from .lab import Lab, open_labs

DEFAULT_FILE = "lab.yaml"


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "lab(file, *options): the lab file of this test, and options for `lab up`"
    )


@pytest.fixture
def lab(request: pytest.FixtureRequest) -> Iterator[Lab]:
    """A longhaul lab, from the file in the marker `lab` or from the nearest lab.yaml."""
    with _open(request) as opened:
        yield opened


def _open(request: pytest.FixtureRequest) -> Lab:
    if marker := request.node.get_closest_marker("lab"):
        if not marker.args or marker.kwargs:
            raise LonghaulError('write the marker as @pytest.mark.lab("FILE", "OPTION", ...)')
        file, *options = marker.args
        return Lab(request.path.parent / file, *options)
    if not os.environ.get("LONGHAUL_LAB"):
        return Lab(_nearest_file(request.path, request.config.rootpath))
    if getattr(request.config, "workerinput", {}).get("workercount", 1) > 1:
        raise LonghaulError(
            "parallel tests would share the faults of the lab that LONGHAUL_LAB names; "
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
    raise LonghaulError(
        f"there is no {DEFAULT_FILE} in {test.parent} or above it in pytest's rootdir; "
        'write one, or name a file with @pytest.mark.lab("FILE")'
    )


@pytest.hookimpl(trylast=True)
def pytest_runtest_call() -> None:
    """Fails a test that has passed although one of its labs was faulty."""
    for opened in open_labs:
        opened.check()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    """Adds the programs' output to the report of a failed test."""
    if call.excinfo is None:
        return
    for opened in open_labs:
        # A lab that has ended has no logs, and reports that itself.
        with contextlib.suppress(LonghaulError):
            for title, text in opened.logs().items():
                item.add_report_section(call.when, f"output of {title},", text)
