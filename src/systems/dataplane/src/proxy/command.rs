//! The `longhaul-proxy` command, also available as `longhaul proxy`.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser};

use crate::proxy;
use longhaul_core::formats;
use longhaul_core::program::{finish, version};
use longhaul_core::terminal::{self, EscapingWriter};

/// Balances one node's HTTP requests across service instances.
#[derive(Debug, Parser)]
#[command(name = "longhaul-proxy", version = version(), max_term_width = 100)]
struct ProxyCli {
    #[command(flatten)]
    args: ProxyArgs,
}

/// Run an HTTP load balancer with a configurable policy
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul proxy --config servers/proxy.yaml --check
  longhaul proxy --config servers/proxy.yaml

Prints one line of JSON with its addresses once it listens. The instance file is watched for changes. SIGHUP reloads
the configuration; SIGTERM lets requests in flight finish.

Exit code: 0 clean shutdown, or the files are valid; 2 invalid file or system error.")]
pub struct ProxyArgs {
    /// Configuration file (YAML)
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Validate the configuration and its list of service instances, then exit
    #[arg(long)]
    check: bool,
}

/// Runs the `longhaul-proxy` command line and returns its exit code.
pub fn command() -> ExitCode {
    let args = ProxyCli::parse().args;
    finish(|out| run(&args, &mut EscapingWriter::new(out)))
}

pub fn run(args: &ProxyArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    if args.check {
        let (services, instances) = proxy::check(&args.config)?;
        let file = args.config.display();
        writeln!(
            out,
            "{file} is valid (services: {services}, instances: {instances})"
        )?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut ready = |addresses: &proxy::ListenAddresses| {
        let line = formats::line(formats::PROXY, addresses);
        writeln!(out, "{}", terminal::json(&line))?;
        out.flush()
    };
    proxy::run(&args.config, &mut ready, warn)?;
    Ok(ExitCode::SUCCESS)
}

fn warn(message: &str) {
    let _ = writeln!(terminal::errors(), "longhaul-proxy: {message}");
}
