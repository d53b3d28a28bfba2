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
    /// True if longhaul treats some ports or protocols differently, which pings cannot show.
    pub has_service_rule: bool,
}

/// The measurement may not apply to the application's connections.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error(
    "the nodes' delays differ by port or protocol, which the measurement cannot show; `longhaul \
     status --kube` lists these rules"
)]
pub struct ServiceRule;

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
    /// Fails unless all packets between two nodes get the delay that was measured.
    pub fn check_services(&self) -> Result<(), ServiceRule> {
        if self.has_service_rule {
            Err(ServiceRule)
        } else {
            Ok(())
        }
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
