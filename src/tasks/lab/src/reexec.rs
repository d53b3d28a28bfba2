//! Runs a lab's helper processes by re-executing the user's executable.
//!
//! A multi-threaded process cannot enter a user namespace, so a lab needs new processes. A test
//! harness has its own `main`, so a constructor that runs before `main` recognises these processes
//! by their `argv[0]` and never returns in them.
#![allow(unsafe_code)] // The constructor's link section, and signal dispositions.

use std::process::{Command, ExitCode, Stdio};
use std::sync::OnceLock;
use std::{env, hint, io, process};

use nix::sys::signal::{SigHandler, Signal, signal};

use crate::{Error, broker};
use longhaul_agent::awake;
use longhaul_agent::entry_points::{lab_environment, rescue, serve_lab_node};
use longhaul_agent::process_control::keep_freed_memory;
use longhaul_core::child::Start;
use longhaul_netns::{AGENT_COMMAND, HOLDER_COMMAND};

/// The `argv[0]` that identifies a lab's helper processes.
const NAME: &str = "longhaul-lab-process";

const PROBE_COMMAND: &str = "probe";

// SAFETY: the loader calls each entry of this section as a C function, with arguments that it may
// ignore. The priority is after the standard library's 99, which stores the arguments, and before
// ordinary constructors, which may start threads.
#[used]
#[unsafe(link_section = ".init_array.00101")]
static CONSTRUCTOR: extern "C" fn() = run_if_lab_process;

extern "C" fn run_if_lab_process() {
    let mut args = env::args_os();
    if args.next().is_none_or(|name| name != NAME) {
        return;
    }
    longhaul_testbed::own_process::set_own_name(NAME);
    keep_freed_memory();
    // SAFETY: neither disposition installs a handler. Rust sets the first one before `main` too.
    // The second is needed because an inherited `SIG_IGN` would make it impossible to wait for
    // children.
    unsafe {
        let _ = signal(Signal::SIGPIPE, SigHandler::SigIgn);
        let _ = signal(Signal::SIGCHLD, SigHandler::SigDfl);
    }
    let code = match args.next().unwrap_or_default().to_str() {
        Some(HOLDER_COMMAND) => longhaul_netns::holder_main(&rescue),
        Some(AGENT_COMMAND) => i32::from(serve_lab_node() != ExitCode::SUCCESS),
        Some(awake::COMMAND) => i32::from(awake::main().is_err()),
        Some(broker::COMMAND) => i32::from(broker::main().is_err()),
        Some(PROBE_COMMAND) => i32::from(print_environment(args.count() > 0).is_err()),
        _ => 2,
    };
    process::exit(code);
}

/// Prepares this executable to be re-executed as a lab's helper process.
pub(crate) fn install() -> Result<(), Error> {
    // C libraries other than glibc pass no arguments to constructors.
    if !cfg!(target_env = "gnu") {
        return Err(Error::System(
            "labs need glibc; build the tests for a `-gnu` target".to_owned(),
        ));
    }
    // The reference keeps the linker from discarding the constructor.
    hint::black_box(&CONSTRUCTOR);
    longhaul_testbed::own_process::set_own_name(NAME);
    Ok(())
}

/// Returns a command that re-executes this executable as the helper process named `subcommand`.
pub(crate) fn command(subcommand: &str) -> Command {
    let mut command = longhaul_testbed::own_process::own_program();
    command.arg(subcommand).stderr(Stdio::null());
    command
}

type AgentEnvironment = Vec<(String, String)>;

/// Returns the environment variables that tell a lab's agents which features the kernel supports.
///
/// Feature detection forks, which is not safe in a multi-threaded test harness, so it runs in a
/// separate process. The result is cached.
pub(crate) fn agent_environment(nodes: usize) -> Result<AgentEnvironment, Error> {
    static CACHE: [OnceLock<AgentEnvironment>; 2] = [OnceLock::new(), OnceLock::new()];
    let is_large = nodes > longhaul_agent::entry_points::MAX_NODES_WITH_PROGRAMS;
    let cached = &CACHE[usize::from(is_large)];
    if let Some(environment) = cached.get() {
        return Ok(environment.clone());
    }
    let output = command(PROBE_COMMAND)
        .args(is_large.then_some("large"))
        .stdin(Stdio::null())
        .collect_output()
        .map_err(|error| {
            Error::System(format!(
                "cannot re-run this executable as a lab process: {error}"
            ))
        })?;
    let environment = longhaul_core::json::from_slice(&output.stdout).map_err(|_| {
        Error::System(format!(
            "this executable failed to start as a lab process ({}); link longhaul-lab into the \
             executable itself",
            output.status
        ))
    })?;
    Ok(cached.get_or_init(|| environment).clone())
}

fn print_environment(is_large: bool) -> io::Result<()> {
    let nodes = if is_large { usize::MAX } else { 0 };
    Ok(serde_json::to_writer(
        io::stdout(),
        &lab_environment(nodes),
    )?)
}
