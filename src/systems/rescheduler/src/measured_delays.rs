//! [`MeasuredDelays`]: the delays between the nodes, with the time of their measurement.

use std::time::{Duration, SystemTime};

use longhaul_matrix::DelayMatrix;

/// The precision of the times in objects.
const RESOLUTION: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub struct MeasuredDelays {
    pub matrix: DelayMatrix,
    /// The start of the oldest measurement in the matrix.
    pub measured_at: SystemTime,
    /// The time between two measurements.
    pub interval: Duration,
    /// The last time at which longhaul changed the delays, if that is known.
    pub changed_at: Option<SystemTime>,
    /// The delays of the application that the measurement cannot show, if there are any.
    pub unmeasured: Option<UnmeasuredDelays>,
}

/// The reason why the measurement may not apply to the application's connections.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnmeasuredDelays {
    #[error(
        "the nodes' delays differ by port or protocol, which the measurement cannot show; \
         `longhaul status --kube` lists these rules"
    )]
    ServiceRule,
    /// Holds the namespace and the name of the object.
    #[error(
        "the PodDelays `{0}` delays pods of this namespace, which the measurement between the \
         nodes cannot show; `longhaul status --kube` says how to remove it"
    )]
    PodDelays(String),
    #[error(
        "a running command delays pods of this namespace, which the measurement between the nodes \
         cannot show"
    )]
    HeldPods,
}

/// The delays in force have not been measured yet.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error(
    "the delays changed at {}, and the last measurement is older than that; they are measured \
     every {}",
    humantime::format_rfc3339_seconds(*changed_at),
    humantime::format_duration(*interval)
)]
pub struct OutdatedDelays {
    pub changed_at: SystemTime,
    pub interval: Duration,
}

impl MeasuredDelays {
    /// Fails unless the application's packets between two nodes get the delay that was measured.
    pub fn check_coverage(&self) -> Result<(), UnmeasuredDelays> {
        self.unmeasured.clone().map_or(Ok(()), Err)
    }

    /// Fails unless the measurement shows the delays in force.
    pub fn check(&self) -> Result<(), OutdatedDelays> {
        match self.changed_at {
            Some(changed_at) if self.measured_at < changed_at + RESOLUTION => Err(OutdatedDelays {
                changed_at,
                interval: self.interval,
            }),
            _ => Ok(()),
        }
    }
}
