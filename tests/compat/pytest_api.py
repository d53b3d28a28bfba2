#!/usr/bin/env python3
"""Prints what a released pytest plugin offered and the current one does not; exits with 1 then.

`tests/lab/clients.rs` tests what the plugin does.
"""

import ast
import importlib
import inspect
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType

COMPAT = Path(__file__).resolve().parent
PACKAGE = "pytest_longhaul"
RELEASES = ("0.4.0", "0.5.0", "0.6.0", "0.7.0")
PROTOCOLS = ("__init__", "__enter__", "__exit__")
Parameter = inspect.Parameter


def load(folder: Path) -> ModuleType:
    """Imports the package with its plugin, and forgets it so that another version can follow."""
    sys.path.insert(0, str(folder))
    importlib.import_module(f"{PACKAGE}.plugin")
    sys.path.pop(0)
    package = sys.modules[PACKAGE]
    for name in [name for name in sys.modules if name.split(".")[0] == PACKAGE]:
        del sys.modules[name]
    return package


def unpack(release: str, parent: str) -> Path:
    """Unpacks the package of a release into a new folder in `parent`."""
    folder = tempfile.mkdtemp(dir=parent)
    archive = COMPAT / f"fixtures/{release}.tar.gz"
    subprocess.run(["tar", "--no-same-owner", "-C", folder, "-xf", archive, f"./{PACKAGE}"], check=True)
    return Path(folder)


def signature_breaks(old: Callable[..., object], new: Callable[..., object]) -> Iterator[str]:
    before, after = (inspect.signature(each).parameters for each in (old, new))
    for position, (name, released) in enumerate(before.items()):
        current = after.get(name)
        if current is None or current.kind != released.kind:
            yield f"the parameter {name} is missing, or of another kind"
        elif released.kind < Parameter.KEYWORD_ONLY and list(after).index(name) != position:
            yield f"the parameter {name} has moved"
        elif released.default not in (Parameter.empty, current.default):
            yield f"the default of {name} has changed"
    for name, added in after.items():
        is_variadic = added.kind in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
        if name not in before and added.default is Parameter.empty and not is_variadic:
            yield f"the new parameter {name} has no default"


def members(cls: type) -> set[str]:
    """Returns the public methods and attributes of a class, and the protocols that it supports."""
    names = set(vars(cls))
    for method in filter(inspect.isfunction, vars(cls).values()):
        tree = ast.parse("if True:\n" + inspect.getsource(method))
        attributes = (node for node in ast.walk(tree) if isinstance(node, ast.Attribute))
        names |= {node.attr for node in attributes if isinstance(node.ctx, ast.Store)}
    return {name for name in names if not name.startswith("_") or name in PROTOCOLS}


def class_breaks(old: type, new: type) -> Iterator[str]:
    bases = {base.__name__ for base in new.__mro__}
    yield from (f"is no {base.__name__}" for base in old.__mro__ if base.__name__ not in bases)
    for name in sorted(members(old)):
        if not hasattr(new, name) and name not in members(new):
            yield f"{name} is missing"
        elif inspect.isfunction(method := getattr(old, name, None)):
            yield from (f"{name}: {each}" for each in signature_breaks(method, getattr(new, name)))


def options(plugin: ModuleType) -> set[str]:
    """Returns the options that a plugin adds to pytest."""
    return set(re.findall(r'addoption\(\s*"(--[a-z-]+)"', inspect.getsource(plugin)))


def breaks(old: ModuleType, new: ModuleType) -> Iterator[str]:
    for name in old.__all__:
        if name not in new.__all__:
            yield f"{name} is missing"
        else:
            before, after = getattr(old, name), getattr(new, name)
            found = class_breaks(before, after) if inspect.isclass(before) else signature_breaks(before, after)
            yield from (f"{name}: {each}" for each in found)
    if type(getattr(new.plugin, "lab", None)) is not type(old.plugin.lab):
        yield "the fixture `lab` is missing"
    for option in sorted(options(old.plugin) - options(new.plugin)):
        yield f"the option {option} is missing"


def check_comparison(folder: Path) -> None:
    """Fails unless the comparison finds planted breaks."""
    released, changed = (load(folder) for _ in range(2))
    del changed.Lab.heal
    changed.Lab.port = changed.Lab.reject
    found = "\n".join(breaks(released, changed))
    assert "Lab: heal is missing" in found and "port: the parameter node has moved" in found, found


if __name__ == "__main__":
    sys.dont_write_bytecode = True
    current = load(COMPAT.parent.parent / "clients/python")
    with tempfile.TemporaryDirectory() as scratch:
        check_comparison(unpack(RELEASES[0], scratch))
        problems = [
            f"{release}: {problem}"
            for release in RELEASES
            for problem in breaks(load(unpack(release, scratch)), current)
        ]
    sys.exit("\n".join(problems) or None)
