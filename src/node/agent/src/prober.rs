//! Runs a session's measurements with ICMP probes.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::request_failure::RequestFailure;
use crate::session::{MeasurementInterrupt, MeasurementRunner, SpotCheckFn};
use longhaul_measure::{IcmpProber, ProbeError, ProbeReport, ProbeRequest, Prober, StopSignal};

/// True if this process is the agent of a lab's node that has never had a queue which its paths
/// share.
pub(crate) static MAY_BATCH: AtomicBool = AtomicBool::new(false);

/// Probes the paths from this node to its peers.
pub(super) struct NodeProber {
    pub(super) stop: StopSignal,
}

/// Cancels a measurement, or ends it early with its results so far.
pub(super) fn interrupt(stop: &StopSignal, why: MeasurementInterrupt) {
    match why {
        MeasurementInterrupt::Abandon => stop.stop(),
        MeasurementInterrupt::Finish => stop.finish(),
    }
}

impl MeasurementRunner for NodeProber {
    fn probe(&mut self, order: &ProbeRequest) -> Result<ProbeReport, RequestFailure> {
        IcmpProber::new(self.stop.clone())
            .batching(MAY_BATCH.load(Ordering::Relaxed))
            .run(order)
            .map_err(|error| RequestFailure::from(&error))
    }

    fn resume(&mut self) {
        self.stop.take_back();
    }

    fn spot_checker(&self) -> Option<SpotCheckFn> {
        Some(|order| {
            let stop = StopSignal::new()
                .map_err(|error| RequestFailure::from(&ProbeError::Wait(error)))?;
            Self { stop }.probe(order)
        })
    }
}
