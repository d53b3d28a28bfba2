//! Tests with generated recordings: planted incidents are named, and healthy ones name nothing.

mod alarm_loop;
mod attribution;
mod levels;
mod present;
mod recount;

use std::collections::BTreeMap;
use std::f64::consts::TAU;
use std::time::Duration;

use longhaul_core::random::{ChaCha8Rng, RandomStreams, below, unit_interval};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Probability;
use longhaul_network::timeline::{TraceSample, TraceScan};

use super::sample::{to_delay, to_probability};
use super::{History, HistoryBuilder};

/// Rounds in a day.
const DAY: u64 = 288;
const INTERVAL_SECS: u64 = 300;

#[derive(Debug, Clone, Copy)]
enum Noise {
    Gaussian,
    HeavyTailed,
    Spikes,
    Correlated,
}

#[derive(Debug, Clone, Copy)]
struct Scenario {
    seed: u64,
    nodes: usize,
    rounds: u64,
    noise: Noise,
    deviation: f64,
    cycle: f64,
    /// Delay between neighbouring nodes.
    distance: f64,
    probes: u32,
    states_probes: bool,
}

const WEEK: Scenario = Scenario {
    seed: 1,
    nodes: 4,
    rounds: 7 * DAY,
    noise: Noise::Gaussian,
    deviation: 0.01,
    cycle: 0.05,
    distance: 20.0,
    probes: 20,
    states_probes: true,
};

/// The state of a path in one round, for a test to change.
struct Line {
    round: u64,
    path: [usize; 2],
    extra_delay: f64,
    factor: f64,
    loss: f64,
    is_gap: bool,
    is_missing: bool,
}

fn normal(random: &mut ChaCha8Rng) -> f64 {
    (-2.0 * (1.0 - unit_interval(random)).ln()).sqrt() * (TAU * unit_interval(random)).cos()
}

impl Scenario {
    fn noise(&self, previous: f64, random: &mut ChaCha8Rng) -> f64 {
        match self.noise {
            Noise::HeavyTailed => (1.0 - unit_interval(random)).powf(-0.66),
            Noise::Spikes if unit_interval(random) < 0.02 => 300.0 * unit_interval(random),
            Noise::Gaussian | Noise::Spikes => normal(random),
            Noise::Correlated => 0.9 * previous + 0.44 * normal(random),
        }
    }

    /// Draws the number of lost probes by skipping from one to the next.
    fn lost(&self, loss: f64, random: &mut ChaCha8Rng) -> u32 {
        let mut position = 0.0;
        for lost in 0..self.probes {
            position += (unit_interval(random).ln() / (1.0 - loss).ln()).floor() + 1.0;
            if position > f64::from(self.probes) {
                return lost;
            }
        }
        self.probes
    }

    fn generate(&self, plant: impl Fn(&mut Line), mut each: impl FnMut(TraceSample)) {
        let mut random = RandomStreams::new(self.seed).stream("recording", 0);
        let mut noise = vec![0.0; self.nodes * self.nodes];
        for round in 0..self.rounds {
            let cycle = self.cycle * (TAU * round as f64 / DAY as f64 + self.seed as f64).sin();
            for (index, noise) in noise.iter_mut().enumerate() {
                let from = index / self.nodes;
                let to = index % self.nodes;
                let mut line = Line {
                    round,
                    path: [from, to],
                    extra_delay: 0.0,
                    factor: 1.0,
                    loss: 0.001,
                    is_gap: false,
                    is_missing: false,
                };
                plant(&mut line);
                if from == to || line.is_missing {
                    continue;
                }
                *noise = self.noise(*noise, &mut random);
                let base = self.distance * from.abs_diff(to) as f64;
                let delay = base * (1.0 + cycle + self.deviation * *noise) + line.extra_delay;
                let lost = self.lost(line.loss, &mut random);
                each(TraceSample {
                    at: Duration::from_secs(round * INTERVAL_SECS + below(&mut random, 20) as u64),
                    from,
                    to,
                    delay: (!line.is_gap && lost < self.probes)
                        .then(|| to_delay(delay * line.factor)),
                    min: None,
                    max: None,
                    loss: (!line.is_gap)
                        .then(|| to_probability(f64::from(lost) / f64::from(self.probes))),
                    probes: self.states_probes.then_some(self.probes),
                    cause: None,
                });
            }
        }
    }

    fn samples(&self, plant: impl Fn(&mut Line)) -> Vec<TraceSample> {
        let mut samples = Vec::new();
        self.generate(plant, |sample| samples.push(sample));
        samples
    }

    fn scan(&self) -> TraceScan {
        TraceScan {
            names: (1..=self.nodes).map(NodeName::numbered).collect(),
            has_dates: true,
            is_measured: true,
            covered: None,
            since: None,
            times_outside: BTreeMap::new(),
            now: None,
            notes: Vec::new(),
        }
    }

    fn analyse(&self, samples: &[TraceSample]) -> History {
        let mut builder = HistoryBuilder::default();
        for &sample in samples {
            builder.add(sample);
        }
        builder.finish(self.scan())
    }

    fn history(&self, plant: impl Fn(&mut Line)) -> History {
        self.analyse(&self.samples(plant))
    }
}

/// Lists kind, subject and rounds of each incident, in alphabetical order.
fn named(history: &History) -> Vec<String> {
    let mut lines = Vec::new();
    for incident in &history.incidents {
        let kind: String = format!("{:?}", incident.kind)
            .chars()
            .take_while(char::is_ascii_alphabetic)
            .collect();
        let [start, end] = [incident.period.start, incident.period.end]
            .map(|time| (time.as_secs() + INTERVAL_SECS / 2) / INTERVAL_SECS);
        lines.push(format!("{kind} {:?} {start}..{end}", incident.subject));
    }
    lines.sort();
    lines
}

fn four_incidents(line: &mut Line) {
    if line.round >= 1000 && matches!(line.path, [0, 1] | [1, 0]) {
        line.extra_delay += 4.0;
    }
    if (440..452).contains(&line.round) && matches!(line.path, [1, 2] | [2, 1]) {
        line.loss = 0.3;
    }
    if (1400..1436).contains(&line.round) && line.path.contains(&3) {
        line.extra_delay += 10.0;
    }
    line.is_gap = (700..730).contains(&line.round);
    line.is_missing = (730..772).contains(&line.round);
}

const FOUR_INCIDENTS: [&str; 4] = [
    "Delay Node(3) 1400..1436",
    "Delay Pair(0, 1) 1000..2015",
    "Gap Network 700..772",
    "Loss Pair(1, 2) 440..452",
];

#[test]
fn planted_incidents_are_named_in_any_order_of_lines() {
    let mut samples = WEEK.samples(four_incidents);
    let history = WEEK.analyse(&samples);
    assert_eq!(named(&history), FOUR_INCIDENTS);

    samples.extend_from_within(..5_000);
    samples.sort_by_key(|sample| sample.delay);
    assert_eq!(WEEK.analyse(&samples), history);
}

fn healthy(seed: u64) -> Scenario {
    let mut random = RandomStreams::new(seed).stream("scenario", 0);
    Scenario {
        seed,
        noise: [
            Noise::Gaussian,
            Noise::HeavyTailed,
            Noise::Spikes,
            Noise::Correlated,
        ][below(&mut random, 4)],
        deviation: [0.001, 0.01, 0.02, 0.05][below(&mut random, 4)],
        cycle: [0.0, 0.05, 0.1][below(&mut random, 3)],
        distance: [0.1, 5.0, 50.0][below(&mut random, 3)],
        probes: [5, 20, 100][below(&mut random, 3)],
        states_probes: seed.is_multiple_of(2),
        nodes: 2,
        rounds: 30 * DAY,
    }
}

#[test]
fn healthy_months_name_nothing() {
    for scenario in (0..32).map(healthy) {
        let history = scenario.history(|_| ());
        assert_eq!(history.incidents, [], "{scenario:?}");
    }
}

#[test]
fn one_sample_of_outage_or_gap_stays_visible_in_a_year() {
    let year = Scenario {
        nodes: 2,
        rounds: 365 * DAY,
        ..WEEK
    };
    let samples = year.samples(|line| {
        line.is_missing = line.round == 70_000;
        if line.round == 500 {
            line.loss = 1.0;
        }
    });
    let history = year.analyse(&samples);
    assert_eq!(
        named(&history),
        ["Gap Pair(0, 1) 70000..70001", "Outage Pair(0, 1) 500..501"]
    );
    let buckets = &history.paths[0].buckets;
    assert!((500..=1000).contains(&buckets.len()));
    assert!(
        buckets
            .iter()
            .any(|bucket| bucket.worst_loss == Probability::ONE)
    );
}

#[test]
fn each_night_of_congestion_is_an_incident() {
    let history = WEEK.history(|line| {
        if line.path[0] == 2 && line.round % DAY < 36 {
            line.extra_delay = 30.0;
        }
    });

    let starts = (0..7).map(|day| day * DAY);
    let mut expected: Vec<String> = starts
        .map(|start| format!("Delay Outgoing(2) {start}..{}", start + 36))
        .collect();
    expected.sort();
    assert_eq!(named(&history), expected);
}

#[test]
fn nodes_join_and_leave() {
    let history = WEEK.history(|line| {
        line.is_missing = (line.path.contains(&0) && line.round < 300)
            || (line.path.contains(&1) && line.round >= 900);
    });
    assert_eq!(
        named(&history),
        ["Joined Node(0) 0..300", "Left Node(1) 900..2015"]
    );
}

#[test]
fn a_daily_cycle_in_hourly_samples_is_no_change() {
    let month = Scenario {
        rounds: 30 * DAY,
        cycle: 0.1,
        ..WEEK
    };
    let history = month.history(|line| line.is_missing = line.round % 12 != 0);
    assert_eq!(history.incidents, []);
}

#[test]
fn a_new_interval_is_no_gap() {
    let history = WEEK
        .history(|line| line.is_missing = (600..1500).contains(&line.round) && line.round % 6 != 0);
    assert_eq!(history.incidents, []);
}

#[test]
fn drift_chronic_loss_and_a_slow_start_are_named() {
    let history = WEEK.history(|line| match line.path {
        [0, 1] => line.extra_delay = line.round as f64 / 150.0,
        [1, 2] => line.loss = 0.02,
        [2, 3] if line.round >= 10 => line.extra_delay = -5.0,
        _ => {}
    });
    let lines = named(&history);
    let (drift, others) = lines.split_at(lines.len() - 2);
    assert!(!drift.is_empty(), "{lines:?}");
    for line in drift {
        assert!(
            line.starts_with("Delay Path { from: 0, to: 1 }"),
            "{lines:?}"
        );
    }
    assert_eq!(
        others,
        [
            "Delay Path { from: 2, to: 3 } 0..10",
            "Loss Path { from: 1, to: 2 } 0..2015"
        ]
    );
}

#[test]
fn every_gap_is_listed() {
    let scenario = Scenario {
        nodes: 2,
        rounds: 2201,
        ..WEEK
    };
    let history = scenario.history(|line| line.is_gap = line.round % 2 == 1);
    assert_eq!(history.incidents.len(), 1100);
}

#[test]
fn short_recordings_keep_their_samples() {
    for rounds in 0..12 {
        let history = Scenario { rounds, ..WEEK }.history(|_| ());
        assert_eq!(history.incidents, []);
        assert_eq!(history.samples, 12 * rounds);
        assert!(
            history
                .paths
                .iter()
                .all(|path| path.buckets.len() as u64 == rounds)
        );
    }
}
