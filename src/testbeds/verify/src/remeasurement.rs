//! Measures paths again whose probes met a busy machine.

use std::collections::BTreeSet;
use std::ops::Range;

use super::{MANY_NODES, Measurement, MeasurementListener};
use longhaul_core::topology::NodeIndex;
use longhaul_measure::DelayComparison;
use longhaul_testbed::reachability::NodePairs;
use longhaul_testbed::{MeasureOptions, OperationError, Testbed};

/// Maximum number of measurements of a path.
pub(super) const ATTEMPTS: u32 = 3;

/// Returns the numbers of the repeats that a measurement between `nodes` nodes may have. Between
/// many nodes, a repeat would overload the machine as the first attempt did.
pub(super) fn repeats(nodes: usize) -> Range<u32> {
    1..if nodes <= MANY_NODES { ATTEMPTS } else { 1 }
}

/// Returns the paths that were not measured because the machine was too busy.
pub(super) fn unmeasured(comparison: &DelayComparison) -> NodePairs {
    let paths = comparison.paths.iter();
    paths
        .filter(|path| path.met_busy_machine())
        .map(|path| (path.from, path.to))
        .collect()
}

/// Another measurement of some paths.
pub(super) struct Remeasurement {
    paths: NodePairs,
    /// The nodes at the ends of the paths.
    pub(super) ends: BTreeSet<NodeIndex>,
    attempt: u32,
}

impl Remeasurement {
    /// Returns the repeat that `comparison` needs, if any.
    pub(super) fn after(
        comparison: &DelayComparison,
        attempt: u32,
        listener: &MeasurementListener<'_>,
    ) -> Option<Self> {
        Self::new(unmeasured(comparison), attempt, listener)
    }

    /// Returns a repeat of `paths`, unless there are none or the measurement is interrupted.
    pub(super) fn new(
        paths: NodePairs,
        attempt: u32,
        listener: &MeasurementListener<'_>,
    ) -> Option<Self> {
        (!paths.is_empty() && !(listener.is_interrupted)()).then(|| Self {
            ends: paths.iter().flat_map(|(from, to)| [*from, *to]).collect(),
            paths,
            attempt,
        })
    }

    /// Measures the paths, and returns the `earlier` measurement with their new samples.
    pub(super) fn take(
        &self,
        testbed: &mut dyn Testbed,
        earlier: &Measurement,
        mut options: MeasureOptions,
        listener: &MeasurementListener<'_>,
    ) -> Result<Measurement, OperationError> {
        // Each attempt has its own ID, so that stray probes of an earlier one are ignored.
        options.run ^= u64::from(self.attempt) << 40;
        let is_partial = self.ends.len() < testbed.nodes().len();
        let what = "measure again";
        let later =
            Measurement::take(testbed, &self.ends, what, options, &earlier.known, listener)?;
        Ok(earlier.renewed_by(later, &self.paths, is_partial))
    }
}
