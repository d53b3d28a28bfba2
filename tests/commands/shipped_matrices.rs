//! Checks that each shipped matrix loads, is listed in the README, and matches its generator.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use longhaul_core::units::{Delay, Rtt};
use longhaul_formats::{ReadOptions, read};
use longhaul_matrix::DelayMatrix;

fn shipped() -> BTreeMap<String, PathBuf> {
    let files = std::fs::read_dir("matrices")
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let matrices =
        files.filter(|path| path.extension().is_some_and(|extension| extension == "csv"));
    matrices
        .map(|path| (path.file_name().unwrap().to_str().unwrap().to_owned(), path))
        .collect()
}

fn load(name: &str) -> DelayMatrix {
    read(&Path::new("matrices").join(name), ReadOptions::default()).unwrap()
}

fn delay(matrix: &DelayMatrix, from: &str, to: &str) -> Delay {
    let [from, to] = [from, to].map(|name| {
        matrix
            .names()
            .iter()
            .position(|known| known.as_str() == name)
            .unwrap()
    });
    matrix.delay(from, to)
}

/// Runs `longhaul matrix`, and returns its output.
fn output(arguments: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    let output = command.arg("matrix").args(arguments).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn matrices_load_and_cite_their_source() {
    let sizes: BTreeMap<String, usize> = shipped()
        .into_keys()
        .map(|name| (name.clone(), load(&name).len()))
        .collect();
    let expected = [
        ("aws-europe.csv", 6),
        ("aws-world.csv", 14),
        ("europe-30.csv", 30),
        ("gcp-dreams.csv", 3),
        ("regions-4x20.csv", 80),
        ("trade-heavy.csv", 9),
        ("trade-light.csv", 9),
        ("trade-m2.csv", 9),
        ("trade-mid.csv", 9),
        ("trade.csv", 9),
    ];
    assert_eq!(
        sizes,
        expected
            .map(|(name, nodes)| (name.to_owned(), nodes))
            .into()
    );
    for name in sizes.keys() {
        assert!(load(name).metadata.source.is_some(), "{name}");
    }
}

#[test]
fn readme_lists_every_matrix() {
    let readme = std::fs::read_to_string("matrices/README.md").unwrap();
    for name in shipped().keys() {
        assert!(
            readme.contains(&format!("| `{name}` | {} |", load(name).len())),
            "{name}"
        );
    }
}

#[test]
fn readme_commands_reproduce_files() {
    let readme = std::fs::read_to_string("matrices/README.md").unwrap();
    let commands: Vec<&str> = readme
        .lines()
        .filter_map(|line| line.strip_prefix("longhaul matrix "))
        .collect();
    assert_eq!(commands.len(), 4);
    for command in commands {
        let command = command.strip_suffix(" --force").unwrap();
        let (command, path) = command.split_once(" --output ").unwrap();
        let arguments: Vec<&str> = command.split(' ').collect();
        assert_eq!(
            output(&arguments),
            std::fs::read_to_string(path).unwrap(),
            "{path}"
        );
    }
}

#[test]
fn generator_commands_in_metadata_reproduce_files() {
    let mut generated = 0;
    for (name, path) in shipped() {
        let source = load(&name).metadata.source.unwrap();
        if let Some(command) = source.strip_prefix("longhaul matrix ") {
            let arguments: Vec<&str> = command.split(' ').collect();
            assert_eq!(
                output(&arguments),
                std::fs::read_to_string(path).unwrap(),
                "{name}"
            );
            generated += 1;
        }
    }
    assert_eq!(generated, 4);
}

#[test]
fn transcribed_delays_match_published_values() {
    let ms = Delay::from_millis;
    let trade = load("trade.csv");
    let corners = [
        ("n1", "n2", 3),
        ("n1", "n4", 10),
        ("n1", "n5", 14),
        ("n2", "n7", 38),
        ("n9", "n1", 36),
        ("n9", "n8", 6),
    ];
    for (from, to, expected) in corners {
        assert_eq!(delay(&trade, from, to), ms(expected), "{from} → {to}");
    }
    // The paper's own logs show 11.54 ms between n1 and n2 and 57.5 ms between n1 and n9, including
    // up to 1.6 ms of overhead.
    assert_eq!(
        (trade.round_trip(0, 1), trade.round_trip(0, 8)),
        (Rtt::from_millis(11), Rtt::from_millis(57))
    );
    // The expected values are the sums of all delays in the original tables.
    for (name, sum) in [
        ("trade.csv", 971),
        ("trade-m2.csv", 965),
        ("trade-light.csv", 579),
        ("trade-mid.csv", 696),
        ("trade-heavy.csv", 1_155),
    ] {
        let total: u64 = load(name)
            .delays()
            .iter()
            .map(|delay| delay.as_nanos() / 1_000_000)
            .sum();
        assert_eq!(total, sum, "{name}");
    }
    let dreams = load("gcp-dreams.csv");
    let trips = [
        dreams.round_trip(0, 1),
        dreams.round_trip(0, 2),
        dreams.round_trip(1, 2),
    ];
    assert_eq!(trips, [80, 250, 150].map(Rtt::from_millis));
}

#[test]
fn every_pair_of_aws_regions_is_measured() {
    let world = load("aws-world.csv");
    let half = |rtt_ms: f64| Delay::from_millis_f64(rtt_ms / 2.0).unwrap();
    assert_eq!(delay(&world, "Frankfurt", "Virginia"), half(92.612));
    assert_eq!(delay(&world, "Virginia", "Frankfurt"), half(93.066));
    assert_eq!(delay(&world, "Mumbai", "Singapore"), half(63.372));
    for (file, pairs) in [("aws-world.csv", 91), ("aws-europe.csv", 15)] {
        let comment = format!("the input lists all {pairs} node pairs, so nothing was derived");
        assert!(load(file).metadata.comments.contains(&comment), "{file}");
    }
}
