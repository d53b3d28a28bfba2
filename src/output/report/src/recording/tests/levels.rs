//! Tests of one path's changes of delay, with shapes that real networks have.

use super::{DAY, INTERVAL_SECS, Noise, Scenario, WEEK};
use crate::recording::{History, IncidentKind};

pub(super) const QUIET: Scenario = Scenario {
    nodes: 2,
    deviation: 0.001,
    cycle: 0.0,
    distance: 100.0,
    ..WEEK
};

/// Returns the history of one path whose delay is higher by `extra` in each round.
pub(super) fn one_path(scenario: Scenario, extra: impl Fn(u64) -> f64) -> History {
    scenario.history(|line| {
        line.is_missing = line.path != [0, 1];
        line.extra_delay = extra(line.round);
    })
}

/// Lists the rounds and the delays of each change, in order of time.
fn changes(history: &History) -> Vec<String> {
    let mut incidents = history.incidents.clone();
    incidents.sort_by_key(|incident| incident.period);

    let describe = |incident: &crate::recording::Incident| {
        let IncidentKind::Delay { before, during } = incident.kind else {
            return format!("{incident:?}");
        };
        let [start, end] = [incident.period.start, incident.period.end]
            .map(|time| (time.as_secs() + INTERVAL_SECS / 2) / INTERVAL_SECS);
        let [before, during] = [before, during].map(|delay| delay.as_millis_f64().round());
        format!("{start}..{end}: {before} to {during}")
    };
    incidents.iter().map(describe).collect()
}

#[test]
fn route_that_adds_two_percent_is_named() {
    let history = one_path(QUIET, |round| match round {
        500..700 => 2.0,
        _ => 0.0,
    });
    assert_eq!(changes(&history), ["500..700: 100 to 102"]);
}

#[test]
fn slower_lan_is_named() {
    for (usual, slow) in [(0.2, 1.6), (0.1, 0.8)] {
        let lan = Scenario {
            distance: usual,
            deviation: 0.1,
            ..QUIET
        };
        let history = one_path(lan, |round| match round {
            500..512 => slow - usual,
            _ => 0.0,
        });

        let changes = changes(&history);
        assert!(
            changes.len() == 1 && changes[0].starts_with("500..512"),
            "{changes:?}"
        );
    }
}

#[test]
fn evenings_do_not_hide_a_route() {
    let history = one_path(QUIET, |round| {
        let evening = if (228..276).contains(&(round % DAY)) {
            11.0
        } else {
            0.0
        };
        let route = if (360..936).contains(&round) {
            9.0
        } else {
            0.0
        };
        evening + route
    });

    assert_eq!(
        changes(&history),
        [
            "228..276: 100 to 111",
            "360..936: 100 to 109",
            "516..564: 109 to 120",
            "804..852: 109 to 120",
            "1092..1140: 100 to 111",
            "1380..1428: 100 to 111",
            "1668..1716: 100 to 111",
            "1956..2004: 100 to 111"
        ]
    );
}

#[test]
fn separate_dips_and_rises_make_no_long_change() {
    let history = one_path(QUIET, |round| match round {
        300..312 | 1500..1512 => -4.0,
        900..912 => 4.0,
        _ => 0.0,
    });
    assert_eq!(
        changes(&history),
        [
            "300..312: 100 to 96",
            "900..912: 100 to 104",
            "1500..1512: 100 to 96"
        ]
    );
}

#[test]
fn peak_does_not_hide_the_level_after_it() {
    let history = one_path(QUIET, |round| match round {
        ..500 => 0.0,
        500..510 => 400.0,
        _ => 5.0,
    });
    assert_eq!(
        changes(&history),
        ["500..510: 100 to 500", "510..2015: 100 to 105"]
    );
}

#[test]
fn each_lasting_level_is_compared_with_the_one_before() {
    let history = one_path(QUIET, |round| {
        [0.0, -10.0, 20.0, 6.0][(round / 504) as usize]
    });
    assert_eq!(
        changes(&history),
        [
            "504..1008: 100 to 90",
            "1008..1512: 90 to 120",
            "1512..2015: 120 to 106"
        ]
    );
}

#[test]
fn three_slow_samples_count_unless_spikes_are_common() {
    let extra = |round| match round {
        500..503 => 150.0,
        _ => 0.0,
    };
    assert_eq!(changes(&one_path(QUIET, extra)), ["500..503: 100 to 250"]);

    let spiky = Scenario {
        noise: Noise::Spikes,
        deviation: 0.01,
        ..QUIET
    };
    assert_eq!(one_path(spiky, extra).incidents, []);
}
