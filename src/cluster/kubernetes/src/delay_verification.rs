//! Verifies that delays are in effect, from pings to delayed peers and the backend's packet
//! counter. Performs no I/O.

use std::net::IpAddr;

use longhaul_core::units::{Delay, Rtt};
use longhaul_shaping::{ProtocolPorts, Row};

/// Maximum number of peers to ping.
const MAX_PEERS: usize = 3;
/// Minimum delay that can be verified. Smaller delays cannot be distinguished from the network's
/// own latency.
const MIN_DELAY: Delay = Delay::from_millis(1);

/// The reason of a verification that has no delay to confirm.
pub(crate) const NOTHING_TO_PROVE: &str = "NothingToProve";

/// A delayed peer to be pinged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PingTarget {
    pub(crate) address: IpAddr,
    /// The shortest delay of a packet to this peer.
    pub(crate) delay: Delay,
}

/// Result of a verification, in the form of the `Effective` condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VerificationOutcome {
    /// `True`, `False` or `Unknown`.
    pub(crate) status: &'static str,
    pub(crate) reason: &'static str,
    pub(crate) message: String,
}

fn finding(status: &'static str, reason: &'static str, message: String) -> VerificationOutcome {
    VerificationOutcome {
        status,
        reason,
        message,
    }
}

/// Selects the peers to ping: those with the longest delays.
pub(crate) fn peers(row: &Row) -> Vec<PingTarget> {
    let hosts = row
        .paths
        .iter()
        .flat_map(|path| &path.selectors)
        .filter(|selector| {
            selector.service == ProtocolPorts::All
                && selector.prefix.prefix_len() == selector.prefix.max_prefix_len()
        });
    let mut targets: Vec<PingTarget> = hosts
        .map(|selector| selector.prefix.addr())
        .map(|address| PingTarget {
            address,
            delay: row.pings_to(address).shortest_delay(),
        })
        .filter(|peer| peer.delay >= MIN_DELAY)
        .collect();
    targets.sort_by_key(|peer| (std::cmp::Reverse(peer.delay), peer.address));
    // Pinging one node over both address families would prove nothing more.
    let is_ipv4 = targets.first().is_some_and(|peer| peer.address.is_ipv4());
    targets.retain(|peer| peer.address.is_ipv4() == is_ipv4);
    targets.truncate(MAX_PEERS);
    targets
}

/// Decides whether the delays are in effect, given the median round trips to `targets` and the
/// number of packets that the backend handled during the pings.
pub(crate) fn judge(
    targets: &[PingTarget],
    round_trips: &[Option<Rtt>],
    packets: u64,
) -> VerificationOutcome {
    if targets.is_empty() {
        return finding(
            "Unknown",
            NOTHING_TO_PROVE,
            format!("there is nothing to verify: no path is delayed by {MIN_DELAY} or more"),
        );
    }
    let answers: Vec<(&PingTarget, Rtt)> = targets
        .iter()
        .zip(round_trips)
        .filter_map(|(peer, rtt)| Some((peer, (*rtt)?)))
        .collect();
    if let Some((peer, rtt)) = answers
        .iter()
        .find(|(peer, rtt)| rtt.as_nanos() < peer.delay.as_nanos())
    {
        let why = "packets bypass longhaul's rules, possibly because the network plugin handles \
            them first";
        let message = format!(
            "the round trip to {} took {rtt}, less than the configured delay of {}: {why}",
            peer.address, peer.delay
        );
        return finding("False", "NotDelayed", message);
    }
    if answers.is_empty() {
        return finding(
            "Unknown",
            "NoAnswer",
            format!(
                "cannot verify the delays: none of the {} peers answered pings",
                targets.len()
            ),
        );
    }
    if packets < answers.len() as u64 {
        let message =
            "pings were delayed, but not by longhaul: its rules matched fewer packets than the \
             number of answered pings"
                .to_owned();
        return finding("False", "NotCaptured", message);
    }
    finding(
        "True",
        "ProbesDelayed",
        format!(
            "pings to {} of {} nodes were delayed",
            answers.len(),
            targets.len()
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::units::Span;
    use longhaul_shaping::{Impairment, Jitter, RowPath};

    fn path(last: u8, length: u8, ms: u64) -> RowPath {
        let prefix = ipnet::IpNet::new([10, 0, 0, last].into(), length).unwrap_or_default();
        RowPath::to(&[prefix], Impairment::delay(Delay::from_millis(ms)))
    }

    #[test]
    fn peers_with_longest_delays_are_pinged() {
        let mut row = Row::from_iter([
            path(2, 32, 5),
            path(3, 32, 0),
            path(4, 32, 50),
            path(0, 24, 90),
            path(5, 32, 7),
        ]);
        let jittery = Jitter {
            span: Span::from_millis(12),
            ..Jitter::default()
        };
        row.paths[2].impairment.jitter = jittery;
        let found: Vec<String> = peers(&row)
            .iter()
            .map(|peer| format!("{} {}", peer.address, peer.delay))
            .collect();
        assert_eq!(found, ["10.0.0.5 7ms", "10.0.0.2 5ms", "10.0.0.4 2ms"]);
        assert_eq!(peers(&Row::default()), []);
    }

    #[test]
    fn verification_needs_delayed_pings_and_backend_packets() {
        let targets = [(2, 8), (3, 20)].map(|(last, ms)| PingTarget {
            address: [10, 0, 0, last].into(),
            delay: Delay::from_millis(ms),
        });
        let reason = |round_trips: [Option<u64>; 2], packets| {
            let found = judge(
                &targets,
                &round_trips.map(|ms| ms.map(Rtt::from_millis)),
                packets,
            );
            format!("{} {}", found.status, found.reason)
        };
        assert_eq!(reason([Some(8), Some(41)], 2), "True ProbesDelayed");
        assert_eq!(reason([None, Some(41)], 1), "True ProbesDelayed");
        assert_eq!(reason([Some(8), Some(19)], 2), "False NotDelayed");
        assert_eq!(reason([Some(300), Some(300)], 0), "False NotCaptured");
        assert_eq!(reason([None, None], 9), "Unknown NoAnswer");
        assert_eq!(judge(&[], &[], 0).reason, "NothingToProve");
    }
}
