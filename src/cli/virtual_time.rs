//! Virtual time on the command line: its options, and `longhaul kernel`.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};

use super::signal_handler::EndEarly;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::program::time;
use longhaul_core::shell_quoting::quoted;
use longhaul_core::units::Span;
use longhaul_experiment::plan::KernelOptions;
use longhaul_jobs::supervision::SignalQueue;
use longhaul_uml::{
    FinishedJob, GuestJob, GuestSettings, Kernel, UmlError, UmlMachine, can_hide_rdrand,
};

/// The virtual time after which a command is killed, unless an option sets another limit.
pub(super) const DEFAULT_LIMIT: Span = Span::from_secs(86_400);

/// The options of the kernel.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub(super) struct VirtualTimeArgs {
    /// Total memory for the programs that run in virtual time, including the files that they write
    /// [default: 2048]
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(i64::from(GuestSettings::MIN_MEMORY_MIB)..=i64::from(GuestSettings::MAX_MEMORY_MIB)), help_heading = "Virtual time")]
    memory: Option<u32>,
    /// Virtual time that each system call takes, such as 5us [default: none]
    #[arg(long, value_name = "DURATION", value_parser = time(Span::ZERO, GuestSettings::MAX_SYSCALL_COST), help_heading = "Virtual time")]
    syscall_cost: Option<Span>,
    /// Virtual time that each fsync or similar call takes, such as 2ms [default: none]
    #[arg(long, value_name = "DURATION", value_parser = time(Span::ZERO, GuestSettings::MAX_FSYNC_COST), help_heading = "Virtual time")]
    fsync_cost: Option<Span>,
    /// Environment variable to pass to programs in virtual time, besides PATH, HOME and the locale;
    /// may be given several times
    #[arg(long, value_name = "NAME[=VALUE]", help_heading = "Virtual time")]
    env: Vec<String>,
}

impl VirtualTimeArgs {
    /// Fails if a kernel option is given although the command does not run in virtual time.
    pub(super) fn require(&self, is_virtual: bool, remedy: &str) -> anyhow::Result<()> {
        ensure!(
            is_virtual || *self == Self::default(),
            "`{}` requires virtual time; {remedy}",
            self.as_flags().trim_start()
        );
        Ok(())
    }

    pub(super) fn options(&self) -> anyhow::Result<KernelOptions> {
        let mut environment = BTreeMap::new();
        for variable in &self.env {
            let (name, value) = match variable.split_once('=') {
                Some((name, value)) => (name, value.to_owned()),
                None => (
                    variable.as_str(),
                    std::env::var(variable).with_context(|| format!("--env {variable}"))?,
                ),
            };
            environment.insert(name.to_owned(), value);
        }
        Ok(KernelOptions {
            memory_mib: self.memory,
            syscall_cost: self.syscall_cost,
            fsync_cost: self.fsync_cost,
            environment,
        })
    }

    /// Returns the options quoted for a shell, each preceded by a space.
    pub(super) fn as_flags(&self) -> String {
        self.arguments()
            .iter()
            .flat_map(|argument| [" ".to_owned(), quoted(argument)])
            .collect()
    }

    pub(super) fn arguments(&self) -> Vec<String> {
        let given = [
            ("memory", self.memory.map(|mebibytes| mebibytes.to_string())),
            (
                "syscall-cost",
                self.syscall_cost.map(|cost| cost.to_string()),
            ),
            ("fsync-cost", self.fsync_cost.map(|cost| cost.to_string())),
        ];
        let all = given.into_iter().chain(
            self.env
                .iter()
                .map(|variable| ("env", Some(variable.clone()))),
        );
        all.filter_map(|(name, value)| Some([format!("--{name}"), value?]))
            .flatten()
            .collect()
    }

    /// Runs the current command line again in a separate kernel that uses virtual time. If a signal
    /// interrupts it, the inner `Result` is an `Err` with the exit code.
    pub(super) fn run_inside(
        &self,
        seed: u64,
        time_limit: Span,
        returns_changes: bool,
        out: &mut dyn Write,
    ) -> anyhow::Result<Result<FinishedJob, ExitCode>> {
        let machine = UmlMachine::new(
            find_kernel()?,
            self.options()?.over(&GuestSettings::inherited()),
        )?;
        let job = GuestJob {
            arguments: std::env::args_os().skip(1).collect(),
            directory: std::env::current_dir()
                .context("cannot find the working directory")?
                .into(),
            inputs: Vec::new(),
            returns_changes,
            seed,
            time_limit,
        };
        let stop = Arc::new(AtomicBool::new(false));
        let signal = SignalQueue::take()?.end_early({
            let stop = Arc::clone(&stop);
            move || stop.store(true, Ordering::Relaxed)
        })?;
        let finished = match machine.run(&job, [out, &mut std::io::stderr()], &stop) {
            Err(UmlError::Interrupted) => {
                return Ok(Err(ExitCode::from(128 + signal.number().unwrap_or(2))));
            }
            finished => finished?,
        };
        for caveat in &finished.caveats {
            output::eprint([Message::warning(caveat)]);
        }
        Ok(Ok(finished))
    }
}

pub(super) fn find_kernel() -> anyhow::Result<Kernel> {
    ensure!(
        !longhaul_uml::is_inside(),
        "already running in virtual time, which cannot be nested; use an ordinary lab"
    );
    Ok(Kernel::find()?)
}

/// Formats a line that reports how long a command took.
pub(super) fn time_line(finished: &FinishedJob, seed: u64) -> String {
    let seconds = finished.elapsed.as_duration().as_secs_f64();
    format!("virtual time: {seconds:.3} s with seed {seed}; computation time is not counted")
}

/// Build or locate the Linux kernel that virtual time needs.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul kernel show

Programs in virtual time run on a User-Mode Linux kernel: the one in $LONGHAUL_KERNEL, the one that
`build` has cached, or the one from the package longhaul-kernel.")]
pub(super) struct KernelCommandArgs {
    #[command(subcommand)]
    command: KernelCommand,
}

#[derive(Debug, Subcommand)]
enum KernelCommand {
    /// Build the kernel for virtual time unless it is cached, and print its path
    #[command(after_help = "\
Examples:
  longhaul kernel build --source linux-7.3.tar.xz

The build takes 10 to 20 minutes of CPU time, and needs gcc, make, flex, bison, bc, perl and xz, but
no root.")]
    Build {
        /// Source archive of Linux 7.3 [default: downloaded from Debian, or else from kernel.org]
        #[arg(long, value_name = "FILE")]
        source: Option<PathBuf>,
    },
    /// Show which kernel virtual time uses, and whether this CPU can make runs non-deterministic
    #[command(after_help = "Examples:\n  longhaul kernel show")]
    Show,
}

pub(super) fn run(args: &KernelCommandArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    match &args.command {
        KernelCommand::Build { source } => {
            let announce = || {
                output::eprint([Message::result(
                    "building the kernel takes 10 to 20 minutes of CPU time",
                )]);
            };
            writeln!(
                out,
                "{}",
                Kernel::build(source.as_deref(), announce)?.path().display()
            )?;
        }
        KernelCommand::Show => {
            let kernel = Kernel::find()?;
            writeln!(
                out,
                "Linux {} in {}",
                kernel.release(),
                kernel.path().display()
            )?;
            if !can_hide_rdrand() {
                output::print(
                    out,
                    [Message::note(
                        "this CPU cannot hide its hardware random number generator (RDRAND), so \
                     programs that use it are not deterministic",
                    )],
                )?;
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}
