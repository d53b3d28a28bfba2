//! [`NodeCpu`]: simulated cores that several service processes share through a file.
//!
//! Each process updates the node's state under the file's lock. Further jobs can only delay a job,
//! so its process sleeps until the predicted end and looks again, and no process wakes another.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use parking_lot::Mutex;

use crate::serving::{Clock, PreciseTimers};
use longhaul_core::host_info::monotonic_ns;
use longhaul_core::units::{Moment, Span};
use longhaul_sim::{FifoServer, SharedCpu};

/// The first word of the file. The number of further words follows, and then those words.
const MAGIC: [u8; WORD] = *b"lh-cpu1\n";
const WORD: usize = size_of::<u64>();

/// The remaining time of a job for which another sleep is not worth its cost.
const NEGLIGIBLE: Span = Span::from_micros(20);

/// The cores of a node, with the threads of this process.
#[derive(Debug)]
pub(super) struct NodeCpu {
    file: File,
    millicores: u64,
    threads: Mutex<FifoServer>,
}

impl NodeCpu {
    /// Opens or creates the node's file.
    ///
    /// # Errors
    /// Fails if the file has other content, which stays as it is.
    pub(super) fn open(path: &Path, millicores: u64, threads: usize) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create(true).open(path)?;
        let node = Self {
            file,
            millicores,
            threads: Mutex::new(FifoServer::new(threads)),
        };
        node.locked(|_, _| Ok(()))?;
        Ok(node)
    }

    /// Waits until the node has done `work`, and returns that time. The wait is shorter by `spent`,
    /// which the server takes for the request anyway.
    pub(super) async fn compute(
        &self,
        (work, spent): (Span, Span),
        clock: Clock,
        timers: &PreciseTimers,
    ) -> io::Result<Moment> {
        let (goal, mut left) = self.locked(|mut cpu, now| {
            let goal = cpu.take(now, &mut self.threads.lock(), work);
            self.write(&cpu)?;
            Ok((goal, cpu.reaches(goal).since(now)))
        })?;
        let mut done = clock.now();
        while left > spent + NEGLIGIBLE {
            done = clock.now() + left.saturating_sub(spent);
            timers.wait_until(done).await;
            left = self.locked(|cpu, now| Ok(cpu.reaches(goal).since(now)))?;
        }
        Ok(done)
    }

    /// Calls `action` with the node's state and the time, while other processes wait.
    fn locked<T>(&self, action: impl FnOnce(SharedCpu, Moment) -> io::Result<T>) -> io::Result<T> {
        self.file.lock()?;
        let now = monotonic_ns().map_err(io::Error::from);
        let result = now.and_then(|now| action(self.read(now)?, Moment::from_nanos(now)));
        self.file.unlock()?;
        result
    }

    fn read(&self, now: u64) -> io::Result<SharedCpu> {
        let mut head = [[0; WORD]; 2];
        if self.file.read_at(head.as_flattened_mut(), 0)? == 0 {
            return Ok(SharedCpu::new(self.millicores));
        }
        let count = u32::try_from(u64::from_le_bytes(head[1])).ok();
        let count = count.filter(|_| head[0] == MAGIC).ok_or_else(|| {
            io::Error::other("the file has other content; name one that does not exist yet")
        })?;

        let mut words = vec![[0; WORD]; count as usize];
        self.file
            .read_exact_at(words.as_flattened_mut(), size_of_val(&head) as u64)?;
        let mut words = words.into_iter().map(u64::from_le_bytes).peekable();
        // The clock starts again with the machine.
        if words.peek().is_some_and(|at| *at > now) {
            return Ok(SharedCpu::new(self.millicores));
        }
        Ok(SharedCpu::from_words(self.millicores, words))
    }

    fn write(&self, cpu: &SharedCpu) -> io::Result<()> {
        let mut words = vec![MAGIC, (cpu.to_words().count() as u64).to_le_bytes()];
        words.extend(cpu.to_words().map(u64::to_le_bytes));
        self.file.write_all_at(words.as_flattened(), 0)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn jobs_of_two_servers_take_as_long_as_their_sum() {
        let folder = tempfile::tempdir().unwrap();
        let open = || NodeCpu::open(&folder.path().join("cpu"), 1_000, 1).unwrap();
        let (first, second, clock) = (open(), open(), Clock::start());
        let job = (Span::from_millis(300), Span::ZERO);

        let ends = crate::serving::runtime().unwrap().block_on(async {
            let timers = std::sync::Arc::new(PreciseTimers::new(clock).unwrap());
            let driver = std::sync::Arc::clone(&timers);
            tokio::spawn(async move { driver.run().await });
            let [first, second] = [&first, &second].map(|it| it.compute(job, clock, &timers));
            futures_util::future::try_join(first, second).await.unwrap()
        });
        assert!(ends.0.max(ends.1) >= Moment::from_millis(599), "{ends:?}");
    }

    #[test]
    fn other_file_is_refused_and_kept() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "notes\n").unwrap();
        let error = NodeCpu::open(file.path(), 1_000, 1).unwrap_err();
        assert!(error.to_string().contains("other content"), "{error}");
        assert_eq!(std::fs::read(file.path()).unwrap(), b"notes\n");
    }
}
