//! Tests of reading a log of `ping -D` as a series.
#![allow(clippy::unwrap_used)]

use std::fmt::Write;

use proptest::prelude::*;

use super::*;

const HEADER: &str = "PING isp (192.0.2.1) 56(84) bytes of data.\n";
const START: f64 = 1_800_000_000.0;

fn reply(at: f64, sequence: u64, time: &str) -> String {
    let sequence = sequence % 65_536;
    format!("[{at:.6}] 64 bytes from 192.0.2.1: icmp_seq={sequence} ttl=57 time={time} ms\n")
}

fn statistics(sent: u64, received: u64) -> String {
    format!(
        "\n--- isp ping statistics ---\n{sent} packets transmitted, {received} received, 1% packet loss\n"
    )
}

fn seconds(text: &str) -> Option<Duration> {
    Duration::try_from_secs_f64(text.parse().ok()?).ok()
}

/// Returns the samples of `isp`, and the number of invalid lines.
fn read(logs: &[&str]) -> (Vec<PingSample>, usize) {
    let mut reader = PingLogs::default();
    let mut invalid = 0;
    for log in logs {
        invalid += log
            .lines()
            .filter(|line| !reader.add_line(line, seconds))
            .count();
        reader.finish_log();
    }
    let mut series = reader.into_series().unwrap();
    (series.remove("isp").unwrap_or_default(), invalid)
}

fn losses(samples: &[PingSample]) -> Vec<u32> {
    samples.iter().map(|sample| sample.lost).collect()
}

#[test]
fn late_duplicate_and_invalid_replies_are_no_loss() {
    let log = [
        HEADER,
        &reply(START + 1.0, 1, "9"),
        &reply(START + 1.0, 1, "9").replace('\n', " (DUP!)\n"),
        "[1800000003.0] no answer yet for icmp_seq=2\n",
        &reply(START + 3.0, 3, "-0.2"),
        &reply(START + 3.5, 2, "1500"),
        &reply(START + 5.0, 5, "9"),
        "[1800000007.0] From 192.0.2.9 icmp_seq=4 Destination Host Unreachable\n",
        &statistics(7, 4),
        "pipe 4\n",
    ];
    let (samples, invalid) = read(&[&log.concat()]);

    assert_eq!(losses(&samples), [0, 0, 0, 1, 0, 1, 1]);
    assert_eq!(samples[1].times, Some([Rtt::from_millis(1_500); 3]));
    assert_eq!((samples[2].times, invalid), (None, 1));
}

#[test]
fn pause_and_restart_are_no_loss() {
    let mut log = HEADER.to_owned();
    for (offset, numbers) in [(0.0, 1..50), (65_536.0, 50..99), (70_000.0, 1..50)] {
        for number in numbers {
            log += &reply(
                START + offset + f64::from(number),
                number.try_into().unwrap(),
                "9",
            );
        }
    }
    assert_eq!(losses(&read(&[&log]).0), [0; 147]);
}

#[test]
fn each_run_from_cron_is_one_sample() {
    let mut log = String::new();
    for (round, answered) in (0..).zip([4_u32, 3, 0, 0, 4, 0]) {
        log += HEADER;
        for number in 1..=answered {
            let at = START + f64::from(300 * round + number - 1) + 0.01;
            log += &reply(at, number.into(), "10");
        }
        log += &statistics(4, answered.into());
    }
    let (samples, _) = read(&[&log]);

    assert_eq!(losses(&samples), [0, 1, 4, 4, 0, 4]);
    for (round, sample) in (0..).zip(samples) {
        assert!((sample.at.as_secs_f64() - START - f64::from(300 * round)).abs() < 0.1);
    }
}

#[test]
fn ping_that_counts_from_zero_has_its_true_loss() {
    let runs: [&[u32]; 5] = [&[2, 3], &[0, 1, 2, 3], &[0, 1, 2], &[1, 2, 3], &[0, 3]];
    let mut log = String::new();
    for (round, numbers) in (0..).zip(runs) {
        // The first two replies of the first run are in an older file.
        let received = if round == 0 { 4 } else { numbers.len() };
        if round > 0 {
            log += HEADER;
        }
        for &number in numbers {
            log += &reply(START + f64::from(300 * round + number), number.into(), "10");
        }
        log += &statistics(4, received as u64);
    }
    let mut reader = PingLogs::default();
    assert!(log.lines().all(|line| reader.add_line(line, seconds)));
    let samples: Vec<PingSample> = reader
        .into_series()
        .unwrap()
        .into_values()
        .flatten()
        .collect();

    assert_eq!(losses(&samples), [0, 0, 0, 1, 1, 2]);
}

#[test]
fn two_lines_cannot_exhaust_the_memory() {
    let mut reader = PingLogs::default();
    for number in 1..40 {
        reader.add_line(
            &reply(START + f64::from(number), number.try_into().unwrap(), "9"),
            seconds,
        );
    }
    reader.add_line(&reply(2.0 * START, 999, "9"), seconds);
    assert!(reader.into_series().is_err());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn every_probe_is_recovered_with_its_time(
        stretches in prop::collection::vec((40..90_u32, prop_oneof![0..4_u32, 4..99_u32, 60_000..70_000_u32]), 1..4),
        interval in prop::sample::select(vec![0.2, 1.0, 1.0015, 5.0]),
        has_whole_seconds: bool,
        reports_losses: bool,
        cut in 0.0..1.0_f64,
    ) {
        let mut lost = Vec::new();
        for (good, bad) in stretches {
            lost.extend((0..good + bad).map(|index| u32::from(index >= good)));
        }
        lost.push(0);
        // Whole seconds cannot give the interval precisely enough to count the wraps.
        let has_whole_seconds = has_whole_seconds && lost.len() < 1_000;

        let mut log = HEADER.to_owned();
        for (number, &is_lost) in (1..).zip(&lost) {
            let stamp = |after: f64| {
                let at = START + f64::from(number) * interval + after;
                if has_whole_seconds { at.floor() } else { at }
            };
            if is_lost == 0 {
                log += &reply(stamp(0.02), u64::try_from(number).unwrap(), "20");
            } else if reports_losses {
                let at = stamp(interval);
                writeln!(log, "[{at}] no answer yet for icmp_seq={}", number % 65_536).unwrap();
            }
        }
        let lines: Vec<&str> = log.split_inclusive('\n').collect();
        let kept = (0..lines.len()).take_while(|index| *index as f64 <= cut * lines.len() as f64);
        let (older, newer) = lines.split_at(kept.count().max(2));
        let (samples, invalid) = read(&[&newer.concat(), &older.concat()]);

        prop_assert_eq!(invalid, 0);
        prop_assert!(losses(&samples) == lost);
        for (number, sample) in (1..).zip(samples) {
            let error = sample.at.as_secs_f64() - START - f64::from(number) * interval;
            prop_assert!(error.abs() < 4.0, "probe {number} is off by {error} s");
        }
    }
}
