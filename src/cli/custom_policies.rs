//! [`Commands`]: the command line, extended with custom policies.

use std::process::ExitCode;

use anyhow::{Context, ensure};

use longhaul_core::program;
use longhaul_core::sanitize::excerpt;
use longhaul_policies::balance;
use longhaul_policies::chains;
use longhaul_policies::parameters::Definition;
use longhaul_policies::placement;

/// The longhaul command line with additional policies.
///
/// The policies are available in plans, `longhaul policies`, `longhaul place` and the proxy. They
/// also work in labs, because the program re-executes itself there.
#[derive(Debug, Default)]
#[must_use]
pub struct Commands {
    balancers: Vec<&'static balance::Policy>,
    placers: Vec<&'static placement::Policy>,
    schedulers: Vec<&'static chains::Policy>,
}

impl Commands {
    /// Adds a load-balancing policy.
    pub fn balancer(mut self, policy: &'static balance::Policy) -> Self {
        self.balancers.push(policy);
        self
    }

    /// Adds a service placement policy.
    pub fn placer(mut self, policy: &'static placement::Policy) -> Self {
        self.placers.push(policy);
        self
    }

    /// Adds a policy that schedules chains of services.
    pub fn scheduler(mut self, policy: &'static chains::Policy) -> Self {
        self.schedulers.push(policy);
        self
    }

    /// Runs the command line. Returns 0 for success, 1 if a check failed, and 2 for an input or
    /// system error.
    pub fn main(self) -> ExitCode {
        match self.add() {
            Ok(()) => super::main(),
            Err(error) => program::report(&error),
        }
    }

    fn add(self) -> anyhow::Result<()> {
        let custom: Vec<(&str, &[Definition])> = self
            .balancers
            .iter()
            .map(|policy| (policy.name, policy.parameters))
            .chain(
                self.placers
                    .iter()
                    .map(|policy| (policy.name, policy.parameters)),
            )
            .chain(
                self.schedulers
                    .iter()
                    .map(|policy| (policy.name, policy.parameters)),
            )
            .collect();
        balance::add(self.balancers)?;
        placement::add(self.placers)?;
        chains::add(self.schedulers)?;
        let mut known: Vec<_> = longhaul_experiment_kinds::KINDS
            .iter()
            .flat_map(|kind| kind.policies())
            .map(|policy| (policy.kind, policy.name))
            .collect();
        // Rescheduling experiments share the placement policies, which would be counted twice.
        known.retain(|(kind, _)| *kind != "rescheduling");
        for (name, parameters) in custom {
            check(name, parameters).with_context(|| format!("policy `{}`", excerpt(name)))?;
            let count = known.iter().filter(|(_, other)| *other == name).count();
            ensure!(
                count == 1,
                "there are {count} policies called `{name}`; rename the one that this program adds"
            );
        }
        Ok(())
    }
}

/// Checks that a policy's name and defaults can be written in plans, proxy files and command lines.
fn check(name: &str, parameters: &[Definition]) -> anyhow::Result<()> {
    ensure!(
        !name.is_empty()
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)),
        "a policy name may contain only letters, digits, `-`, `_` and `.`"
    );
    for definition in parameters {
        let text = definition.default.to_string();
        let parsed = definition
            .parse(&text)
            .context("the default value of a policy parameter is invalid")?;
        ensure!(
            parsed == definition.default,
            "the default value of `{}` changes when it is parsed: `{text}` is read as `{parsed}`",
            definition.name
        );
    }
    Ok(())
}
