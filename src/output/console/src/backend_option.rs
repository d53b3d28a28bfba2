//! The `--backend` command-line option.

use clap::{Args, ValueEnum};

use longhaul_shaping::BackendChoice;

/// The backend that delays packets on the agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum BackendName {
    /// As root, use netem if it is available and emulates the impairments exactly, otherwise
    /// userspace
    #[default]
    Auto,
    /// The Linux kernel's network emulator
    Netem,
    /// A delay line in user space, for kernels without netem
    Userspace,
}

/// The backend option.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct BackendArgs {
    /// Backend that delays the packets
    #[arg(long, value_enum, default_value_t = BackendName::Auto)]
    backend: BackendName,
}

impl BackendArgs {
    /// Returns the selected backend.
    pub fn choice(self) -> BackendChoice {
        match self.backend {
            BackendName::Auto => BackendChoice::Auto,
            BackendName::Netem => BackendChoice::Netem,
            BackendName::Userspace => BackendChoice::Userspace,
        }
    }
}
