//! Tests of recordings, selections and medians.
#![allow(clippy::unwrap_used)]

use std::time::{Duration, UNIX_EPOCH};

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::{TimeBound, TraceInput, TraceOptions, TraceSample, TraceScan};
use longhaul_core::units::{Delay, write_moment};

const SHORT: &str = "time,from,to,delay_ms,loss\n";
const FULL: &str = "time,from,to,delay_ms,loss,min_ms,max_ms,probes\n";
const COMMENT: &str =
    "# source: longhaul; medians, which are halves of round trips unless the hosts share a clock\n";

/// More than a year, with a retired node, a gap and a line out of order.
const YEARS: &str = "time,from,to,delay_ms,loss
2024-01-01T00:00:00Z,old,a,90.000,0%
2026-11-17T13:58:00Z,a,b,NaN,NaN
2026-11-17T13:50:00Z,a,b,4.000,0%
2026-11-17T13:55:00Z,a,b,5.000,1%
2026-11-17T13:55:00Z,b,a,6.000,0%
2026-11-17T14:00:00Z,b,a,7.000,0%
2026-11-17T14:05:00Z,a,b,50.000,0%
2026-11-17T15:00:00Z,a,b,8.000,0%
";

/// Parses words such as `since=2h`, at 16:00 on the last day of [`YEARS`].
fn options(words: &str) -> TraceOptions<'static> {
    let mut options = TraceOptions {
        file: "t.csv",
        ..TraceOptions::default()
    };
    options.selection.now = humantime::parse_rfc3339("2026-11-17T16:00:00Z")
        .unwrap()
        .duration_since(UNIX_EPOCH)
        .unwrap();
    for word in words.split_whitespace() {
        match word.split_once('=').unwrap() {
            ("since", time) => options.selection.since = Some(time.parse().unwrap()),
            ("until", time) => options.selection.until = Some(time.parse().unwrap()),
            (_, path) => options.selection.paths.push(path.parse().unwrap()),
        }
    }
    options
}

fn scan(input: TraceInput<'_>, words: &str) -> Result<(Vec<TraceSample>, TraceScan), String> {
    let mut samples = Vec::new();
    let scanned = input.scan(&options(words), &mut |sample| samples.push(sample));
    Ok((samples, scanned.map_err(|error| error.to_string())?.0))
}

fn replayed(text: &str, words: &str) -> Vec<String> {
    let trace = TraceInput::from_text(text).parse(&options(words)).unwrap();
    let entries = trace.entries().into_iter();
    entries
        .map(|entry| format!("{} {} {}", write_moment(entry.at), entry.from, entry.does))
        .collect()
}

/// Generates the cells of a full line, of which one may be unusual or wrong.
fn cells() -> impl Strategy<Value = Vec<&'static str>> {
    const ODD: &[&str] = &[
        "", " 5", "5ms", "1e1", "-1", "nan", "0", "A", "b", "101%", "70000", ".", "1,", "1,2",
    ];
    const TIMES: &[&str] = &[
        "2026-11-17T14:00:00.250Z",
        "2026-11-17 15:01+01:00",
        "1794924000",
        "1794924000.125",
    ];
    const DELAYS: &[&str] = &["25.125", "0.004", "7", "1250.500", "NaN"];
    let usual = vec![
        select(TIMES),
        select(vec!["a", "10.0.0.1"]),
        select(vec!["b", "São Paulo"]),
        select(DELAYS),
        select(vec!["0%", "33.33%", "100%", "NaN"]),
        select(DELAYS),
        select(DELAYS),
        select(vec!["0", "20"]),
    ];
    (usual, 1..40_usize, select(ODD)).prop_map(|(mut cells, index, odd)| {
        if let Some(cell) = cells.get_mut(index) {
            *cell = odd;
        }
        cells
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(64) })]

    #[test]
    fn recording_agrees_with_the_table_parser(
        lines in prop::collection::vec(cells(), 1..16),
        (header, width) in select(vec![(SHORT, 5_usize), (FULL, 8)]),
        comment in select(vec!["", COMMENT]),
        end in select(vec!["\n", "\r\n", "\n\n"]),
    ) {
        let rows: Vec<String> = lines.iter().map(|cells| cells[..width].join(",")).collect();
        let text = format!("{comment}{header}{}\n", rows.join("\n")).replace('\n', end);
        let is_recording = matches!(TraceInput::from_text(&text), TraceInput::Recording(_));
        prop_assert!(is_recording);
        let [fast, general] = [TraceInput::from_text(&text), TraceInput::Table(&text)]
            .map(|input| input.parse(&options("")).map_err(|error| error.to_string()));
        if rows.iter().any(|row| row.split(',').count() > width && !row.ends_with(',')) {
            // The table parser widens the whole table, so it may object to an earlier line.
            prop_assert!(fast.is_err() && general.is_err());
        } else {
            prop_assert_eq!(fast, general);
            prop_assert_eq!(scan(TraceInput::from_text(&text), ""), scan(TraceInput::Table(&text), ""));
        }
    }
}

#[test]
fn lines_that_affect_others_need_the_table_parser() {
    for line in [
        "# kind: rtt",
        "# start: 5",
        "Latency in us",
        "1,a,b,\"2,5\",0%",
    ] {
        let text = format!("{SHORT}0,a,b,1.250,0%\n{line}\n");
        assert!(
            matches!(TraceInput::from_text(&text), TraceInput::Table(_)),
            "{line}"
        );
    }
}

#[test]
fn concatenated_files_and_a_torn_line_are_read() {
    let line = "2026-11-17T15:05:00Z,a,b,25.000,0%,24.000,26.000,20";
    for cut in [3, 27, line.len() - 2] {
        let text = format!("{YEARS}{COMMENT}{FULL}{line}\n{}", &line[..cut]);
        let (samples, scanned) = scan(TraceInput::from_text(&text), "").unwrap();
        assert_eq!(samples.len(), 9);
        assert_eq!(samples[8].max, Some(Delay::from_millis(26)));
        assert_eq!(samples[8].probes, Some(20));
        assert!(
            scanned.notes.concat().starts_with("line 13 is incomplete"),
            "{scanned:?}"
        );
    }
    let by_hand = format!("{SHORT}0,a,b,5,0%\n1,a,b,9");
    assert_eq!(replayed(&by_hand, ""), ["0s a 5ms", "1s a 9ms"]);
}

#[test]
fn window_starts_with_the_values_in_force() {
    for words in [
        "since=2026-11-17T14:00 until=2026-11-17T15:00Z",
        "since=2026-11-17T15:00+01:00 until=1h",
        "since=2h until=1h path=b+a",
    ] {
        assert_eq!(
            replayed(YEARS, words),
            ["0s a 5ms loss 1%", "0s b 7ms", "5m a 50ms"],
            "{words}"
        );
    }
    assert_eq!(replayed(YEARS, "path=b,a"), ["0s b 6ms", "5m b 7ms"]);
    let undated = "time,from,to,delay\n0,a,b,5\n10,a,b,6\n20,a,b,7\n";
    assert_eq!(
        replayed(undated, "since=4s until=20s"),
        ["0s a 5ms", "6s a 6ms"]
    );
}

#[test]
fn wrong_selections_are_explained() {
    for (words, expected) in [
        ("path=odl", "did you mean `old`?"),
        ("path=a,old", "no line of the trace is for `a,old`"),
        ("since=1h until=2h", "(2026-11-17T15:00:00Z) is not before"),
        (
            "since=1m",
            "runs from 2024-01-01T00:00:00Z to 2026-11-17T15:00:00Z",
        ),
    ] {
        let error = scan(TraceInput::from_text(YEARS), words).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn medians_never_invent_a_delay() {
    let error = TraceInput::from_text(YEARS)
        .medians(&options(""))
        .unwrap_err();
    assert!(
        error.to_string().contains("between `old` and `b`"),
        "{error}"
    );
    for words in ["since=1d", "path=a,b"] {
        let medians = TraceInput::from_text(YEARS)
            .medians(&options(words))
            .unwrap()
            .unwrap();
        assert!(
            medians.list.ends_with("_ms\na,b,6.5\nb,a,6.5\n"),
            "{medians:?}"
        );
    }
}

#[test]
fn covered_time_is_the_window_within_the_file() {
    let text = format!("{SHORT}10,a,c,5,0%\n20,a,b,5,0%\n30,a,c,5,0%\n");
    for (words, expected) in [
        ("path=b", None),
        ("since=15s path=b", Some(15..30)),
        ("since=1s until=25s", Some(10..25)),
        ("until=1h", Some(10..30)),
    ] {
        let (_, scanned) = scan(TraceInput::from_text(&text), words).unwrap();
        let seconds = scanned
            .covered
            .map(|part| part.start.as_secs()..part.end.as_secs());
        assert_eq!(seconds, expected, "{words}");
    }
}

#[test]
fn the_nearest_times_outside_the_window_are_kept() {
    let lines: Vec<String> = (0..40)
        .map(|line| format!("{},a,b,5,0%\n", line * 7 % 40))
        .collect();
    let text = format!("{SHORT}0,old,b,5,0%\n{}", lines.concat());
    let (_, scanned) = scan(TraceInput::from_text(&text), "since=15s until=25s").unwrap();
    let expected: Vec<Duration> = (7..15)
        .rev()
        .chain(25..33)
        .map(Duration::from_secs)
        .collect();
    // The earlier value of `old` still holds in the window.
    assert_eq!(scanned.times_outside[&(2, 1)], [Duration::ZERO]);
    assert_eq!(scanned.times_outside[&(0, 1)], expected);
}

#[test]
fn filters_take_names_that_contain_separators() {
    let text = format!("{SHORT}0,a+b,c,5,0%\n0,c,d,6,0%\n0,d,c+d,7,0%\n");
    for words in ["path=a+b", "path=a+b,c", "path=a+b+c", "path=c+a+b"] {
        assert_eq!(replayed(&text, words), ["0s a+b 5ms"], "{words}");
    }
    let error = scan(TraceInput::from_text(&text), "path=c+d").unwrap_err();
    assert!(error.contains("in several ways"), "{error}");
}

#[test]
fn only_selected_gaps_are_noted() {
    for (words, is_noted) in [("since=3h", true), ("since=2h", false), ("path=b,a", false)] {
        for input in [TraceInput::from_text(YEARS), TraceInput::Table(YEARS)] {
            let notes = input.parse(&options(words)).unwrap().notes().concat();
            assert_eq!(
                notes.contains("missing samples"),
                is_noted,
                "{words}: {notes}"
            );
        }
    }
}

#[test]
fn recording_from_a_spreadsheet_gets_the_error_of_a_trace() {
    let text = "time;from;to;delay_ms;loss\n2026-11-01 00:00;a;b;17,146;0%\n";
    let error = TraceInput::from_text(text)
        .medians(&options(""))
        .unwrap_err();
    assert!(error.to_string().contains("# decimal: comma"), "{error}");
}

#[test]
fn long_duration_is_not_a_unix_time() {
    let count = |words| scan(TraceInput::from_text(YEARS), words).unwrap().0.len();
    for words in ["since=12000d", "since=20800d", "since=30000dago"] {
        assert_eq!(count(words), 8, "{words}");
    }
    assert_eq!(count("since=1794924000s"), 3);
}

#[test]
fn compact_dates_are_not_read_as_seconds() {
    for text in ["20261117", "202611171400", "20261117140000"] {
        let error = text.parse::<TimeBound>().unwrap_err().to_string();
        assert!(error.contains("write a date such as"), "{error}");
    }

    let text = format!("{SHORT}20261117140000,a,b,4.000,0%\n");
    for input in [TraceInput::from_text(&text), TraceInput::Table(&text)] {
        let error = scan(input, "").unwrap_err();
        assert!(error.contains("`20261117140000` is not a time"), "{error}");
    }
}

#[test]
fn dates_without_a_zone_are_in_that_of_the_selection() {
    let mut options = options("");
    options.selection.zone = Some(jiff::tz::TimeZone::fixed(jiff::tz::offset(2)));
    for time in [
        "2026-11-17 00:00:00",
        "2026-11-17T00:00",
        "2026-11-17",
        "2026-11-16T22:00:00Z",
        "2026-11-16 22:00 UTC",
        "2026-11-16 22:00-00:00",
        "1794866400.000",
    ] {
        let text = format!("{SHORT}{time},a,b,4.000,0%\n");
        for input in [TraceInput::from_text(&text), TraceInput::Table(&text)] {
            let mut times = Vec::new();
            let scanned = input.scan(&options, &mut |sample| times.push(sample.at.as_secs()));
            assert_eq!(times, [1_794_866_400], "{time}: {scanned:?}");
        }
    }
}
