//! Chooses how a lab reaches other hosts, without changing a setting of the machine.

use std::fs;
use std::process::Command;
use std::time::Duration;

use nix::unistd::Uid;

use super::program::find as find_program;
use super::uplink_error::UplinkError;
use super::uplink_pasta::PASTA;
use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_core::log::OrLog;
use longhaul_core::message::Message;

/// Start of the name of the machine's interface to a lab.
pub(super) const INTERFACE_PREFIX: &str = "lhlab";

const LISTING_TIMEOUT: Duration = Duration::from_secs(20);

/// A firewall that drops forwarded packets by default, and has no rule for labs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Firewall {
    Iptables,
    Nftables,
}

impl Firewall {
    fn detect() -> Option<Self> {
        Self::from_rules(
            &listing("iptables", &["-S"]),
            &listing("nft", &["--terse", "list", "ruleset"]),
        )
    }

    fn from_rules(iptables: &str, nftables: &str) -> Option<Self> {
        // The tables of running labs have the same prefix, but no quotes.
        let quoted = format!("\"{INTERFACE_PREFIX}");
        if iptables.contains(INTERFACE_PREFIX) || nftables.contains(&quoted) {
            return None;
        }
        if iptables.contains("-P FORWARD DROP") {
            return Some(Self::Iptables);
        }
        // The chain of firewalld accepts by default, but ends with a rule that rejects.
        let drops = nftables
            .split("table ")
            .filter(|table| table.starts_with("ip ") || table.starts_with("inet "))
            .flat_map(str::lines)
            .any(|line| {
                line.starts_with("inet firewalld ")
                    || (line.contains("hook forward") && line.contains("policy drop"))
            });
        drops.then_some(Self::Nftables)
    }

    pub fn warning(self) -> Message {
        let rules = match self {
            Self::Iptables => {
                "iptables -I FORWARD -i lhlab+ -j ACCEPT; iptables -I FORWARD -o lhlab+ -j ACCEPT"
            }
            Self::Nftables => "accept the interfaces `lhlab*` in nftables or firewalld",
        };
        Message::warning(format!(
            "this machine's firewall drops forwarded packets, so connections to the \
             outside may time out; provide a working `pasta` (package `passt`), or allow them: \
             {rules}"
        ))
    }
}

/// Returns the rules that a firewall tool prints. Most machines lack at least one of the tools.
fn listing(program: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(program);
    bounded_command::output(command.args(arguments), StdinSource::Null, LISTING_TIMEOUT)
        .or_log("cannot list the firewall's rules")
        .map_or_default(|output| String::from_utf8_lossy_owned(output.stdout))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UplinkChoice {
    /// The kernel forwards. Unlike `pasta`, it carries ping and keeps TCP from end to end.
    Veth,
    /// The kernel would forward, but a firewall is in the way.
    BlockedVeth(Firewall),
    Pasta,
    /// Uses `pasta`, and a veth pair if that fails, as the firewall may have exceptions.
    PastaOrVeth(Firewall),
}

impl UplinkChoice {
    pub fn detect() -> Result<Self, UplinkError> {
        check()?;
        let choice = if kernel_forwards() {
            match Firewall::detect() {
                None => Self::Veth,
                Some(firewall) if check_pasta().is_ok() => Self::PastaOrVeth(firewall),
                Some(firewall) => Self::BlockedVeth(firewall),
            }
        } else {
            Self::Pasta
        };
        tracing::debug!(?choice, "chose the way to other hosts");
        Ok(choice)
    }
}

/// Fails if this user cannot create any uplink.
pub(super) fn check() -> Result<(), UplinkError> {
    if kernel_forwards() {
        return Ok(());
    }
    match check_pasta() {
        Err(UplinkError::NoPasta) if Uid::effective().is_root() => Err(UplinkError::NoForwarding),
        result => result,
    }
}

/// Returns `true` if this user can have the kernel forward a lab's packets.
pub fn kernel_forwards() -> bool {
    Uid::effective().is_root()
        && !fs::read_to_string("/proc/sys/net/ipv4/ip_forward").is_ok_and(|text| text.trim() == "0")
}

fn check_pasta() -> Result<(), UplinkError> {
    find_program(PASTA).ok_or(UplinkError::NoPasta)?;
    let tun = fs::File::options()
        .read(true)
        .write(true)
        .open("/dev/net/tun");
    tun.map(drop)
        .map_err(|error| UplinkError::NoTun(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_firewalls_that_drop_forwarded_packets() {
        let chain = "filter {\nchain f {\ntype filter hook forward priority 0; policy drop;";
        let both_families = format!("table inet {chain}");
        let only_ipv6 = format!("table ip6 {chain}");
        for (iptables, nftables, expected) in [
            ("-P FORWARD ACCEPT", only_ipv6.as_str(), None),
            ("-P FORWARD DROP", "", Some(Firewall::Iptables)),
            ("-P FORWARD DROP\n-A FORWARD -i lhlab+ -j ACCEPT", "", None),
            (
                "-P FORWARD DROP",
                "table ip lhlab7 {",
                Some(Firewall::Iptables),
            ),
            ("", both_families.as_str(), Some(Firewall::Nftables)),
            ("", "table inet firewalld {", Some(Firewall::Nftables)),
        ] {
            let found = Firewall::from_rules(iptables, nftables);
            assert_eq!(found, expected, "{iptables} {nftables}");
        }
    }
}
