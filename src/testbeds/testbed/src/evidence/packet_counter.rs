//! An nftables table that counts the packets which a network namespace sends to each address.
//!
//! Only the ports of services become part of a key, so that new connections add no elements.
//! A TCP segment counts only with data or a SYN. The others may follow from an earlier request.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use longhaul_measure::{MAGIC, TEST_HOP_LIMIT};
use longhaul_network::intended::PacketClass;
use longhaul_shaping::{IpFamily, PortRange, TransportProtocol};
use longhaul_tc::nftables::PacketField::{
    self, Destination, DestinationPort, IcmpType, OutputInterface, Protocol, Source, SourcePort,
};
use longhaul_tc::nftables::{Hook, Rule, SetEdit, Table, TableEdit, TableFamily, TableLifetime};

const MAX_CLASSES: u32 = 1 << 16;
/// Keeps a batch within the default send buffer of a netlink socket.
const EDITS_PER_BATCH: usize = 512;
const LOOPBACK: u32 = 1;
const IGMP: u8 = 2;

/// The protocol number, echo request and echo reply of ICMP for each version of IP.
const ECHOES: [[u8; 3]; 2] = [[1, 8, 0], [58, 128, 129]];

/// The chain that counts every packet which enters it.
const COUNT: &str = "count";

/// The set of the protocols and ports that are counted separately.
const PORTS: &str = "ports";

/// The counting sets, with the ports in their keys. A packet counts in the first one that fits.
const SETS: [(&str, IpFamily, &[PacketField]); 8] = [
    ("both4", IpFamily::V4, &[SourcePort, DestinationPort]),
    ("both6", IpFamily::V6, &[SourcePort, DestinationPort]),
    ("from4", IpFamily::V4, &[SourcePort]),
    ("from6", IpFamily::V6, &[SourcePort]),
    ("to4", IpFamily::V4, &[DestinationPort]),
    ("to6", IpFamily::V6, &[DestinationPort]),
    ("sent4", IpFamily::V4, &[]),
    ("sent6", IpFamily::V6, &[]),
];

pub struct PacketCounter {
    table: Table,
    ports: BTreeSet<(TransportProtocol, PortRange)>,
    taken: BTreeMap<PacketClass, u64>,
}

impl PacketCounter {
    /// Counts what the calling thread's namespace sends or forwards. A later hook would see
    /// broadcasts twice.
    pub fn on_node(lifetime: TableLifetime) -> io::Result<Self> {
        let local = Rule::default().when(OutputInterface, &LOOPBACK.to_ne_bytes());
        Self::start(
            &[("own", Hook::Output), ("forwarded", Hook::Forward)],
            vec![local],
            lifetime,
        )
    }

    /// Like [`on_node`](Self::on_node), but only for the packets that leave through `interface`.
    pub fn on_interface(interface: &str) -> io::Result<Self> {
        let index = nix::net::if_::if_nametoindex(interface)?;
        Self::start(
            &[("own", Hook::Output), ("forwarded", Hook::Forward)],
            vec![Rule::default().unless(OutputInterface, &index.to_ne_bytes())],
            TableLifetime::WithNamespace,
        )
    }

    /// Counts what this machine sends, but not what its bridges forward. A packet to a port that is
    /// published on 127.0.0.1 still has the loopback interface here.
    pub fn on_machine() -> io::Result<Self> {
        Self::start(
            &[("own", Hook::Output)],
            Vec::new(),
            TableLifetime::WithSocket,
        )
    }

    /// Starts to count, except for `ignored` packets, probes and control messages.
    fn start(
        chains: &[(&'static str, Hook)],
        mut ignored: Vec<Rule>,
        lifetime: TableLifetime,
    ) -> io::Result<Self> {
        ignored.push(Rule::default().when(Protocol, &[IGMP]));
        ignored.extend(Rule::hop_limit(TEST_HOP_LIMIT));
        for [protocol, request, reply] in ECHOES {
            let icmp = Rule::default().when(Protocol, &[protocol]);
            ignored.push(icmp.clone().echo_payload(&MAGIC));
            ignored.push(icmp.unless(IcmpType, &[request]).unless(IcmpType, &[reply]));
        }
        let mut edits = vec![
            TableEdit::AddTable(lifetime),
            TableEdit::Set(PORTS, SetEdit::Create(vec![Protocol, DestinationPort])),
            TableEdit::AddChain(COUNT, None),
        ];
        let mut rules: Vec<_> = ignored.into_iter().map(Rule::accept).collect();
        rules.push(
            Rule::default()
                .unless(Protocol, &[TransportProtocol::Tcp.number()])
                .jump(COUNT),
        );
        rules.extend(Rule::data_or_syn().map(|rule| rule.jump(COUNT)));

        for (set, family, ports) in SETS {
            let key = [&[Source(family), Destination(family), Protocol], ports].concat();
            let any = Rule::default().destination(match family {
                IpFamily::V4 => Ipv4Addr::UNSPECIFIED.into(),
                IpFamily::V6 => Ipv6Addr::UNSPECIFIED.into(),
            });
            let count = ports
                .iter()
                .fold(any, |rule, port| {
                    rule.when_key_in(&[Protocol, *port], PORTS)
                })
                .count_by(&key, set)
                .accept();
            edits.push(TableEdit::Set(
                set,
                SetEdit::CreateCounting {
                    key,
                    capacity: MAX_CLASSES,
                },
            ));
            edits.push(TableEdit::AddRule(COUNT, count));
        }
        for &(chain, hook) in chains {
            edits.push(TableEdit::AddChain(chain, Some(hook)));
            edits.extend(
                rules
                    .iter()
                    .map(|rule| TableEdit::AddRule(chain, rule.clone())),
            );
        }
        let table = Table::open(
            TableFamily::Inet,
            &format!("longhaul-faults-{}", std::process::id()),
        )?;
        table.commit(&edits)?;
        Ok(Self {
            table,
            ports: BTreeSet::new(),
            taken: BTreeMap::new(),
        })
    }

    /// Counts these ports separately from now on.
    pub(super) fn with_ports(
        mut self,
        ranges: impl Iterator<Item = (TransportProtocol, PortRange)>,
    ) -> io::Result<Self> {
        let mut edits = Vec::new();
        for (transport, range) in ranges.filter(|range| self.ports.insert(*range)) {
            for [high, low] in (range.first()..=range.last()).map(u16::to_be_bytes) {
                let key = vec![transport.number(), 0, 0, 0, high, low, 0, 0];
                edits.push(TableEdit::Set(PORTS, SetEdit::Insert(key)));
            }
        }
        for batch in edits.chunks(EDITS_PER_BATCH) {
            self.table.commit(batch)?;
        }
        if !edits.is_empty() {
            // The packets sent meanwhile may lack their ports, and so prove nothing.
            self.take()?;
        }
        Ok(self)
    }

    /// Returns the packets of each class since the last call.
    pub(super) fn take(&mut self) -> io::Result<Vec<(PacketClass, u64)>> {
        let mut new = Vec::new();
        for (set, family, ports) in SETS {
            if self.ports.is_empty() && !ports.is_empty() {
                continue;
            }
            let counts = self.table.counts(set)?;
            if counts.len() >= MAX_CLASSES as usize {
                return Err(io::Error::other(format!(
                    "a node reached the limit of {MAX_CLASSES} combinations of address and ports"
                )));
            }
            for (key, total) in counts {
                let class = parse_key(&key, family, ports).ok_or(io::ErrorKind::InvalidData)?;
                let before = self.taken.insert(class, total).unwrap_or_default();
                new.extend((total > before).then(|| (class, total - before)));
            }
        }
        Ok(new)
    }
}

fn parse_key(key: &[u8], family: IpFamily, ports: &[PacketField]) -> Option<PacketClass> {
    let (source, rest) = split_address(key, family)?;
    let (destination, rest) = split_address(rest, family)?;
    let mut words = rest.chunks(4);
    let mut class = PacketClass {
        source,
        destination,
        protocol: words.next()?[0],
        source_port: 0,
        destination_port: 0,
    };
    for field in ports {
        let port = u16::from_be_bytes(*words.next()?.first_chunk()?);
        if *field == SourcePort {
            class.source_port = port;
        } else {
            class.destination_port = port;
        }
    }
    Some(class)
}

fn split_address(key: &[u8], family: IpFamily) -> Option<(IpAddr, &[u8])> {
    Some(match family {
        IpFamily::V4 => (IpAddr::from(*key.first_chunk::<4>()?), &key[4..]),
        IpFamily::V6 => (IpAddr::from(*key.first_chunk::<16>()?), &key[16..]),
    })
}
