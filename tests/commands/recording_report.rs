//! Tests of `longhaul report` and `longhaul matrix plot` on recordings.

use std::fmt::Write;
use std::fs;
use std::process::Command;
use std::time::UNIX_EPOCH;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::campaigns::assert_has;
use crate::program::expect_exit;

const NODES: [&str; 4] = ["web1", "web2", "db1", "db2"];
/// 2027-01-01 00:00 UTC.
const START: usize = 1_798_761_600;
const ROUNDS_PER_HOUR: usize = 4;

/// The incidents of the generated month.
const INCIDENTS: [&str; 4] = [
    "web1 ↔ db1: one-way delay rose from 20.0 ms to 35.0 ms, since 2027-01-20 09:00",
    "web2 → db1: 30 % loss one way, 2027-01-12 14:00 to 15:00 (1 h)",
    "Node db2: one-way delay rose by 40.0 ms, 2027-01-07 06:00 to 12:00 (6 h)",
    "All paths: gap (not measured), 2027-01-25 02:00 to 08:00 (6 h)",
];

/// Returns a folder with a recording named `day.csv`.
fn recording(days: usize, has_incidents: bool) -> TempDir {
    let mut text = "time,from,to,delay_ms,loss,min_ms,max_ms,probes\n".to_owned();
    for round in 0..days * 24 * ROUNDS_PER_HOUR {
        let time = START + round * 3_600 / ROUNDS_PER_HOUR;
        let hour = round / ROUNDS_PER_HOUR % 24;
        let day = round / ROUNDS_PER_HOUR / 24 + 1;
        for from in NODES {
            for to in NODES.into_iter().filter(|to| *to != from) {
                let (delay, loss) = match (from, to) {
                    _ if !has_incidents => (20, 0),
                    _ if day == 25 && (2..8).contains(&hour) => continue,
                    ("web1", "db1") | ("db1", "web1") if (day, hour) >= (20, 9) => (35, 0),
                    ("web2", "db1") if (day, hour) == (12, 14) => (20, 30),
                    ("db2", _) | (_, "db2") if day == 7 && (6..12).contains(&hour) => (60, 0),
                    _ => (20, 0),
                };
                let noise = round * round % 41;
                let min = delay - 1;
                let max = delay + 1 + noise % 4;
                writeln!(
                    text,
                    "{time},{from},{to},{delay}.{noise:03},{loss}%,{min},{max},20"
                )
                .unwrap();
            }
        }
    }
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("day.csv"), text).unwrap();
    folder
}

fn read(folder: &TempDir, file: &str) -> String {
    fs::read_to_string(folder.path().join(file))
        .unwrap()
        .replace('\u{a0}', " ")
}

#[test]
fn summary_and_top_of_page_name_all_incidents() {
    let folder = recording(30, true);
    let printed = expect_exit(folder.path(), "report day.csv", 0);
    let page = read(&folder, "day.html");
    let (top, rest) = page.split_once("</section>").unwrap();
    for incident in INCIDENTS {
        assert_has(&printed, incident);
        assert_has(top, incident);
    }
    assert_eq!(rest.matches("class=\"graph\"").count(), 11);
    assert_eq!(top.matches("class=\"graph\"").count(), 1);
    assert_eq!(rest.matches("<table>").count(), 2);

    let line = "report day.csv --since 2027-01-12 --until 2027-01-13";
    let printed = expect_exit(folder.path(), line, 0);
    assert_has(&printed, &format!("UTC\n  {}\nwrote", INCIDENTS[1]));
    assert!(!read(&folder, "day.html").contains(INCIDENTS[0]));
}

fn incidents(folder: &TempDir, files: &str) -> Value {
    let printed = expect_exit(folder.path(), &format!("report {files} --json"), 0);
    serde_json::from_str::<Value>(&printed).unwrap()["incidents"].take()
}

#[test]
fn json_lists_each_incident_with_its_times() {
    let folder = recording(30, true);
    let mut found: Vec<Value> = serde_json::from_value(incidents(&folder, "day.csv")).unwrap();
    found.sort_by_key(|incident| incident["start"].to_string());

    let fields: Vec<Value> = found
        .iter()
        .map(|one| {
            json!([
                one["kind"],
                one["start"],
                one["end"],
                one["paths"].as_array().unwrap().len()
            ])
        })
        .collect();
    assert_eq!(
        json!(fields),
        json!([
            ["delay", "2027-01-07T06:00:00Z", "2027-01-07T12:00:00Z", 6],
            ["loss", "2027-01-12T14:00:00Z", "2027-01-12T15:00:00Z", 1],
            ["delay", "2027-01-20T09:00:00Z", null, 2],
            ["gap", "2027-01-25T02:00:00Z", "2027-01-25T08:00:00Z", 12],
        ])
    );
    assert_eq!(found[1]["paths"], json!([{"from": "web2", "to": "db1"}]));
    assert!(!folder.path().join("day.html").exists());
}

#[test]
fn rotated_and_gzipped_files_are_one_recording() {
    let folder = recording(13, true);
    let path = folder.path();
    let text = read(&folder, "day.csv");
    let (header, rows) = text.split_once('\n').unwrap();
    // The cut is in the middle of an incident.
    let (old, new) = rows.split_at(rows.find(&(START + 151 * 3_600).to_string()).unwrap());

    fs::write(path.join("log.csv"), "").unwrap();
    fs::write(path.join("log.csv.1"), format!("{header}\n{new}")).unwrap();
    fs::write(path.join("log.csv.2"), format!("{header}\n{old}")).unwrap();
    let gzip = Command::new("gzip").arg(path.join("log.csv.2")).status();
    assert!(gzip.unwrap().success());
    let files = "log.csv log.csv.1 log.csv.2.gz";
    assert_eq!(incidents(&folder, files), incidents(&folder, "day.csv"));

    fs::write(
        path.join("log.csv.1"),
        format!("{header}\n{START},a,b,fast,0%,1,1,3\n"),
    )
    .unwrap();
    assert_has(
        &expect_exit(path, &format!("report {files}"), 0),
        "warning: 1 invalid line is skipped: log.csv.1:2",
    );

    let packed = fs::read(path.join("log.csv.2.gz")).unwrap();
    fs::write(path.join("log.csv.2.gz"), &packed[..packed.len() / 2]).unwrap();
    assert_has(
        &expect_exit(path, "report day.csv log.csv.2.gz", 2),
        "log.csv.2.gz is damaged",
    );
}

#[test]
fn check_prints_only_what_is_wrong_now() {
    let folder = tempfile::tempdir().unwrap();
    let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
    let check = |age_secs: u64, last_values: &str, code| {
        let mut text = "time,from,to,delay_ms,loss\n".to_owned();
        for rounds_ago in (0..200).rev() {
            let values = match rounds_ago {
                0..6 => last_values,
                100..120 => "90,0%",
                _ => "20,0%",
            };
            writeln!(
                text,
                "{},web,db,{values}",
                now - age_secs - rounds_ago * 300
            )
            .unwrap();
        }
        fs::write(folder.path().join("day.csv"), text).unwrap();
        expect_exit(folder.path(), "report day.csv --check --since 2d", code)
    };

    assert_eq!(check(0, "20,0%", 0), "");
    for (age_secs, values, words) in [
        (0, "NaN,100%", "! web → db: outage"),
        (0, "20,50%", "! web → db: 50 % loss"),
        (0, "140,0%", "rose from 20.0 ms to 140 ms, since"),
        (0, "NaN,NaN", "! web → db: gap"),
        (3_600, "20,0%", "STOPPED"),
        (3 * 86_400, "20,0%", "STOPPED"),
    ] {
        let printed = check(age_secs, values, 1);
        assert_has(&printed, words);
        assert!(printed.lines().count() <= 2, "{printed}");
    }
    expect_exit(folder.path(), "report day.csv", 0);
}

/// Writes four days up to now, in which `values` gives the line of each age in minutes, if any.
fn live_recording(values: fn(u64) -> Option<&'static str>) -> TempDir {
    let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
    let mut text = "time,from,to,delay_ms,loss\n".to_owned();
    for age in (0..4 * 288).rev().map(|rounds| rounds * 5) {
        let time = now - age * 60;
        writeln!(text, "{time},web,cache,5,0%").unwrap();
        if let Some(values) = values(age) {
            writeln!(text, "{time},web,db,{values}").unwrap();
        }
    }
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("day.csv"), text).unwrap();
    folder
}

#[test]
fn short_window_does_not_silence_the_alarm() {
    let risen = live_recording(|age| Some(if age < 120 { "100,0%" } else { "10,0%" }));
    let left = live_recording(|age| (age >= 120).then_some("10,0%"));
    for (folder, words) in [(risen, "rose from 10.0 ms to 100 ms"), (left, "gap")] {
        for window in ["", " --since 1h", " --since 12m"] {
            let line = format!("report day.csv{window}");
            assert_has(
                &expect_exit(folder.path(), &format!("{line} --check"), 1),
                words,
            );
            assert_has(&expect_exit(folder.path(), &line, 0), "WRONG NOW");
        }
    }

    let ended = live_recording(|age| {
        Some(if (120..240).contains(&age) {
            "100,0%"
        } else {
            "10,0%"
        })
    });
    let printed = expect_exit(ended.path(), "report day.csv --since 28m", 0);
    assert_has(&printed, "(25 min), UTC\nNothing changed");
    assert_has(&printed, "OK: nothing is wrong now");
}

#[test]
fn verdict_names_a_rise_that_has_become_normal() {
    let folder = live_recording(|age| Some(if age < 25 * 60 { "100,0%" } else { "10,0%" }));
    for line in ["report day.csv", "report day.csv --since 1h"] {
        assert_has(
            &expect_exit(folder.path(), line, 0),
            "no alarm, but not over: web → db: one-way delay rose from 10.0 ms to 100 ms",
        );
        assert_eq!(
            expect_exit(folder.path(), &format!("{line} --check"), 0),
            ""
        );
    }
}

#[test]
fn unreadable_rotated_file_costs_one_warning() {
    let folder = live_recording(|age| Some(if age < 30 { "NaN,100%" } else { "10,0%" }));
    let path = folder.path();
    fs::write(path.join("day.csv.1"), "out of memory\n").unwrap();
    fs::write(path.join("day.csv.2.xz"), b"\xfd7zXZ\0\0\x04").unwrap();
    let check = || {
        let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .args([
                "report",
                "day.csv.1",
                "day.csv",
                "day.csv.2.xz",
                "--check",
                "--changes",
            ])
            .env("XDG_STATE_HOME", path.join("state"))
            .current_dir(path)
            .output()
            .unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(1), "{printed}");
        printed
    };

    let printed = check();
    assert_has(&printed, "began: web → db: outage");
    assert_has(&printed, "warning: 2 rotated files are skipped");
    assert_eq!(check(), "");
}

#[test]
fn healthy_month_has_no_incident() {
    let folder = recording(30, false);
    let printed = expect_exit(folder.path(), "report day.csv", 0);
    assert_has(&printed, "Nothing changed");
    assert_has(&read(&folder, "day.html"), "Nothing changed");
}

#[test]
fn page_replaces_no_other_file() {
    let folder = recording(1, false);
    let path = folder.path();
    let before = read(&folder, "day.csv");
    fs::write(path.join("day.html"), "<!DOCTYPE html>mine").unwrap();
    std::os::unix::fs::symlink("day.csv", path.join("link.html")).unwrap();
    for (line, message) in [
        ("report day.csv", "day.html already exists"),
        ("report day.csv -o link.html", "link.html already exists"),
        ("report day.csv -o day.csv", "ends in .html"),
        ("report -", "pass --output"),
    ] {
        assert_has(&expect_exit(path, line, 2), message);
    }
    assert_eq!(read(&folder, "day.html"), "<!DOCTYPE html>mine");
    assert_eq!(read(&folder, "day.csv"), before);

    let printed = expect_exit(path, "report day.csv -o www --width 85mm", 0);
    assert_has(&printed, "--width has no effect");
    expect_exit(path, "report day.csv -o www/index.html", 0);
    assert_eq!(
        read(&folder, "www/day.html"),
        read(&folder, "www/index.html")
    );
}

#[test]
fn plot_shows_loss_in_every_format() {
    let folder = tempfile::tempdir().unwrap();
    for file in ["day.svg", "day.png", "day.pdf"] {
        let [healthy, lossy] = [0, 30].map(|percent| {
            let mut text = "time,from,to,delay_ms,loss\n".to_owned();
            for day in 0..400 {
                let loss = if day == 200 { percent } else { 0 };
                writeln!(text, "{},a,b,20,{loss}%", START + day * 86_400).unwrap();
            }
            fs::write(folder.path().join("day.csv"), text).unwrap();
            expect_exit(folder.path(), &format!("matrix plot day.csv -o {file}"), 0);
            fs::read(folder.path().join(file)).unwrap()
        });
        assert!(healthy != lossy, "{file}");
    }
    let svg = read(&folder, "day.svg");
    assert_has(&svg, "class=\"loss\"");
    assert_has(&svg, ">2028-01<");
}

#[test]
fn hand_written_trace_is_plotted_as_steps() {
    let folder = tempfile::tempdir().unwrap();
    let trace = "time,from,to,delay\n0,a,b,10\n1,a,b,20\n2,a,b,500\n60,a,b,10\n";
    fs::write(folder.path().join("trace.csv"), trace).unwrap();
    expect_exit(folder.path(), "matrix plot trace.csv -o trace.svg", 0);
    let svg = read(&folder, "trace.svg");
    assert_has(&svg, ">60 s<");
    assert!(
        !svg.contains("class=\"gap\"") && !svg.contains("clipped"),
        "{svg}"
    );
}
