//! The command line: one module per subcommand. Only this layer constructs the concrete I/O
//! implementations.

mod append_option;
mod apply_and_clear;
mod check_memory;
mod ci;
mod claims;
mod command_aliases;
mod compare;
mod custom_policies;
mod doctor;
mod doctor_hosts;
mod dry_run;
mod example;
mod exit_codes;
mod help;
mod history;
mod hold;
mod import;
mod interrupt_handler;
mod job_options;
mod kube;
mod lab;
mod lab_capture;
mod lab_exec;
mod lab_forward;
mod lab_name_args;
mod lab_program_control;
mod lab_programs;
mod lab_run;
mod lab_setup;
mod lab_up;
mod list_policies;
mod load;
mod man_and_completions;
mod matrix;
mod measure;
mod measurement_output;
mod merge;
mod networks;
mod observed_testbed;
mod output_formatting;
mod override_lines;
mod overwrite_protection;
mod panic;
mod paper_example;
mod partition;
mod path_options;
mod place;
mod plan;
mod policy_try;
mod printed_objects;
mod recording_report;
mod refresh;
mod reject;
mod replay;
mod report;
mod run;
mod schema;
mod selector_options;
mod set_impairments;
mod shared_args;
mod shell_completion;
mod signal_handler;
mod status;
mod testbed_selection;
mod timed_change;
mod trace_selection;
mod unused_inputs;
mod verbosity;
mod verify;
mod virtual_time;
mod watch;
mod workloads;
mod wrap;
mod wrap_messages;

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};

use clap::{CommandFactory, Parser, Subcommand};
use longhaul_bench as bench;
use longhaul_console::{json_option, output, progress};
use longhaul_core::message::Message;
use longhaul_dataplane::remote::{self, ProgramEntryPoints};
use longhaul_experiment_kinds::programs::lab_supervisor;
use longhaul_jobs::supervision::process_tree;
use nix::sys::signal::{SigHandler, Signal, signal};

use longhaul_agent::awake;
use longhaul_agent::entry_points as agent;
use longhaul_agent::process_control::keep_freed_memory;
use longhaul_compose::container_watcher;
use longhaul_core::program;
use longhaul_core::program::finish;
use longhaul_core::sanitize::is_terminal_control;
use longhaul_core::terminal;
use longhaul_dataplane::proxy::command as proxy;
use longhaul_dataplane::workload::service::command as service;
use longhaul_experiment::campaign::engine::pod_shard_runner;
use longhaul_experiment::execute::virtual_time as virtual_trial;
use longhaul_manager::{ManagerArgs, manage};
use longhaul_netns::program::{HOLD_COMMAND, hold_main, serve};
use longhaul_netns::{AGENT_COMMAND, HOLDER_COMMAND, UPLINK_COMMAND, holder_main, uplink_main};
use longhaul_testbed::port::program_launcher::STEWARD_COMMAND;

pub use custom_policies::Commands;

/// Emulate network latency from a delay matrix, and measure every path to prove it.
#[derive(Debug, Parser)]
#[command(name = "longhaul", version = env!("LONGHAUL_VERSION"), max_term_width = 100)]
#[command(mut_subcommands(|command| overwrite_protection::with_force("", command)))]
#[command(after_help = "\
Examples:
  longhaul wrap --rtt 100ms -- curl localhost:8080
  longhaul verify --example              # emulate and measure 9 nodes
  longhaul lab up --example --detach     # start them in the background
  longhaul lab exec n1 -- ping -c 3 n2   # run a program on a node
  longhaul example first                 # write starter files to first/

`longhaul COMMAND --help` has examples for each command.
Exit code: 0 success, 1 check failed, 2 input or system error. Ctrl-C gives 130
during a measurement, a replay or a load, and 1 during `run`.")]
pub struct Cli {
    #[command(subcommand)]
    command: CliCommand,
    /// Print all details; -vv also logs each step to standard error, -vvv more
    #[arg(short, long, global = true, action = clap::ArgAction::Count, display_order = 998)]
    verbose: u8,
    /// Print only data, warnings and failures
    #[arg(short, long, global = true, display_order = 998)]
    quiet: bool,
}

#[derive(Debug, Subcommand)]
enum CliCommand {
    Wrap(Box<wrap::WrapArgs>),
    Verify(verify::VerifyArgs),
    Lab(lab::LabArgs),
    Apply(apply_and_clear::ApplyArgs),
    Set(Box<set_impairments::SetArgs>),
    Partition(partition::PartitionArgs),
    Heal(partition::HealArgs),
    Reject(reject::RejectArgs),
    Replay(replay::ReplayArgs),
    Measure(measure::MeasureArgs),
    Status(status::StatusArgs),
    Watch(watch::WatchArgs),
    Clear(apply_and_clear::ClearArgs),
    Ci(Box<ci::CiArgs>),
    Panic(panic::PanicCommandArgs),
    Run(Box<run::RunArgs>),
    Merge(merge::MergeArgs),
    Import(import::ImportArgs),
    Report(report::ReportArgs),
    Compare(compare::CompareArgs),
    Claims(claims::ClaimsArgs),
    History(history::HistoryArgs),
    Plan(plan::PlanArgs),
    Place(Box<place::PlaceArgs>),
    Traffic(Box<workloads::TrafficArgs>),
    Move(Box<workloads::MoveArgs>),
    Policies(list_policies::PoliciesArgs),
    Policy(policy_try::PolicyArgs),
    Bench(bench::BenchArgs),
    Matrix(matrix::MatrixArgs),
    Networks(networks::NetworksArgs),
    Load(load::LoadArgs),
    Example(example::ExampleArgs),
    Doctor(doctor::DoctorArgs),
    Kernel(virtual_time::KernelCommandArgs),
    Manager(ManagerArgs),
    Proxy(proxy::ProxyArgs),
    Service(service::ServiceArgs),
    Manifests(kube::ManifestsArgs),
    Schema(schema::SchemaArgs),
    Completions(man_and_completions::CompletionArgs),
    Man(man_and_completions::ManArgs),
}

/// Runs the command line and returns the exit code: 0 for success, 1 if a check failed, 2 for an
/// input or system error.
fn main() -> ExitCode {
    shell_completion::answer_shell();
    program::start(env!("LONGHAUL_VERSION"));
    reset_sigchld();
    let arguments: Vec<std::ffi::OsString> = std::env::args_os().collect();
    let command = arguments.get(1).and_then(|argument| argument.to_str());
    // Servers should return memory to the system after a burst of connections.
    if !arguments_from_command()
        .next()
        .is_some_and(|name| name == "proxy" || name == "service")
    {
        keep_freed_memory();
    }
    if matches!(command, Some(UPLINK_COMMAND | lab_supervisor::COMMAND)) {
        verbosity::start_for_helper(&arguments);
    }
    // Internal subcommands with which the program re-executes itself; they are hidden from users.
    match command {
        Some(HOLDER_COMMAND) => return exit_code(holder_main(&agent::rescue)),
        Some(longhaul_agent_client::follower::COMMAND) => return container_watcher::main(),
        Some(process_tree::COMMAND) => {
            return finish(|_| Ok(process_tree::main(&arguments[2..])?.into()));
        }
        Some(UPLINK_COMMAND) => {
            return exit_code(uplink_main(arguments.get(2).and_then(|name| name.to_str())));
        }
        Some(longhaul_external_policies::workload::COMMAND) => {
            return longhaul_external_policies::workload::main();
        }
        Some(lab_supervisor::COMMAND) => return lab_programs::main(),
        Some(awake::COMMAND) => return exit_code(i32::from(awake::main().is_err())),
        Some(longhaul_uml::guest_init::COMMAND) if arguments.len() > 2 => {
            return longhaul_uml::guest_init::main(arguments[2].as_ref());
        }
        Some(virtual_trial::COMMAND) if arguments.len() > 2 => {
            return finish(|_| {
                virtual_trial::main(&arguments[2].to_string_lossy()).map(|()| ExitCode::SUCCESS)
            });
        }
        Some(pod_shard_runner::COMMAND) => {
            let args: Vec<String> = arguments[2..]
                .iter()
                .map(|arg| arg.to_string_lossy().into_owned())
                .collect();
            return finish(|out| pod_shard_runner::main(&args, out));
        }
        Some(AGENT_COMMAND) => return agent::serve_lab_node(),
        Some(HOLD_COMMAND) => return exit_code(hold_main(arguments.get(2).map(AsRef::as_ref))),
        // Hosts need only one binary: when invoked under the agent's name, it acts as the agent and
        // also runs the programs of trials.
        Some("play" | "files" | STEWARD_COMMAND) if is_agent(arguments.first()) => {
            return remote::command(&ProgramEntryPoints {
                program: reexec,
                steward: |folder: &Path| serve(folder, false),
            });
        }
        Some("--agent") => return finish(|_| Err(exec_as_agent(&arguments[2..]).into())),
        _ if is_agent(arguments.first()) => return agent::command(),
        _ => {}
    }
    let arguments = command_aliases::resolve(arguments);
    let is_plain = !arguments
        .iter()
        .any(|arg| arg.to_string_lossy().contains(is_terminal_control));
    let mut parser = Cli::command();
    let parsed = json_option::parse::<Cli>(&mut parser, &arguments)
        .map_err(|error| help::requested_help(&error, &arguments).unwrap_or(error))
        .map_err(|error| help::with_hint(error, &arguments));
    match parsed {
        Ok((cli, matches)) => finish(|out| {
            verbosity::start(cli.verbose, cli.quiet, &matches, &arguments)?;
            overwrite_protection::check(&matches)?;
            unused_inputs::check_options(&parser, &matches)?;
            // Servers run for long, and should not hold the help of all commands.
            drop(parser);
            dispatch(cli.command, out)
        }),
        Err(error) if is_plain || !error.use_stderr() => error.exit(),
        // The message quotes arguments, such as file names, that contain control characters; escape
        // them.
        Err(error) => {
            output::eprint([Message::failure(error.render().to_string().trim_end())]);
            ExitCode::from(2)
        }
    }
}

/// Returns this process's arguments from the name of the command on, which `-v` may precede.
fn arguments_from_command() -> impl Iterator<Item = std::ffi::OsString> {
    std::env::args_os()
        .skip(1)
        .skip_while(|argument| argument.as_encoded_bytes().starts_with(b"-"))
}

/// Returns a command that re-executes this program as `longhaul`, whatever its file is called.
fn reexec(args: &[String]) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("longhaul").args(args);
    command
}

/// Restarts this program under the agent's name, which neither sh nor sudo can give it.
fn exec_as_agent(args: &[std::ffi::OsString]) -> std::io::Error {
    Command::new("/proc/self/exe")
        .arg0("longhaul-agent")
        .args(args)
        .exec()
}

/// Returns `true` if the program was invoked as `longhaul-agent`, with or without a version suffix.
fn is_agent(program: Option<&std::ffi::OsString>) -> bool {
    let name = program
        .and_then(|program| std::path::Path::new(program).file_name())
        .and_then(std::ffi::OsStr::to_str);
    name.is_some_and(|name| name.starts_with("longhaul-agent"))
}

/// Restores the default action of `SIGCHLD`. Many servers ignore that signal and their children
/// inherit the setting, which would keep this process from waiting for its own children.
#[allow(unsafe_code)] // `signal` is unsafe to call because a handler may be; this sets none.
fn reset_sigchld() {
    // SAFETY: the default action installs no handler.
    let _ = unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) };
}

fn dispatch(command: CliCommand, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    // These two commands write raw data or colours, and escape names themselves.
    let is_raw = matches!(command, CliCommand::Matrix(_) | CliCommand::Completions(_));
    let mut shown;
    let out: &mut dyn Write = if is_raw {
        out
    } else {
        shown = terminal::EscapingWriter::new(out);
        &mut shown
    };
    match command {
        CliCommand::Wrap(args) => wrap::run(&args),
        CliCommand::Networks(args) => networks::run(&args, out),
        CliCommand::Verify(args) => verify::run(&args, out),
        CliCommand::Lab(args) => lab::run(args, out),
        CliCommand::Apply(args) => apply_and_clear::run_apply(&args, out),
        CliCommand::Set(args) => set_impairments::run(&args, out),
        CliCommand::Partition(args) => partition::run(&args, out),
        CliCommand::Heal(args) => partition::run_heal(&args, out),
        CliCommand::Reject(args) => reject::run(&args, out),
        CliCommand::Replay(args) => replay::run(args, out),
        CliCommand::Measure(args) => measure::run(&args, out),
        CliCommand::Status(args) => status::run(&args, out),
        CliCommand::Watch(args) => watch::run(&args, out),
        CliCommand::Ci(args) => ci::run(&args),
        CliCommand::Clear(args) => apply_and_clear::run_clear(&args, out),
        CliCommand::Panic(args) => panic::run_everywhere(&args, out),
        CliCommand::Run(args) => run::run(&args, out),
        CliCommand::Report(args) => report::run(&args, out),
        CliCommand::Merge(args) => merge::run(&args, out),
        CliCommand::Import(args) => import::run(&args, out),
        CliCommand::Compare(args) => compare::run(&args, out),
        CliCommand::Claims(args) => claims::run(&args, out),
        CliCommand::History(args) => history::run(&args, out),
        CliCommand::Plan(args) => plan::run(&args, out),
        CliCommand::Place(args) => place::run(&args, out),
        CliCommand::Traffic(args) => workloads::run_traffic(&args, out),
        CliCommand::Move(args) => workloads::run_move(&args, out),
        CliCommand::Policies(args) => list_policies::run(&args, out),
        CliCommand::Policy(args) => policy_try::run(&args, out),
        CliCommand::Bench(args) => bench::run(&args, out),
        CliCommand::Matrix(args) => matrix::run(args, out),
        CliCommand::Load(args) => load::run(&args, out),
        CliCommand::Example(args) => example::run(&args, out),
        CliCommand::Doctor(args) => doctor::run(&args, out),
        CliCommand::Kernel(args) => virtual_time::run(&args, out),
        CliCommand::Manager(args) => manage(&args, out),
        CliCommand::Proxy(args) => proxy::run(&args, out),
        CliCommand::Service(args) => service::run(args, out),
        CliCommand::Manifests(args) => kube::run_manifests(&args, out),
        CliCommand::Schema(args) => schema::run(&args, out),
        CliCommand::Completions(args) => man_and_completions::run_completions(&args, out),
        CliCommand::Man(args) => man_and_completions::run_man(&args, out),
    }
}

fn exit_code(code: i32) -> ExitCode {
    ExitCode::from(u8::try_from(code).unwrap_or(2))
}
