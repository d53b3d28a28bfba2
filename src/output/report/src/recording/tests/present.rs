//! Tests of what is wrong at the end of a recording.

use std::time::Duration;

use longhaul_network::timeline::TraceScan;

use super::levels::{QUIET, one_path};
use super::{DAY, INTERVAL_SECS, Line, Scenario, WEEK};
use crate::recording::{HistoryBuilder, IncidentKind, IncidentState};

const END: u64 = WEEK.rounds;

#[test]
fn rise_is_wrong_for_a_day_if_it_is_large() {
    for (millis, rounds, state) in [
        (20.0, 3, IncidentState::Wrong),
        (20.0, DAY - 2, IncidentState::Wrong),
        (20.0, DAY + 2, IncidentState::Tolerated),
        (5.0, 30, IncidentState::Tolerated),
        (-20.0, 30, IncidentState::Tolerated),
    ] {
        let history = one_path(
            QUIET,
            |round| if round >= END - rounds { millis } else { 0.0 },
        );
        let states: Vec<_> = history
            .incidents
            .iter()
            .map(|incident| incident.state)
            .collect();
        assert_eq!(states, [state], "{millis} ms for {rounds} rounds");
    }
}

#[test]
fn return_to_an_old_level_is_wrong_only_if_that_is_slower() {
    for (millis, wrong) in [(-20.0, 1), (20.0, 0)] {
        let history = one_path(QUIET, |round| {
            if (DAY..END - 12).contains(&round) {
                millis
            } else {
                0.0
            }
        });

        assert_eq!(history.wrong_incidents().count(), wrong, "{millis}");
        assert_eq!(history.incidents.len(), 1 + wrong, "{millis}");
        assert_eq!(history.incidents[wrong].state, IncidentState::Ended);
    }
}

#[test]
fn current_outage_precedes_worse_ones() {
    let history = QUIET.history(|line| {
        if matches!(line.round, 300..400 | 900..1000) || line.round == END - 1 {
            line.loss = 1.0;
        }
    });

    let states: Vec<_> = history
        .incidents
        .iter()
        .map(|incident| incident.state)
        .collect();
    assert_eq!(
        states,
        [
            IncidentState::Wrong,
            IncidentState::Ended,
            IncidentState::Ended
        ]
    );
}

#[test]
fn only_mild_faults_become_normal() {
    type Fault = fn(&mut Line);
    let faults: [(Fault, bool); 5] = [
        (|line| line.loss = 1.0, true),
        (|line| line.is_gap = true, true),
        (|line| line.loss = 0.3, true),
        (|line| line.loss = 0.06, false),
        (|line| line.is_missing = true, false),
    ];
    for (index, (fault, stays_wrong)) in faults.into_iter().enumerate() {
        for (rounds, is_wrong) in [(DAY / 2, true), (2 * DAY, stays_wrong)] {
            let history = QUIET.history(|line| {
                if line.path == [0, 1] && line.round >= END - rounds {
                    fault(line);
                }
            });
            assert_eq!(
                history.needs_attention(),
                is_wrong,
                "fault {index} for {rounds}"
            );
        }
    }
}

#[test]
fn clean_sample_by_chance_does_not_end_loss() {
    let few_probes = Scenario { probes: 5, ..QUIET };
    for (clean_rounds, is_wrong) in [(1, true), (12, false)] {
        let history = few_probes.history(|line| {
            if (END - 60..END - clean_rounds).contains(&line.round) {
                line.loss = 0.3;
            }
        });
        assert_eq!(history.needs_attention(), is_wrong, "{clean_rounds}");
    }
}

#[test]
fn lost_sample_ranks_below_two_slow_days() {
    let history = QUIET.history(|line| match line.round {
        100 => line.loss = 1.0,
        600..1176 => line.extra_delay = 50.0,
        _ => {}
    });
    assert_eq!(history.incidents.len(), 2);
    assert_eq!(history.incidents[1].kind, IncidentKind::Outage);
}

#[test]
fn recording_has_stopped_after_three_intervals() {
    for (silent_rounds, has_stopped) in [(2, false), (4, true)] {
        let mut builder = HistoryBuilder::default();
        QUIET.generate(|_| (), |sample| builder.add(sample));
        let history = builder.finish(TraceScan {
            now: Some(Duration::from_secs(
                (END - 1 + silent_rounds) * INTERVAL_SECS,
            )),
            ..QUIET.scan()
        });

        assert_eq!(history.needs_attention(), has_stopped);
        assert_eq!(history.incidents, []);
    }
}

#[test]
fn first_samples_by_hand_set_no_schedule() {
    let mut builder = HistoryBuilder::default();
    Scenario { rounds: 3, ..QUIET }.generate(|_| (), |sample| builder.add(sample));
    let history = builder.finish(TraceScan {
        now: Some(Duration::from_secs(3_600)),
        ..QUIET.scan()
    });
    assert!(!history.needs_attention());
}

#[test]
fn ramp_is_wrong_while_it_climbs() {
    for hours in [12, 24, 48, 72] {
        for seed in 0..4 {
            let scenario = Scenario {
                seed,
                deviation: 0.02,
                ..QUIET
            };
            let history = one_path(scenario, |round| {
                round.saturating_sub(END - 12 * hours) as f64
            });

            assert_eq!(
                history.wrong_incidents().count(),
                1,
                "{hours} h, seed {seed}"
            );
            assert!(history.incidents.len() <= 6, "{:?}", history.incidents);
        }
    }
}

#[test]
fn doubled_delay_of_a_noisy_path_is_wrong() {
    for seed in 0..8 {
        let scenario = Scenario {
            seed,
            deviation: 0.25,
            ..QUIET
        };
        let history = one_path(
            scenario,
            |round| if round >= END - 32 { 100.0 } else { 0.0 },
        );
        assert!(history.needs_attention(), "seed {seed}");
    }
}

#[test]
fn sample_from_the_future_is_no_sign_of_health() {
    let mut builder = HistoryBuilder::default();
    QUIET.generate(|_| (), |sample| builder.add(sample));
    let history = builder.finish(TraceScan {
        now: Some(Duration::from_secs((END - DAY) * INTERVAL_SECS)),
        ..QUIET.scan()
    });
    assert!(history.needs_attention() && !history.has_stopped());
}
