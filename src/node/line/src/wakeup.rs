//! Decides when the line's thread wakes up. Performs no I/O.
//!
//! Waking up for each packet costs more than handling it. Captured packets have kernel timestamps,
//! so they can wait in the capture queue for part of their delay without leaving any later. Under
//! traffic, the queue is therefore polled periodically.

use super::monotonic_time::MonotonicTime;
use longhaul_core::units::{Delay, Span};

/// Maximum time that packets stay in the capture queue, which must hold all arrivals of that
/// period.
const MAX_QUANTUM: Span = Span::from_millis(2);
/// Minimum polling interval. Shorter intervals cost more than they save, and timers are too
/// inaccurate for them.
const MIN_QUANTUM: Span = Span::from_micros(100);
/// When the delay line is busy, packets whose due times are at most this far apart are sent
/// together.
const GRAIN: Span = Span::from_micros(30);

/// Returns how long packets may wait in the capture queue: a quarter of the `shortest` delay, and
/// at most 2 ms. Returns `None` if each packet must be fetched immediately.
pub(crate) fn quantum(shortest: Option<Delay>) -> Option<Span> {
    let quarter = Span::from_nanos(shortest?.as_nanos() / 4);
    (quarter >= MIN_QUANTUM).then_some(quarter.min(MAX_QUANTUM))
}

/// Lateness above which new packets are left in the capture queue, which drops them when full. This
/// keeps an overloaded line from falling ever further behind.
const OVERLOADED: Span = Span::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SendProgress {
    Idle,
    Finished,
    /// More packets are due than fit in one batch.
    Unfinished,
    /// Due packets must wait until the capture queue has been emptied.
    Blocked,
}

impl SendProgress {
    /// Returns the state to enter after sending all due packets, of which there were `packets`.
    pub(crate) fn after_sending(packets: usize) -> Self {
        if packets == 0 {
            Self::Idle
        } else {
            Self::Finished
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct IterationSummary {
    pub(crate) now: MonotonicTime,
    /// Time at which the capture queue was last emptied.
    pub(crate) emptied: MonotonicTime,
    /// True if the capture queue held several packets, none of which has to leave immediately.
    pub(crate) flowing: bool,
    pub(crate) more: bool,
    pub(crate) progress: SendProgress,
    /// Minimum time until the thread wakes up to send again.
    pub(crate) grain: Span,
    pub(crate) next_due: Option<MonotonicTime>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WaitPlan {
    /// The time to wake up; `None` for no timer.
    pub(crate) until: Option<MonotonicTime>,
    /// True if a packet is due exactly at `until`.
    pub(crate) exact: bool,
    /// The time to poll the capture queue; `None` if the next packet wakes the thread.
    pub(crate) empty_at: Option<MonotonicTime>,
}

impl WaitPlan {
    /// Returns wake-up conditions that make the thread continue without sleeping.
    fn immediate(now: MonotonicTime, empty_at: Option<MonotonicTime>) -> Self {
        Self {
            until: Some(now),
            exact: false,
            empty_at,
        }
    }
}

/// Returns when to wake up after the loop iteration `iteration`, given that packets may wait in the
/// capture queue for up to `quantum`.
pub(crate) fn wait(iteration: IterationSummary, quantum: Option<Span>) -> WaitPlan {
    let at_once = Some(iteration.now);
    let next_poll = quantum
        .filter(|_| iteration.flowing)
        .map(|quantum| iteration.emptied.plus(quantum));
    match iteration.progress {
        SendProgress::Blocked => WaitPlan::immediate(iteration.now, at_once),
        SendProgress::Unfinished
            if iteration
                .next_due
                .is_some_and(|due| iteration.now.since(due) > OVERLOADED) =>
        {
            WaitPlan::immediate(iteration.now, Some(MonotonicTime::END))
        }
        _ if iteration.more => WaitPlan::immediate(iteration.now, at_once),
        SendProgress::Unfinished => WaitPlan::immediate(iteration.now, next_poll.or(at_once)),
        SendProgress::Idle | SendProgress::Finished => {
            let due = iteration
                .next_due
                .map(|due| due.max(iteration.now.plus(iteration.grain)));
            let until = match (due, next_poll) {
                (Some(due), Some(empty_at)) => Some(due.min(empty_at)),
                (due, empty_at) => due.or(empty_at),
            };
            WaitPlan {
                until,
                exact: until.is_some() && until == iteration.next_due,
                empty_at: next_poll,
            }
        }
    }
}

/// Limits how often a line wakes up under sustained traffic, which makes it send larger batches.
///
/// A wake-up costs several times as much as a packet, and takes that time from the programs. The
/// budget is a token bucket, so sparse packets and short bursts keep their exact times. Once it is
/// used up, a line that has sent waits for the next tick. Ticks are multiples of their length on
/// the machine's clock, so that one timer interrupt serves several lines.
#[derive(Debug, Default)]
pub(crate) struct WakeupBudget {
    /// The time at which the bucket is full again.
    full_at: MonotonicTime,
}

impl WakeupBudget {
    /// Number of wake-ups that the bucket holds. It regains one in two ticks.
    const BURST: u64 = 100;
    /// A tick lasts at most `1 / SHARE` of the shortest delay, and at most `MAX_TICK`.
    const SHARE: u64 = 64;
    const MAX_TICK: Span = Span::from_micros(200);

    /// Accounts for a wake-up that has sent packets. Returns the minimum time until the next one.
    pub(crate) fn spend(&mut self, now: MonotonicTime, shortest: Option<Delay>) -> Span {
        let share = Span::from_nanos(shortest.map_or(0, Delay::as_nanos) / Self::SHARE);
        let tick = share.clamp(GRAIN, Self::MAX_TICK).as_nanos();
        let cost = 2 * tick;
        let limit = now.plus(Span::from_nanos(cost * Self::BURST));
        self.full_at = self.full_at.clamp(now, limit).plus(Span::from_nanos(cost));
        if self.full_at <= limit {
            return GRAIN;
        }
        Span::from_nanos(tick - now.as_nanos() % tick).max(GRAIN)
    }
}

/// An estimate of the thread's wake-up latency. The timer is set this much earlier, and the thread
/// spins for the remainder.
#[derive(Debug)]
pub(crate) struct WakeupLatency(Span);

impl WakeupLatency {
    /// Maximum time by which the timer is set early. Virtual machines take up to 200 µs to wake an
    /// idle CPU.
    const MAX: Span = Span::from_micros(250);
    /// The thread spins for at most `1 / SHARE` of each wait.
    const SHARE: u64 = 16;
    /// Step by which the wake-up latency estimate grows when it was too low. Otherwise it shrinks
    /// by a third of a step, so it settles at the third quartile of the latency.
    const STEP_NS: u64 = 1_500;
    /// Minimum wait for which the timer is set early. Shorter waits occur on a busy delay line,
    /// which batches packets instead.
    const MIN_SLEEP: Span = Span::from_micros(300);

    /// Returns the initial estimate.
    pub(crate) fn new() -> Self {
        Self(Span::from_micros(30))
    }

    /// Returns the timer deadline that makes the thread be awake at `due`, given the current time
    /// `now`.
    pub(crate) fn before(&self, due: MonotonicTime, now: MonotonicTime) -> MonotonicTime {
        let wait = due.since(now);
        if wait < Self::MIN_SLEEP {
            return due;
        }
        let max_lead = wait.as_nanos() / Self::SHARE;
        MonotonicTime::from_nanos(due.as_nanos() - self.0.as_nanos().min(max_lead))
    }

    /// Updates the estimate with the `lateness` of a wake-up. If even the maximum estimate would
    /// have been too low, the machine is busy and the estimate shrinks, as spinning would only take
    /// CPU time from other threads.
    pub(crate) fn learn(&mut self, lateness: Span) {
        let lead = self.0.as_nanos();
        let is_too_short = lateness > self.0 && lateness <= Self::MAX;
        let next = if is_too_short {
            lead + Self::STEP_NS
        } else {
            lead.saturating_sub(Self::STEP_NS / 3)
        };
        self.0 = Span::from_nanos(next).min(Self::MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polling_interval_is_quarter_of_shortest_delay() {
        for (shortest, expected) in [
            (None, None),
            (Some(Delay::ZERO), None),
            (Some(Delay::from_micros(399)), None),
            (Some(Delay::from_micros(400)), Some(Span::from_micros(100))),
            (Some(Delay::from_millis(1)), Some(Span::from_micros(250))),
            (Some(Delay::from_millis(8)), Some(Span::from_millis(2))),
            (Some(Delay::from_millis(200)), Some(Span::from_millis(2))),
        ] {
            assert_eq!(quantum(shortest), expected, "{shortest:?}");
        }
    }

    fn at(us: u64) -> MonotonicTime {
        MonotonicTime::from_nanos(us * 1_000)
    }

    /// Returns a loop iteration at 1,000 µs, 100 µs after the capture queue was drained. A packet
    /// is due at `next_due` unless that is 0.
    fn idle(progress: SendProgress, next_due: u64) -> IterationSummary {
        IterationSummary {
            now: at(1_000),
            emptied: at(900),
            flowing: false,
            more: false,
            progress,
            grain: if progress == SendProgress::Finished {
                GRAIN
            } else {
                Span::ZERO
            },
            next_due: (next_due > 0).then(|| at(next_due)),
        }
    }

    fn flow(progress: SendProgress, next_due: u64) -> IterationSummary {
        IterationSummary {
            flowing: true,
            ..idle(progress, next_due)
        }
    }

    const QUANTUM: Option<Span> = Some(Span::from_micros(500));

    /// Returns the wake-up time in µs, whether a packet is due then, and the time to poll; 0 means
    /// never.
    fn woken(iteration: IterationSummary, quantum: Option<Span>) -> (u64, bool, u64) {
        let WaitPlan {
            until,
            exact,
            empty_at,
        } = wait(iteration, quantum);
        let [until, empty_at] =
            [until, empty_at].map(|at| at.map_or(0, |at| at.as_nanos() / 1_000));
        (until, exact, empty_at)
    }

    #[test]
    fn wakes_for_next_event() {
        use SendProgress::{Blocked, Finished, Idle, Unfinished};
        let rest = IterationSummary {
            more: true,
            ..flow(Idle, 0)
        };
        for (what, round, expected) in [
            ("nothing", idle(Idle, 0), (0, false, 0)),
            ("a due packet", idle(Idle, 5_000), (5_000, true, 0)),
            ("a flow", flow(Idle, 0), (1_400, false, 1_400)),
            ("one of a flow", flow(Idle, 1_100), (1_100, true, 1_400)),
            ("nearly due", idle(Finished, 1_005), (1_030, false, 0)),
            ("due later", idle(Finished, 1_500), (1_500, true, 0)),
            ("older packets", flow(Blocked, 1_000), (1_000, false, 1_000)),
            ("much to send", flow(Unfinished, 990), (1_000, false, 1_400)),
            ("the rest of the queue", rest, (1_000, false, 1_000)),
        ] {
            assert_eq!(woken(round, QUANTUM), expected, "{what}");
        }
        // The delay is too short for periodic polling.
        assert_eq!(woken(flow(Idle, 1_100), None), (1_100, true, 0));
        assert_eq!(woken(flow(Unfinished, 990), None), (1_000, false, 1_000));
        let behind = IterationSummary {
            now: at(101_000),
            ..flow(Unfinished, 990)
        };
        assert_eq!(wait(behind, QUANTUM).empty_at, Some(MonotonicTime::END));
    }

    #[test]
    fn only_sustained_traffic_is_batched() {
        for (delay_ms, gap_us, packets, grain_us) in [
            (20, 0, 1_000, 200),
            (8, 0, 1_000, 125),
            (1, 0, 1_000, 30),
            (20, 0, 100, 30),
            (20, 400, 1_000, 30),
        ] {
            let mut budget = WakeupBudget::default();
            let mut now = at(0);
            let mut largest = Span::ZERO;
            for _ in 0..packets {
                let grain = budget.spend(now, Some(Delay::from_millis(delay_ms)));
                largest = largest.max(grain);
                now = now.plus(grain.max(Span::from_micros(gap_us)));
            }
            assert_eq!(
                largest,
                Span::from_micros(grain_us),
                "{delay_ms} ms, {packets} packets, {gap_us} µs apart"
            );
        }
    }

    #[test]
    fn latency_estimate_converges_to_third_quartile() {
        let mut wakeup_latency = WakeupLatency::new();
        // Wake-up latencies are spread evenly over 0..40 µs, in a repeating order.
        for at in 0..20_000u64 {
            wakeup_latency.learn(Span::from_nanos(at * 7_919 % 40_000));
        }
        assert!(
            (25_000..35_000).contains(&wakeup_latency.0.as_nanos()),
            "{wakeup_latency:?}"
        );
        let lead_ns = wakeup_latency.0.as_nanos();
        let found = wakeup_latency.before(at(1_000), at(0)).as_nanos();
        assert_eq!(found, 1_000_000 - lead_ns);
        assert_eq!(wakeup_latency.before(at(1_000), at(900)), at(1_000));
        (0..1_000).for_each(|_| wakeup_latency.learn(WakeupLatency::MAX));
        assert!(
            (249_000..=250_000).contains(&wakeup_latency.0.as_nanos()),
            "{wakeup_latency:?}"
        );
        // The thread sleeps for most of a wait.
        assert_eq!(wakeup_latency.before(at(1_600), at(0)), at(1_500));
        (0..1_000).for_each(|_| wakeup_latency.learn(Span::from_millis(5)));
        assert_eq!(wakeup_latency.0, Span::ZERO);
    }
}
