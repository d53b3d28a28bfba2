//! [`TrafficSelector`]: a value of `--only` or `--except`. Performs no I/O.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;

use longhaul_shaping::{ProtocolPorts, SelectorError};

/// The connections to a port, a host, or a port of a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrafficSelector {
    text: String,
    /// A name, address or prefix.
    pub host: Option<String>,
    pub services: Vec<ProtocolPorts>,
}

#[derive(Debug, thiserror::Error)]
pub enum TrafficSelectorError {
    #[error("expected a port from 1 to 65535, or an ascending range such as 5000-5010")]
    Ports,
    #[error("expected a port, a host or both, such as 5432, udp:53, example.com or localhost:80")]
    Form,
}

/// Parses a port or range for each of the `protocols`.
fn services(protocols: &[&str], ports: &str) -> Result<Vec<ProtocolPorts>, TrafficSelectorError> {
    if !is_ports(ports) {
        return Err(TrafficSelectorError::Form);
    }
    protocols
        .iter()
        .map(|protocol| format!("{protocol}:{ports}").parse())
        .collect::<Result<Vec<ProtocolPorts>, SelectorError>>()
        .map_err(|_| TrafficSelectorError::Ports)
}

fn is_ports(text: &str) -> bool {
    text.bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'-')
}

fn is_host(text: &str) -> bool {
    let is_name = text.contains(|c: char| c.is_ascii_alphabetic())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    is_name || text.parse::<IpAddr>().is_ok() || text.parse::<IpNet>().is_ok()
}

impl FromStr for TrafficSelector {
    type Err = TrafficSelectorError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        let (host, services) = match text.rsplit_once(':').unwrap_or(("", text)) {
            ("", protocol @ ("tcp" | "udp" | "icmp")) => {
                (None, Vec::from_iter(protocol.parse::<ProtocolPorts>().ok()))
            }
            _ if is_host(text) => (Some(text), vec![ProtocolPorts::All]),
            ("", ports) => (None, services(&["tcp", "udp"], ports)?),
            (protocol @ ("tcp" | "udp"), ports) => (None, services(&[protocol], ports)?),
            (host, ports) => {
                let host = host.trim_start_matches('[').trim_end_matches(']');
                if !is_host(host) {
                    return Err(TrafficSelectorError::Form);
                }
                (Some(host), services(&["tcp", "udp"], ports)?)
            }
        };
        Ok(Self {
            text: text.to_owned(),
            host: host.map(str::to_owned),
            services,
        })
    }
}

impl fmt::Display for TrafficSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn ports_and_hosts_are_distinguished() {
        for (text, host, expected) in [
            ("17", None, "tcp:17 udp:17"),
            (":80-90", None, "tcp:80-90 udp:80-90"),
            ("udp:53", None, "udp:53"),
            ("icmp", None, "icmp"),
            ("db-1.example", Some("db-1.example"), "all"),
            ("::1", Some("::1"), "all"),
            ("[::1]:80", Some("::1"), "tcp:80 udp:80"),
            ("10.0.0.0/8:80", Some("10.0.0.0/8"), "tcp:80 udp:80"),
        ] {
            let selector: TrafficSelector = text.parse().unwrap();
            let found: Vec<_> = selector.services.iter().map(ToString::to_string).collect();
            assert_eq!(selector.host.as_deref(), host, "{text}");
            assert_eq!(found.join(" "), expected, "{text}");
        }
        for text in [
            "",
            "0",
            "65536",
            "9-8",
            "1.2",
            "db:",
            "tcp:sport=1",
            "http://a:80",
            "a b",
        ] {
            assert!(text.parse::<TrafficSelector>().is_err(), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn valid_ranges_are_accepted_with_their_host(
            host in "h[a-z0-9.-]{0,12}",
            first in 1..70_000_u32,
            last in 1..70_000_u32,
        ) {
            let parsed = format!("{host}:{first}-{last}").parse::<TrafficSelector>();
            assert_eq!(parsed.is_ok(), first <= last && last < 65_536);
            if let Ok(selector) = parsed {
                let expected = ["tcp", "udp"]
                    .map(|name| format!("{name}:{first}-{last}").parse::<ProtocolPorts>().unwrap());
                assert_eq!(selector.services, expected);
                assert_eq!(selector.host, Some(host));
            }
        }
    }

    #[test]
    fn no_accepted_text_selects_nothing_or_everything() {
        let parts = ["", ":", "80", "-", "tcp", "all", "[", "é"];
        for number in 0..4096_usize {
            let text = [0, 3, 6, 9]
                .map(|shift| parts[(number >> shift) % 8])
                .concat();
            if let Ok(TrafficSelector { host, services, .. }) = text.parse::<TrafficSelector>() {
                assert!(!services.is_empty(), "{text}");
                assert!(
                    host.is_some() || !services.contains(&ProtocolPorts::All),
                    "{text}"
                );
            }
        }
    }
}
