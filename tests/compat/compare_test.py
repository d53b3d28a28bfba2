#!/usr/bin/env python3
"""Tests the comparison on small changes, with the JSON that the installed rustdoc writes."""
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

import libraries
from compare import Comparison
from rustdoc import Workspace
from signatures import Api

BREAKING = [
    ("pub fn f() {}", ""),
    ("pub fn f(a: u8) {}", "pub fn f(a: u16) {}"),
    ("pub fn f<T>(a: T) {}", "pub fn f<T: Send>(a: T) {}"),
    ("pub const fn f() {}", "pub fn f() {}"),
    ("pub const A: [u8; 1] = [0];", "pub const A: [u8; 2] = [0, 0];"),
    ("pub struct A { pub a: u8 }", "pub struct A { pub a: i8 }"),
    ("pub struct A { pub a: u8 }", "pub struct A { pub a: u8, b: u8 }"),
    ("pub struct A(u8);", "pub struct A(std::rc::Rc<u8>);"),
    ("#[derive(Clone, Copy)] pub struct A;", "#[derive(Clone)] pub struct A;"),
    ("pub struct A; impl A { pub fn f(&self) {} }", "pub struct A; impl A { pub fn f(self) {} }"),
    ("pub enum A { B }", "pub enum A { B, #[doc(hidden)] C }"),
    ("pub enum A { B }", "#[non_exhaustive] pub enum A { B }"),
    ("pub trait A { fn f(&self) {} }", "pub trait A { fn f(&self); }"),
    ("pub struct A; pub use A as B;", "pub struct A; pub struct B;"),
    ("pub struct A; pub fn f(a: A) {}", "pub struct A; mod m { pub struct A; } pub fn f(a: m::A) {}"),
    ("mod m { pub struct A(pub u8); } pub fn f(a: m::A) {}", "pub struct A(u8); pub fn f(a: A) {}"),
]
COMPATIBLE = [
    ("pub fn f(a: u8) {}", "type Byte = u8; pub const fn f(b: Byte) {}"),
    ("pub struct A; pub fn f(a: A) {}", "mod m { pub struct B; } pub use m::B as A; pub fn f(a: A) {}"),
    ("pub struct A { a: u8 }", "pub struct B { b: u16 } pub type A = B;"),
    ("#[non_exhaustive] pub enum A { B }", "#[non_exhaustive] pub enum A { B, C }"),
    ("pub trait A {}", "pub trait A { fn f(&self) {} }"),
    ("#[doc(hidden)] pub fn f() {}", ""),
]


def document(sources: list[str]) -> Workspace:
    """Documents a crate with one module for each source."""
    text = "".join(f"pub mod case{number} {{ {source} }}" for number, source in enumerate(sources))
    command = ["rustdoc", "-", "--crate-name=cases", "--edition=2024"]
    with tempfile.TemporaryDirectory() as folder:
        flags = [*os.environ["RUSTDOCFLAGS"].split(), "--out-dir", folder]
        subprocess.run(command + flags, input=text, text=True, check=True)
        return Workspace(Path(folder))


def lock(direct: str, *others: str) -> str:
    """Returns a lock file with these versions of `a-b`. The workspace depends on the first."""
    dependency = f"a-b {direct}" if others else "a-b"
    own = f'[[package]]\nname = "own"\nversion = "1.0.0"\ndependencies = ["{dependency}"]\n'
    package = '[[package]]\nname = "a-b"\nversion = "{}"\nsource = "registry"\n'
    return own + "".join(map(package.format, (direct, *others)))


class ComparisonTest(unittest.TestCase):
    def test_reports_exactly_the_breaking_changes(self) -> None:
        cases = BREAKING + COMPATIBLE
        released = Api(document([old for old, _ in cases]), hidden=False)
        current = Api(document([new for _, new in cases]), hidden=True)
        breaks = Comparison(released, current).run(["cases"])
        for number, case in enumerate(cases):
            with self.subTest(case):
                found = [line for line in breaks if line.startswith(f"cases::case{number}::")]
                self.assertEqual(bool(found), case in BREAKING, found)

    def test_collects_crates_of_signatures(self) -> None:
        api = Api(document(["pub fn f(a: std::fs::File) {}"]), hidden=False)
        comparison = Comparison(api, api)
        comparison.run(["cases"])
        self.assertEqual(comparison.library_users, {"std": "cases::case0::f"})

    def test_reports_incompatible_library_versions(self) -> None:
        for old, new, is_break in [
            (lock("1.2.0"), lock("1.3.0"), False),
            (lock("1.2.0"), lock("2.0.0"), True),
            (lock("0.31.3"), lock("0.32.0"), True),
            (lock("0.31.3"), lock("0.31.4", "0.32.0"), False),
            (lock("0.31.3"), lock("0.32.0", "0.31.4"), True),
        ]:
            with self.subTest(new):
                self.assertEqual(bool(libraries.changed({"a_b": "f", "std": "g"}, old, new)), is_break)


if __name__ == "__main__":
    unittest.main()
