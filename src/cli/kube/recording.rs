//! `--append` for the results of a cluster's measuring agents.

use std::time::{Duration, SystemTime};

use crate::cli::append_option::Recorder;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_kubernetes::LatenciesObject;
use longhaul_kubernetes::recorded_paths::{PendingSample, RecordedPaths};
use longhaul_verify::recording::RecordingTail;

pub(super) struct ClusterRecorder {
    tail: RecordingTail,
    paths: RecordedPaths,
}

impl ClusterRecorder {
    /// Returns `None` without `--append`.
    pub(super) fn new(recorder: &Recorder) -> Option<Self> {
        Some(Self {
            tail: RecordingTail::new(recorder.clone().into_inner()?),
            paths: RecordedPaths::default(),
        })
    }

    /// Appends the measurements and gaps that the file lacks, and returns their number.
    pub(super) fn record(
        &mut self,
        measurements: &[LatenciesObject],
        starting: &[String],
        now: SystemTime,
    ) -> anyhow::Result<usize> {
        let since = now - RecordedPaths::look_back(measurements);
        let paths = &mut self.paths;
        let mut file = self.tail.lock()?;
        file.read(since, |line| {
            paths.add(line.at, &line.from, &line.to, line.is_gap);
        })?;
        let pending = paths.pending(measurements, starting, now);
        for batch in pending.chunk_by(|a, b| a.at == b.at) {
            let samples: Vec<_> = batch.iter().map(PendingSample::sample).collect();
            output::eprint_events(file.append(batch[0].at, &samples)?);
        }
        // The file may be rotated before the next call.
        file.read(since, |line| {
            paths.add(line.at, &line.from, &line.to, line.is_gap);
        })?;
        Ok(pending.len())
    }

    /// Records that the cluster was not read. The caller has its own error to report.
    pub(super) fn record_gap(&mut self, at: SystemTime) {
        if !self.tail.is_unused()
            && let Err(error) = self.record(&[], &[], at)
        {
            output::eprint_events([Message::warning(error)]);
        }
    }

    /// Records a gap if this machine has slept through measurements since `due`.
    pub(super) fn record_suspension(&mut self, due: SystemTime) {
        let interval = self.paths.interval().max(Duration::from_secs(1));
        if due.elapsed().is_ok_and(|late| late > interval * 2) {
            self.record_gap(due);
        }
    }
}
