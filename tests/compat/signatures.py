"""Describes what a program can rely on in a Rust item, as a list of declarations."""
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from rustdoc import Item, Json, Workspace, tagged

# Stable Rust cannot call these traits.
IGNORED_TRAITS = ("::Drop", "::Freeze", "::TrivialClone", "::UnsafeUnpin")
REFERENCE = re.compile(r"«(\w+) (\d+)»")


@dataclass(frozen=True)
class Declaration:
    """Rust-like text with a `$` for each of `types`, which may be renamed or moved."""

    text: str
    types: tuple[Item, ...]

    def __str__(self) -> str:
        names = (item.name for item in self.types)
        return re.sub(r"\$", lambda _: next(names), self.text)


class Printer:
    """Prints types with aliases and `Self` expanded, and without the names of parameters."""

    def __init__(self, context: Item, bound: dict[str, str] | None = None) -> None:
        self.context = context
        self.bound = bound or {}

    def type(self, value: Json | None) -> str:
        kind, inner = tagged(value or {"tuple": []})
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic" | "primitive":
                return self.bound.get(inner, inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref" | "raw_pointer":
                sign = "&" if kind == "borrowed_ref" else "*"
                lifetime = f"{inner['lifetime']} " if inner.get("lifetime") else ""
                return sign + lifetime + "mut " * inner["is_mutable"] + self.type(inner["type"])
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                return "dyn " + " + ".join(self.path(each["trait"]) for each in inner["traits"])
            case "function_pointer":
                return f"fn{self.signature(inner['sig'])}"
            case "qualified_path":
                return f"<{self.type(inner['self_type'])}>::{inner['name']}"
        raise ValueError(f"unknown kind of type: {kind}")

    def path(self, path: Json) -> str:
        target = self.context.resolve(path["id"])
        name = target if isinstance(target, str) else f"«{target.crate} {target.id}»"
        kind, inner = tagged(path["args"] or {"angle_bracketed": {"args": [], "constraints": []}})
        if kind == "parenthesized":
            return f"{name}{self.type({'tuple': inner['inputs']})} -> {self.type(inner['output'])}"
        arguments = [self.argument(each) for each in inner["args"]]
        if isinstance(target, Item) and target.kind == "type_alias":
            names = (each["name"] for each in target.inner["generics"]["params"])
            return Printer(target, dict(zip(names, arguments))).type(target.inner["type"])
        for constraint in inner["constraints"]:
            kind, binding = tagged(constraint["binding"])
            value = self.argument(binding) if kind == "equality" else self.bounds(binding)
            arguments.append(f"{constraint['name']} = {value}")
        return f"{name}<{', '.join(arguments)}>" if arguments else name

    def argument(self, argument: Json) -> str:
        kind, inner = tagged(argument)
        if kind == "lifetime":
            return self.bound.get(inner, inner)
        return self.type(inner) if kind == "type" else inner["expr"]

    def bounds(self, bounds: list[Json]) -> str:
        texts = []
        for kind, inner in map(tagged, bounds):
            if kind == "trait_bound":
                texts.append("?" * (inner["modifier"] == "maybe") + self.path(inner["trait"]))
            elif kind == "use":
                texts.append(f"use<{', '.join(tagged(each)[1] for each in inner)}>")
            else:
                texts.append(inner)
        return " + ".join(texts)

    def generics(self, generics: Json) -> str:
        texts = []
        for parameter in generics["params"]:
            inner = tagged(parameter["kind"])[1]
            if not inner.get("is_synthetic"):
                bounds = self.bounds(inner.get("bounds", []))
                texts.append(f"{parameter['name']}: {bounds}" if bounds else parameter["name"])
        for kind, inner in map(tagged, generics["where_predicates"]):
            if kind == "bound_predicate":
                texts.append(f"{self.type(inner['type'])}: {self.bounds(inner['bounds'])}")
        return f"<{', '.join(texts)}>" if texts else ""

    def signature(self, signature: Json) -> str:
        inputs = ("self: " * (name == "self") + self.type(of) for name, of in signature["inputs"])
        return f"({', '.join(inputs)}) -> {self.type(signature['output'])}"

    def member(self, item: Item, name: str) -> Iterator[str]:
        """Describes a function, a constant, a static or an associated type."""
        inner = item.inner
        if item.kind == "function":
            header = inner["header"]
            start = "async " * header["is_async"] + "unsafe " * header["is_unsafe"]
            yield f"{start}fn {name}{self.generics(inner['generics'])}{self.signature(inner['sig'])}"
            if header["is_const"]:
                yield f"const fn {name}"
        elif item.kind == "assoc_type":
            yield f"type {name}: {self.bounds(inner['bounds'])} = {self.type(inner['type'])}"
        else:
            yield f"{item.kind} {name}: {self.type(inner['type'])}"


class Api:
    """The declarations of a workspace, with or without those that are `#[doc(hidden)]`."""

    def __init__(self, workspace: Workspace, hidden: bool) -> None:
        self.workspace = workspace
        self.hidden = hidden
        # A block belongs to the first type or trait of the workspace that its head names.
        self.impls: dict[Item, list[Item]] = defaultdict(list)
        for block in filter(self.offers, workspace.impls()):
            printer = Printer(block)
            trait = printer.path(block.inner["trait"]) if block.inner["trait"] else ""
            named = self.declaration(printer.type(block.inner["for"]) + trait).types
            if named and all(item.is_public for item in named):
                if not trait.endswith(IGNORED_TRAITS):
                    self.impls[named[0]].append(block)

    def offers(self, item: Item) -> bool:
        return self.hidden or not item.is_hidden

    def declaration(self, text: str) -> Declaration:
        types = (Item(self.workspace, crate, int(key)) for crate, key in REFERENCE.findall(text))
        return Declaration(REFERENCE.sub("$", text), tuple(types))

    def declarations(self, item: Item) -> list[Declaration]:
        texts = list(self.definition(item))
        for block in self.impls[item]:
            texts.extend(self.implementation(block))
        return [self.declaration(text) for text in texts]

    def definition(self, item: Item) -> Iterator[str]:
        printer = Printer(item)
        if item.kind in ("struct", "enum", "trait"):
            yield item.kind + printer.generics(item.inner["generics"])
        match item.kind:
            case "struct":
                yield from self.fields(item, "Self")
            case "enum":
                variants = item.children(item.inner["variants"])
                for variant in filter(self.offers, variants):
                    yield f"variant {variant.name}"
                    yield from self.fields(variant, variant.name)
                if item.is_exhaustive:
                    yield f"exactly the variants {', '.join(each.name for each in variants)}"
            case "trait":
                members = item.children(item.inner["items"])
                for member in filter(self.offers, members):
                    yield from printer.member(member, member.name)
                required = sorted(each.name for each in members if not has_default(each))
                yield f"requires exactly {', '.join(required)}"
                yield f"supertraits {printer.bounds(item.inner['bounds'])}"
                if item.inner["is_dyn_compatible"]:
                    yield "dyn compatible"
            case "module" | "macro":
                yield item.kind
            case _:
                yield from printer.member(item, "_")

    def fields(self, item: Item, name: str) -> Iterator[str]:
        shape, inner = tagged(item.inner["kind"])
        fields = item.children(inner["fields"] if isinstance(inner, dict) else inner or [])
        public = [each for each in fields if item.kind == "variant" or each.is_public]
        for field in filter(self.offers, public):
            yield f"{name}.{field.name}: {Printer(item).type(field.inner)}"
        if item.is_exhaustive and public == fields:
            names = ", ".join(sorted(each.name for each in fields))
            yield f"{name} ({shape}) has exactly the fields {names}"

    def implementation(self, block: Item) -> Iterator[str]:
        inner = block.inner
        subject = Printer(block).type(inner["for"])
        printer = Printer(block, {"Self": subject})
        generics = printer.generics(inner["generics"])
        members = list(filter(self.offers, block.children(inner["items"])))
        if inner["trait"]:
            head = f"impl{generics} {printer.path(inner['trait'])} for {subject}"
            yield head
            members = [each for each in members if each.kind == "assoc_type"]
        else:
            head = f"impl{generics} {subject}"
            members = [each for each in members if each.is_public]
        for member in members:
            yield from (f"{head}: {text}" for text in printer.member(member, member.name))


def has_default(member: Item) -> bool:
    """Returns whether an implementation of a trait may leave this member out."""
    key = {"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[member.kind]
    return bool(member.inner[key])
