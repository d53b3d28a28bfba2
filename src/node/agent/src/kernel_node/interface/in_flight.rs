//! Lets the packets in flight arrive, in time and in order, when the backend ends or is replaced.

use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{InstallMode, NodeError, ShapedInterface};
use longhaul_core::log::OrLog;
use longhaul_shaping::{
    Backend, KernelState, MAX_AWAITED_DELAY, Row, desired, largest_fall, longest_delay,
};
use longhaul_tc as tc;

/// The longest wait for netem, which drops what it still holds. The agent's daemon would take a
/// much longer one for a hang.
const MAX_NETEM_WAIT: Duration = Duration::from_secs(5);
/// The time by which the line may be late before it sends its packets at once.
const MARGIN: Duration = Duration::from_millis(20);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A backend that gets no more packets.
pub(in crate::kernel_node) struct Drain {
    deadline: Instant,
    pub(in crate::kernel_node) operations: usize,
}

impl ShapedInterface {
    fn holds_packets(&mut self) -> bool {
        let traffic = self.tc().and_then(|tc| Ok(tc.traffic()?));
        let traffic = traffic.or_log("cannot count the packets in flight");
        traffic.is_some_and(|traffic| traffic.held > 0)
    }

    /// Stops impairing new packets, unless the backend can be removed at once. That removal reports
    /// any error.
    pub(in crate::kernel_node) fn start_drain(&mut self) -> Option<Drain> {
        let last = self.applied.as_ref()?;
        let (backend, longest) = (last.mode.decision.backend, longest_delay(last.intent.row()));
        let wait = match backend {
            Backend::Netem => MAX_NETEM_WAIT,
            Backend::Userspace if longest > MAX_AWAITED_DELAY || !self.holds_packets() => {
                return None;
            }
            Backend::Userspace => Duration::from_nanos(longest.as_nanos()) + MARGIN,
        };

        let stopped = self.tc().and_then(|tc| Ok(tc::stop_capture(tc)?));
        Some(Drain {
            operations: stopped.or_log("cannot stop the capture")?.operations,
            deadline: Instant::now() + wait,
        })
    }

    /// Waits until the backend has sent its packets.
    pub(in crate::kernel_node) fn finish_drain(&mut self, drain: &Drain) {
        while self.holds_packets() && Instant::now() < drain.deadline {
            sleep(POLL_INTERVAL);
        }
    }

    /// Drains the backend if `row` needs none. Returns the number of kernel writes.
    pub(super) fn drain_before(&mut self, row: &Row, mode: &InstallMode) -> usize {
        // Paths are the usual case, and their kernel state is costly to compute.
        let is_last = self.applied.is_some() && row.paths.is_empty() && {
            let (row, abilities) = (self.extend(row, mode), self.abilities());
            desired(
                &row,
                mode.decision.backend,
                &abilities,
                &KernelState::default(),
            )
            .is_ok_and(|state| state.is_empty())
        };
        let Some(drain) = is_last.then(|| self.start_drain()).flatten() else {
            return 0;
        };
        self.finish_drain(&drain);
        drain.operations
    }

    /// Prepares the change from netem to a line with the shorter delays of `row`.
    ///
    /// The line keeps only its own packets in order. So it first runs with the present delays,
    /// until none of netem's packets can be overtaken.
    pub(super) fn hand_over(&mut self, row: &Row, mode: &InstallMode) -> Result<(), NodeError> {
        let Some(last) = self.applied.as_ref().filter(|last| {
            (last.mode.decision.backend, mode.decision.backend)
                == (Backend::Netem, Backend::Userspace)
        }) else {
            return Ok(());
        };
        let fall = largest_fall(last.intent.row(), row).as_duration();
        let present = Arc::clone(&last.intent);
        if fall.is_zero() || !self.holds_packets() {
            return Ok(());
        }

        self.install(&present, mode.clone())?;
        sleep(fall.min(MAX_NETEM_WAIT));
        Ok(())
    }
}
