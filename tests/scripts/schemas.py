"""Tests the JSON Schemas against the shipped files and the manual. `tests/scripts/python` runs it."""

import functools
import json
import re
import unittest
from fnmatch import fnmatchcase
from pathlib import Path

from jsonschema import Draft7Validator
from jsonschema.exceptions import best_match
from ruamel.yaml import YAML

ROOT = Path(__file__).resolve().parents[2]
SCHEMAS = {path.stem: json.loads(path.read_bytes()) for path in ROOT.glob("schemas/*.json")}
FOLDERS = ["clients", "docs", "examples", "experiments", "graphs", "matrices", "placements", "src"]
SECTIONS = {case["if"]["required"][0] for case in SCHEMAS["plan"]["allOf"]}

# Top-level fields that tell the kinds of file apart. Kubernetes objects and the files of proxies,
# managers and `place` have no schema.
MARKERS = [
    (None, {"kind", "listen", "instances", "managers"}),
    ("plan", {"strategies", "topologies"}),
    ("inventory", {"hosts"}),
    ("schedule", {"timeline", "every"}),
    ("domains", {"affinities"}),
    ("impairments", {"matrix", "matrices", "regions", "delays", "links", "paths", "defaults"}),
]

# The policies that examples/own_policies registers.
CUSTOM_POLICIES = ["mine", "nearest"]

# Maps whose keys are the user's own names.
NAMED = """
    regions delays delays.* links nodes crossCheck *.env *.where *.mix *.pinned *.instances.on
    *.application.requests *.application.parts rescheduling.services rescheduling.clients
    topologies.profile
    topologies.set* sweep.over* claims.at* claims.relativeTo* figures.at
""".split()

# The manual's tables of fields: a page, and the schema and paths that its tables describe. `*` is
# any name. The page must also mention every field at the paths without `?`.
TABLES = [
    ("network/impairments.md", "impairments", ["", "paths"]),
    ("network/links.md", "impairments", ["?", "links.*", "routing"]),
    ("reference/hosts.md", "inventory", ["", "hosts", "defaults"]),
    ("reference/labs.md", "impairments", ["tcp"]),
    ("testbeds/virtual-time.md", "plan", ["virtual"]),
    ("experiments/plans.md", "plan", ["?", "claims"]),
    ("experiments/programs.md", "plan", ["programs.metrics"]),
    ("experiments/reports.md", "plan", ["figures"]),
    ("experiments/real-time.md", "plan", ["?timeline.do"]),
    ("systems/balancing.md", "plan", ["?timeline.do"]),
]
TABLE = re.compile(r"^\| (?:optional )?(?:field|condition|event)\b.*\n.*\n((?:\|.*\n)+)", re.M)

# Forms that the parser reads with hand-written code, and aliases.
FORMS = """
impairments:
  - paths: [{from: 1, to: [a, 2], spread: [-1ms, 4ms], queue: 100, rate: none, service: 17}]
  - paths: [{between: [a, [b, c]], spread: {samples: s.csv}, distribution: {table: t.dist}}]
  - defaults: {queue: {kind: pie, limit: 200, ecn: true}, states: {p13: 1%}}
  - {seed: 7, mtu: null, links: {l: {back: {rate: 1mbit}}}}
schedule:
  - {every: 10, matrices: [a.csv], repeat: forever}
plan:
  - programs: {check: [linearizable, {run: true, env: {A: true}}]}
    faults: kill
    timeline: [{do: {continue: a}}, {do: {partition: [a, [b]]}}, {do: {link: {between: random}}}]
  - {programs: {check: {run: x}}, faults: {count: 2, for: [1s, 2s]}}
  - {chains: {}, timeline: [{do: {fail: scheduler}}, {do: {fail: {region: n3}}}]}
  - balancing: {instances: {on: {a: {cores: 2}}}, clients: [{each: 1}]}
  - placement: {nodes: {slack: 1.5}, services: {alike: {count: [1, 2]}}}
  - placement: {nodes: {each: {cpu: 1}, n1: {memory: 2}}}
  - rescheduling: {nodes: n.yaml, pinned: {a: null}, application: {parts: {p: {then: [q]}}}}
  - rescheduling: {pinned: [a], application: {manifests: [a, b], port: 80}}
  - claims: [{at: everywhere, relativeTo: 9}, {at: {a: 1}, relativeTo: {a: 2}}]
  - topologies: [{profile: lte, queue: {kind: codel}}, {profile: {n1: lte}}]
"""

# Each `<right|wrong>` gives one file that the program reads, and one that it refuses.
MISTAKES = """
impairments defaults: {distribution: <normal|nromal>}
impairments defaults: {queue: {kind: <fq_codel|fqcodel>}}
impairments defaults: {keepOrder: <"true"|yes>}
impairments defaults: {from: <null|a>}
impairments paths: [{<from|name>: a}]
impairments paths: [{<to|state>: failed}]
impairments nodes: {a: {profile: <LTE|ltee>}, b: {profile: starlink}}
impairments links: {l: {<between: [a, b], |>back: {rate: 1mbit}}}
impairments programs: {start: [{name: a, run: b, cwd: c, restart: <no|always>}]}
impairments programs: {start: [{<name: a, |>run: b}], prepare: [{run: c}]}
impairments programs: {start: [{name: a<, run: b|>}]}
schedule repeat: <forever|forevr>
schedule repeat: <2|0>
schedule repeat: <"2"|1.5>
plan apiVersion: longhaul/<v1|v2>
plan testbed: <simulation|simulaton>
plan testbed: <lab|null>
plan virtual: {memory: <"2048"|2Gi>}
plan backend: <null|netm>
plan topologies: [{profile: {a: <4g|6g>}}]
plan faults: <kill|kil>
plan faults: [partition, <kill|kil>]
plan faults: {kinds: [<powerLoss|powerloss>]}
plan faults: {<kinds: kill, |>count: 2}
plan programs: {duration: 1s, check: [{run: a}, <linearizable|linearisable>]}
plan programs: {duration: 1s, start: [{name: a, run: b<|, cwd: c>}]}
plan programs: {duration: 1s, load: [{run: b<|, name: a>}]}
"""
VERSION = {"apiVersion": "longhaul/v1"}
COMMON = VERSION | {"name": "a", "testbed": "lab", "topologies": [], "strategies": []}


def parse(text):
    """Parses YAML 1.2, in which `on` and `no` are strings."""
    return json.loads(json.dumps(YAML(typ="safe", pure=True).load(text), default=str))


def optional(schema):
    """Returns a schema for excerpts, which requires no field."""
    if isinstance(schema, list):
        return [optional(part) for part in schema]
    if not isinstance(schema, dict):
        return schema
    return {k: v if k == "if" else optional(v) for k, v in schema.items() if k != "required"}


WHOLE = {kind: Draft7Validator(schema) for kind, schema in SCHEMAS.items()}
EXCERPT = {kind: Draft7Validator(optional(schema)) for kind, schema in SCHEMAS.items()}


def texts():
    paths = [path for folder in FOLDERS for path in (ROOT / folder).rglob("*.*")]
    for path in sorted([ROOT / "README.md", *paths]):
        name = path.relative_to(ROOT)
        if "runs" in name.parts:
            continue
        if path.suffix in (".yaml", ".yml"):
            yield str(name), path.read_text("utf-8")
        elif path.suffix == ".md":
            blocks = re.findall(r"^```yaml\n(.*?)^```", path.read_text("utf-8"), re.M | re.S)
            for number, block in enumerate(blocks, 1):
                yield f"{name}, YAML block {number}", block


@functools.cache
def documents():
    """Returns the name, kind, validator and content of every file and example with a schema."""
    found = []
    for kind, examples in parse(FORMS).items():
        found += [(str(example), kind, EXCERPT[kind], example) for example in examples]
    for name, text in texts():
        keys = set(re.findall(r"^(\w+):", text, re.M))
        kind = next((kind for kind, markers in MARKERS if keys & markers), None)
        if "apiVersion" in keys:
            if kind:
                found.append((name, kind, WHOLE[kind], parse(text)))
        elif keys & SECTIONS and kind != "impairments":
            found.append((name, "plan", EXCERPT["plan"], parse(text)))
    return found


def fields(value, path=()):
    """Yields the path, the map and the key of every field whose name longhaul defines."""
    if isinstance(value, list):
        for item in value:
            yield from fields(item, path)
    elif isinstance(value, dict):
        is_named = any(fnmatchcase(".".join(path), pattern) for pattern in NAMED)
        for key, inner in list(value.items()):
            is_node = path[1:] == ("nodes",) and isinstance(inner, dict)
            own = (*path, "NAME" if is_named or is_node else key)
            if not (is_named or is_node):
                yield own, value, key
            # The parameters of programs and of custom policies are free.
            if key != "parameters" or value.get("policy") not in (None, *CUSTOM_POLICIES):
                yield from fields(inner, own)


def alternatives(schema, root):
    """Yields a schema and all schemas that describe the same value or its items."""
    if not isinstance(schema, dict):
        return
    if "$ref" in schema:
        schema = root["definitions"][schema["$ref"].split("/")[-1]]
    yield schema
    parts = [schema.get("items"), schema.get("then")]
    for part in parts + schema.get("anyOf", []) + schema.get("allOf", []):
        yield from alternatives(part, root)


def names_at(root, path):
    found = list(alternatives(root, root))
    for key in filter(None, path.split(".")):
        inner = [it.get("properties", {}).get(key, it.get("additionalProperties")) for it in found]
        found = [form for it in inner for form in alternatives(it, root)]
    return {name for it in found for name in it.get("properties", {})}


def parts(value):
    """Yields every map in a schema, except the forms that editors do not suggest."""
    if isinstance(value, dict) and value.get("if") is not True and "doNotSuggest" not in value:
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from parts(item)


class Schemas(unittest.TestCase):
    def test_schemas_are_valid(self):
        for schema in SCHEMAS.values():
            Draft7Validator.check_schema(schema)

    def test_files_and_examples_are_accepted(self):
        covered = set()
        for name, kind, validator, document in documents():
            with self.subTest(name):
                if error := best_match(validator.iter_errors(document)):
                    self.fail(f"{error.json_path}: {error.message}")
            if validator is WHOLE[kind]:
                covered |= {kind} | (SECTIONS & document.keys())
        self.assertEqual(covered, SCHEMAS.keys() | SECTIONS)

    def test_misspelt_fields_are_rejected(self):
        tried = set()
        accepted = []
        for name, kind, _, document in documents():
            sections = {key: {} for key in sorted(SECTIONS & document.keys())}
            for top, value in document.items():
                # One top-level field at a time is several times faster.
                excerpt = sections | {top: value}
                self.assertTrue(EXCERPT[kind].is_valid(excerpt), name)
                for path, parent, key in fields(excerpt):
                    case = (kind, *sections, path)
                    if case in tried:
                        continue
                    tried.add(case)
                    parent[key + "x"] = parent.pop(key)
                    if EXCERPT[kind].is_valid(excerpt):
                        accepted.append(f"{name}: {'.'.join(path)}x")
                    parent[key] = parent.pop(key + "x")
        self.assertFalse(accepted)
        self.assertGreater(len(tried), 500)

    def test_wrong_words_and_missing_or_misplaced_fields_are_rejected(self):
        for line in MISTAKES.strip().splitlines():
            kind, text = line.split(" ", 1)
            base = COMMON | {"programs": {"duration": "1s"}} if kind == "plan" else VERSION
            right, wrong = (parse(re.sub(r"<(.*)\|(.*)>", side, text)) for side in (r"\1", r"\2"))
            with self.subTest(line):
                self.assertTrue(WHOLE[kind].is_valid(base | right))
                self.assertFalse(WHOLE[kind].is_valid(base | wrong))

    def test_a_plan_needs_an_experiment(self):
        self.assertFalse(WHOLE["plan"].is_valid(COMMON))

    def test_editors_get_readable_texts_and_no_null(self):
        for schema in SCHEMAS.values():
            for name, definition in schema["definitions"].items():
                if "properties" in definition:
                    self.assertIn("title", definition, name)
            for part in parts(schema):
                self.assertNotIn("null", part.get("type", []), part)
                self.assertNotIn("examples", part)
                text = part.get("description", "")
                self.assertNotRegex(text, r"^[a-z]+ ")
                if "`" in text:
                    self.assertEqual(part["markdownDescription"], text)

    def test_events_belong_to_their_kind(self):
        for section in SECTIONS:
            plan = {section: {}, "timeline": [{"do": {"kill": "a"}}]}
            self.assertEqual(EXCERPT["plan"].is_valid(plan), section == "programs", section)

    def test_tables_of_the_manual_list_the_fields(self):
        for page, kind, paths in TABLES:
            text = (ROOT / "docs" / page).read_text("utf-8")
            names = {path: names_at(SCHEMAS[kind], path.lstrip("?")) for path in paths}
            cells = [row.split("|")[1] for rows in TABLE.findall(text) for row in rows.splitlines()]
            spans = re.findall(r"`([^`]+)`", " ".join(cells))
            listed = [span.split(":")[0] for span in spans if span[0].isalpha()]
            with self.subTest(page):
                self.assertTrue(listed and all(names.values()))
                unknown = set(".".join(listed).split(".")).difference(*names.values())
                self.assertFalse(unknown, "these fields do not exist")
                wanted = {name for path in paths if "?" not in path for name in names[path]}
                if "`…Correlation`" in text:
                    wanted = {name.removesuffix("Correlation") for name in wanted}
                missing = {it for it in wanted if not re.search(rf"[`.]{it}`|\b{it}:", text)}
                self.assertFalse(missing, "the page lacks these fields")


if __name__ == "__main__":
    unittest.main()
