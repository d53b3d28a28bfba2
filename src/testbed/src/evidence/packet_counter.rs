//! An nftables table that counts the packets which a network namespace sends to each address.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use longhaul_measure::MAGIC;
use longhaul_shaping::IpFamily;
use longhaul_tc::nftables::PacketField::{Destination, IcmpType, OutputInterface, Protocol};
use longhaul_tc::nftables::{Hook, Rule, SetEdit, Table, TableEdit, TableFamily, TableLifetime};

const CHAIN: &str = "count";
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
    /// Starts to count in the calling thread's namespace, except for probes and control messages.
    pub(crate) fn start(hook: Hook, lifetime: TableLifetime) -> io::Result<Self> {
        let mut ignored = vec![
            Rule::default().when(OutputInterface, &LOOPBACK.to_ne_bytes()),
            Rule::default().when(Protocol, &[IGMP]),
        ];
        for [protocol, request, reply] in ECHOES {
            let icmp = Rule::default().when(Protocol, &[protocol]);
            ignored.push(icmp.clone().echo_payload(&MAGIC));
            ignored.push(icmp.unless(IcmpType, &[request]).unless(IcmpType, &[reply]));
        }
        let mut edits = vec![
            TableEdit::AddTable(lifetime),
            TableEdit::AddChain(CHAIN, Some(hook)),
        ];
        edits.extend(
            ignored
                .into_iter()
                .map(|rule| TableEdit::AddRule(CHAIN, rule.accept())),
        );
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
            edits.push(TableEdit::AddRule(CHAIN, count));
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
