//! The sequence of `longhaul ci`: start a system with delays, prove them, run a test, and judge
//! whether its result can be trusted.
//!
//! A [`Job`] runs the same steps for every [`SystemUnderTest`], and reaches the terminal and the
//! signals of its process through a [`JobFrontend`].

mod compose_system;
mod error;
mod job;
mod lab_system;
mod preparation;
mod results;
mod sudo;
mod timeline;
mod uniform_network;

use std::ffi::OsString;
use std::process::Command;
use std::time::Duration;

pub use self::compose_system::{ComposeOptions, ComposeUnderTest};
pub use self::error::CiError;
pub use self::job::{Job, JobConfig};
pub use self::lab_system::{LAB_LOGS, LabUnderTest};
pub use self::preparation::{assign_regions, check_program};
pub use self::results::{JobResults, remove_earlier};
pub use self::sudo::lost_environment;
pub use self::uniform_network::{
    CONTAINER_REGION, MACHINE_REGION, UniformNetworkError, uniform_network,
};

use longhaul_compose::{ProjectReadiness, RepeatedRun};
use longhaul_core::message::Message;
use longhaul_matrix::DelayMatrix;
use longhaul_testbed::port::{ConnectedTestbed, MonitorEvent, UnresolvedDelays};
use longhaul_testbed::{MeasureOptions, TestbedError};
use longhaul_verify::LiveMeasurement;

/// The program that runs a job.
pub trait JobFrontend {
    fn print(&self, message: Message);

    /// Waits up to `timeout` for a termination signal, and returns its number.
    fn wait_for_signal(&self, timeout: Duration) -> Option<u8>;

    /// Prepares a tool such as Compose, whose output must not mix with that of the test.
    fn prepare_tool(&self, command: &mut Command, step: &str);

    /// Reports the end of the tool that was prepared last.
    fn finish_tool(&self, is_success: bool);

    /// Returns a command that runs the test `argv`, and forwards signals to all its processes.
    fn test_command(&self, argv: &[OsString]) -> Command;

    fn measure_options(&self, applied: &DelayMatrix) -> MeasureOptions;

    /// Shows a measurement, and returns it as JSON.
    fn report(&self, measurement: &LiveMeasurement) -> String;
}

/// The system under test.
pub trait SystemUnderTest {
    fn target(&mut self) -> &mut ConnectedTestbed;

    /// Prepares the start, and returns the command that starts the servers, if one is needed.
    fn begin(&mut self, _delays: &UnresolvedDelays) -> Result<Option<Command>, TestbedError> {
        Ok(None)
    }

    fn readiness(&self) -> Result<ProjectReadiness, TestbedError>;

    /// Applies the delays that could not be applied before all servers were ready.
    fn complete(&mut self, _delays: &UnresolvedDelays) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Fails unless `delays` fit the running nodes.
    fn check(&self, delays: &UnresolvedDelays) -> Result<(), TestbedError>;

    /// Returns the events since the last call. Slow checks may be skipped unless `is_final` is set.
    fn watch(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError>;

    /// Describes the servers that have ended unplanned, or returns `None` if such ends cannot be
    /// distinguished from planned ones.
    fn crashes(&self) -> Option<Vec<String>>;

    /// Describes the events of the test that do not fail the job.
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    fn begin_test(&self) {}

    /// Returns the services that ran to completion both before and after [`Self::begin_test`].
    fn repeated_runs(&self) -> Vec<RepeatedRun> {
        Vec::new()
    }

    /// Returns the test's last `compose run`, if that failed.
    fn failed_run(&self) -> Option<longhaul_compose::FailedRun> {
        None
    }

    /// Returns the words that precede the test's command line.
    fn launcher(&self) -> Vec<OsString>;

    /// Returns the variables by which the test's commands find the system.
    fn environment(&self) -> Vec<(&'static str, OsString)>;

    /// Returns advice for a test during which no packet was delayed.
    fn advice_without_packets(&self) -> &'static str;

    fn clean_up(&mut self, frontend: &dyn JobFrontend) -> Result<(), CiError>;
}
