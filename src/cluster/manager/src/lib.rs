//! `longhaul-manager`, also `longhaul manager`: a domain's daemon, which agrees with its peers on
//! service migrations.
//!
//! `longhaul-consensus` makes the decisions. This crate provides the socket, clock and files.
//!
//! [`run()`] runs the daemon that a [`Config`] describes, and prints its events as lines of JSON.
//!
//! ```no_run
//! use std::path::Path;
//!
//! let config = longhaul_manager::Config::read(Path::new("manager.yaml"))?;
//! longhaul_manager::run(&config, &mut std::io::stdout())?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod config;
mod disk;
mod execute;
mod hmac_key;
mod idle_filter;
mod run;
mod traffic_affinity;

pub use config::Config;
pub use run::run;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser};

use longhaul_core::program::{finish, version};
use longhaul_core::terminal::EscapingWriter;

/// Manages one DREAMS domain, and votes on migrations.
#[derive(Debug, Parser)]
#[command(name = "longhaul-manager", version = version(), max_term_width = 100)]
struct ManagerCli {
    #[command(flatten)]
    args: ManagerArgs,
}

/// Run a server that votes on service migrations (DREAMS algorithm)
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul manager --config servers/manager.yaml
  longhaul manager --config servers/manager.yaml --check

Prints a line of JSON once it listens, and then one for each event. It can be killed at any time:
after a restart it recovers its votes from its state file.

Exit code: 0 the configuration is valid; 2 invalid file or system error.")]
pub struct ManagerArgs {
    /// Configuration file (YAML)
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Validate the configuration and the application file that it names, then exit
    #[arg(long)]
    check: bool,
}

/// Parses the command line and runs `longhaul-manager`.
pub fn command() -> ExitCode {
    let args = ManagerCli::parse().args;
    finish(|out| manage(&args, &mut EscapingWriter::new(out)))
}

pub fn manage(args: &ManagerArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let config = Config::read(&args.config)?;
    if args.check {
        let managers = config.settings.told.len();
        let services = config.settings.domains.services.len();
        writeln!(
            out,
            "{} is valid (managers: {managers}, services: {services})",
            args.config.display()
        )?;
        return Ok(ExitCode::SUCCESS);
    }
    run(&config, out)?;
    Ok(ExitCode::SUCCESS)
}
