//! Checks that the impairment files in `docs/network` parse and give the documented results.

use std::fs;
use std::process::Command;

const PAGE: &str = include_str!("../../docs/network/impairments.md");
const MATRICES: &str = include_str!("../../docs/network/matrices.md");
const VERDICTS: &str = include_str!("../../docs/network/verdicts.md");

/// Returns the contents of the `language` code blocks in `page`, in order.
fn blocks(page: &'static str, language: &str) -> Vec<&'static str> {
    let fence = format!("```{language}\n");
    page.split(&fence)
        .skip(1)
        .map(|rest| rest.split("```").next().unwrap())
        .collect()
}

fn check(folder: &std::path::Path, file: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    let output = command
        .args(["matrix", "check", file, "--show"])
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn examples_give_documented_results() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    let samples: String = (1..=100)
        .map(|n| 20.0 + f64::from(n * n) / 1000.0)
        .map(|ms| ms.to_string() + "\n")
        .collect();
    write("net.csv", blocks(MATRICES, "csv")[0]);
    write("wan.txt", &samples);
    let [_, regions, links] = blocks(PAGE, "yaml")[..] else {
        panic!("the page has other examples")
    };
    write("regions.yaml", regions);
    write("links.yaml", links);
    write("two.csv", "a,b\n0,10\n10,0\n");
    write("two.yaml", blocks(VERDICTS, "yaml")[0]);
    assert_eq!(check(folder.path(), "regions.yaml").lines().count(), 1 + 6);
    let links = check(folder.path(), "links.yaml");
    assert!(
        links.contains("rate 10mbit queue 20ms") && links.contains("uplink 100mbit queue 50ms")
    );
    for shown in [
        "uplink 5mbit queue fq_codel",
        "downlink 20mbit queue fq_codel",
        "rate 10mbit queue pie limit 200 target 20ms",
    ] {
        assert!(links.contains(shown), "{links}");
    }
    assert!(check(folder.path(), "two.yaml").contains("jitter 1ms pareto loss 5%"));
}

/// `docs/network/impairments.md` mentions every field that an impairment rule accepts, except the
/// correlations.
#[test]
fn every_rule_field_is_documented() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(
        folder.path().join("net.yaml"),
        "apiVersion: longhaul/v1\ndefaults: {nothing: 1}\n",
    )
    .unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    let output = command
        .args(["matrix", "check", "net.yaml"])
        .current_dir(folder.path())
        .output()
        .unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    let fields: Vec<&str> = message
        .trim()
        .split("expected one of ")
        .nth(1)
        .unwrap()
        .split(", ")
        .collect();
    assert!(fields.len() >= 20, "{message}");
    for field in fields
        .iter()
        .filter(|field| !field.ends_with("Correlation"))
    {
        assert!(PAGE.contains(&format!("`{field}`")), "{field}");
    }
}
