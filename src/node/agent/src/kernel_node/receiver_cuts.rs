//! Extends the partitions of hosts to multicast, broadcast and link-local packets.
//!
//! A sender selects packets by their destination, which does not name the receiver of these. So the
//! receiver drops them by their source, in an nftables table that ends with the agent.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

use longhaul_network::intended::{NodeRules, PortFilter};
use longhaul_shaping::ProtocolPorts;
use longhaul_tc::nftables::PacketField::{IcmpType, Protocol};
use longhaul_tc::nftables::{Hook, Rule, Table, TableEdit, TableFamily, TableLifetime};

const INPUT: &str = "input";
/// The chain for the packets that no sender can cut.
const UNADDRESSED: &str = "unaddressed";

const IGMP: u8 = 2;
const ICMPV6: u8 = 58;
const ICMPV6_ECHOES: [u8; 2] = [128, 129];

const LINK_LOCAL: [IpNet; 2] = [
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(169, 254, 0, 0)), 16),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0)), 10),
];
const GROUPS: [IpNet; 3] = [
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(224, 0, 0, 0)), 4),
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::BROADCAST), 32),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(0xff00, 0, 0, 0, 0, 0, 0, 0)), 8),
];

/// Keeps a batch within the default send buffer of a netlink socket.
const EDITS_PER_BATCH: usize = 256;

#[derive(Default)]
pub(super) struct ReceiverCuts {
    /// The rules in force, with their table.
    active: Option<(Vec<Rule>, Table)>,
    /// The number of tables so far.
    tables: u64,
}

impl ReceiverCuts {
    /// Enforces the partitions of `rules`. `link_local` leads from the peers' link-local addresses
    /// to their impaired ones.
    pub(super) fn switch(
        &mut self,
        rules: Option<&NodeRules>,
        link_local: &BTreeMap<IpAddr, IpAddr>,
    ) -> io::Result<()> {
        let wanted = dropping_rules(rules.map_or_default(NodeRules::cut_senders), link_local);
        if self.active.as_ref().map_or(&[][..], |(rules, _)| rules) == wanted {
            return Ok(());
        }

        // The old table stays until the new one is complete.
        let table = (!wanted.is_empty()).then(|| self.create_table(&wanted));
        if let Some((_, old)) = self.active.take() {
            old.commit(&[TableEdit::DeleteTable])?;
        }
        self.active = table.transpose()?.map(|table| (wanted, table));
        Ok(())
    }

    fn create_table(&mut self, rules: &[Rule]) -> io::Result<Table> {
        self.tables += 1;
        let name = format!("longhaul-cut-{}-{}", std::process::id(), self.tables);
        let table = Table::open(TableFamily::Inet, &name)?;

        let mut edits = vec![
            TableEdit::AddTable(TableLifetime::WithSocket),
            TableEdit::AddChain(UNADDRESSED, None),
            TableEdit::AddChain(INPUT, Some(Hook::Input)),
        ];
        let drops = rules.iter().cloned();
        edits.extend(drops.map(|rule| TableEdit::AddRule(UNADDRESSED, rule)));
        edits.extend(selecting_rules().map(|rule| TableEdit::AddRule(INPUT, rule)));
        for batch in edits.chunks(EDITS_PER_BATCH) {
            table.commit(batch)?;
        }
        Ok(table)
    }
}

/// Sends the packets that no sender can cut to their chain. Like ARP, the discovery of neighbours
/// and groups goes on, so that ssh stays connected and a `heal` acts at once.
fn selecting_rules() -> impl Iterator<Item = Rule> {
    let any = Rule::default;
    let [request, reply] = ICMPV6_ECHOES;
    let icmp = any().when(Protocol, &[ICMPV6]);
    let spared = [
        any().when(Protocol, &[IGMP]),
        icmp.unless(IcmpType, &[request]).unless(IcmpType, &[reply]),
    ];

    let destinations = GROUPS.into_iter().chain(LINK_LOCAL);
    let selected = destinations
        .map(move |network| any().destination_in(network))
        .chain(LINK_LOCAL.map(|network| any().source_in(network)))
        .chain([any().ethernet().multicast()]);
    (spared.into_iter().map(Rule::accept)).chain(selected.map(|rule| rule.jump(UNADDRESSED)))
}

fn dropping_rules(
    mut cuts: Vec<(Vec<IpNet>, &PortFilter)>,
    link_local: &BTreeMap<IpAddr, IpAddr>,
) -> Vec<Rule> {
    // A port that one partition spares must still meet those that spare none.
    cuts.sort_by_key(|(_, ports)| ports.except.len());

    let mut rules = Vec::new();
    for (senders, ports) in cuts {
        let aliases = link_local
            .iter()
            .filter(|(_, address)| senders.contains(&IpNet::from(**address)))
            .map(|(alias, _)| IpNet::from(*alias));
        let only: &[_] = if ports.only.is_empty() {
            &[ProtocolPorts::All]
        } else {
            &ports.only
        };
        for source in senders.iter().copied().chain(aliases) {
            let spared = ports.except.iter().flat_map(|it| conditions(source, *it));
            rules.extend(spared.map(Rule::accept));
            let dropped = only.iter().flat_map(|it| conditions(source, *it));
            rules.extend(dropped.map(Rule::discard));
        }
    }
    rules
}

/// Returns the conditions of which the packets of `service` from `source` meet one.
fn conditions(source: IpNet, service: ProtocolPorts) -> Vec<Rule> {
    let rule = Rule::default().source_in(source);
    match service {
        ProtocolPorts::All => vec![rule],
        ProtocolPorts::Protocol(protocol) => vec![rule.when(Protocol, &[protocol.number(&source)])],
        ProtocolPorts::Port(transport, ports) => {
            let rule = rule.transport(transport);
            vec![
                rule.clone().destination_ports(ports),
                rule.source_ports(ports),
            ]
        }
    }
}
