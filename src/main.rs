//! The `longhaul` command.

use std::process::ExitCode;

fn main() -> ExitCode {
    longhaul::cli().main()
}
