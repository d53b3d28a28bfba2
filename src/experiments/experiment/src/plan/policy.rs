//! The strategies of a plan, and the policies that they name.

use std::fmt::Debug;

use longhaul_policies::parameters::{Definition, Parameters};

/// A named policy with its parameters.
#[derive(Debug, Clone)]
pub struct Strategy {
    pub name: String,
    /// The policy, which belongs to the plan's experiment kind.
    pub policy: PolicyDescriptor,
    pub parameters: Parameters,
    /// Parameters that longhaul does not interpret but passes on to programs.
    pub free: Vec<(String, String)>,
    /// Command line of the external program that replaces a built-in policy.
    pub program: Option<Vec<String>>,
}

/// A policy that a strategy may name.
#[derive(Debug, Clone, Copy)]
pub struct PolicyDescriptor {
    /// The experiment kind that the policy belongs to.
    pub kind: &'static str,
    pub name: &'static str,
    pub what: &'static str,
    pub parameters: &'static [Definition],
}

impl PolicyDescriptor {
    /// Returns the placeholder policy for external programs.
    pub const fn program(kind: &'static str) -> Self {
        Self {
            kind,
            name: "program",
            what: "Delegates the decisions to an external program",
            parameters: &[],
        }
    }
}
