//! Tests that impairment rule fields mean the same in impairment files, traces and node pair lists.

use std::fs;
use std::process::Command;

use longhaul_network::intended::RULE_FIELDS;

const TWO: &str = "a,b\n0,20\n20,0\n";

/// Runs longhaul in a folder with these files. Returns its output, or its error message.
fn run(files: &[(&str, &str)], arguments: &[&str]) -> Result<String, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(folder.path().join(name), text).unwrap();
    }
    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(arguments)
        .current_dir(folder.path())
        .output()
        .unwrap();
    let [out, errors] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    if output.status.success() {
        Ok(out)
    } else {
        Err(errors)
    }
}

/// Returns the impairments of the path from a to b.
fn first_path(files: &[(&str, &str)], options: &[&str]) -> Result<String, String> {
    let shown = run(
        files,
        &[&["matrix", "check", files[0].0, "--show"], options].concat(),
    )?;
    Ok(shown
        .lines()
        .find_map(|line| line.strip_prefix("a → b"))
        .unwrap()
        .trim()
        .to_owned())
}

fn with_rules(rules: &str) -> Result<String, String> {
    let file = format!("apiVersion: longhaul/v1\nmatrix: two.csv\n{rules}\n");
    first_path(&[("net.yaml", &file), ("two.csv", TWO)], &[])
}

#[test]
fn default_modifiers_apply_to_later_path_rules() {
    for (rules, expected) in [
        (
            "defaults: {loss: 20%, burstLength: 4}",
            "20ms loss in bursts 6.25% 25% 100% 0%",
        ),
        (
            "defaults: {burstLength: 4}\npaths: [{from: a, loss: 20%}]",
            "20ms loss in bursts 6.25% 25% 100% 0%",
        ),
        (
            "defaults: {burstLength: 4}\npaths: [{from: a, loss: 100%}]",
            "20ms loss 100%",
        ),
        (
            "defaults: {keepOrder: true}\npaths: [{from: a, jitter: 5ms, reorder: 0%}]",
            "20ms jitter 5ms uniform in order",
        ),
        (
            "defaults: {keepOrder: true}\npaths: [{from: a, reorder: 1%}]",
            "20ms reorder 1% gap 1",
        ),
        (
            "defaults: {perPacket: true, queue: 50ms}\npaths: [{from: a, loss: 1%}]",
            "20ms loss 1% per packet",
        ),
        (
            "defaults: {perPacket: true, queue: 50ms, rate: 1mbit}",
            "20ms rate 1mbit queue 50ms",
        ),
        (
            "defaults: {perPacket: true, loss: 1%}\npaths: [{from: a, perPacket: false}]",
            "20ms loss 1% per segment",
        ),
    ] {
        assert_eq!(with_rules(rules).as_deref(), Ok(expected), "{rules}");
    }
}

#[test]
fn contradictory_fields_are_rejected() {
    for (rules, expected) in [
        (
            "defaults: {keepOrder: true, reorder: 1%}",
            "net.yaml:3:23: `keepOrder` and `reorder` contradict",
        ),
        (
            "defaults: {loss: 90%, burstLength: 2}",
            "needs a `burstLength` of at least",
        ),
        (
            "defaults: {loss: 9%, lossCorrelation: 5%, burstLength: 2}",
            "needs a loss without `lossCorrelation`",
        ),
        (
            "defaults: {burstLength: 0.5}",
            "`0.5` is not a burst length",
        ),
        ("mtu: 100", "`100` is not an MTU"),
        ("paths: [{from: '*'}, {loss: 1%}]", "this rule sets nothing"),
    ] {
        let message = with_rules(rules).unwrap_err();
        assert!(message.contains(expected), "{rules}: {message}");
    }
}

#[test]
fn deviation_column_becomes_jitter() {
    for (list, options, expected) in [
        (
            "from,to,delay,std\na,b,20,2\n",
            &[][..],
            "20ms jitter 2ms normal",
        ),
        (
            "from,to,delay_ms,jitter_us\nb,a,20,500\n",
            &[],
            "20ms jitter 500us uniform",
        ),
        (
            "from,to,delay,sd\na,b,20,1\na,b,20,9\na,b,20,3\nb,a,20,7\n",
            &[],
            "20ms jitter 3ms normal",
        ),
        (
            "from,to,avg,mdev\na,b,40,2.828427\n",
            &["--split-rtt", "halves"],
            "20ms jitter 2ms normal",
        ),
    ] {
        assert_eq!(
            first_path(&[("list.csv", list)], options).as_deref(),
            Ok(expected),
            "{list}"
        );
    }
    let file = "apiVersion: longhaul/v1\nmatrix: list.csv\ndefaults: {loss: 1%}\n";
    let files = [
        ("net.yaml", file),
        ("list.csv", "from,to,delay,std\na,b,20,2\n"),
    ];
    assert_eq!(
        first_path(&files, &[]).as_deref(),
        Ok("20ms jitter 2ms normal loss 1%")
    );
    for column in ["variance", "loss"] {
        let list = format!("from,to,delay,{column}\na,b,20,4\n");
        assert!(
            first_path(&[("list.csv", &list)], &[])
                .unwrap_err()
                .contains(column)
        );
    }
}

#[test]
fn set_command_has_option_for_each_field() {
    let help = run(&[], &["set", "--help"]).unwrap();
    for field in RULE_FIELDS {
        assert!(
            help.contains(&format!("--{} <", field.name.replace('_', "-"))),
            "{}",
            field.name
        );
    }
}
