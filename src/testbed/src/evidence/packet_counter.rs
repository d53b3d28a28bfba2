//! An nftables table that counts the packets which a network namespace sends to each address.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use longhaul_measure::MAGIC;
use longhaul_shaping::IpFamily;
use longhaul_tc::nftables::PacketField::{Destination, IcmpType, OutputInterface, Protocol};
use longhaul_tc::nftables::{Hook, Rule, SetEdit, Table, TableEdit, TableFamily, TableLifetime};

const MAX_ADDRESSES: u32 = 1 << 16;
const LOOPBACK: u32 = 1;
const IGMP: u8 = 2;

/// The protocol number, echo request and echo reply of ICMP for each version of IP.
const ECHOES: [[u8; 3]; 2] = [[1, 8, 0], [58, 128, 129]];

const SETS: [(&str, IpFamily, IpAddr); 2] = [
    ("sent4", IpFamily::V4, IpAddr::V4(Ipv4Addr::UNSPECIFIED)),
    ("sent6", IpFamily::V6, IpAddr::V6(Ipv6Addr::UNSPECIFIED)),
];

pub(crate) struct PacketCounter {
    table: Table,
    taken: BTreeMap<IpAddr, u64>,
}

impl PacketCounter {
    /// Counts what the calling thread's namespace sends or forwards. A later hook would see
    /// broadcasts twice.
    pub(crate) fn on_node(lifetime: TableLifetime) -> io::Result<Self> {
        let local = Rule::default().when(OutputInterface, &LOOPBACK.to_ne_bytes());
        Self::start(
            &[("own", Hook::Output), ("forwarded", Hook::Forward)],
            vec![local],
            lifetime,
        )
    }

    /// Counts what this machine sends, but not what its bridges forward. A packet to a port that is
    /// published on 127.0.0.1 still has the loopback interface here.
    pub(crate) fn on_machine() -> io::Result<Self> {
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
        for [protocol, request, reply] in ECHOES {
            let icmp = Rule::default().when(Protocol, &[protocol]);
            ignored.push(icmp.clone().echo_payload(&MAGIC));
            ignored.push(icmp.unless(IcmpType, &[request]).unless(IcmpType, &[reply]));
        }
        let mut edits = vec![TableEdit::AddTable(lifetime)];
        let mut rules: Vec<_> = ignored.into_iter().map(Rule::accept).collect();
        for (set, family, any) in SETS {
            let key = vec![Destination(family)];
            let count = Rule::default().destination(any).count_by(&key, set);
            edits.push(TableEdit::Set(
                set,
                SetEdit::CreateCounting {
                    key,
                    capacity: MAX_ADDRESSES,
                },
            ));
            rules.push(count);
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
            taken: BTreeMap::new(),
        })
    }

    /// Returns the packets to each address since the last call.
    pub(super) fn take(&mut self) -> io::Result<Vec<(IpAddr, u64)>> {
        let mut new = Vec::new();
        for (set, ..) in SETS {
            for (key, total) in self.table.counts(set)? {
                let address = <[u8; 4]>::try_from(key)
                    .map(IpAddr::from)
                    .or_else(|key| <[u8; 16]>::try_from(key).map(IpAddr::from))
                    .map_err(|_| io::ErrorKind::InvalidData)?;
                let before = self.taken.insert(address, total).unwrap_or_default();
                new.extend((total > before).then(|| (address, total - before)));
            }
        }
        Ok(new)
    }
}
