//! Runs a trial's programs and serves its files on this node, until standard input closes.

pub mod chunked_transfer;
pub mod confined_folder;
mod file_server;
mod hosted_programs;

pub use hosted_programs::HostedState;

use std::io::{self, BufRead, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use longhaul_core::child::Start;
use longhaul_core::program::{finish, version};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Line on standard input that requests a graceful shutdown of the running program.
const FINISH: &str = "finish";

/// Programs and files of a trial on this node
#[derive(Debug, Subcommand)]
pub enum RemoteCommand {
    /// Run one of a trial's programs, such as the proxy, on this node
    #[command(hide = true)]
    Play(RunProgramArgs),
    /// Transfer a trial's files to and from this node over standard input and output
    #[command(hide = true)]
    Files(FilesArgs),
    /// Start a plan's user-defined programs on this node
    #[command(hide = true)]
    Programs(FilesArgs),
}

/// Entry points to programs that are implemented in other crates.
pub struct ProgramEntryPoints<P, S> {
    /// Builds the command for a longhaul program from its name and arguments.
    pub program: P,
    /// Runs the user's programs in the trial's folder and returns the exit code.
    pub steward: S,
}

#[derive(Debug, Args)]
pub struct RunProgramArgs {
    #[command(flatten)]
    files: FilesArgs,
    /// Program and its arguments: proxy, service, load or manager
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
    words: Vec<String>,
}

#[derive(Debug, Args)]
pub struct FilesArgs {
    /// Folder for the trial's files, emptied by the `files` command [default: longhaul/trial in the
    /// user's cache]
    #[arg(long)]
    folder: Option<PathBuf>,
}

impl FilesArgs {
    pub fn folder(&self) -> anyhow::Result<PathBuf> {
        if let Some(folder) = &self.folder {
            anyhow::ensure!(
                folder.ends_with("longhaul-trial") || folder.ends_with("longhaul/trial"),
                "--folder {}: a trial deletes its folder, so name one that is called \
                 `longhaul-trial`",
                folder.display()
            );
            return Ok(folder.clone());
        }
        let cache = std::env::var_os("XDG_CACHE_HOME")
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
            .or_else(|| std::env::var_os("HOME").map(|home| Path::new(&home).join(".cache")))
            .context(
                "cannot choose a folder for the trial's files: neither HOME nor XDG_CACHE_HOME is \
                 set",
            )?;
        Ok(cache.join("longhaul/trial"))
    }
}

/// Runs a trial's programs and serves its files on this node.
#[derive(Debug, Parser)]
#[command(name = "longhaul-agent", version = version())]
struct RemoteCli {
    #[command(subcommand)]
    command: RemoteCommand,
}

/// Parses the process's arguments, runs the remote command and returns its exit code.
pub fn command(
    entry_points: &ProgramEntryPoints<impl Fn(&[String]) -> Command, impl Fn(&Path) -> i32>,
) -> ExitCode {
    let remote = RemoteCli::parse();
    finish(|_| run(&remote.command, entry_points))
}

/// Runs a remote command and returns its exit code.
pub fn run(
    command: &RemoteCommand,
    entry_points: &ProgramEntryPoints<impl Fn(&[String]) -> Command, impl Fn(&Path) -> i32>,
) -> anyhow::Result<ExitCode> {
    match command {
        RemoteCommand::Play(args) => {
            run_program(&args.files.folder()?, (entry_points.program)(&args.words))
        }
        RemoteCommand::Files(args) => file_server::serve(&args.folder()?, &entry_points.program),
        RemoteCommand::Programs(args) => {
            let code = (entry_points.steward)(&args.folder()?);
            Ok(ExitCode::from(u8::try_from(code).unwrap_or(2)))
        }
    }
}

/// Runs a program until it exits or standard input closes.
fn run_program(folder: &Path, mut command: Command) -> anyhow::Result<ExitCode> {
    let mut child = command
        .current_dir(folder)
        .stdin(Stdio::piped())
        .start()
        .context("cannot start the program")?;
    let mut input = child.stdin.take();
    let pid = Pid::from_raw(child.id().cast_signed());
    std::thread::spawn(move || {
        for line in io::stdin().lock().lines().map_while(Result::ok) {
            if line == FINISH {
                let _ = kill(pid, Signal::SIGTERM);
            } else if let Some(mut input) = input.take() {
                let _ = writeln!(input, "{line}");
            }
        }
        let _ = kill(pid, Signal::SIGKILL);
    });
    let status = child
        .wait()
        .context("cannot wait for the program to exit")?;
    longhaul_external_policies::policy_process::end_started_by(&[child.id()]);
    Ok(status
        .code()
        .and_then(|code| u8::try_from(code).ok())
        .map_or(ExitCode::from(2), ExitCode::from))
}
