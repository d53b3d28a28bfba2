//! The guard's table of nftables. The kernel removes it when this process ends, however it does.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use super::held_packet::{BridgePortIndex, FlowKey, HeldPacket, TCP, UDP, address};
use crate::nftables;
use crate::nftables::PacketField::{
    Destination, DestinationPort, EtherType, HardwareDestination, IcmpType, InputInterface,
    OutputInterface, Protocol, Source, SourcePort,
};
use crate::nftables::{
    Hook, PacketField, PacketLog, Rule, SetEdit, TableEdit, TableFamily, TableLifetime,
};
use longhaul_shaping::IpFamily;

/// Capacity of the counters for each version of IP.
pub const MAX_FLOWS: u32 = 1 << 18;

const ICMP: u8 = 1;
const IGMP: u8 = 2;
const ICMPV6: u8 = 58;
const DNS: [u8; 2] = 53_u16.to_be_bytes();

const PATH: [PacketField; 2] = [InputInterface, OutputInterface];

/// The constants of a version of IP, and the names of its sets.
struct IpVersion {
    family: IpFamily,
    ether_type: [u8; 2],
    addresses: &'static str,
    machine: &'static str,
    gateways: &'static str,
    flows: &'static str,
}

const VERSIONS: [IpVersion; 2] = [
    IpVersion {
        family: IpFamily::V4,
        ether_type: [0x08, 0x00],
        addresses: "addresses4",
        machine: "machine4",
        gateways: "gateways4",
        flows: "flows4",
    },
    IpVersion {
        family: IpFamily::V6,
        ether_type: [0x86, 0xdd],
        addresses: "addresses6",
        machine: "machine6",
        gateways: "gateways6",
        flows: "flows6",
    },
];

impl IpVersion {
    fn for_address(address: IpAddr) -> &'static Self {
        &VERSIONS[usize::from(address.is_ipv6())]
    }

    fn rule(&self) -> Rule {
        Rule::default().when(EtherType, &self.ether_type)
    }

    fn flow_key(&self) -> Vec<PacketField> {
        vec![
            InputInterface,
            OutputInterface,
            HardwareDestination,
            Source(self.family),
            Destination(self.family),
        ]
    }

    fn accept_delayed(&self) -> Rule {
        self.rule()
            .when_in(InputInterface, "delayed")
            .when_in(OutputInterface, "delayed")
            .when_in(Source(self.family), self.addresses)
            .when_in(Destination(self.family), self.addresses)
            .accept()
    }
}

/// The contents of the sets on which the rules decide.
#[derive(Debug, Default)]
pub struct NftSets {
    /// Packets between these ports are not held.
    pub open: BTreeSet<BridgePortIndex>,
    /// The ports of the project's containers.
    pub project: BTreeSet<BridgePortIndex>,
    /// The ports of the nodes whose delays are in force.
    pub delayed: BTreeSet<BridgePortIndex>,
    /// The addresses of those nodes.
    pub addresses: BTreeSet<IpAddr>,
    /// The paths that are cut. The nodes drop the packets for known addresses, and the table the
    /// rest.
    pub cut: BTreeSet<[BridgePortIndex; 2]>,
    /// The addresses of this machine, unless it is left out.
    pub machine: BTreeSet<IpAddr>,
    /// Its addresses in the project's networks, if it is a node.
    pub gateways: BTreeSet<IpAddr>,
}

/// The name of a set, and a key in it.
type NftSetElement = (&'static str, Vec<u8>);

impl NftSets {
    fn elements(&self) -> BTreeSet<NftSetElement> {
        let mut all = BTreeSet::new();
        all.extend(
            self.cut
                .iter()
                .map(|path| ("cut", path.map(BridgePortIndex::to_ne_bytes).concat())),
        );
        for (set, ports) in [
            ("open", &self.open),
            ("project", &self.project),
            ("delayed", &self.delayed),
        ] {
            all.extend(ports.iter().map(|port| (set, port.to_ne_bytes().to_vec())));
        }
        for version in &VERSIONS {
            for (set, addresses) in [
                (version.addresses, &self.addresses),
                (version.machine, &self.machine),
                (version.gateways, &self.gateways),
            ] {
                let own = addresses
                    .iter()
                    .filter(|address| IpVersion::for_address(**address).family == version.family);
                all.extend(own.map(|address| (set, octets(*address))));
            }
        }
        all
    }
}

pub struct NftTable {
    // Declared first so that it is dropped first: the log's group makes its name unique.
    kernel: nftables::Table,
    log: PacketLog,
    elements: BTreeSet<NftSetElement>,
}

impl NftTable {
    /// Creates the table, which sees no packets until it is [armed](Self::arm).
    pub fn create() -> io::Result<Self> {
        let log = PacketLog::open()?;
        let kernel =
            nftables::Table::open(TableFamily::Bridge, &format!("longhaul-{}", log.group()))?;
        let mut edits = vec![
            TableEdit::AddTable(TableLifetime::WithSocket),
            TableEdit::Set("cut", SetEdit::Create(PATH.to_vec())),
            TableEdit::AddChain("between", Some(Hook::BridgeForward)),
            TableEdit::AddChain("to_machine", Some(Hook::BridgePrerouting)),
            TableEdit::AddChain("from_machine", Some(Hook::BridgeOutput)),
        ];
        edits.extend(["sort", "hold", "pass"].map(|chain| TableEdit::AddChain(chain, None)));
        edits.extend(
            ["open", "project", "delayed"]
                .map(|set| TableEdit::Set(set, SetEdit::Create(vec![InputInterface]))),
        );
        for version in &VERSIONS {
            for set in [version.addresses, version.machine, version.gateways] {
                edits.push(TableEdit::Set(
                    set,
                    SetEdit::Create(vec![Source(version.family)]),
                ));
            }
            let key = version.flow_key();
            let count = version.rule().count_by(&key, version.flows);
            edits.extend([
                TableEdit::Set(
                    version.flows,
                    SetEdit::CreateCounting {
                        key,
                        capacity: MAX_FLOWS,
                    },
                ),
                // The port may have been admitted since `sort` made this test.
                TableEdit::AddRule("pass", version.accept_delayed()),
                TableEdit::AddRule("pass", version.rule().when_key_in(&PATH, "cut").discard()),
                TableEdit::AddRule("pass", count),
            ]);
        }
        edits.push(TableEdit::AddRule("pass", Rule::default().accept()));
        edits.push(TableEdit::AddRule(
            "hold",
            Rule::default().log(log.group()).discard(),
        ));
        edits.extend(
            sorting_rules()
                .into_iter()
                .map(|rule| TableEdit::AddRule("sort", rule)),
        );
        kernel.commit(&edits)?;
        Ok(Self {
            kernel,
            log,
            elements: BTreeSet::new(),
        })
    }

    /// Starts to hold and count IP packets. Those that this machine only routes, and the DNS
    /// queries that it answers, are left alone.
    pub fn arm(&self) -> io::Result<()> {
        let mut rules = Vec::new();
        for protocol in [TCP, UDP] {
            for (chain, port) in [
                ("to_machine", DestinationPort),
                ("from_machine", SourcePort),
            ] {
                rules.push((
                    chain,
                    Rule::default()
                        .when(Protocol, &[protocol])
                        .when(port, &DNS)
                        .accept(),
                ));
            }
        }
        for version in &VERSIONS {
            rules.push(("between", version.rule().jump("sort")));
            for (chain, field) in [
                ("to_machine", Destination(version.family)),
                ("from_machine", Source(version.family)),
            ] {
                rules.push((
                    chain,
                    version.rule().when_in(field, version.machine).jump("sort"),
                ));
            }
        }
        let edits: Vec<_> = rules
            .into_iter()
            .map(|(chain, rule)| TableEdit::AddRule(chain, rule))
            .collect();
        self.kernel.commit(&edits)
    }

    /// Changes all sets at once.
    pub fn update(&mut self, sets: &NftSets) -> io::Result<()> {
        let wanted = sets.elements();
        let removed = self
            .elements
            .difference(&wanted)
            .map(|(set, key)| TableEdit::Set(set, SetEdit::Remove(key.clone())));
        let added = wanted
            .difference(&self.elements)
            .map(|(set, key)| TableEdit::Set(set, SetEdit::Insert(key.clone())));
        self.commit(removed.chain(added))?;
        self.elements = wanted;
        Ok(())
    }

    pub fn take_held(&self, limit: usize) -> io::Result<Vec<HeldPacket>> {
        let packets = self.log.take(limit)?.into_iter();
        Ok(packets
            .filter_map(|packet| HeldPacket::parse(packet.input, packet.output, &packet.bytes))
            .collect())
    }

    /// Returns the number of packets of each flow.
    pub fn flows(&self) -> io::Result<BTreeMap<FlowKey, u64>> {
        let mut flows = BTreeMap::new();
        for version in &VERSIONS {
            for (key, packets) in self.kernel.counts(version.flows)? {
                flows.insert(parse_flow(&key).ok_or(io::ErrorKind::InvalidData)?, packets);
            }
        }
        Ok(flows)
    }

    pub fn remove_flows(&self, flows: &[FlowKey]) -> io::Result<()> {
        self.commit(flows.iter().map(|flow| {
            TableEdit::Set(
                IpVersion::for_address(flow.source).flows,
                SetEdit::Remove(encode_flow(flow)),
            )
        }))
    }

    fn commit(&self, edits: impl Iterator<Item = TableEdit>) -> io::Result<()> {
        let edits: Vec<_> = edits.collect();
        if edits.is_empty() {
            return Ok(());
        }
        self.kernel.commit(&edits)
    }
}

/// Returns the rules that accept a packet, hold it, or count it and let it pass.
fn sorting_rules() -> Vec<Rule> {
    let mut rules: Vec<_> = VERSIONS.iter().map(IpVersion::accept_delayed).collect();
    // Of the control messages, only echo requests and replies are the traffic of programs.
    rules.push(Rule::default().when(Protocol, &[IGMP]).accept());
    for (protocol, request, reply) in [(ICMP, 8, 0), (ICMPV6, 128, 129)] {
        rules.push(
            Rule::default()
                .when(Protocol, &[protocol])
                .unless(IcmpType, &[request])
                .unless(IcmpType, &[reply])
                .accept(),
        );
    }
    rules.push(Rule::default().multicast().jump("pass"));
    rules.push(
        Rule::default()
            .when_in(InputInterface, "open")
            .when_in(OutputInterface, "open")
            .jump("pass"),
    );
    for port in [InputInterface, OutputInterface] {
        rules.push(Rule::default().when_in(port, "project").jump("hold"));
    }
    for version in &VERSIONS {
        for field in [Source(version.family), Destination(version.family)] {
            rules.push(version.rule().when_in(field, version.gateways).jump("hold"));
        }
    }
    // Either port may turn out to belong to the project.
    rules.push(Rule::default().jump("pass"));
    rules
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

fn encode_flow(flow: &FlowKey) -> Vec<u8> {
    [
        &flow.from.to_ne_bytes()[..],
        &flow.to.to_ne_bytes(),
        &flow.destination_mac,
        &[0; 2],
        &octets(flow.source),
        &octets(flow.destination),
    ]
    .concat()
}

fn parse_flow(key: &[u8]) -> Option<FlowKey> {
    let (from, rest) = key.split_first_chunk()?;
    let (to, rest) = rest.split_first_chunk()?;
    let (mac, addresses) = rest.split_at_checked(8)?;
    let (source, destination) = addresses.split_at(addresses.len() / 2);
    Some(FlowKey {
        from: BridgePortIndex::from_ne_bytes(*from),
        to: BridgePortIndex::from_ne_bytes(*to),
        destination_mac: *mac.first_chunk()?,
        source: address(source)?,
        destination: address(destination)?,
    })
}
