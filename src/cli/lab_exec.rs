//! `longhaul lab exec`: runs a program in a node.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode};

use anyhow::{Context, ensure};
use clap::Args;

use super::shell_completion;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::remedy;
use longhaul_netns::exec;

#[derive(Debug, Args)]
pub(super) struct ExecArgs {
    /// Name of the lab [default: the only running lab]
    #[arg(long, add = shell_completion::labs())]
    name: Option<String>,
    /// Run the program as this user (name or ID); in a lab started without root, the user ID is
    /// only simulated
    #[arg(long, value_name = "USER")]
    user: Option<String>,
    /// Node to run the program on: its name, or n1, n2 and so on
    #[arg(add = shell_completion::nodes())]
    node: String,
    /// Program and its arguments
    #[arg(trailing_var_arg = true, required = true)]
    command: Vec<OsString>,
}

pub(super) fn run(args: &ExecArgs) -> anyhow::Result<ExitCode> {
    let (program, arguments) = args
        .command
        .split_first()
        .context("expected a program to run after `--`")?;
    // clap removes the first `--` only if it precedes the program.
    let has_late_separator = arguments.first().is_some_and(|word| word == "--")
        && std::env::args_os().filter(|word| word == "--").count()
            == arguments.iter().filter(|word| *word == "--").count();
    ensure!(
        !has_late_separator,
        "name one node before `--`, and choose a lab with --name"
    );

    let mut command = Command::new(program);
    command.args(arguments);
    let (account, relay) = exec::enter_node(
        longhaul_netns::find_running(args.name.as_deref())?,
        &args.node,
        args.user.as_deref(),
        &mut command,
    )?;
    let status = match exec::run_attached(command, account, relay) {
        Ok(status) => status,
        Err(error) => {
            output::eprint([Message::error(format!(
                "cannot run `{}` on node {}: {error}{}",
                program.display(),
                args.node,
                remedy::for_program(program, &error)
            ))]);
            // Follow shells and ssh: 127 if not found, 126 if not executable.
            let is_missing = error.kind() == ErrorKind::NotFound;
            return Ok(ExitCode::from(if is_missing { 127 } else { 126 }));
        }
    };
    let code = status
        .code()
        .or_else(|| status.signal().map(|signal| 128 + signal))
        .unwrap_or(2);
    Ok(ExitCode::from(u8::try_from(code).unwrap_or(2)))
}
