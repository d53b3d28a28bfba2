//! Changes of the rules that end by themselves, or that have no applied network beneath them.

use std::time::{Duration, SystemTime};

use super::ConnectedTestbed;
use crate::TestbedError;
use crate::membership::{has_delays, has_network};
use crate::port::{RuleEditOutcome, this_command};
use crate::real_delays::RealDelays;
use longhaul_network::intended::{Expiry, Regions, RuleChange, Rules};

/// How long hosts keep a change that has neither a network beneath it nor an end.
const STANDALONE_LEASE: Duration = Duration::from_secs(3_600);

/// The changes of one command.
#[derive(Debug)]
pub struct ChangeRequest<'a> {
    pub changes: Vec<RuleChange>,
    pub regions: &'a Regions,
    /// The duration of temporary changes.
    pub stay: Option<Duration>,
    /// The name of the command, if it may change nodes on which nothing is applied.
    pub standalone_command: Option<&'a str>,
}

/// The way in which a change ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeEnd {
    /// It lasts until it is removed, or the network beneath it ends.
    WithNetwork,
    Requested(Expiry),
    /// No network is applied and no time was given, so it ends after an hour.
    Default(Expiry),
    /// As `Default`, but a later change moves the end.
    Lease(Expiry),
}

impl ChangeEnd {
    pub const fn time(self) -> Option<Expiry> {
        match self {
            Self::WithNetwork => None,
            Self::Requested(time) | Self::Default(time) | Self::Lease(time) => Some(time),
        }
    }
}

impl ConnectedTestbed {
    /// Makes all changes or none. The agents end temporary ones.
    pub fn change_all(
        &mut self,
        request: ChangeRequest<'_>,
    ) -> Result<(RuleEditOutcome, ChangeEnd), TestbedError> {
        let ChangeRequest {
            mut changes,
            regions,
            stay,
            standalone_command,
        } = request;
        let command = standalone_command.filter(|_| !self.testbed.keeps_delays());
        let is_standalone = command.is_some() && self.lacks_network()?;
        // The members of a testbed of hosts keep temporary rules without a lease.
        let needs_lease = is_standalone && !self.has_members();
        if let Some(command) = command.filter(|_| needs_lease) {
            self.claim_to_detach(&this_command(command))?;
        }
        if is_standalone {
            RealDelays::record(self)?;
        }
        let length = stay.unwrap_or(STANDALONE_LEASE);
        let time = Expiry::at(SystemTime::now() + length);
        let (end, until) = match stay {
            Some(_) => (ChangeEnd::Requested(time), Some(time)),
            None if needs_lease => (ChangeEnd::Lease(time), None),
            None if is_standalone => (ChangeEnd::Default(time), Some(time)),
            None => (ChangeEnd::WithNetwork, None),
        };
        let change = if changes.len() == 1 && until.is_none() && !is_standalone {
            changes.remove(0)
        } else {
            RuleChange::Several {
                changes,
                until,
                is_standalone,
            }
        };
        let mut outcome = self.change(&change, regions)?;
        outcome.end = until.map(Expiry::time);
        if needs_lease {
            let mut reachable: Vec<_> = (0..self.nodes().len()).collect();
            reachable.retain(|node| !self.testbed.is_down(*node));
            if reachable.len() == self.nodes().len() {
                self.detach(None, length)?;
            } else {
                // The outcome names the others.
                self.testbed.keep_some_for(&reachable, length)?;
            }
        }
        Ok((outcome, end))
    }

    /// Returns `true` if the nodes have at most rules, and nothing expects them to have more.
    fn lacks_network(&mut self) -> Result<bool, TestbedError> {
        let statuses = self.testbed.statuses()?;
        if self.has_members() {
            // The adapter refuses a host that has lost its network.
            return Ok(statuses.iter().enumerate().any(|(node, status)| {
                self.testbed.has_agent(node)
                    && status.as_ref().is_ok_and(|status| !has_network(status))
            }));
        }
        let known = || statuses.iter().flatten();
        if known().any(has_delays) {
            let rules = Rules::newest(known().map(|status| status.intent.rules()));
            return Ok(rules.is_standalone() && known().all(|status| status.replay.is_none()));
        }
        Ok(known().next().is_some() && !self.survey()?.expects_delays)
    }
}
