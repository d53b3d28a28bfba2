//! Parses the list of `--targets`, and resolves its names.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use longhaul_core::log::OrLog;
use longhaul_core::name_lookup;
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::{NameError, NodeName};

/// Each target needs a thread and some sockets.
const MAX_TARGETS: usize = 100;
/// Number of a name's addresses that must fail before it counts as down.
const MAX_ADDRESSES: usize = 2;

/// A host that is pinged, or a port whose TCP handshake is timed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    pub name: NodeName,
    host: String,
    pub(super) port: Option<u16>,
}

#[derive(Debug, thiserror::Error)]
pub enum TargetListError {
    #[error(
        "invalid target `{0}`; expected a host, as in router, db.example.org:5432 or \
         db=[2001:db8::1]:5432"
    )]
    Syntax(String),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("two targets are called `{0}`; remove one, or name it as in other={0}")]
    Duplicate(NodeName),
    #[error("at most {MAX_TARGETS} targets can be measured at once; split the list")]
    TooMany,
}

/// An entry of a list: `[LABEL=]HOST[:PORT]`.
struct Entry<'a> {
    label: Option<&'a str>,
    host: &'a str,
    port: Option<u16>,
}

impl<'a> Entry<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (label, place) = match text.trim().split_once('=') {
            Some((label, place)) => (Some(label), place),
            None => (None, text.trim()),
        };

        let (host, port) = match place.rsplit_once(':') {
            Some((host, port)) if !is_ipv6(place) && !place.ends_with(']') => {
                (host, Some(port.parse().ok().filter(|port| *port > 0)?))
            }
            _ => (place, None),
        };
        let bracketed = host
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        let is_valid = match bracketed {
            Some(address) => is_ipv6(address),
            None => is_ipv6(place) || is_host_name(host),
        };

        is_valid.then(|| Self {
            label,
            host: bracketed.unwrap_or(host),
            port,
        })
    }
}

fn is_ipv6(text: &str) -> bool {
    text.parse::<Ipv6Addr>().is_ok()
}

fn is_host_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

impl Target {
    /// Parses a list such as `router,db:5432`. A target is called like its host, with the port if
    /// the host was listed before.
    pub fn parse_list(list: &str) -> Result<Vec<Self>, TargetListError> {
        let entries = list
            .split(',')
            .map(|text| Entry::parse(text).ok_or_else(|| TargetListError::Syntax(excerpt(text))));
        let entries = entries.collect::<Result<Vec<_>, _>>()?;
        if entries.len() > MAX_TARGETS {
            return Err(TargetListError::TooMany);
        }

        let mut names = BTreeSet::new();
        let mut targets = Vec::new();
        for (index, entry) in entries.iter().enumerate() {
            let is_shared = entries[..index]
                .iter()
                .any(|other| other.host == entry.host && other.port != entry.port);
            let name: NodeName = match (entry.label, entry.port) {
                (Some(label), _) => label.parse()?,
                (None, Some(port)) if is_shared => format!("{}-{port}", entry.host).parse()?,
                (None, _) => entry.host.parse()?,
            };
            if !names.insert(name.clone()) {
                return Err(TargetListError::Duplicate(name));
            }
            targets.push(Self {
                name,
                host: entry.host.to_owned(),
                port: entry.port,
            });
        }
        Ok(targets)
    }

    /// Returns the first addresses to try, which are at least one. They are sorted, as resolvers
    /// rotate them, and alternate between the families, unless `ipv6` leaves out IPv4.
    pub(super) fn resolve(&self, ipv6: bool) -> Option<Vec<IpAddr>> {
        let found = name_lookup::addresses(&self.host).or_log("cannot resolve a target")?;
        let (mut v4, v6): (BTreeSet<IpAddr>, BTreeSet<IpAddr>) = found
            .into_iter()
            .filter(|address| !address.is_unspecified())
            .partition(IpAddr::is_ipv4);
        if ipv6 {
            v4.clear();
        }

        let mut ranked: Vec<_> = (0..).zip(v4).chain((0..).zip(v6)).collect();
        ranked.sort_unstable();
        ranked.truncate(MAX_ADDRESSES);
        let addresses: Vec<IpAddr> = ranked.into_iter().map(|(_, address)| address).collect();
        (!addresses.is_empty()).then_some(addresses)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    fn parsed(list: &str) -> Vec<String> {
        let targets = Target::parse_list(list).unwrap().into_iter();
        targets
            .map(|target| format!("{} {} {:?}", target.name, target.host, target.port))
            .collect()
    }

    #[test]
    fn targets_are_called_like_their_hosts() {
        assert_eq!(
            parsed("router, db:5432,web,web:443,v6=[fd00::1]:22,fd00::2"),
            [
                "router router None",
                "db db Some(5432)",
                "web web None",
                "web-443 web Some(443)",
                "v6 fd00::1 Some(22)",
                "fd00::2 fd00::2 None"
            ]
        );
    }

    #[test]
    fn near_misses_are_refused() {
        for list in [
            "",
            "a,",
            "a,a",
            "a:0",
            "a:65536",
            "a:http",
            "https://a",
            "me@a",
            "-f",
            "=a",
            "[a]:1",
            "a b",
        ] {
            assert!(Target::parse_list(list).is_err(), "{list}");
        }
    }

    proptest! {
        #[test]
        fn accepted_host_is_no_option_of_ping(list in "[-a-b0-2:=,.\\[\\] ]{0,12}") {
            for target in Target::parse_list(&list).unwrap_or_default() {
                prop_assert!(is_host_name(&target.host) || target.host.parse::<Ipv6Addr>().is_ok());
            }
        }
    }
}
