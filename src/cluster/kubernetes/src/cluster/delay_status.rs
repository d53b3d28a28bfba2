//! Derives the status of a `NodeDelays` object from the state of its node. Performs no I/O.

use std::time::{Duration, SystemTime};

use longhaul_shaping::Backend;

use super::status_conditions::{condition, rfc3339};
use crate::delay_lifetime::instant;
use crate::delay_verification::VerificationOutcome;
use crate::node_delays::NodeDelaysStatus;
use crate::node_latencies::Condition;
use crate::spec_parsing::SpecError;

/// Name of the status condition that reports that the delays were temporarily off.
const INTERRUPTED: &str = "Interrupted";

/// Condition reason for delays that ended because their agent exited.
const STOPPED: &str = "Stopped";

/// Interval between renewals of the status. It stays valid for three times as long.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(60);
const MIN_UPDATE_PAUSE: Duration = Duration::from_secs(2);
/// The rate at which the routine updates of one object may make the API server write.
const MAX_BYTES_PER_SECOND: usize = 4_000;

/// State of a node's delays.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum DelayState {
    /// The `NodeDelays` object is invalid. The node may keep the delays of an earlier spec.
    Invalid {
        fault: SpecError,
        keeps_earlier: bool,
    },
    /// The `NodeDelays` object has expired.
    Expired,
    /// The object's spec suspends the delays.
    Suspended,
    /// The delays are off, to test whether they make the API server unreachable.
    CheckingContact,
    /// The delays stay off, because the API server is only reachable without them.
    CutOff,
    /// The node failed to apply the delays.
    Refused(String),
    /// The agent is exiting, which removes its delays.
    Stopped,
    /// The delays are applied. Holds the backend, the number of paths and the verification result.
    Held(Option<Backend>, usize, VerificationOutcome),
}

/// The periods in which a node's delays were temporarily off, during an API server connectivity
/// check or an agent restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct DelayInterruptions {
    count: u32,
    total: Duration,
    last: Option<(SystemTime, Duration)>,
    /// True if the most recent interruption was caused by an agent restart.
    is_restart: bool,
}

impl DelayInterruptions {
    pub(super) fn add(&mut self, start: SystemTime, length: Duration) {
        self.count += 1;
        self.total += length;
        self.last = Some((start, length));
        self.is_restart = false;
    }

    /// Records that the delays were off from `start`, when the previous agent exited, until `now`.
    pub(super) fn restarted(&mut self, start: SystemTime, now: SystemTime) {
        self.add(start, now.duration_since(start).unwrap_or_default());
        self.is_restart = true;
    }

    fn message(&self) -> Option<String> {
        let (start, length) = self.last?;
        let all = if self.count == 1 {
            String::new()
        } else {
            format!(
                "; there were {} such gaps, lasting {} in total",
                self.count,
                format_seconds(self.total)
            )
        };
        let why = if self.is_restart {
            "no agent was running on the node"
        } else {
            "the API server did not respond, so the agent removed the delays to test whether they \
             were the cause"
        };
        Some(format!(
            "the delays were off for {}, starting at {}: {why}{all}",
            format_seconds(length),
            rfc3339(start)
        ))
    }
}

fn format_seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}

/// Builds the status for `state`, given the previous status `before`.
pub(super) fn status(
    state: DelayState,
    interruptions: &DelayInterruptions,
    generation: i64,
    now: SystemTime,
    before: &NodeDelaysStatus,
) -> NodeDelaysStatus {
    let condition = |kind: &str, status: &str, reason: &str, message: String| {
        condition(kind, (status, reason, message), now, &before.conditions)
    };
    let (reason, why) = match &state {
        DelayState::Invalid {
            keeps_earlier: true,
            ..
        } => (
            "Invalid",
            "the object is invalid, so its last valid spec stays in force",
        ),
        DelayState::Invalid { .. } => (
            "Invalid",
            "the object is invalid, so no delays are applied on the node",
        ),
        DelayState::Expired => ("Expired", ""),
        DelayState::Suspended => ("Suspended", ""),
        DelayState::CheckingContact => (
            "Suspected",
            "the API server is not responding; the delays are removed briefly to test whether \
             they are the cause",
        ),
        DelayState::CutOff => (
            "CutOff",
            "these delays make the API server unreachable, so they stay off until the object \
             changes; exempt the API server's port with `except`, or change the delays",
        ),
        DelayState::Stopped => (
            STOPPED,
            "the node's agent has stopped; the next agent will restore the delays",
        ),
        DelayState::Refused(why) => ("Refused", why.as_str()),
        DelayState::Held(..) => ("Held", ""),
    };
    let is_held = if reason == "Held" { "True" } else { "False" };
    let applied = condition("Applied", is_held, reason, why.to_owned());
    let accepted = match &state {
        DelayState::Invalid { fault, .. } => {
            condition("Accepted", "False", "Invalid", fault.to_string())
        }
        _ => condition("Accepted", "True", "Valid", String::new()),
    };
    let is_valid = accepted.status == "True";
    let mut status = NodeDelaysStatus {
        observed_generation: generation,
        changed_at: before.changed_at.clone(),
        conditions: vec![accepted, applied],
        ..NodeDelaysStatus::default()
    };
    if let DelayState::Held(backend, paths, verification) = state {
        status.backend = backend.map(|backend| backend.to_string());
        status.paths = paths;
        let effective = condition(
            "Effective",
            verification.status,
            verification.reason,
            verification.message,
        );
        status.conditions.push(effective);
    }
    if is_valid {
        let interruption = interruption(interruptions, generation, before, &condition);
        status.conditions.extend(interruption);
    }
    status
}

/// Returns the least time between routine updates of an object's status. Each makes the API server
/// store the whole object again, which has `bytes`.
pub(super) fn update_pause(bytes: usize) -> Duration {
    MIN_UPDATE_PAUSE.max(Duration::from_secs((bytes / MAX_BYTES_PER_SECOND) as u64))
}

/// Returns the status of applied delays with a new validity, or `before` if no update is due.
pub(super) fn renewed(
    mut status: NodeDelaysStatus,
    before: &NodeDelaysStatus,
    pause: Duration,
    now: SystemTime,
) -> NodeDelaysStatus {
    let interval = pause.max(RENEWAL_INTERVAL);
    let valid_until = now + 3 * interval;
    let age = before
        .valid_until
        .as_deref()
        .and_then(instant)
        .and_then(|earlier| valid_until.duration_since(earlier).ok())
        .unwrap_or(Duration::MAX);

    status.valid_until.clone_from(&before.valid_until);
    let is_urgent = status.observed_generation != before.observed_generation
        || status.changed_at != before.changed_at
        || status.conditions.len() != before.conditions.len()
        || status
            .conditions
            .iter()
            .zip(&before.conditions)
            .any(|(new, old)| new.reason != old.reason);
    if !is_urgent && age < if status == *before { interval } else { pause } {
        return before.clone();
    }
    status.valid_until = Some(rfc3339(valid_until));
    status
}

/// Returns the time at which the previous agent removed the delays, if the status records one.
pub(super) fn stopped_at(before: &NodeDelaysStatus) -> Option<SystemTime> {
    let stopped = before
        .conditions
        .iter()
        .find(|condition| condition.reason == STOPPED)?;
    instant(&stopped.last_transition_time)
}

/// Returns the `Interrupted` condition. A condition written by a previous agent is kept until the
/// object changes.
fn interruption(
    interruptions: &DelayInterruptions,
    generation: i64,
    before: &NodeDelaysStatus,
    condition: &impl Fn(&str, &str, &str, String) -> Condition,
) -> Option<Condition> {
    match interruptions.message() {
        Some(message) => Some(condition(INTERRUPTED, "True", "ContactLost", message)),
        None if before.observed_generation == generation => before
            .conditions
            .iter()
            .find(|condition| condition.kind == INTERRUPTED)
            .cloned(),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held() -> DelayState {
        DelayState::Held(
            None,
            1,
            VerificationOutcome {
                status: "True",
                reason: "ProbesDelayed",
                message: String::new(),
            },
        )
    }

    fn message(status: &NodeDelaysStatus) -> Option<String> {
        status
            .conditions
            .iter()
            .find(|condition| condition.kind == INTERRUPTED)
            .map(|condition| condition.message.clone())
    }

    #[test]
    fn large_objects_report_their_steps_less_often() {
        for (bytes, expected) in [(2_000, 60), (100_000, 20), (1_000_000, 3)] {
            let mut stored = NodeDelaysStatus::default();
            let mut updates = 0;
            for tick in 0..60 {
                let now = SystemTime::UNIX_EPOCH + Duration::from_secs(10) * tick;
                let mut current = status(held(), &DelayInterruptions::default(), 1, now, &stored);
                current.step = Some(tick as usize);

                let next = renewed(current, &stored, update_pause(bytes), now);
                assert!(next.valid_until.as_deref().and_then(instant) > Some(now));
                updates += usize::from(next != stored);
                stored = next;
            }
            assert_eq!(updates, expected, "{bytes} bytes");
        }
    }

    #[test]
    fn interruptions_are_reported_until_spec_changes() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(100);
        let mut interruptions = DelayInterruptions::default();
        let before = status(held(), &interruptions, 3, now, &NodeDelaysStatus::default());
        assert_eq!(message(&before), None);
        interruptions.add(now, Duration::from_millis(3_100));
        let once = status(held(), &interruptions, 3, now, &before);
        let text = message(&once).unwrap_or_default();
        assert!(
            text.starts_with("the delays were off for 3.1 s, starting at 1970-01-01T00:01:40Z: "),
            "{text}"
        );
        interruptions.add(now, Duration::from_millis(400));
        let twice = message(&status(held(), &interruptions, 3, now, &once)).unwrap_or_default();
        assert!(
            twice.ends_with("; there were 2 such gaps, lasting 3.5 s in total"),
            "{twice}"
        );
        assert_eq!(
            message(&status(
                held(),
                &DelayInterruptions::default(),
                3,
                now,
                &once
            )),
            Some(text),
            "after a restart"
        );
        assert_eq!(
            message(&status(
                held(),
                &DelayInterruptions::default(),
                4,
                now,
                &once
            )),
            None
        );

        let stopped = status(
            DelayState::Stopped,
            &DelayInterruptions::default(),
            3,
            now,
            &once,
        );
        let mut interruptions = DelayInterruptions::default();
        interruptions.restarted(
            stopped_at(&stopped).unwrap_or(now),
            now + Duration::from_secs(7),
        );
        let text = message(&status(held(), &interruptions, 3, now, &stopped)).unwrap_or_default();
        assert!(
            text.starts_with("the delays were off for 7.0 s, ")
                && text.ends_with("no agent was running on the node"),
            "{text}"
        );
    }
}
