"""Finds the libraries in a Rust API whose version has changed incompatibly.

A program that passes a library's type to the API depends on that library itself. It no longer
compiles if the API moves to another major version, although the type has the same path.
"""
import tomllib
from collections import defaultdict


def series(version: str) -> str:
    """Returns the part of a version that all compatible ones share, such as `1` or `0.34`."""
    major, minor, _ = version.split(".", 2)
    return f"0.{minor}" if major == "0" else major


def locked_series(lock: str) -> dict[str, set[str]]:
    """Returns the series of each crate in a `Cargo.lock`.

    If a crate has several and the workspace depends on it directly, only those count.
    """
    every: dict[str, set[str]] = defaultdict(set)
    direct: dict[str, set[str]] = defaultdict(set)
    for package in tomllib.loads(lock)["package"]:
        if "source" in package:
            every[package["name"]].add(series(package["version"]))
            continue
        # A dependency has a version only if its name is ambiguous.
        for name, *version in map(str.split, package.get("dependencies", [])):
            if version:
                direct[name].add(series(version[0]))
    return {name.replace("-", "_"): found for name, found in (every | direct).items()}


def changed(users: dict[str, str], released_lock: str, current_lock: str) -> list[str]:
    """Returns a message for each changed library. `users` maps crates to an item that names them."""
    released, current = locked_series(released_lock), locked_series(current_lock)
    return [
        f"{user}: names a type of {crate} {' or '.join(sorted(released[crate]))}, which is gone"
        for crate, user in sorted(users.items())
        if crate in released and not released[crate] & current.get(crate, set())
    ]
