//! Checks that some test covers each `console` block, and that `tests/scripts/console` finds wrong
//! ones.

use std::fs;

use longhaul_harness::manual;

/// Runs a subcommand of `tests/scripts/console` on a page with this text, and returns its faults.
fn faults(subcommand: &str, text: &str, arguments: &[&str], input: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("page.md");
    fs::write(&page, text).unwrap();
    let mut all = vec![subcommand, page.to_str().unwrap()];
    all.extend_from_slice(arguments);
    let output = manual::console(&all, input);
    assert_eq!(output.status.success(), output.stderr.is_empty());
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn all_blocks_are_checked_and_task_pages_open_with_one() {
    manual::assert_passes(&["lint"], "");
}

#[test]
fn unchecked_blocks_and_missing_examples_are_found() {
    for (text, expected) in [
        ("```console\n$ a\n…\n```", "no console block"),
        ("```text\n$ a\nb\n```", "nothing checks"),
        ("```sh\na\n```\n```console\n$ a\nb\n```", "first command"),
        (
            "<!-- console: checked in Cargo.toml -->\n```console\n$ a\nb\n```",
            "does not compare",
        ),
        (
            "<!-- console: skip -->\n```console\n$ a\nb\n```",
            "unknown directive",
        ),
    ] {
        let found = faults("lint", text, &[], "");
        assert!(found.contains(expected), "{text}: {found}");
    }
}

#[test]
fn only_measurements_and_elisions_may_vary() {
    const EXACT: &str = "<!-- console: exact -->";
    for (directive, shown, printed, is_match) in [
        ("", "n1 +45 µs runs/a", "n1   -1.2 ms runs/b", true),
        ("", "a\n…\nd … f", "note: x\na\nb\nc\nd e f", true),
        ("", "PASS", "this machine is too busy", true),
        ("", "PASS", "FAIL\nthis machine is too busy", false),
        ("", "✓ held: a", "? unclear: a", true),
        ("", "✓ held: a", "? unclear: b", false),
        ("", "n1", "n2", false),
        ("", "a", "a\nb", false),
        ("", "a\n…\nb", "b\na", false),
        (EXACT, "4 paths", "4 paths", true),
        (EXACT, "4 paths", "5 paths", false),
    ] {
        let text = format!("{directive}\n```console\n$ command\n{shown}\n```");
        let found = faults("compare", &text, &["3"], printed);
        assert_eq!(found.is_empty(), is_match, "{shown} / {printed}: {found}");
    }
}
