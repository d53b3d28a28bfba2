//! Tests of `longhaul report` on the logs of other programs, on damaged ones, and from cron.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::UNIX_EPOCH;

use serde_json::{Value, json};

use crate::campaigns::assert_has;
use crate::program::{expect_exit, longhaul};

/// 2027-01-01 00:00 UTC.
const START: u64 = 1_798_761_600;

/// Returns the lines of a path whose round trip triples for 40 of 200 samples.
fn lines(line: impl Fn(u64, u64) -> String) -> Vec<String> {
    let time = |round| if (100..140).contains(&round) { 60 } else { 20 };
    (0..200)
        .map(|round| line(round, time(round)) + "\n")
        .collect()
}

fn ping_lines() -> Vec<String> {
    lines(|round, time| {
        let at = START + round;
        let number = round + 1;
        format!("[{at}.0{time}] 64 bytes from 192.0.2.1: icmp_seq={number} ttl=57 time={time} ms")
    })
}

/// Returns the header and the lines of each kind of log.
fn logs() -> [(&'static str, Vec<String>); 4] {
    let at = |round| START + round;
    [
        (
            "time,rtt\n",
            lines(|round, time| format!("{},{time}", at(round))),
        ),
        (
            "time,from,to,rtt\n",
            lines(|round, time| format!("{},here,isp,{time}", at(round))),
        ),
        (
            "time,from,to,delay_ms,loss,min_ms,max_ms,probes\n",
            lines(|round, time| {
                let values = format!("{},0%,1,99", time / 2);
                format!(
                    "{0},here,isp,{values},10\n{0},isp,here,{values},0",
                    at(round)
                )
            }),
        ),
        ("PING isp (192.0.2.1) 56(84) bytes of data.\n", ping_lines()),
    ]
}

/// Returns the incidents, and the warnings.
fn report(folder: &Path, arguments: &str) -> (Vec<Value>, String) {
    let line = format!("report {arguments} --json");
    let output = longhaul(folder, &line.split(' ').collect::<Vec<_>>());
    let warnings = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{line}: {warnings}");

    let mut document: Value = serde_json::from_slice(&output.stdout).unwrap();
    let incidents = serde_json::from_value(document["incidents"].take()).unwrap();
    (incidents, warnings)
}

#[track_caller]
fn assert_rise(incidents: &[Value]) {
    let rise = incidents.iter().find(|own| own["kind"] == "delay").unwrap();
    assert_eq!(
        json!([
            rise["basis"],
            rise["before_ms"],
            rise["during_ms"],
            rise["start"]
        ]),
        json!(["round_trip", 20.0, 60.0, "2027-01-01T00:01:40Z"])
    );
}

fn gzip(file: &Path) {
    assert!(
        Command::new("gzip")
            .arg("-f")
            .arg(file)
            .status()
            .unwrap()
            .success()
    );
}

#[test]
fn round_trips_stay_round_trips_in_every_kind_of_log() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    for (header, lines) in logs() {
        fs::write(path.join("all.log"), header.to_owned() + &lines.concat()).unwrap();
        let (incidents, warnings) = report(path, "all.log");
        assert_rise(&incidents);
        assert_eq!((incidents.len(), warnings.as_str()), (1, ""), "{header}");
        assert_eq!(
            report(path, "all.log --path here,isp").0[0]["paths"],
            json!([{"from": "here", "to": "isp"}])
        );

        // `ping` does not repeat its header after a rotation.
        let repeated = if header.starts_with("PING") {
            ""
        } else {
            header
        };
        let (older, newer) = lines.split_at(120);
        fs::write(path.join("a.log"), repeated.to_owned() + &newer.concat()).unwrap();
        fs::write(path.join("a.log.1"), "").unwrap();
        fs::write(path.join("a.log.2"), header.to_owned() + &older.concat()).unwrap();
        gzip(&path.join("a.log.1"));
        gzip(&path.join("a.log.2"));
        expect_exit(path, "report a.log.2.gz", 0);
        assert_eq!(
            report(path, "a.log a.log.1.gz a.log.2.gz a.log.html").0,
            incidents
        );
    }
}

#[test]
fn times_without_a_zone_are_local() {
    let folder = tempfile::tempdir().unwrap();
    let local = |round| format!("2027-01-01 01:{:02}:{:02}", round / 60, round % 60);
    let table = lines(|round, time| format!("{},{time}", local(round)));
    // BusyBox counts from 0, and a script has added the times.
    let pings = lines(|round, time| {
        let at = local(round);
        format!("[{at}.0{time}] 64 bytes from 192.0.2.1: seq={round} ttl=57 time={time} ms")
    });

    for log in ["time,rtt\n".to_owned() + &table.concat(), pings.concat()] {
        fs::write(folder.path().join("a.log"), log).unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .args(["report", "a.log", "--json"])
            .env("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
            .current_dir(folder.path())
            .output()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stderr), "");
        let document: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_rise(document["incidents"].as_array().unwrap());
    }
}

#[test]
fn loss_of_round_trips_keeps_its_value() {
    let folder = tempfile::tempdir().unwrap();
    let lines = lines(|round, time| format!("{},20,{}%", START + round * 300, time - 20));
    fs::write(
        folder.path().join("a.csv"),
        "time,rtt,loss\n".to_owned() + &lines.concat(),
    )
    .unwrap();

    assert_eq!(report(folder.path(), "a.csv").0[0]["loss"], 0.4);
}

#[test]
fn missing_replies_of_ping_are_an_outage() {
    let folder = tempfile::tempdir().unwrap();
    let mut lines = ping_lines();
    lines.drain(30..45);
    fs::write(folder.path().join("ping.log"), lines.concat()).unwrap();

    let (incidents, _) = report(folder.path(), "ping.log");
    let outage = incidents
        .iter()
        .find(|own| own["kind"] == "outage")
        .unwrap();
    assert_eq!(
        json!([outage["start"], outage["end"], incidents.len()]),
        json!(["2027-01-01T00:00:30Z", "2027-01-01T00:00:45Z", 2])
    );

    fs::write(folder.path().join("ping.log"), &lines[0][17..]).unwrap();
    assert_has(&expect_exit(folder.path(), "report ping.log", 2), "ping -D");
}

#[test]
fn one_bad_line_is_skipped_with_a_warning() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.log");
    for (header, lines) in logs() {
        let line = lines[50].lines().next().unwrap();
        let negative = line
            .replace("=20", "=-2")
            .replace(",20", ",-2")
            .replace(",10,", ",-2,");
        for bad in [
            "out of memory".to_owned(),
            "\0".repeat(9_000),
            line[..7].to_owned() + "x" + &line[7..],
            negative,
        ] {
            let (before, after) = lines.split_at(50);
            fs::write(
                &file,
                format!("{header}{}{bad}\n{}", before.concat(), after[1..].concat()),
            )
            .unwrap();

            let (incidents, warnings) = report(folder.path(), "a.log");
            assert_rise(&incidents);
            assert_has(&warnings, "warning: 1 invalid line is skipped: a.log:");
        }
    }
}

#[test]
fn many_bad_lines_are_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let lines = lines(|round, time| format!("{},{}", START + round, 40 - i128::from(time)));
    fs::write(
        folder.path().join("a.csv"),
        "time,rtt\n".to_owned() + &lines.concat(),
    )
    .unwrap();

    assert_has(&expect_exit(folder.path(), "report a.csv", 2), "a.csv:102");
}

#[test]
fn file_that_unpacks_beyond_the_limit_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let part = folder.path().join("part");
    let line = "1798761600,here,isp,10,0%\n";
    fs::write(
        &part,
        "time,from,to,delay_ms,loss\n".to_owned() + &line.repeat(700_000),
    )
    .unwrap();
    gzip(&part);
    let packed = fs::read(folder.path().join("part.gz")).unwrap();
    fs::write(folder.path().join("day.csv.gz"), packed.repeat(120)).unwrap();

    assert_has(
        &expect_exit(folder.path(), "report day.csv.gz", 2),
        "more than 2048 MiB",
    );
}

#[test]
fn check_prints_each_change_once_and_keeps_its_exit_code() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let start = UNIX_EPOCH.elapsed().unwrap().as_secs() - 3_000;
    let mut text = "time,from,to,delay_ms,loss\n".to_owned();
    let mut rounds = 0;
    let mut check = |values: &[&str], code| {
        for value in values {
            writeln!(text, "{},web,db,{value}", start + rounds * 100).unwrap();
            rounds += 1;
        }
        fs::write(path.join("day.csv"), &text).unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .args(["report", "day.csv", "--check", "--changes"])
            .env("XDG_STATE_HOME", path.join("state"))
            .current_dir(path)
            .output()
            .unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{printed}");
        printed
    };
    let [good, lost] = ["20,0%", "NaN,100%"];

    assert_has(&check(&[good; 20], 1), "STOPPED");
    assert_eq!(check(&[], 1), "");
    assert_has(&check(&[good; 10], 0), "ended: nothing was recorded");
    assert_has(&check(&[lost], 1), "began: web → db: outage");
    assert_eq!(check(&[lost], 1), "");
    assert_has(&check(&[good], 0), "ended: web → db: outage");
    assert_has(
        &check(&[lost, good], 0),
        "began and ended: web → db: outage",
    );
    assert_has(&check(&["fast,0%", good], 0), "invalid line");
    assert_eq!(check(&[good], 0), "");

    for state in fs::read_dir(path.join("state/longhaul")).unwrap() {
        fs::write(state.unwrap().path(), "{").unwrap();
    }
    assert_eq!(check(&[], 0).matches("began and ended").count(), 2);
    assert_eq!(check(&[], 0), "");
}
