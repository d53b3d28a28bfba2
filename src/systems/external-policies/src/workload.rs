//! Drives the clients of one node through a user's adapter, and records their history.
//!
//! An adapter reads an operation as a JSON line, performs it, and prints its result. The driver
//! generates the operations, takes their times, and replaces an adapter that exits or hangs.

mod client;

use std::fs::File;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use std::{fmt, io, thread};

use serde::{Deserialize, Serialize};

use self::client::WorkloadClient;
use crate::ReplyError;
use longhaul_core::remedy;

/// The hidden subcommand. Its arguments are a [`DriverConfig`] in JSON and the adapter's command.
pub const COMMAND: &str = "workload-driver";

/// The exit code of a program that cannot be run, which ends the search instead of failing a trial.
const UNUSABLE: u8 = 126;

/// The longest time that an adapter may take to start.
const MAX_STARTUP: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DataType {
    Register,
    Set,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WorkloadSettings {
    pub types: Vec<DataType>,
    /// The clients of each server, and the keys of each type.
    pub clients: usize,
    pub keys: usize,
    /// The mean pause between the operations of a client.
    pub interval: Duration,
    pub timeout: Duration,
    /// The time for which operations are repeated at the end.
    pub recovery: Duration,
}

impl WorkloadSettings {
    /// Returns a bound on the time that a driver takes after the load.
    pub fn overtime(&self) -> Duration {
        let operations = u32::try_from((self.keys + 2) * self.types.len()).unwrap_or(u32::MAX);
        self.recovery + (self.timeout + MAX_STARTUP) * operations
    }
}

impl fmt::Display for WorkloadSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            clients,
            keys,
            interval,
            timeout,
            recovery,
            ..
        } = self;
        write!(
            f,
            "clients {clients}, keys {keys}, interval {interval:?}, timeout {timeout:?}, recovery {recovery:?}"
        )
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct DriverConfig {
    pub settings: WorkloadSettings,
    /// The node of the clients, and those that they ask.
    pub node: String,
    pub servers: Vec<String>,
    pub history: PathBuf,
    /// The length of the load; `None` to read each key once.
    pub duration: Option<Duration>,
    pub seed: u64,
}

#[derive(Debug, thiserror::Error)]
enum DriverError {
    #[error("this command is internal; use `workload` in a plan")]
    Usage,
    #[error("the adapter {0}")]
    Adapter(#[from] ReplyError),
    #[error("the adapter `{0}` {1}; correct `workload.run`")]
    Start(String, ReplyError),
    #[error("cannot write the history: {0}")]
    History(#[source] io::Error),
}

impl From<io::Error> for DriverError {
    fn from(error: io::Error) -> Self {
        Self::History(remedy::writing(error))
    }
}

pub fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os()
        .skip(2)
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    drive(&arguments).unwrap_or_else(|error| abort(&error));
    ExitCode::SUCCESS
}

/// Exits at once, so that the error is the last line of the log. Adapters die with this process.
fn abort(error: &DriverError) -> ! {
    let mut errors = io::stderr().lock();
    let _ = io::Write::write_all(&mut errors, format!("{error}\n").as_bytes());
    std::process::exit(UNUSABLE.into())
}

fn drive(arguments: &[String]) -> Result<(), DriverError> {
    let (config, adapter) = arguments.split_first().ok_or(DriverError::Usage)?;
    let config: &DriverConfig =
        &longhaul_core::json::from_str(config).map_err(|_| DriverError::Usage)?;
    let history = &File::options()
        .create(true)
        .append(true)
        .open(&config.history)?;
    let clients = config.duration.map_or(1, |_| config.settings.clients);
    thread::scope(|scope| {
        for number in 0..clients * config.servers.len() {
            scope.spawn(move || {
                WorkloadClient::new(config, adapter, history, number)
                    .run()
                    .unwrap_or_else(|error| abort(&error));
            });
        }
    });
    Ok(())
}
