//! Applies `-v` and `-q`.

use std::ffi::OsString;

use anyhow::ensure;
use clap::ArgMatches;

use longhaul_console::output::{self, Level};
use longhaul_core::log::{self, Verbosity};
use longhaul_core::{host_info, program};

/// Sets the level of the output, and starts the log if `-v` is given `count` times, at least twice.
pub(super) fn start(
    count: u8,
    is_quiet: bool,
    matches: &ArgMatches,
    arguments: &[OsString],
) -> anyhow::Result<()> {
    let command = matches.subcommand_name().unwrap_or_default();
    ensure!(
        command != "place" || !follows_program(arguments),
        "-q or -v directly after --program may be meant for your program; put it before --program, \
         or start the program from a script"
    );

    output::set_level(match count {
        _ if is_quiet => Level::Quiet,
        0 => Level::Normal,
        _ => Level::Verbose,
    });
    if let Some(verbosity) = Verbosity::from_count(count) {
        log::set_verbosity(verbosity);
    }
    tracing::debug!(
        version = program::version(),
        kernel = host_info::kernel(),
        uid = %nix::unistd::geteuid(),
        "longhaul {command}"
    );
    Ok(())
}

/// Starts the log of a helper process, if its last argument asks for one.
pub(super) fn start_for_helper(arguments: &[OsString]) {
    for verbosity in [Verbosity::Debug, Verbosity::Trace] {
        if arguments
            .last()
            .is_some_and(|last| last == verbosity.option())
        {
            log::set_verbosity(verbosity);
        }
    }
}

fn follows_program(arguments: &[OsString]) -> bool {
    arguments
        .iter()
        .map(|argument| argument.to_string_lossy())
        .skip_while(|argument| argument != "--program")
        .skip(1)
        .find(|argument| argument.starts_with('-'))
        .is_some_and(|option| {
            ["-v", "--verbose", "-q", "--quiet"]
                .iter()
                .any(|name| option.starts_with(name))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn option_is_ambiguous_only_at_the_end_of_a_program() {
        for (line, expected) in [
            ("--program ./mine fast -v", true),
            ("--program ./mine -q", true),
            ("-v --program ./mine", false),
            ("--program ./mine --json -v", false),
        ] {
            let arguments: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert_eq!(follows_program(&arguments), expected, "{line}");
        }
    }
}
