//! `longhaul lab kill`, `stop`, `pause`, `resume` and `restart`: act on the programs of a lab file.

use std::io::Write;
use std::process::ExitCode;

use anyhow::ensure;
use clap::{Args, Subcommand};

use super::job_options::FaultTrafficArgs;
use super::shell_completion;
use super::testbed_selection::is_in_compose_job;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_netns::program_control;
use longhaul_netns::program_control::ProgramAction;

#[derive(Debug, Subcommand)]
pub(super) enum ProgramControlCommand {
    /// Kill a program from the lab file, to simulate a crash
    #[command(after_help = "\
Examples:
  longhaul lab up lab.yaml --detach
  longhaul lab kill web --on paris

Sends SIGKILL to all processes of the program, and waits until they have exited. The program's files
are kept.")]
    Kill(ProgramControlArgs),
    /// Shut down a program from the lab file gracefully
    #[command(after_help = "\
Examples:
  longhaul lab up lab.yaml --detach
  longhaul lab stop web --on paris

Sends SIGTERM to all processes of the program, and waits up to 30 s until they
have exited. To stop the whole lab, use `longhaul lab down`.")]
    Stop(ProgramControlArgs),
    /// Suspend a program from the lab file
    #[command(after_help = "\
Examples:
  longhaul lab up lab.yaml --detach
  longhaul lab pause web

Returns when all processes of the program are suspended. Its connections stay open.")]
    Pause(ProgramControlArgs),
    /// Resume a paused program
    #[command(after_help = "\
Examples:
  longhaul lab up lab.yaml --detach
  longhaul lab resume web")]
    Resume(ProgramControlArgs),
    /// Restart a program from the lab file
    #[command(after_help = "\
Examples:
  longhaul lab up lab.yaml --detach
  longhaul lab restart web --on paris

Kills the program if it is running, starts it again with its existing files, and waits until it is
ready.")]
    Restart(ProgramControlArgs),
}

#[derive(Debug, Args)]
pub(super) struct ProgramControlArgs {
    /// Name of the program in the lab file
    program: String,
    /// Act only on the program's instance on this node; may be given several times [default: all
    /// nodes that run the program]
    #[arg(long, value_name = "NODE", add = shell_completion::nodes())]
    on: Vec<String>,
    /// Name of the lab [default: the only running lab]
    #[arg(long, add = shell_completion::labs())]
    name: Option<String>,
    #[command(flatten)]
    traffic: FaultTrafficArgs,
}

pub(super) fn run(
    command: &ProgramControlCommand,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let (args, control, done) = match command {
        ProgramControlCommand::Kill(args) => (args, ProgramAction::Kill, "killed"),
        ProgramControlCommand::Stop(args) => (args, ProgramAction::Stop, "stopped"),
        ProgramControlCommand::Pause(args) => (args, ProgramAction::Pause, "paused"),
        ProgramControlCommand::Resume(args) => (args, ProgramAction::Resume, "resumed"),
        ProgramControlCommand::Restart(args) => (args, ProgramAction::Restart, "restarted"),
    };
    ensure!(
        args.name.is_some() || !is_in_compose_job(),
        "this job tests a Compose project, not a lab; use `docker compose kill`, `stop`, `pause`, \
         `unpause` or `restart`"
    );

    let mut lab = longhaul_netns::find_running(args.name.as_deref())?;
    let name = &lab.info().name;
    if *name == args.program {
        let programs = program_control::list(name)?;
        ensure!(
            programs.iter().any(|status| status.program == *name),
            "`{name}` is a lab, not a program; stop it with `longhaul lab down {name}`"
        );
    }

    let on = args
        .on
        .iter()
        .map(|node| lab.find_node(node))
        .collect::<Result<_, _>>()?;
    let nodes = program_control::act(
        &mut lab,
        control,
        &args.program,
        on,
        args.traffic.is_required(),
    )?;
    output::print(
        out,
        [Message::result(format!(
            "{done} `{}` on {}",
            args.program,
            nodes.join(", ")
        ))],
    )?;
    Ok(ExitCode::SUCCESS)
}
