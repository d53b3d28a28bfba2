//! Checks the sources against the project's coding rules, and tests each rule on sample sources.

mod builds;
mod layers;
mod layout;
mod paths;
mod rules;
mod source;

use std::path::Path;

use rules::Finding;
use source::Source;

/// A check that returns the violations in one file.
type Rule = fn(&Source) -> Vec<Finding>;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const PRODUCT: [&str; 2] = ["src", "agents"];
const TESTS: [&str; 2] = ["benches", "tests"];

/// The rules that apply to all sources, unlike `PRODUCT_RULES`, which exclude tests and benchmarks.
const RULES: [Rule; 4] = [
    rules::module_docs,
    rules::names,
    rules::skips,
    rules::unfinished,
];
const PRODUCT_RULES: [Rule; 5] = [
    layers::experiment_layers,
    rules::child_processes,
    rules::file_length,
    rules::messages,
    rules::purity,
];

/// One test for all rules, as reading the sources takes most of the time.
#[test]
fn sources_follow_the_rules() {
    let mut findings = Vec::new();
    for (folders, own_rules) in [(PRODUCT, &PRODUCT_RULES[..]), (TESTS, &[])] {
        let sources = source::read_all(Path::new(ROOT), &folders);
        assert!(sources.len() > 10, "only {} files", sources.len());
        for rule in RULES.iter().chain(own_rules) {
            findings.extend(sources.iter().flat_map(rule));
        }
    }
    assert!(findings.is_empty(), "\n{}\n", findings.join("\n"));
}

/// Asserts that the rule reports exactly `expected` for a file with this path and text.
fn assert_findings(rule: Rule, path: &str, text: &str, expected: &[&str]) {
    assert_eq!(rule(&Source::new(path, text)), expected, "in\n{text}");
}

#[test]
fn requires_module_doc() {
    assert_findings(rules::module_docs, "src/a.rs", "//! Tea.\nfn f() {}", &[]);
    assert_findings(
        rules::module_docs,
        "src/a.rs",
        "/// Tea.\nfn f() {}",
        &["src/a.rs:1: the first line must describe the module (`//! …`)"],
    );
}

#[test]
fn limits_file_length() {
    let long = "const A: u8 = 1;\n".repeat(501);
    assert_findings(
        rules::file_length,
        "src/a.rs",
        &long,
        &["src/a.rs:1: 501 lines without tests, more than 500; split it"],
    );
    let tested = format!("fn f() {{}}\n#[cfg(test)]\nmod tests {{\n{long}}}");
    assert_findings(rules::file_length, "src/a.rs", &tested, &[]);
}

#[test]
fn skipped_tests_must_call_harness_skip() {
    assert_findings(
        rules::skips,
        "tests/a.rs",
        concat!("fn f() { println!(\"SK", "IP: no tool\"); }"),
        &["tests/a.rs:1: call `longhaul_harness::skip` instead"],
    );
}

#[test]
fn pure_modules_have_no_side_effects() {
    let root = Path::new(ROOT);
    let gone: Vec<&str> = rules::PURE
        .iter()
        .copied()
        .filter(|path| !root.join(path).exists())
        .collect();
    assert!(
        gone.is_empty(),
        "these have moved or are gone; correct the list of pure modules: {gone:?}"
    );
    let text =
        "use std::{fs::File, io};\nuse nix::unistd;\nfn f() { Instant::now(); rand::rng(); }";
    let used = [
        "1: a pure module uses std::fs::File",
        "2: a pure module uses nix::unistd",
    ];
    let called = [
        "3: a pure module uses Instant::now",
        "3: a pure module uses rand::rng",
    ];
    for path in [
        "src/model/shaping/src/row.rs",
        "src/node/measure/src/compare.rs",
        "src/model/core/src/units.rs",
    ] {
        let expected: Vec<String> = used
            .iter()
            .chain(&called)
            .map(|what| format!("{path}:{what}"))
            .collect();
        assert_findings(
            rules::purity,
            path,
            text,
            &expected.iter().map(String::as_str).collect::<Vec<_>>(),
        );
    }
    assert_findings(
        rules::purity,
        "src/node/measure/src/icmp_prober.rs",
        text,
        &[],
    );
    assert_findings(
        rules::purity,
        "src/a.rs",
        "//! Tea. Performs no\n//! I/O.\nuse nix::unistd;",
        &["src/a.rs:3: a pure module uses nix::unistd"],
    );
    assert_findings(
        rules::purity,
        "src/model/formats/src/read.rs",
        "use std::fs::File;",
        &[],
    );
}

#[test]
fn rejects_unfinished_work_markers_and_ignored_tests() {
    let later = concat!(
        "// TO",
        "DO: more\nfn f() {}\n#[ignore = \"slow\"]\nfn g() {}"
    );
    let expected = [
        concat!("src/a.rs:1: TO", "DO"),
        "src/a.rs:3: a test is ignored",
    ];
    assert_findings(rules::unfinished, "src/a.rs", later, &expected);
}

#[test]
fn rejects_vague_file_names() {
    assert_findings(
        rules::names,
        "src/node/tc/utils.rs",
        "",
        &["src/node/tc/utils.rs:1: `utils` does not describe the contents"],
    );
    assert_findings(
        rules::names,
        "src/common/mod.rs",
        "",
        &["src/common/mod.rs:1: `common` does not describe the contents"],
    );
}

#[test]
fn experiment_imports_only_earlier_layers() {
    let rule = layers::experiment_layers;
    let path = "src/experiments/experiment/src/run/a.rs";
    assert_findings(rule, path, "use crate::plan::A; use super::b::B;", &[]);
    let expected = format!("{path}:1: `report` is not a layer before `run`; move the item");
    for text in [
        "use crate::{plan::A, report::B};",
        "pub use super::super::report::B;",
        "fn f() { crate::report::make(); }",
    ] {
        assert_findings(rule, path, text, &[&expected]);
        assert_findings(
            rule,
            "src/experiments/experiment-kinds/src/run/a.rs",
            text,
            &[],
        );
    }
    let path = "src/experiments/experiment/src/tea.rs";
    let expected = format!("{path}:1: add `tea` to the list in tests/tidy/src/layers.rs");
    assert_findings(rule, path, "", &[&expected]);
}

#[test]
fn only_one_module_starts_processes() {
    let rule = rules::child_processes;
    for call in [
        "c.spawn()",
        "c.output()",
        "Command::new(a).arg(b).status()",
        "command.status()",
        "set_pdeathsig(s)",
    ] {
        let text = format!("fn f() {{ {call}; }}");
        assert_findings(
            rule,
            "src/a.rs",
            &text,
            &["src/a.rs:1: use `longhaul_core::child`"],
        );
        assert_findings(rule, "src/model/core/src/child/a.rs", &text, &[]);
    }
    assert_findings(
        rule,
        "src/a.rs",
        "fn f() { scope.spawn(g); lab.status(); }",
        &[],
    );
}

#[test]
fn commands_print_notes_through_the_console() {
    let text = "fn f() { eprintln!(); }";
    assert_eq!(rules::messages(&Source::new("src/cli/a.rs", text)).len(), 1);
    assert_findings(rules::messages, "src/node/agent/a.rs", text, &[]);
}
