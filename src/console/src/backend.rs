//! The `--backend` command-line option.

use clap::{Args, ValueEnum};

use longhaul_shaping::BackendChoice;

/// Delay element of the agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum BackendName {
    /// Netem where the kernel has it, userspace elsewhere
    #[default]
    Auto,
    /// The kernel's own network emulator
    Netem,
    /// A delay line in user space, for kernels without netem
    Userspace,
}

/// The back-end option.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct BackendArgs {
    /// Back-end that delays the packets
    #[arg(long, value_enum, default_value_t = BackendName::Auto)]
    backend: BackendName,
}

impl BackendArgs {
    /// Returns the selected back-end.
    pub fn choice(self) -> BackendChoice {
        match self.backend {
            BackendName::Auto => BackendChoice::Auto,
            BackendName::Netem => BackendChoice::Netem,
            BackendName::Userspace => BackendChoice::Userspace,
        }
    }
}
