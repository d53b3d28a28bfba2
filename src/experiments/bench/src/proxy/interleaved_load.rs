//! Interleaves loads in turns of 100 ms, so that background noise affects all alike. Performs no
//! I/O.

use longhaul_core::units::{Moment, Span};
use longhaul_dataplane::workload::load::{RequestSchedule, RequestTrace, ScheduledRequest};

/// Time for which one proxy receives load before the next one does.
const TURN: Span = Span::from_millis(100);

/// Splits each request schedule into time slots of [`TURN`] and interleaves them. The order rotates
/// every round, starting at offset `first`.
pub(super) fn in_turns(schedules: &[RequestSchedule], first: u64) -> Vec<RequestTrace> {
    let loads = schedules.len() as u64;
    let turn = TURN.as_nanos();
    let mut traces = Vec::new();
    for (load, schedule) in (0..).zip(schedules) {
        let slots = schedule.slots().map(|request| {
            let round = request.at.as_nanos() / turn;
            let position = (load + first + round) % loads;
            let start = (round * loads + position) * turn;
            let at = Moment::from_nanos(start + request.at.as_nanos() % turn);
            ScheduledRequest { at, ..request }
        });
        traces.push(RequestTrace::new(slots.collect()));
    }
    traces
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_dataplane::workload::ArrivalProcess;

    fn schedule(seed: u64) -> RequestSchedule {
        RequestSchedule {
            clients: 4,
            pace: "250/s".parse().unwrap(),
            arrivals: ArrivalProcess::Poisson,
            duration: Span::from_secs(2),
            seed,
        }
    }

    fn turn_index(request: &ScheduledRequest) -> u64 {
        request.at.as_nanos() / TURN.as_nanos()
    }

    #[test]
    fn turns_rotate_without_overlapping() {
        let schedules = [schedule(1), schedule(1), schedule(1)];
        let traces = in_turns(&schedules, 7);
        let mut owners = std::collections::BTreeMap::new();
        let mut positions = std::collections::BTreeSet::new();
        for (load, trace) in traces.iter().enumerate() {
            assert_eq!(trace.slots().len(), schedules[load].slots().count());
            for request in trace.slots() {
                assert_eq!(*owners.entry(turn_index(request)).or_insert(load), load);
                positions.insert((load, turn_index(request) % 3));
            }
            let within_turn = trace
                .slots()
                .array_windows()
                .filter(|[first, second]| turn_index(first) == turn_index(second))
                .count();
            assert!(
                within_turn > 1_900,
                "within a turn it is the schedule's own"
            );
        }
        assert_eq!((owners.len(), positions.len()), (60, 9));
    }
}
