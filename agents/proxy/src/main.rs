//! The `longhaul-proxy` command: a load-balancing proxy for the requests of one node.

use std::process::ExitCode;

fn main() -> ExitCode {
    longhaul_core::program::start(env!("LONGHAUL_VERSION"));
    longhaul_dataplane::proxy::command::command()
}
