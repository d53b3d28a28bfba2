//! [`IdleFilter`]: keeps the endless rotation of idle leaders out of the log. Performs no I/O.

use longhaul_consensus::{EventRecord, NamedEvent};
use longhaul_core::units::{Moment, Span};

/// Number of consecutive `leader` and `idle` events that are logged.
const MAX_ROUTINE_EVENTS: u32 = 1_000;

/// Maximum duration of a leader or a vacancy that counts as part of a rotation.
const SETTLE_TIME: Span = Span::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct IdleFilter {
    routine_events: u32,
    /// The latest change of leader, if it has not been logged.
    withheld: Option<EventRecord>,
}

impl IdleFilter {
    /// Returns the records to log in place of `record`.
    pub(crate) fn pass(&mut self, record: EventRecord) -> Vec<EventRecord> {
        match record.happened {
            NamedEvent::Leader { .. } | NamedEvent::Idle
                if self.routine_events < MAX_ROUTINE_EVENTS =>
            {
                self.routine_events += 1;
                vec![record]
            }
            NamedEvent::Leader { .. } => {
                self.withheld = Some(record);
                Vec::new()
            }
            NamedEvent::Idle => Vec::new(),
            _ => self.resume().into_iter().chain([record]).collect(),
        }
    }

    /// Ends an idle period, and returns its last change of leader.
    pub(crate) fn resume(&mut self) -> Option<EventRecord> {
        self.routine_events = 0;
        self.withheld.take()
    }

    /// Returns the withheld change of leader once it has lasted.
    pub(crate) fn take_settled(&mut self, now: Moment) -> Option<EventRecord> {
        self.withheld
            .take_if(|record| now.since(Moment::from_nanos(record.at_ns)) >= SETTLE_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(happened: NamedEvent) -> EventRecord {
        EventRecord {
            at_ns: 0,
            manager: "a".to_owned(),
            happened,
        }
    }

    fn no_leader(term: u64) -> EventRecord {
        record(NamedEvent::Leader { leader: None, term })
    }

    #[test]
    fn idle_rotation_is_omitted_until_something_happens() {
        let mut filter = IdleFilter::default();
        let events = (0..5_000).flat_map(|term| [no_leader(term), record(NamedEvent::Idle)]);
        assert_eq!(events.flat_map(|event| filter.pass(event)).count(), 1_000);
        assert_eq!(filter.take_settled(Moment::START), None);
        assert_eq!(
            filter.take_settled(Moment::START + SETTLE_TIME),
            Some(no_leader(4_999))
        );
        assert_eq!(filter.pass(no_leader(5_000)), []);
        let gone = record(NamedEvent::Gone {
            domain: "b".to_owned(),
        });
        assert_eq!(filter.pass(gone.clone()), [no_leader(5_000), gone]);
        assert_eq!(filter.pass(no_leader(5_001)), [no_leader(5_001)]);
    }
}
