//! Measures timer lateness on this machine, which bounds the accuracy of any user-space delay line.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::PERCENTILES;
use crate::results::{BaselineComparison, ResultRow, ResultUnit, sorted};
use longhaul_measure::percentile;
use longhaul_tc::line::PriorityGuard;

const PERIOD: Duration = Duration::from_millis(1);

/// A thread that sleeps repeatedly, at the same priority as a delay line's thread.
pub(crate) struct LatenessMeter {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Vec<f64>>,
}

impl LatenessMeter {
    /// Returns one empty row per percentile, for [`stop`](Self::stop) to fill.
    pub(crate) fn rows(measurement: &str) -> [ResultRow; 3] {
        PERCENTILES.map(|(name, _)| {
            let what = format!("  meanwhile, a bare timer's lateness {name}");
            ResultRow::new(measurement, what, ResultUnit::Micros)
                .with_label(format!("  wake-up latency of a plain timer, {name}"))
                .beside(BaselineComparison::Ratio, [])
        })
    }

    pub(crate) fn start() -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let thread = std::thread::spawn({
            let stop = Arc::clone(&stop);
            move || watch(&stop)
        });
        Self { stop, thread }
    }

    pub(crate) fn stop(self, rows: &mut [ResultRow]) {
        self.stop.store(true, Ordering::Relaxed);
        let late = sorted(&self.thread.join().unwrap_or_default());
        for (row, (_, percent)) in rows.iter_mut().zip(PERCENTILES) {
            row.plain.extend(percentile(&late, percent));
        }
    }
}

/// Sleeps until `stop` is set, and returns the lateness of each wake-up in microseconds.
fn watch(stop: &AtomicBool) -> Vec<f64> {
    // Raise the priority as the delay line does. Without permission to do so, both run at normal
    // priority.
    let _priority = PriorityGuard::acquire();
    let mut late = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let due = Instant::now() + PERIOD;
        std::thread::sleep(PERIOD);
        late.push(due.elapsed().as_secs_f64() * 1e6);
    }
    late
}
