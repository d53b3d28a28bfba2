"""Reads a folder of rustdoc JSON, and follows paths and references from one crate into another."""
import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

Json = dict[str, Any]


def tagged(value: Json | str) -> tuple[str, Any]:
    """Returns the variant and the content of a serialized enum."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


class Workspace:
    def __init__(self, folder: Path) -> None:
        self.crates: dict[str, Json] = {
            file.stem: json.loads(file.read_text()) for file in sorted(folder.glob("*.json"))
        }
        self.definitions: dict[tuple[str, ...], Item] = {
            (summary["kind"], *summary["path"]): Item(self, name, int(key))
            for name, crate in self.crates.items()
            for key, summary in crate["paths"].items()
            if summary["crate_id"] == 0 and key in crate["index"]
        }

    def root(self, crate: str) -> "Item":
        return Item(self, crate, self.crates[crate]["root"])

    def impls(self) -> Iterator["Item"]:
        """Yields all `impl` blocks, also those of auto traits, but no copies of blanket ones."""
        for name, crate in self.crates.items():
            for item in crate["index"].values():
                block = item["inner"].get("impl")
                if block and not block["blanket_impl"] and not block["is_negative"]:
                    yield Item(self, name, item["id"])


@dataclass(frozen=True)
class Item:
    workspace: Workspace = field(repr=False)
    crate: str
    id: int

    @property
    def json(self) -> Json:
        return self.workspace.crates[self.crate]["index"][str(self.id)]

    @property
    def kind(self) -> str:
        return tagged(self.json["inner"])[0]

    @property
    def inner(self) -> Any:
        return tagged(self.json["inner"])[1]

    @property
    def name(self) -> str:
        return self.json["name"] or self.inner["name"]

    @property
    def is_public(self) -> bool:
        return self.json["visibility"] == "public"

    @property
    def is_hidden(self) -> bool:
        return {"other": "#[doc(hidden)]"} in self.json["attrs"]

    @property
    def is_exhaustive(self) -> bool:
        return "non_exhaustive" not in self.json["attrs"]

    @property
    def definition(self) -> str:
        """Returns the path at which the item is defined."""
        return "::".join(self.workspace.crates[self.crate]["paths"][str(self.id)]["path"])

    def children(self, ids: list[int]) -> list["Item"]:
        return [Item(self.workspace, self.crate, child) for child in ids]

    def resolve(self, target: int) -> "Item | str":
        """Returns an item that this one refers to, or its path if it is outside the workspace."""
        crate = self.workspace.crates[self.crate]
        if crate["index"].get(str(target), {}).get("crate_id") == 0:
            return Item(self.workspace, self.crate, target)
        summary = crate["paths"][str(target)]
        key = (summary["kind"], *summary["path"])
        return self.workspace.definitions.get(key) or "::".join(summary["path"])

    def exports(self, hidden: bool) -> dict[tuple[str, str], "Item | str"]:
        """Returns the public items of a module by name and namespace."""
        named: dict[tuple[str, str], Item | str] = {}
        globbed: dict[tuple[str, str], Item | str] = {}
        for child in self.children(self.inner["items"]):
            if not child.is_public or (child.is_hidden and not hidden):
                continue
            target = self.resolve(child.inner["id"]) if child.kind == "use" else child
            if isinstance(target, str):
                named[child.name, "foreign"] = target
            elif child.kind == "use" and child.inner["is_glob"]:
                globbed |= target.exports(hidden)
            elif hidden or not target.is_hidden:
                is_value = target.kind in ("function", "constant", "static")
                named[child.name, "value" if is_value else "type"] = target
        return globbed | named

    def paths(self, prefix: str, hidden: bool) -> Iterator[tuple[tuple[str, str], "Item | str"]]:
        """Yields every public path below a module, with its namespace and its item."""
        for (name, namespace), target in sorted(self.exports(hidden).items()):
            path = f"{prefix}::{name}"
            yield (path, namespace), target
            if isinstance(target, Item) and target.kind == "module":
                yield from target.paths(path, hidden)
