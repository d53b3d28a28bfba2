//! Runs the periodic check on every prefix of generated recordings, with rotations and pauses.

use std::ops::Range;

use longhaul_harness::seeds;

use super::*;
use crate::recording::AlarmState;
use crate::recording_report::changes;

/// Rounds from the start of one incident to that of the next, unless it lasts for days.
const SLOT: u64 = 110;
/// Rounds after an incident by which its end has been reported.
const GRACE: u64 = 45;
const NODES: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    Outage,
    /// An outage that begins and ends within a sample.
    RaggedOutage,
    Loss(f64),
    Rise(f64),
    /// The machine records nothing.
    Pause,
    /// A host cannot be measured.
    Gap,
    OutageWithPause,
    /// The target is taken from the list for good.
    Removal,
}

const FAULTS: [Fault; 10] = [
    Fault::Outage,
    Fault::RaggedOutage,
    Fault::Loss(0.1),
    Fault::Loss(0.4),
    Fault::Loss(0.85),
    Fault::Rise(1.3),
    Fault::Rise(3.0),
    Fault::Pause,
    Fault::Gap,
    Fault::OutageWithPause,
];

#[derive(Debug, Clone)]
struct Event {
    fault: Fault,
    /// The affected receiver, or `None` for all.
    node: Option<usize>,
    rounds: Range<u64>,
}

impl Event {
    fn apply(&self, line: &mut Line) {
        let Range { start, end } = self.rounds;
        if !self.rounds.contains(&line.round) {
            return;
        }
        let is_paused = (start + 5..end.saturating_sub(3)).contains(&line.round);
        line.is_missing |=
            self.fault == Fault::Pause || self.fault == Fault::OutageWithPause && is_paused;
        if self.node.is_some_and(|node| node != line.path[1]) {
            return;
        }

        let is_edge = line.round == start || line.round + 1 == end;
        match self.fault {
            Fault::RaggedOutage if is_edge => line.loss = 0.5,
            Fault::Outage | Fault::RaggedOutage | Fault::OutageWithPause => line.loss = 1.0,
            Fault::Loss(loss) => line.loss = loss,
            Fault::Rise(factor) => line.factor = factor,
            Fault::Gap => line.is_gap = true,
            Fault::Removal => line.is_missing = true,
            Fault::Pause => {}
        }
    }

    /// Returns a word that the first mail must have.
    fn words(&self) -> &'static [&'static str] {
        match self.fault {
            Fault::Outage | Fault::RaggedOutage | Fault::OutageWithPause => &["outage"],
            Fault::Loss(_) => &["loss", "outage"],
            Fault::Rise(_) => &["rose"],
            Fault::Pause => &["STOPPED", "gap"],
            Fault::Gap => &["gap"],
            Fault::Removal => &["no longer recorded"],
        }
    }

    fn max_mails(&self) -> usize {
        match self.fault {
            Fault::Removal => 1,
            // The pause is an incident of its own.
            Fault::OutageWithPause => 4,
            // By chance, the paths may show a loss at different times.
            Fault::Loss(_) if self.node.is_none() => 2 * (NODES - 1),
            _ => 2,
        }
    }
}

fn draw_events(random: &mut ChaCha8Rng) -> Vec<Event> {
    let mut events = Vec::new();
    let mut start = 50;
    for later in (0..3).rev() {
        let fault = FAULTS[below(random, FAULTS.len())];
        let length = match fault {
            _ if later == 0 && below(random, 6) == 0 => DAY + 50,
            Fault::Outage => 1 + below(random, 30) as u64,
            _ => 20 + below(random, 30) as u64,
        };
        events.push(Event {
            fault,
            node: Some(below(random, NODES)).filter(|node| *node > 0),
            rounds: start..start + length,
        });
        start += length.max(50) + SLOT - 50;
    }

    events.push(Event {
        fault: Fault::Removal,
        node: Some(1),
        rounds: start..start + 20,
    });
    events
}

/// The two cron jobs, and the rotation of their file.
struct Cron {
    scenario: Scenario,
    samples: Vec<TraceSample>,
    /// The number of days that the rotated files keep.
    kept_days: u64,
    state: AlarmState,
}

impl Cron {
    fn new(seed: u64, events: &[Event], kept_days: u64) -> Self {
        let scenario = Scenario {
            seed,
            nodes: NODES,
            rounds: events.last().map_or(0, |event| event.rounds.end),
            probes: 10,
            cycle: 0.02,
            ..WEEK
        };
        let mut samples = scenario.samples(|line| {
            line.is_missing = line.path[0] != 0;
            for event in events {
                event.apply(line);
            }
        });
        // The samples of one measurement share their time.
        for sample in &mut samples {
            sample.at = Duration::from_secs(sample.at.as_secs() / INTERVAL_SECS * INTERVAL_SECS);
        }

        Self {
            scenario,
            samples,
            kept_days,
            state: AlarmState::default(),
        }
    }

    /// Returns the mail of the check after `round`, which is empty if there is none.
    fn check(&mut self, round: u64) -> String {
        let now = Duration::from_secs(round * INTERVAL_SECS + 60);
        let oldest = (round / DAY).saturating_sub(self.kept_days) * DAY * INTERVAL_SECS;
        let mut builder = HistoryBuilder::default();
        for &sample in &self.samples {
            if (Duration::from_secs(oldest)..now).contains(&sample.at) {
                builder.add(sample);
            }
        }
        let scan = TraceScan {
            now: Some(now),
            ..self.scenario.scan()
        };

        let mail = changes(&builder.analyse(scan, false), &mut self.state, "day.csv");
        let saved = serde_json::to_string(&self.state).expect("the state can be saved");
        self.state = serde_json::from_str(&saved).expect("the state can be read");
        let lines: Vec<String> = mail.into_iter().map(|line| line.text).collect();
        lines.join("\n")
    }

    /// Returns the mails of the checks in every `step`th round.
    fn mails(&mut self, step: usize) -> Vec<(u64, String)> {
        let rounds = (0..self.scenario.rounds).step_by(step);
        let mails = rounds.map(|round| (round, self.check(round)));
        mails.filter(|(_, mail)| !mail.is_empty()).collect()
    }
}

fn assert_reported(event: &Event, mails: &[&(u64, String)], context: &str) {
    let context = format!("{context}: {event:?}: {mails:#?}");
    assert!((1..=event.max_mails()).contains(&mails.len()), "{context}");

    let [(_, first), (last_round, last)] = [mails[0], mails[mails.len() - 1]];
    assert!(
        event.words().iter().any(|word| first.contains(word)),
        "{context}"
    );
    if event.fault != Fault::Removal {
        assert!(
            last.contains("ended: ") && *last_round + 1 >= event.rounds.end,
            "{context}"
        );
    }
    let mut lines = mails.iter().flat_map(|(_, mail)| mail.lines());
    assert!(
        lines.all(|line| !line.contains("1970") || line.contains(" UTC")),
        "{context}"
    );
}

#[test]
fn seeded_incidents_give_at_most_two_mails_and_none_is_missed() {
    for seed in 0..seeds::scaled(40) {
        let mut random = RandomStreams::new(seed).stream("events", 0);
        let events = draw_events(&mut random);
        let step = [1, 1, 3, 12][below(&mut random, 4)];
        let kept_days = [1, 28][below(&mut random, 2)];
        let mails = Cron::new(seed, &events, kept_days).mails(step);

        let mut explained = 0;
        for event in &events {
            let rounds = event.rounds.start..event.rounds.end + GRACE + step as u64;
            let own: Vec<_> = mails.iter().filter(|(at, _)| rounds.contains(at)).collect();
            assert_reported(event, &own, &format!("seed {seed}, step {step}"));
            explained += own.len();
        }
        assert_eq!(
            explained,
            mails.len(),
            "seed {seed}: {events:?}: {mails:#?}"
        );
    }
}

fn event(fault: Fault, node: usize, rounds: Range<u64>) -> Event {
    Event {
        fault,
        node: Some(node),
        rounds,
    }
}

/// Returns a job whose recording has these events, and lasts until the round `end`.
fn cron(events: &[Event], end: u64, kept_days: u64) -> Cron {
    let events = [events, &[event(Fault::Pause, 1, end..end)]].concat();
    Cron::new(1, &events, kept_days)
}

fn rounds_of(mails: &[(u64, String)]) -> Vec<u64> {
    mails.iter().map(|(round, _)| *round).collect()
}

#[test]
fn lost_state_repeats_one_mail_and_misses_none() {
    let events = [
        event(Fault::Outage, 1, 50..60),
        event(Fault::Outage, 2, 72..74),
    ];
    for lost_at in (40..100).step_by(5) {
        let mut cron = cron(&events, 120, 1);
        let mut mails = Vec::new();
        for round in (0..120).step_by(5) {
            if round == lost_at {
                cron.state = AlarmState::default();
            }
            mails.extend(Some((round, cron.check(round))).filter(|(_, mail)| !mail.is_empty()));
        }

        let mut expected = vec![50, 60, 75];
        expected.extend((lost_at > 50).then_some(lost_at));
        expected.sort_unstable();
        expected.dedup();
        assert_eq!(rounds_of(&mails), expected, "{mails:#?}");
    }
}

#[test]
fn overlapping_incidents_have_their_own_mails() {
    let events = [
        event(Fault::Outage, 1, 50..90),
        event(Fault::Outage, 2, 51..60),
        event(Fault::Loss(0.1), 3, 100..200),
        event(Fault::Outage, 3, 150..155),
    ];
    let rounds = rounds_of(&cron(&events, 260, 1).mails(1));

    assert_eq!(rounds.len(), 8, "{rounds:?}");
    for round in [50, 51, 60, 90, 150, 155] {
        assert!(rounds.contains(&round), "{rounds:?}");
    }
}

#[test]
fn outage_within_heavy_loss_ends_with_its_first_answer() {
    let events = [
        event(Fault::Loss(0.3), 1, 40..70),
        event(Fault::Outage, 1, 50..54),
    ];
    let mails = cron(&events, 100, 1).mails(1);

    assert_eq!(mails[2].0, 54, "{mails:#?}");
    assert!(mails[2].1.contains(": outage, "), "{mails:#?}");
    assert_eq!(mails.len(), 4, "{mails:#?}");
}

#[test]
fn rise_does_not_end_when_its_start_is_rotated_away() {
    let events = [event(Fault::Rise(2.0), 1, 100..4 * DAY)];
    let mails = cron(&events, 5 * DAY, 1).mails(6);

    assert_eq!(mails.len(), 2, "{mails:#?}");
    assert!(mails[1].0 > 4 * DAY, "{mails:#?}");
    assert!(
        mails[1].1.starts_with("ended: n1 → n2: longer delay, "),
        "{mails:#?}"
    );
}

#[test]
fn further_rise_on_a_new_normal_is_reported() {
    let events = [
        event(Fault::Rise(2.0), 1, 100..3 * DAY),
        event(Fault::Rise(2.5), 1, 600..640),
    ];
    let mails = cron(&events, 3 * DAY, 28).mails(6);

    let kinds: Vec<&str> = mails.iter().map(|(_, mail)| &mail[..5]).collect();
    assert_eq!(kinds, ["began", "began", "ended"], "{mails:#?}");
}
