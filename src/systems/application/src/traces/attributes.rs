//! The few attributes that name a service or describe a call. All others are dropped when read.

use std::net::IpAddr;

use super::probes::{is_probe_agent, is_probe_path};
use super::span_table::SpanKind;

/// Keys whose value names the other end of a call, in order of preference.
const PEER_KEYS: [&str; 5] = [
    "peer.service",
    "service.peer.name",
    "server.address",
    "net.peer.name",
    "peer.hostname",
];

/// Keys whose value names the kind of a store, such as `redis`.
const SYSTEM_KEYS: [&str; 4] = ["db.system.name", "db.system", "db.type", "messaging.system"];

/// Keys whose value, in a server's span, is the port of its client.
const PORT_KEYS: [&str; 5] = [
    "network.peer.port",
    "client.port",
    "net.sock.peer.port",
    "net.peer.port",
    "peer.port",
];

#[derive(Debug, Default)]
pub(super) struct Attributes {
    pub(super) service: Option<String>,
    pub(super) kind: SpanKind,
    pub(super) system: Option<String>,
    pub(super) is_proxy: bool,
    pub(super) peer_port: Option<u16>,
    pub(super) has_tls: bool,
    /// The verdict of the user agent, which goes before that of the path.
    has_probe_agent: Option<bool>,
    has_probe_path: bool,
    /// The peer's name, with the position of its key in [`PEER_KEYS`].
    peer: Option<(usize, String)>,
}

impl Attributes {
    pub(super) fn peer(&self) -> Option<&str> {
        self.peer.as_ref().map(|(_, name)| name.as_str())
    }

    /// Returns `true` if a span with the name `operation` is a health check or a scrape.
    pub(super) fn is_probe(&self, operation: &str) -> bool {
        (self.has_probe_agent).unwrap_or_else(|| self.has_probe_path || is_probe_path(operation))
    }

    fn add(&mut self, key: &str, value: &str) {
        if key == "service.name" {
            self.service = Some(value.to_owned());
        } else if key == "span.kind" {
            self.kind = SpanKind::from_name(value);
        } else if key == "component" {
            self.is_proxy = value == "proxy";
        } else if ["http.url", "url.full", "http.scheme", "url.scheme"].contains(&key) {
            self.has_tls |= value.starts_with("https");
        } else if ["http.user_agent", "user_agent.original", "user_agent"].contains(&key) {
            self.has_probe_agent = is_probe_agent(value);
        } else if ["http.target", "http.path", "url.path"].contains(&key) {
            self.has_probe_path = is_probe_path(value);
        } else if PORT_KEYS.contains(&key) {
            self.peer_port = self.peer_port.or(value.parse().ok());
        } else if SYSTEM_KEYS.contains(&key) {
            self.system = self.system.take().or(peer_name(value).map(str::to_owned));
        } else if let Some(rank) = PEER_KEYS.iter().position(|known| *known == key)
            && self.peer.as_ref().is_none_or(|(best, _)| rank < *best)
            && let Some(name) = peer_name(value)
        {
            self.peer = Some((rank, name.to_owned()));
        }
    }
}

impl<'a, T: AsRef<str>> FromIterator<(&'a str, T)> for Attributes {
    fn from_iter<I: IntoIterator<Item = (&'a str, T)>>(pairs: I) -> Self {
        let mut attributes = Self::default();
        for (key, value) in pairs {
            attributes.add(key, value.as_ref());
        }
        attributes
    }
}

/// Returns a name without its port. Addresses name nothing, and URLs may contain a password.
fn peer_name(value: &str) -> Option<&str> {
    let name = match value.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => value,
    };
    let is_name = name
        .chars()
        .all(|c| c.is_alphanumeric() || "-_. ".contains(c))
        && !["", "localhost"].contains(&name)
        && name.parse::<IpAddr>().is_err();
    is_name.then_some(name)
}
