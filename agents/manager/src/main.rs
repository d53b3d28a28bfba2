//! The `longhaul-manager` command: manages the services of one domain, and agrees on migrations
//! with the managers of other domains.

use std::process::ExitCode;

fn main() -> ExitCode {
    longhaul_core::program::start(env!("LONGHAUL_VERSION"));
    longhaul_manager::command()
}
