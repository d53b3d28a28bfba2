//! Worker threads that burn real CPU time for each request.

use std::hint::black_box;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use nix::sys::time::TimeValLike;
use nix::time::{ClockId, clock_gettime};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use longhaul_core::units::Span;

/// The CPU time to burn, and the channel that signals completion.
type CpuJob = (Span, oneshot::Sender<()>);

/// The job queue of the worker threads.
#[derive(Debug)]
pub(super) struct CpuWorkerPool(Sender<CpuJob>);

impl CpuWorkerPool {
    /// Starts one worker thread per core.
    pub(super) fn start(cores: usize) -> std::io::Result<Self> {
        let (sender, jobs) = channel();
        let jobs = Arc::new(Mutex::new(jobs));
        for _ in 0..cores.max(1) {
            let jobs = Arc::clone(&jobs);
            thread::Builder::new()
                .name("core".to_owned())
                .spawn(move || work(&jobs))?;
        }
        Ok(Self(sender))
    }

    /// Burns `work` of CPU time on a worker. Jobs start in FIFO order.
    pub(super) async fn burn(&self, work: Span) {
        let (done, receiver) = oneshot::channel();
        // The workers exit only at shutdown, so errors can be ignored.
        let _ = self.0.send((work, done));
        let _ = receiver.await;
    }
}

/// Runs jobs until the service shuts down. Jobs whose result is no longer awaited are skipped.
fn work(jobs: &Mutex<Receiver<CpuJob>>) {
    loop {
        let next = jobs.lock().recv();
        let Ok((span, done)) = next else { return };
        if !done.is_closed() {
            compute(span);
        }
        // The waiting task may be gone.
        let _ = done.send(());
    }
}

/// Burns `span` of this thread's CPU time.
fn compute(span: Span) {
    let start = thread_cpu_time();
    let mut number = 1u64;
    while thread_cpu_time().saturating_sub(start) < span {
        for _ in 0..500 {
            number = number.wrapping_mul(6_364_136_223_846_793_005);
            number = black_box(number.wrapping_add(1));
        }
    }
}

/// Returns the CPU time that this thread has used.
pub(super) fn thread_cpu_time() -> Span {
    // This clock exists on every Linux kernel.
    let time = clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID);
    let ns = time.map_or(0, |time| time.num_nanoseconds());
    Span::from_nanos(u64::try_from(ns).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compute_uses_requested_cpu_time() {
        let start = thread_cpu_time();
        compute(Span::from_millis(20));
        let spent = thread_cpu_time().saturating_sub(start);
        let expected = Span::from_millis(20)..Span::from_millis(60);
        assert!(expected.contains(&spent), "{spent}");
    }
}
