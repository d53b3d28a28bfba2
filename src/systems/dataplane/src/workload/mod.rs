//! Workload models and generators.
//!
//! [`ArrivalProcess`] and [`ServiceTime`] are pure and shared with the simulator. The submodules
//! run synthetic services and send load to them.

mod arrival_process;
mod connection_pool;
pub mod load;
mod rate_profile;
pub mod service;
mod service_time;

pub use arrival_process::{ArrivalProcess, RequestRate, RequestRateError};
pub use rate_profile::{RateProfile, RateRamp};
pub use service_time::{ServiceTime, ServiceTimeError};

/// The header that names the service whose instances a proxy chooses from.
pub const SERVICE_HEADER: &str = "x-longhaul-service";

/// The header that identifies a request's kind: `compose-post` from a client, or `compose-post/7`
/// between services.
pub const REQUEST_HEADER: &str = "x-longhaul-request";

/// The header with the name of the calling service.
pub const CALLER_HEADER: &str = "x-longhaul-caller";

/// The response header with the name of the instance that answered.
pub const INSTANCE_HEADER: &str = "x-longhaul-instance";

/// The response header with the processing time including queueing, such as `5.5ms`. The rest of a
/// client's latency is due to the network.
pub const PROCESSING_HEADER: &str = "x-longhaul-processing";

/// The request header that sets the service time, such as `5.5ms`, for services that allow it.
pub const WORK_HEADER: &str = "x-longhaul-work";
