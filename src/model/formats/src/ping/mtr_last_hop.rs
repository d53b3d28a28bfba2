//! [`MtrLastHop`]: the last hop of an mtr report, and whether it is the destination.

use std::net::IpAddr;

use super::error::PingProblem;
use crate::address_list::{AddressList, parse_address};
use crate::error::Problem;
use longhaul_core::topology::NodeName;

/// Name that mtr prints for a hop that does not answer.
pub(super) const SILENT: &str = "???";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct MtrLastHop {
    /// The destination as passed to mtr. A text report does not include it.
    pub(super) destination: Option<String>,
    /// Name or address of the last hop.
    pub(super) hop: String,
    pub(super) address: Option<IpAddr>,
    /// True if the previous hop is the same host, which means that a router reported the
    /// destination as unreachable.
    pub(super) repeated: bool,
    /// True if the last hop's name fills the whole report column and so may be truncated.
    pub(super) may_be_cut: bool,
}

impl MtrLastHop {
    /// Fails if the report itself shows that the destination was not reached: the last hop is
    /// silent, repeated or has another address.
    pub(super) fn check_end(&self, to: Option<&NodeName>) -> Result<(), PingProblem> {
        let wanted = self.destination.as_deref().and_then(parse_address);
        let is_reached = match (wanted, self.address) {
            (Some(wanted), Some(address)) => wanted == address,
            _ => self.hop != SILENT && !self.repeated,
        };
        if is_reached {
            return Ok(());
        }
        let hop = self.hop.clone();
        let to = match (&self.destination, to) {
            (Some(destination), _) => format!("`{destination}`"),
            (None, Some(name)) => format!("`{name}`"),
            (None, None) => "its destination".to_owned(),
        };
        Err(PingProblem::RouteEnded { to, hop })
    }

    /// Checks that the last hop is the destination, which is the node `to`.
    pub(super) fn check(&self, to: &NodeName, addresses: &AddressList) -> Result<(), Problem> {
        let destination = self.destination.as_deref();
        if addresses.find(&self.hop, self.address) == Some(to)
            || self.ends_at(to.as_str())
            || destination.is_some_and(|name| self.ends_at(name))
        {
            return Ok(());
        }
        if self.may_be_cut {
            return Err(PingProblem::NameCut(self.hop.clone()).into());
        }
        Err(PingProblem::LastHop {
            hop: self.hop.clone(),
            to: to.clone(),
            destination: destination.unwrap_or(to.as_str()).to_owned(),
        }
        .into())
    }

    /// Returns `true` if `host` is the last hop's address, or its name with or without the domain.
    pub(super) fn ends_at(&self, host: &str) -> bool {
        if let Some(address) = parse_address(host) {
            return self.address == Some(address);
        }
        let host = host.trim_end_matches('.');
        let hop = self.hop.trim_end_matches('.');
        let label = hop.split('.').next().unwrap_or_default();
        host.eq_ignore_ascii_case(hop)
            || host.eq_ignore_ascii_case(label) && label.contains(char::is_alphabetic)
    }
}
