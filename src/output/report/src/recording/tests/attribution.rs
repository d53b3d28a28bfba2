//! Tests of the place, size and time of incidents that coincide, are brief, or are cut by a window.

use std::ops::Range;
use std::time::Duration;

use longhaul_network::timeline::TraceScan;

use super::{INTERVAL_SECS, Line, Scenario, WEEK, named};
use crate::recording::finding::Finding;
use crate::recording::sample::to_probability;
use crate::recording::{HistoryBuilder, IncidentKind};

const CALM: Scenario = Scenario {
    rounds: 400,
    deviation: 0.002,
    cycle: 0.0,
    ..WEEK
};

/// Slows the paths that include all `nodes`.
fn slow(line: &mut Line, nodes: &[usize], rounds: Range<u64>, millis: f64) {
    if rounds.contains(&line.round) && nodes.iter().all(|node| line.path.contains(node)) {
        line.extra_delay += millis;
    }
}

#[test]
fn a_node_does_not_hide_a_far_worse_pair() {
    let history = CALM.history(|line| {
        slow(line, &[2], 50..80, 5.0);
        slow(line, &[0, 2], 50..80, 200.0);
        if (200..230).contains(&line.round) && line.path.contains(&2) {
            line.loss = if line.path.contains(&0) { 0.7 } else { 0.15 };
        }
    });
    assert_eq!(
        named(&history),
        [
            "Delay Node(2) 50..80",
            "Delay Pair(0, 2) 50..80",
            "Loss Node(2) 200..230",
            "Loss Pair(0, 2) 200..230"
        ]
    );
}

#[test]
fn few_normal_samples_on_each_side_are_enough() {
    for margin in 4..8 {
        let end = margin + 24;
        let history = Scenario {
            rounds: end + margin,
            ..CALM
        }
        .history(|line| slow(line, &[3], margin..end, 40.0));
        assert_eq!(named(&history), [format!("Delay Node(3) {margin}..{end}")]);
    }
}

#[test]
fn missing_lines_at_the_edges_of_a_window_are_gaps() {
    let [complete, cut] = [0..400, 10..380].map(|rounds| {
        let mut builder = HistoryBuilder::default();
        CALM.generate(
            |line| line.is_missing = !rounds.contains(&line.round),
            |sample| builder.add(sample),
        );
        builder.finish(TraceScan {
            covered: Some(Duration::ZERO..Duration::from_secs(400 * INTERVAL_SECS)),
            ..CALM.scan()
        })
    });
    assert_eq!(complete.incidents, []);
    assert_eq!(named(&cut), ["Gap Network 0..10", "Gap Network 380..400"]);
}

#[test]
fn simultaneous_nodes_keep_their_own_sizes() {
    let history = CALM.history(|line| {
        slow(line, &[2], 50..80, 40.0);
        slow(line, &[3], 50..80, 20.0);
    });
    assert_eq!(history.incidents.len(), 2);
    for (incident, size) in history.incidents.iter().zip([40.0, 20.0]) {
        assert!((Finding::new(incident.kind, incident.period).shift() - size).abs() < 1.0);
        assert_eq!(incident.shift_range, None);
    }
}

#[test]
fn one_sample_of_heavy_loss_counts_without_the_number_of_probes() {
    let mut samples = Scenario {
        states_probes: false,
        ..CALM
    }
    .samples(|line| line.loss = 1e-9);
    samples[600].loss = Some(to_probability(0.3));
    assert_eq!(
        named(&CALM.analyse(&samples)),
        ["Loss Path { from: 0, to: 1 } 50..51"]
    );
}

#[test]
fn a_change_is_not_stretched_over_a_gap() {
    let history = CALM.history(|line| {
        slow(line, &[2], 50..90, 40.0);
        line.is_missing = (80..200).contains(&line.round);
    });
    assert_eq!(
        named(&history),
        ["Delay Node(2) 50..80", "Gap Network 80..200"]
    );
}

#[test]
fn steady_loss_is_the_mean() {
    let mut samples =
        Scenario { rounds: 4, ..CALM }.samples(|line| line.is_missing = line.path != [0, 1]);
    for (sample, loss) in samples.iter_mut().zip([0.25, 0.2, 0.4, 0.25]) {
        sample.loss = Some(to_probability(loss));
    }
    let loss = to_probability(0.275);
    assert_eq!(
        CALM.analyse(&samples).incidents[0].kind,
        IncidentKind::Loss { loss }
    );
}

#[test]
fn a_large_rise_within_a_small_one_keeps_its_time() {
    let history = CALM.history(|line| {
        slow(line, &[2], 50..114, 5.0);
        slow(line, &[2], 66..114, 60.0);
    });
    assert_eq!(
        named(&history),
        ["Delay Node(2) 50..114", "Delay Node(2) 66..114"]
    );
}

/// Names the incidents in a window of a recording that lacks some rounds.
fn named_in_window(rounds: Range<u64>, is_missing: fn(u64) -> bool) -> Vec<String> {
    let [start, end] =
        [rounds.start, rounds.end].map(|round| Duration::from_secs(round * INTERVAL_SECS));
    let scenario = Scenario { nodes: 2, ..CALM };
    let mut scan = scenario.scan();
    scan.covered = Some(start..end);
    let mut builder = HistoryBuilder::default();
    for sample in scenario.samples(|line| line.is_missing = is_missing(line.round)) {
        if (start..end).contains(&sample.at) {
            builder.add(sample);
        } else {
            let path = (sample.from, sample.to);
            scan.times_outside.entry(path).or_default().push(sample.at);
        }
    }
    named(&builder.finish(scan))
}

#[test]
fn lines_outside_a_window_tell_a_new_interval_from_a_gap() {
    for margin in 0..16 {
        for window in [50..100 + margin, 200 - margin..250] {
            let lines = named_in_window(window, |round| {
                (100..200).contains(&round) && round % 4 != 0
            });
            assert!(lines.is_empty(), "{margin}: {lines:?}");
        }
    }
    for (window, gap) in [
        (50..104, 100..104),
        (50..107, 100..106),
        (102..150, 102..106),
    ] {
        assert_eq!(
            named_in_window(window, |round| (100..106).contains(&round)),
            [format!("Gap Pair(0, 1) {gap:?}")]
        );
    }
}
