//! Starts a rejection, and confirms that its servers enforce it.

use std::time::Duration;

use super::{ChangeEnd, ChangeRequest, ConnectedTestbed, RuleEditOutcome, mismatch};
use crate::{ErrorKind, TestbedError};
use longhaul_network::intended::{ActiveRejection, Rejection, RuleChange};

#[derive(Debug)]
pub struct RejectOutcome {
    pub rule: ActiveRejection,
    /// The number of open connections that were affected.
    pub connections: u64,
    pub edit: RuleEditOutcome,
    pub end: ChangeEnd,
}

impl ConnectedTestbed {
    /// Adds a rejection to the rules. The other arguments are those of a [`ChangeRequest`].
    pub fn reject(
        &mut self,
        rejection: &Rejection,
        stay: Option<Duration>,
        standalone_command: Option<&str>,
    ) -> Result<RejectOutcome, TestbedError> {
        if rejection.settings.wrapped.is_none() {
            self.require_agents(&rejection.servers)?;
        }

        let (edit, end) = self.change_all(ChangeRequest {
            changes: vec![RuleChange::Reject(rejection.clone())],
            regions: &self.regions(),
            stay,
            standalone_command,
        })?;
        let rule = edit
            .rules
            .rejections()
            .find(|rule| rule.stated == rejection.settings.stated)
            .ok_or_else(|| mismatch("no server has taken the rejection; see `longhaul status`"))?;

        // Members may have started or stopped since this connection was made.
        let statuses = if edit.nodes == self.nodes() {
            self.testbed().statuses()?
        } else {
            self.connector()()?.statuses()?
        };
        let connections = statuses
            .iter()
            .flatten()
            .flat_map(|status| &status.rejections)
            .filter(|tally| tally.key == rule.key)
            .map(|tally| tally.last_open)
            .sum();
        Ok(RejectOutcome {
            rule,
            connections,
            edit,
            end,
        })
    }

    /// Fails if one of the `servers` names only nodes without an agent.
    fn require_agents(&mut self, servers: &[String]) -> Result<(), TestbedError> {
        let rules = self.rules()?;
        let scope = self.scope();
        for name in servers {
            // The change reports an unknown name, unless it is that of a stopped service.
            let nodes = rules.select(name, &scope).unwrap_or_default();
            let testbed = self.testbed();
            if !nodes.is_empty() && !nodes.iter().any(|node| testbed.has_agent(*node)) {
                let message = format!(
                    "`{name}` runs no agent, so its firewall is never changed; name another server, \
                     or use `longhaul partition`"
                );
                return Err(TestbedError::new(ErrorKind::Unsupported, message));
            }
        }
        Ok(())
    }
}
