//! Tests of the graphs and the page, on generated samples.

use std::time::Duration;

use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Probability};
use longhaul_network::timeline::{TraceSample, TraceScan};
use roxmltree::{Document, ParsingOptions};

use super::page::MAX_GRAPHS;
use super::{PAGE_START, page, picture};
use crate::recording::{History, HistoryBuilder};

/// Returns a sample of a recording that has a round every five minutes.
fn sample(round: u64, millis: u64) -> TraceSample {
    TraceSample {
        at: Duration::from_secs(1_800_000_000 + round * 300),
        from: 0,
        to: 1,
        delay: Some(Delay::from_millis(millis)),
        min: None,
        max: None,
        loss: Some(Probability::ZERO),
        probes: Some(20),
        cause: None,
    }
}

fn history(nodes: usize, samples: impl IntoIterator<Item = TraceSample>) -> History {
    let mut builder = HistoryBuilder::default();
    for sample in samples {
        builder.add(sample);
    }
    builder.finish(TraceScan {
        names: (1..=nodes).map(NodeName::numbered).collect(),
        has_dates: true,
        is_measured: true,
        ..TraceScan::default()
    })
}

fn summary(history: &History, file: &str) -> String {
    longhaul_core::message::texts(super::summary(history, file, Some("day.html"))).join("\n")
}

/// Returns the shapes in a layer of the graphs, as path data.
fn shapes(svg: &str, class: &str) -> Vec<String> {
    let document = Document::parse(svg).expect("well-formed");
    document
        .descendants()
        .filter(|node| node.attribute("class") == Some(class))
        .filter_map(|node| node.attribute("d"))
        .flat_map(|data| data.split('M').skip(1))
        .map(str::to_owned)
        .collect()
}

#[test]
fn five_minutes_stay_visible_in_a_year() {
    let samples = (0..365 * 288).map(|round| {
        let mut sample = sample(round, 20);
        if round == 30_000 || round == 60_000 {
            sample.delay = None;
            sample.loss = (round == 30_000).then_some(Probability::ONE);
            sample.probes = None;
        }
        sample
    });
    let svg = picture(&history(2, samples), "Delay", "year");
    for class in ["outage", "gap"] {
        let shapes = shapes(&svg, class);
        assert!(
            shapes.len() == 1 && shapes[0].contains("h3v"),
            "{class}: {shapes:?}"
        );
    }
    assert!(svg.len() < 20_000, "{}", svg.len());
}

#[test]
fn missing_lines_interrupt_the_median() {
    let samples = (0..40).chain(60..100).map(|round| sample(round, 20));
    let svg = picture(&history(2, samples), "Delay", "day");
    assert_eq!(shapes(&svg, "median").len(), 2);
    assert_eq!(shapes(&svg, "gap").len(), 1);
    assert_eq!(shapes(&svg, "outage"), [""; 0]);
}

#[test]
fn changed_interval_is_stated_as_a_range() {
    let rounds = (0..120).chain((120..480).step_by(12));
    let text = summary(
        &history(2, rounds.map(|round| sample(round, 20))),
        "day.csv",
    );
    assert!(text.contains("at intervals from 5 min to 1 h"), "{text}");
}

#[test]
fn summary_folds_a_daily_pattern_and_simultaneous_incidents() {
    let samples = (0..14 * 288).flat_map(|round| {
        (0..8).map(move |pair| {
            // Round 0 is at 08:00.
            let is_evening = pair == 0 && (132..180).contains(&(round % 288));
            let is_down = pair > 2 && (500..520).contains(&round);
            let line = sample(round, if is_evening { 31 } else { 20 });
            TraceSample {
                from: 2 * pair,
                to: 2 * pair + 1,
                delay: if is_down { None } else { line.delay },
                loss: if is_down {
                    Some(Probability::ONE)
                } else {
                    line.loss
                },
                ..line
            }
        })
    });

    let history = history(16, samples);
    let text = summary(&history, "day.csv");
    assert_eq!(history.incidents.len(), 14 + 5);
    assert_eq!(text.lines().count(), 5, "{text}");
    assert!(
        text.contains("by 11.0 ms, daily at about 19:00 for 4 h (on 14 days)"),
        "{text}"
    );
    assert!(text.contains("; also 4 other places"), "{text}");
}

#[test]
fn summary_has_ten_lines_and_the_page_links_every_incident() {
    let samples = (0..2_000).map(|round| sample(round, if round % 67 < 9 { 60 } else { 20 }));
    let history = history(2, samples);
    let text = summary(&history, "day.csv");
    assert_eq!(text.lines().count(), 10, "{text}");
    assert!(text.contains("and 23 more incidents"), "{text}");

    let html = page(&history, "day.csv", "");
    assert_eq!(html.matches("href=\"#path-0-1\"").count(), 7 + 30);
    assert_eq!(html.matches(" id=\"path-0-1\"").count(), 1);
}

#[test]
fn target_is_reported_as_ping_sees_it() {
    let samples = (0..60).flat_map(|round| {
        let half = TraceSample {
            loss: Some(
                if round >= 50 { "29.29%" } else { "0%" }
                    .parse()
                    .expect("a probability"),
            ),
            ..sample(round, if (20..30).contains(&round) { 100 } else { 10 })
        };
        let reply = TraceSample {
            from: 1,
            to: 0,
            probes: Some(0),
            ..half
        };
        [half, reply]
    });

    let text = summary(&history(2, samples), "day.csv");
    assert!(text.contains("1 path,"), "{text}");
    assert!(
        text.contains("round trip rose from 20.0 ms to 200 ms"),
        "{text}"
    );
    assert!(text.contains("50 % loss of round trips, since"), "{text}");
}

#[test]
fn only_loss_that_outlasts_an_outage_by_several_rounds_is_an_incident() {
    for (end, incidents) in [(45, 1), (50, 2)] {
        let samples = (0..100).map(|round| {
            let mut sample = sample(round, 20);
            if (40..44).contains(&round) {
                sample.delay = None;
                sample.loss = Some(Probability::ONE);
            } else if (44..end).contains(&round) {
                sample.loss = Some("50%".parse().expect("a probability"));
            }
            sample
        });
        assert_eq!(history(2, samples).incidents.len(), incidents, "{end}");
    }
}

#[test]
fn spike_is_clipped_and_marked() {
    let samples = (0..30).map(|round| sample(round, if round == 9 { 3_000 } else { 20 }));
    let svg = picture(&history(2, samples), "Delay", "day");
    assert!(
        svg.contains(">20 ms<") && svg.contains("peak 3000 ms"),
        "{svg}"
    );
    assert_ne!(shapes(&svg, "clipped"), [""; 0]);
}

#[test]
fn brief_peak_does_not_flatten_another_incident() {
    let delay = |round, other| match round {
        300..304 => 1_500,
        1_440.. => other,
        _ => 20,
    };
    let graph = |other| {
        let samples = (0..2_016).map(|round| sample(round, delay(round, other)));
        picture(&history(2, samples), "Delay", "day")
    };

    let both = graph(40);
    assert!(
        both.contains(">50 ms<") && both.contains("peak 1500 ms"),
        "{both}"
    );
    assert!(!graph(20).contains("clipped"));
}

#[test]
fn single_sample_is_drawn_but_not_judged() {
    let mut history = history(2, [sample(0, 20)]);
    history.recency = crate::recording::Recency::Live;
    let text = summary(&history, "day.csv");
    assert!(text.contains("Too few samples"), "{text}");
    assert!(text.contains("OK so far: no outage or loss"), "{text}");
    assert_eq!(
        shapes(&picture(&history, "Delay", "day"), "median").len(),
        1
    );
}

#[test]
fn large_page_starts_with_the_incident_and_counts_omitted_graphs() {
    let mut samples = Vec::new();
    for round in 0..40 {
        for from in 0..12 {
            for to in (0..12).filter(|to| *to != from) {
                let is_slow = from == 11 && to == 10 && round >= 25;
                let millis = if is_slow { 60 } else { 20 };
                samples.push(TraceSample {
                    from,
                    to,
                    ..sample(round, millis)
                });
            }
        }
    }
    let history = history(12, samples);
    let html = page(&history, "<script>&.csv", "");
    let options = ParsingOptions {
        allow_dtd: true,
        ..ParsingOptions::default()
    };
    Document::parse_with_options(&html, options).expect("well-formed");
    assert!(html.starts_with(PAGE_START) && !html.contains("<script"));
    assert!(html.contains("leaves out 32 paths"));
    let graphs: Vec<&str> = html.split("class=\"graph\"").skip(1).collect();
    assert_eq!(graphs.len(), MAX_GRAPHS);
    let slow = format!(">{} → {}<", history.names[11], history.names[10]);
    assert!(graphs[0].contains(&slow), "{}", graphs[0]);
}

#[test]
fn paths_of_one_node_give_a_range_and_blame_no_node() {
    let samples = (0..60).flat_map(|round| {
        let factor = if (20..30).contains(&round) { 2 } else { 1 };
        [(1, 10), (2, 40)].map(|(to, millis)| TraceSample {
            to,
            ..sample(round, factor * millis)
        })
    });
    let text = summary(&history(3, samples), "day.csv");
    assert!(
        text.contains("n1 → n2, n3: one-way delay rose by between 10.0 ms and 40.0 ms"),
        "{text}"
    );
}

#[test]
fn changed_paths_precede_those_with_only_a_common_gap() {
    let samples = (0..20).chain(24..80).flat_map(|round| {
        [(0, 1), (0, 2), (1, 2), (2, 1)].map(|(from, to)| TraceSample {
            from,
            to,
            ..sample(round, if from > 0 && round >= 50 { 40 } else { 20 })
        })
    });
    let history = history(3, samples);
    assert_eq!(history.incidents.len(), 2);
    let order = super::rankings::graph_order(&history, MAX_GRAPHS);
    assert!(order[..2].iter().all(|path| path.from > 0));
}
