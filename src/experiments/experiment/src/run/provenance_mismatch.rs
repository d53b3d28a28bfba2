//! The factors besides the plan that decide results, and a difference in one of them.

use std::fmt;

use longhaul_core::sanitize::{OneLine, excerpt};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ProvenanceFactor {
    Kernel,
    KernelOption(&'static str),
    Variable(String),
    /// A file that a command of the plan names, or that a policy may import.
    File(String),
    /// An installed program.
    Program(String),
    /// The external program of a strategy.
    Policy {
        strategy: String,
        command: Vec<String>,
    },
    Backend(ProvenanceScope),
    Tcp(ProvenanceScope),
}

/// Trials whose networks must have the same value of a factor.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ProvenanceScope {
    /// All labs for which the plan requests this setting.
    Requested(Option<String>),
    /// One topology at the sweep point with this digest.
    Topology(String, usize),
}

impl ProvenanceScope {
    pub(super) fn requested(settings: &[(String, String)], name: &str) -> Self {
        let found = settings.iter().find(|(other, _)| other == name);
        Self::Requested(found.map(|(_, value)| value.clone()))
    }
}

/// A factor with two values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProvenanceMismatch {
    pub(super) factor: ProvenanceFactor,
    pub(super) recorded: String,
    pub(super) other: String,
}

/// Describes the recorded side, as in `another --memory (512, not 256)`.
impl fmt::Display for ProvenanceMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.factor {
            ProvenanceFactor::Kernel => return f.write_str("a different kernel"),
            ProvenanceFactor::File(name) | ProvenanceFactor::Program(name) => {
                return write!(f, "a different version of `{}`", excerpt(name));
            }
            ProvenanceFactor::Policy { strategy, .. } => {
                return write!(
                    f,
                    "a different version of the program of {}",
                    OneLine(strategy)
                );
            }
            ProvenanceFactor::KernelOption("--record") => {
                f.write_str("a different --record, which --until-failure implies")?;
            }
            ProvenanceFactor::KernelOption(option) => write!(f, "a different {option}")?,
            ProvenanceFactor::Variable(name) => write!(f, "a different --env {}", excerpt(name))?,
            ProvenanceFactor::Backend(_) => f.write_str("a different backend")?,
            ProvenanceFactor::Tcp(_) => f.write_str("different TCP settings")?,
        }
        write!(
            f,
            " ({}, not {})",
            OneLine(&self.recorded),
            OneLine(&self.other)
        )
    }
}
