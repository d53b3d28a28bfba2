//! `--since`, `--until` and `--path`, and recordings in place of matrices.

use std::io::Write;
use std::process::Command;

use crate::refusals::run;

const FILES: [(&str, &str); 3] = [
    (
        "rec.csv",
        "time,from,to,delay_ms,loss,min_ms,max_ms,probes
2024-01-01T00:00:00Z,a,b,10.000,0%,9.000,11.000,20
2024-01-01T00:00:00Z,b,a,11.000,0%,9.000,12.000,20
2026-11-17T14:05:00Z,a,b,50.000,5%,9.000,60.000,20
2026-11-17T14:05:00Z,b,a,NaN,100%,NaN,NaN,20
2026-11-17T16:00:00Z,a,b,20.000,0%,9.000,21.000,20
",
    ),
    ("plain.csv", ",a,b\na,0,20\nb,11,0\n"),
    ("net.yaml", "apiVersion: longhaul/v1\nmatrix: rec.csv\n"),
];

fn check(line: &str, exit_code: i32, expected: &str) {
    let ((code, stderr), stdout) = run(line, &FILES);
    let printed = stderr + &stdout;
    assert_eq!(code, Some(exit_code), "{line}: {printed}");
    assert!(printed.contains(expected), "{line}: {printed}");
}

#[test]
fn recording_stands_for_its_medians() {
    check(
        "matrix diff rec.csv plain.csv",
        0,
        "loss and changes over time are left out",
    );
    check(
        "matrix convert net.yaml --until 2025-01-01",
        0,
        "a,0,10\nb,11,0\n",
    );
    check(
        "matrix check rec.csv --since 2026-11-17",
        0,
        "reverse path: `b` → `a`",
    );
    check("matrix show rec.csv --path a,tokyo", 2, "no node `tokyo`");
}

#[test]
fn only_the_replayed_part_is_limited() {
    check("replay rec.csv --dry-run", 2, "--since");
    check(
        "replay rec.csv --dry-run --since 2026-11-17T14:00 --until 1h",
        0,
        "2 switches until +1h",
    );
}

#[test]
fn selection_needs_a_trace() {
    check("matrix show plain.csv --since 2d", 2, "only apply to");
    check(
        "replay plain.csv plain.csv --every 1s --dry-run --path a",
        2,
        "only apply to",
    );
}

#[test]
fn recording_stands_for_a_table_of_regions() {
    check(
        "matrix generate table rec.csv --until 2025-01-01",
        0,
        ",0,10\n",
    );
}

#[test]
fn replay_reads_standard_input() {
    let (reader, mut writer) = std::io::pipe().unwrap();
    writer.write_all(FILES[0].1.as_bytes()).unwrap();
    drop(writer);
    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args("replay - --dry-run --since 2026-11-17T14:00 --until 1h".split(' '))
        .stdin(reader)
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("2 switches until +1h"), "{output:?}");
}
