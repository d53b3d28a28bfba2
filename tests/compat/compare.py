#!/usr/bin/env python3
"""Prints what a released Rust API offered and the current one does not; exits with 1 if anything.

Items are paired by their public paths, and types without one by the signatures that name them. So
an item may move to another crate, but each released type must still be one type everywhere.
"""
import argparse
import gc
import re
import sys
from collections import deque
from pathlib import Path

import libraries
from rustdoc import Item, Workspace
from signatures import Api, Declaration


def without_alias(item: Item) -> Item:
    """Follows aliases that only give a type another name."""
    path = item.inner["type"].get("resolved_path") if item.kind == "type_alias" else None
    if not path:
        return item
    target = item.resolve(path["id"])
    arguments = path["args"]["angle_bracketed"]["args"] if path["args"] else []
    is_renaming = all("lifetime" in each or "generic" in each.get("type", {}) for each in arguments)
    return without_alias(target) if is_renaming and isinstance(target, Item) else item


class Comparison:
    def __init__(self, released: Api, current: Api) -> None:
        self.released = released
        self.current = current
        self.pairs: dict[Item, Item] = {}
        self.unchecked: deque[tuple[str, Item]] = deque()
        self.internal: set[Item] = set()
        self.breaks: list[str] = []
        # For each crate outside the workspace, a released item that names it.
        self.library_users: dict[str, str] = {}

    def pair(self, label: str, old: Item, new: Item) -> None:
        if old not in self.pairs:
            self.pairs[old] = new
            self.unchecked.append((label, old))
        elif self.pairs[old] != new and old.kind != "module":
            other = self.pairs[old].definition
            self.breaks.append(f"{label}: is {new.definition} here, but {other} elsewhere")

    def pair_paths(self, crate: str) -> None:
        current = dict(self.current.workspace.root(crate).paths(crate, hidden=True))
        for key, old in self.released.workspace.root(crate).paths(crate, self.released.hidden):
            new = current.get(key)
            if isinstance(old, Item) and isinstance(new, Item):
                self.pair(key[0], without_alias(old), without_alias(new))
            elif old != new:
                self.breaks.append(f"{key[0]}: missing")
        # A documented signature may name a type of a hidden module, whose members stay internal.
        for _, old in self.released.workspace.root(crate).paths(crate, hidden=True):
            if isinstance(old, Item) and without_alias(old) not in self.pairs:
                self.internal.add(old)

    def agrees(self, old: Declaration, new: Declaration) -> bool:
        return old.text == new.text and all(
            self.pairs.get(before, now) == now for before, now in zip(old.types, new.types)
        )

    def check(self, label: str, item: Item, has_path: bool) -> None:
        offered = self.current.declarations(self.pairs[item])
        for old in self.released.declarations(item):
            # Patterns and literals need the name of the type.
            if "exactly the" in old.text and not has_path:
                continue
            for crate in re.findall(r"(?<![\w:])(\w+)::", old.text):
                self.library_users.setdefault(crate, label)
            candidates = [new for new in offered if self.agrees(old, new)]
            if not candidates:
                self.breaks.append(f"{label}: lost `{old}`")
            # A trait implementation alone gives a program no value of the other types in it.
            elif " for " not in old.text or ": type " in old.text:
                for before, now in zip(old.types, candidates[0].types):
                    self.pair(before.definition, before, now)

    def run(self, crates: list[str]) -> list[str]:
        for crate in crates:
            self.pair_paths(crate)
        with_path = set(self.pairs)
        while self.unchecked:
            label, item = self.unchecked.popleft()
            if item not in self.internal:
                self.check(label, item, item in with_path)
        return self.breaks


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--documented", action="store_true", help="ignore the release's hidden items")
    parser.add_argument("--released", required=True, type=Path, help="folder of rustdoc JSON and Cargo.lock")
    parser.add_argument("--current", required=True, type=Path, help="folder of rustdoc JSON and Cargo.lock")
    parser.add_argument("crates", nargs="+", help="the crates that programs depend on")
    options = parser.parse_args()
    # The JSON has millions of objects, none of which becomes garbage.
    gc.disable()
    comparison = Comparison(
        Api(Workspace(options.released), hidden=not options.documented),
        Api(Workspace(options.current), hidden=True),
    )
    breaks = comparison.run(options.crates)
    locks = ((folder / "Cargo.lock").read_text() for folder in (options.released, options.current))
    breaks += libraries.changed(comparison.library_users, *locks)
    for line in breaks:
        print(line)
    print(f"{len(comparison.pairs)} items, {len(breaks)} breaking changes", file=sys.stderr)
    return 1 if breaks else 0


if __name__ == "__main__":
    sys.exit(main())
