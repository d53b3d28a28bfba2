//! [`WrapSummary`]: the traffic of a wrapped command, and what it has left behind.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;
use std::path::Path;

use nix::sys::stat::{fstat, stat};

use super::drain::impairments;
use super::selection::{ServerSelection, exact_service_of, service_of};
use longhaul_agent::lab_link;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::sanitize::OneLine;
use longhaul_network::intended::Rules;
use longhaul_shaping::{ProtocolPorts, TransportProtocol};
use longhaul_tc::line::loopback::{BridgeActivity, ServerAddress};
use longhaul_testbed::evidence::JobEvidence;
use longhaul_testbed::lateness::LatenessReport;
use longhaul_testbed::phrases::first_items;
use longhaul_testbed::port::CLEARED;

#[derive(Debug, Clone, Default)]
pub struct WrapSummary {
    /// Impaired packets from clients and from servers, or `None` if the delays were cleared.
    pub impaired: Option<[u64; 2]>,
    /// Packets on loopback that took the path, impaired or not.
    pub carried: u64,
    /// Connections that `reject` has reset, dropped or refused.
    pub rejected: u64,
    /// Packets that found the queue of a rate full.
    pub queue_drops: u64,
    /// The impaired ports with their numbers of packets, the busiest first.
    pub busiest: Vec<(ProtocolPorts, u64)>,
    /// The ports whose TCP ends at a relay, instead of the server.
    pub relayed: BTreeSet<ProtocolPorts>,
    /// The ports that `--only` or `--except` has spared.
    pub spared: BTreeSet<ProtocolPorts>,
    /// The observations by which the command's network is judged.
    pub evidence: JobEvidence,
    /// Problems that the user must know about.
    pub warnings: Vec<String>,
    pub notes: Vec<String>,
    /// True if the command has sent a packet to a selected server.
    has_used_selection: bool,
}

impl WrapSummary {
    /// `servers` are all to which the command has sent packets.
    pub(super) fn new(
        statuses: &[NodeStatus],
        activity: &BridgeActivity,
        selection: &ServerSelection,
        servers: &[ServerAddress],
    ) -> Self {
        let [client, router] = [0, 1].map(|node| statuses[node].traffic.unwrap_or_default());
        let mut report = LatenessReport::from_statuses(statuses);
        let lateness = &mut report.lateness;
        *lateness = lateness.in_series(activity.lateness);
        // The backends' counts include the drops of their devices, but do not outlast `clear`.
        lateness.dropped = lateness.dropped.max(client.dropped + router.dropped) + activity.dropped;

        let rules = Rules::newest(statuses.iter().map(|status| status.intent.rules()));
        let names_services = !rules.named_services().is_empty();
        let mut carried: BTreeMap<ProtocolPorts, u64> = BTreeMap::new();
        for (address, packets) in &activity.packets {
            if selection.selects(*address) && (!names_services || is_impaired(statuses, *address)) {
                *carried.entry(service_of(*address)).or_default() += packets;
            }
        }

        let unused = selection.unused(servers);
        let mut busiest = Vec::from_iter(carried);
        busiest.sort_by_key(|(_, packets)| Reverse(*packets));
        let has_counts = statuses.iter().all(|status| status.traffic.is_some());
        Self {
            impaired: has_counts.then(|| {
                [(client, router), (router, client)]
                    .map(|(from, to)| from.impaired.max(to.impaired_incoming))
            }),
            carried: activity.carried,
            rejected: statuses
                .iter()
                .flat_map(|status| &status.rejections)
                .map(|tally| tally.total)
                .sum(),
            queue_drops: client.queue_drops + router.queue_drops,
            busiest,
            relayed: tcp_services(activity.packets.keys().filter(|server| {
                server.host.is_loopback()
                    && server
                        .port
                        .is_some_and(|port| activity.relayed.contains(&port))
            })),
            spared: servers
                .iter()
                .copied()
                .filter(|address| !selection.selects(*address))
                .map(service_of)
                .collect(),
            evidence: JobEvidence {
                lateness: report,
                idle_servers: unused,
                ..JobEvidence::default()
            },
            has_used_selection: servers.iter().any(|server| selection.selects(*server)),
            notes: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// Excuses what cannot have changed the result if `wrap` itself asked for no impairment.
    ///
    /// `clear` then removes only faults. The options then only name the servers that faults can
    /// reach, and each fault has its own evidence, so it is enough that one server was used.
    pub fn excuse_without_impairments(&mut self) {
        let evidence = &mut self.evidence;
        evidence.gaps.retain(|gap| gap.cause != CLEARED);
        if self.has_used_selection {
            let idle = evidence.idle_servers.drain(..);
            self.warnings
                .extend(idle.map(|option| format!("{option} met no packet")));
        }
    }

    /// Points out impaired ports among the `ephemeral` ones, at which no dependency usually
    /// listens. Call this only if all servers are selected, and before [`Self::mark_other_hosts`].
    pub(super) fn question_ephemeral_ports(&mut self, ephemeral: &RangeInclusive<u16>) {
        let ports = self.busiest.iter().map(|(service, _)| *service);
        let (random, fixed): (Vec<_>, Vec<_>) = ports
            .filter(|service| matches!(service, ProtocolPorts::Port(..)))
            .partition(|service| {
                matches!(service, ProtocolPorts::Port(_, port) if ephemeral.contains(&port.first()))
            });
        let (outside, own): (Vec<_>, Vec<_>) = random
            .into_iter()
            .partition(|port| self.relayed.contains(port));

        if let ([port, ..], []) = (outside.as_slice(), fixed.as_slice()) {
            self.warnings.push(format!(
                "only ephemeral ports such as {port} were impaired; did a build daemon run the \
                 tests outside `wrap`? Use its option --no-daemon, and name your servers with --only"
            ));
        } else if let ([port, ..], [_, ..]) = (own.as_slice(), fixed.as_slice()) {
            self.notes.push(format!(
                "the command's connections to itself, such as {port}, were impaired too; to spare \
                 them, name your servers with --only"
            ));
        }
    }

    /// Marks the TCP ports of the `servers` on other hosts as relayed.
    pub(super) fn mark_other_hosts(&mut self, servers: &[ServerAddress]) {
        let own = lab_link::addresses(0).ipv4;
        let others = servers.iter().filter(
            |server| matches!(server.host, IpAddr::V4(host) if !host.is_loopback() && host != own),
        );
        self.relayed.extend(tcp_services(others));
    }
}

fn tcp_services<'a>(servers: impl Iterator<Item = &'a ServerAddress>) -> BTreeSet<ProtocolPorts> {
    servers
        .filter(|server| matches!(server.port, Some((TransportProtocol::Tcp, _))))
        .map(|server| service_of(*server))
        .collect()
}

fn is_impaired(statuses: &[NodeStatus], server: ServerAddress) -> bool {
    statuses
        .iter()
        .any(|status| status.row().downlink.is_some())
        || impairments(statuses, exact_service_of(server))
            .iter()
            .any(|path| !path.is_nothing())
}

fn file_identity(file: &Path) -> Option<(libc::dev_t, libc::ino_t)> {
    stat(file).ok().map(|file| (file.st_dev, file.st_ino))
}

/// Returns a warning that names the processes in a network namespace, other than longhaul's.
pub(super) fn leftover_warning(network: &OwnedFd) -> Option<String> {
    let wanted = fstat(network).ok().map(|file| (file.st_dev, file.st_ino));
    let own = file_identity(Path::new("/proc/self/exe"));
    let mut left = Vec::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let process = entry.path();
        if file_identity(&process.join("ns/net")) == wanted
            && file_identity(&process.join("exe")).is_some_and(|program| Some(program) != own)
            && let Ok(name) = fs::read_to_string(process.join("comm"))
        {
            left.push(format!(
                "{} (pid {})",
                OneLine(name.trim()),
                entry.file_name().display()
            ));
        }
    }
    (!left.is_empty()).then(|| {
        format!(
            "the command has left processes behind, which lose their network now: {}; end them \
             with `kill`, or commands that use them will hang",
            first_items(left)
        )
    })
}
