//! The numbers of an incident are those of the samples in its period.

use super::*;
use crate::recording::sample::median;
use crate::recording::{Incident, IncidentKind};

/// Returns the samples of each of the incident's paths in its period.
fn samples_of<'a>(
    history: &History,
    incident: &Incident,
    samples: &'a [TraceSample],
) -> Vec<Vec<&'a TraceSample>> {
    let has_ended = incident.state == crate::recording::IncidentState::Ended;
    let paths = incident.paths.iter().map(|&path| &history.paths[path]);
    paths
        .map(|path| {
            let on_path = samples
                .iter()
                .filter(|own| (own.from, own.to) == (path.from, path.to));
            on_path
                .filter(|own| own.at >= incident.period.start)
                .filter(|own| !has_ended || own.at < incident.period.end)
                .collect()
        })
        .collect()
}

fn mean_loss(samples: &[&TraceSample]) -> f64 {
    let losses: Vec<f64> = samples
        .iter()
        .filter_map(|own| Some(own.loss?.as_f64()))
        .collect();
    losses.iter().sum::<f64>() / losses.len() as f64
}

/// Plants episodes, peaks, outages and rises, on a machine that may be off at night.
fn plant(seed: u64) -> impl Fn(&mut Line) {
    let mut random = RandomStreams::new(seed).stream("incidents", 0);
    let night = [0, 0, 20, 170][below(&mut random, 4)];
    let background = [0.001, 0.001, 0.001, 0.02][below(&mut random, 4)];
    let mut draw = |bound: usize| below(&mut random, bound) as u64;
    let events: Vec<_> = (0..12)
        .map(|_| {
            let start = draw(2_000);
            (start..start + 2 + draw(90), draw(6))
        })
        .collect();

    move |line| {
        line.is_missing = line.round % DAY < night;
        line.loss = background;
        for (_, kind) in events
            .iter()
            .filter(|(rounds, _)| rounds.contains(&line.round))
        {
            match kind {
                0 => line.extra_delay = 15.0,
                1 => line.loss = 1.0,
                2 => line.loss = 0.9,
                3 => line.loss = 0.3,
                4 => line.loss = 0.06,
                _ => line.is_gap = line.round % 3 == 0,
            }
        }
    }
}

#[test]
fn every_kind_of_incident_agrees_with_a_recount() {
    let mut checked = BTreeMap::new();
    for seed in 0..40 {
        let scenario = Scenario {
            seed,
            nodes: 2,
            probes: 10,
            ..WEEK
        };
        let mut samples = scenario.samples(plant(seed));
        samples.retain(|sample| sample.from == 0);
        let history = scenario.analyse(&samples);

        for (index, incident) in history.incidents.iter().enumerate() {
            let inside = &samples_of(&history, incident, &samples)[0];
            let context = format!("seed {seed}: {incident:?}");
            match incident.kind {
                IncidentKind::Loss { loss } => {
                    assert!(
                        (loss.as_f64() - mean_loss(inside)).abs() < 1e-5,
                        "{context}"
                    );
                }
                IncidentKind::Delay { during, .. } => {
                    let delays = inside
                        .iter()
                        .filter_map(|own| Some(own.delay?.as_millis_f64()));
                    let error = median(delays).map(|delay| delay - during.as_millis_f64());
                    assert!(error.is_some_and(|error| error.abs() < 0.002), "{context}");
                }
                IncidentKind::Outage => assert!(mean_loss(inside) >= 1.0, "{context}"),
                _ => assert!(inside.iter().all(|own| own.loss.is_none()), "{context}"),
            }
            *checked.entry(incident.kind.class()).or_insert(0) += 1;

            let is_same = |other: &Incident| {
                (other.kind.class(), other.period) == (incident.kind.class(), incident.period)
            };
            assert!(!history.incidents[..index].iter().any(is_same), "{context}");
        }
    }
    for class in [0, 2, 3, 4] {
        assert!(checked[&class] >= 30, "{checked:?}");
    }
}

#[test]
fn loss_of_several_paths_is_that_of_the_median_one_in_the_named_period() {
    for seed in 0..4 {
        let scenario = Scenario { seed, ..WEEK };
        let samples = scenario.samples(plant(seed));
        let history = scenario.analyse(&samples);

        let mut count = 0;
        for incident in &history.incidents {
            if let IncidentKind::Loss { loss } = incident.kind {
                let paths = samples_of(&history, incident, &samples);
                let means: Vec<f64> = paths.iter().map(|own| mean_loss(own)).collect();
                let is_that_of_a_path =
                    means.iter().any(|mean| (mean - loss.as_f64()).abs() < 1e-5);
                assert!(is_that_of_a_path, "seed {seed}: {means:?}, {incident:?}");
                count += 1;
            }
        }
        assert!(count > 0);
    }
}

#[test]
fn pause_ends_an_episode_of_loss() {
    let history = Scenario { nodes: 2, ..WEEK }.history(|line| {
        line.is_missing = (500..680).contains(&line.round);
        if (494..686).contains(&line.round) {
            line.loss = 0.5;
        }
    });

    let incidents = history.incidents.iter();
    let losses = incidents.filter(|own| matches!(own.kind, IncidentKind::Loss { .. }));
    let rounds: Vec<u64> = losses
        .map(|own| (own.period.length().as_secs() + 30) / INTERVAL_SECS)
        .collect();
    assert_eq!(rounds, [6, 6]);
}

#[test]
fn rise_by_a_third_for_days_is_named_on_a_noisy_line() {
    for (interval, seed) in [900, 3_600]
        .into_iter()
        .flat_map(|own| (0..10).map(move |seed| (own, seed)))
    {
        let mut random = RandomStreams::new(seed).stream("line", 0);
        let rise = 20 * 86_400..23 * 86_400;
        let mut builder = HistoryBuilder::default();
        for at in (0..30 * 86_400 / interval).map(|round| round * interval) {
            let added = if rise.contains(&at) { 6.0 } else { 0.0 };
            let round_trip = 15.0 - 4.5 * (1.0 - unit_interval(&mut random)).ln() + added;
            builder.add(TraceSample {
                at: Duration::from_secs(at),
                from: 0,
                to: 1,
                delay: Some(to_delay(round_trip / 2.0)),
                min: None,
                max: None,
                loss: Some(Probability::ZERO),
                probes: Some(10),
                cause: None,
            });
        }
        let history = builder.finish(Scenario { nodes: 2, ..WEEK }.scan());

        let periods: Vec<_> = history.incidents.iter().map(|own| own.period).collect();
        let is_rise = |period: &crate::recording::Period| {
            period.start.as_secs().abs_diff(rise.start) < 86_400
                && period.end.as_secs().abs_diff(rise.end) < 86_400
        };
        assert!(
            periods.iter().any(is_rise),
            "every {interval} s, seed {seed}: {periods:?}"
        );
    }
}
