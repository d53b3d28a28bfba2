//! Lookup tables of the BPF program that captures packets: an action ([`CaptureAction`]) per
//! destination prefix, and rule sets ("profiles") for prefixes where protocol and ports matter.
//!
//! The kernel only does a longest-prefix match, so each prefix's entry must be complete: its rule
//! set also includes the selectors of enclosing prefixes, for packets that its own selectors do not
//! match.
//!
//! Identical rule sets are shared and never change. A prefix switches to another in a single write,
//! so a destination that is impaired before and after a change is impaired throughout.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ipnet::IpNet;

use super::precedence::Specificity;
use super::{
    IpFamily, KernelObjectConfig, KernelObjectKey, KernelState, PacketSelector, PortBlock,
    PortRange, PortSide, ProtocolPorts, TransportProtocol,
};

/// Action of the capture program for packets to a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaptureAction {
    Pass,
    /// Redirect packets to the delay line.
    Take,
    /// Decide by protocol and ports, using the given rule set.
    Ask(RuleSetId),
}

/// A prefix in the capture program's table.
///
/// Longer prefixes sort first, so a packet that is treated the same before and after an update is
/// also treated that way during it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CapturePrefix {
    /// Number of address bits outside the prefix.
    free_bits: u8,
    prefix: IpNet,
}

/// ID of a profile: an immutable set of protocol and port rules. Changed rules get a new ID, so a
/// prefix switches to them atomically.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RuleSetId(u32);

/// The key of a capture rule: a set of packets defined by protocol and port range. The most
/// specific matching key wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CaptureRuleKey {
    Any,
    Protocol(u8),
    /// Packets of `protocol` with a port whose leading `bits` bits equal those of `first`.
    Ports {
        protocol: u8,
        /// The lowest port of the range; all but its leading `bits` bits are 0.
        first: u16,
        /// Length of the port prefix in bits, from 1 to 16.
        bits: u8,
    },
}

/// The capture decisions for packets to and from a port range. If a packet's two ports give
/// different decisions, the one with the higher [`CaptureDecision::rank`] wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortDecisions {
    /// The decision if the destination port is in the range, or if the rule does not match on
    /// ports.
    pub to: CaptureDecision,
    /// The decision if the source port is in the range.
    pub from: CaptureDecision,
}

/// A decision whether to capture a packet, with its priority.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct CaptureDecision {
    /// Priority within the rule set; higher for more specific selectors.
    pub rank: u32,
    /// True if the packet is redirected to the delay line.
    pub taken: bool,
}

impl CapturePrefix {
    pub fn new(prefix: &IpNet) -> Self {
        let prefix = prefix.trunc();
        Self {
            free_bits: IpFamily::from_prefix(&prefix).address_bits() - prefix.prefix_len(),
            prefix,
        }
    }

    pub const fn prefix(&self) -> &IpNet {
        &self.prefix
    }
}

impl RuleSetId {
    /// Returns the rule set ID with the given zero-based number.
    pub const fn nth(number: u32) -> Self {
        Self(number)
    }

    pub const fn number(self) -> u32 {
        self.0
    }
}

impl PortDecisions {
    const fn both(decision: CaptureDecision) -> Self {
        Self {
            to: decision,
            from: decision,
        }
    }
}

type CaptureRules = BTreeMap<CaptureRuleKey, PortDecisions>;

/// Builds the capture program's table entries. `taken` maps each selector to whether its packets
/// are captured. Rule sets that already exist in `current` keep their IDs.
pub(super) fn catches(
    taken: &BTreeMap<PacketSelector, bool>,
    current: &KernelState,
) -> Vec<(KernelObjectKey, KernelObjectConfig)> {
    let mut ports: BTreeMap<IpNet, Vec<(ProtocolPorts, bool)>> = BTreeMap::new();
    let mut lengths = BTreeSet::new();
    for (selector, taken) in taken {
        let prefix = selector.prefix;
        ports
            .entry(prefix)
            .or_default()
            .push((selector.service, *taken));
        lengths.insert((IpFamily::from_prefix(&prefix), Reverse(prefix.prefix_len())));
    }
    let mut numbers = RuleSetIdAllocator::from_state(current);
    let mut entries = Vec::new();
    for prefix in ports.keys() {
        let rules = rules(&chain(prefix, &ports, &lengths), prefix);
        let verdicts: BTreeSet<bool> = rules
            .values()
            .flat_map(|both| [both.to, both.from])
            .map(|decision| decision.taken)
            .collect();
        let catch = match (verdicts.contains(&true), verdicts.contains(&false)) {
            (true, false) => CaptureAction::Take,
            (false, _) => CaptureAction::Pass,
            (true, true) => CaptureAction::Ask(numbers.number(rules)),
        };
        entries.push((
            KernelObjectKey::Caught(CapturePrefix::new(prefix)),
            KernelObjectConfig::Caught(catch),
        ));
    }
    for (rules, profile) in numbers.used {
        for (block, verdicts) in rules {
            entries.push((
                KernelObjectKey::Service(profile, block),
                KernelObjectConfig::Service(verdicts),
            ));
        }
    }
    entries
}

/// Allocator of rule set IDs. `known` holds those already in the kernel, and `used` those in the
/// new state.
#[derive(Default)]
struct RuleSetIdAllocator {
    known: BTreeMap<RuleSetId, CaptureRules>,
    used: BTreeMap<CaptureRules, RuleSetId>,
}

impl RuleSetIdAllocator {
    fn from_state(current: &KernelState) -> Self {
        let mut known: BTreeMap<RuleSetId, CaptureRules> = BTreeMap::new();
        for (key, setting) in current.iter() {
            if let (
                KernelObjectKey::Service(profile, block),
                KernelObjectConfig::Service(verdicts),
            ) = (key, setting)
            {
                known.entry(*profile).or_default().insert(*block, *verdicts);
            }
        }
        Self {
            known,
            ..Self::default()
        }
    }

    /// Returns the existing ID of `rules`, or else allocates the lowest free one.
    fn number(&mut self, rules: CaptureRules) -> RuleSetId {
        if let Some(profile) = self.used.get(&rules) {
            return *profile;
        }
        let profile = self
            .known
            .iter()
            .find(|(_, known)| **known == rules)
            .map(|(profile, _)| *profile)
            .or_else(|| {
                (0..=u32::MAX >> 1)
                    .map(RuleSetId)
                    .find(|profile| self.is_free(*profile))
            })
            .unwrap_or(RuleSetId(u32::MAX));
        self.used.insert(rules, profile);
        profile
    }

    fn is_free(&self, rule_set: RuleSetId) -> bool {
        !self.known.contains_key(&rule_set) && !self.used.values().any(|used| *used == rule_set)
    }
}

/// Returns the protocol and port selectors of `prefix` and of its enclosing prefixes, longest
/// prefix first. Stops at the first prefix with a selector that matches all packets.
fn chain<'a>(
    prefix: &IpNet,
    ports: &'a BTreeMap<IpNet, Vec<(ProtocolPorts, bool)>>,
    lengths: &BTreeSet<(IpFamily, Reverse<u8>)>,
) -> Vec<&'a [(ProtocolPorts, bool)]> {
    let family = IpFamily::from_prefix(prefix);
    let shorter = lengths.range((family, Reverse(prefix.prefix_len()))..=(family, Reverse(0)));
    let enclosing = shorter.filter_map(|(_, Reverse(length))| {
        let wider = IpNet::new(prefix.addr(), *length).ok()?.trunc();
        ports.get(&wider).map(Vec::as_slice)
    });
    let mut chain = Vec::new();
    for services in enclosing {
        chain.push(services);
        if services
            .iter()
            .any(|(service, _)| *service == ProtocolPorts::All)
        {
            break;
        }
    }
    chain
}

/// Specificity of a selector, compared by prefix length (as an index into the enclosing prefixes,
/// longest first), then by service. The greatest wins. Ties need no order, as such selectors are
/// captured alike.
type SelectorSpecificity = Reverse<(usize, Specificity)>;

/// Packets that a rule matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PacketMatch {
    All,
    Protocol(u8),
    To(u8, PortRange),
    From(u8, PortRange),
}

type RankedMatch = (PacketMatch, CaptureDecision);

/// Ranks the protocol and port selectors in `chain`, which come from `prefix` and its enclosing
/// prefixes, by specificity.
fn ranked_matches(chain: &[&[(ProtocolPorts, bool)]], prefix: &IpNet) -> Vec<RankedMatch> {
    let mut ranked: Vec<(SelectorSpecificity, PacketMatch, bool)> = Vec::new();
    for (index, services) in chain.iter().enumerate() {
        for (service, taken) in *services {
            for side in PortSide::ALL {
                let Some(precedence) = service.precedence(side) else {
                    continue;
                };
                let matched = match (*service, side) {
                    (ProtocolPorts::Port(transport, ports), PortSide::Destination) => {
                        PacketMatch::To(transport.number(), ports)
                    }
                    (ProtocolPorts::Port(transport, ports), PortSide::Source) => {
                        PacketMatch::From(transport.number(), ports)
                    }
                    // A service without ports needs only one match.
                    (_, PortSide::Source) => continue,
                    (ProtocolPorts::Protocol(protocol), _) => {
                        PacketMatch::Protocol(protocol.number(prefix))
                    }
                    (ProtocolPorts::All, _) => PacketMatch::All,
                };
                ranked.push((Reverse((index, precedence.specificity)), matched, *taken));
            }
        }
    }
    let order: BTreeSet<SelectorSpecificity> = ranked
        .iter()
        .map(|(specificity, ..)| *specificity)
        .collect();
    // Rank 0 is reserved for packets that match nothing.
    let ranks: BTreeMap<SelectorSpecificity, u32> = order.into_iter().zip(1..).collect();
    ranked
        .into_iter()
        .map(|(specificity, matched, taken)| {
            let rank = ranks[&specificity];
            (matched, CaptureDecision { rank, taken })
        })
        .collect()
}

/// Returns the capture decision of the most specific match that satisfies `predicate`.
fn best_verdict(
    ranked: &[RankedMatch],
    predicate: impl Fn(PacketMatch) -> bool,
) -> CaptureDecision {
    ranked
        .iter()
        .filter(|(matched, _)| predicate(*matched))
        .map(|(_, verdict)| *verdict)
        .max()
        .unwrap_or_default()
}

/// Returns the capture decision for packets of `protocol` whose ports match no rule.
fn protocol_verdict(ranked: &[RankedMatch], protocol: u8) -> CaptureDecision {
    best_verdict(ranked, |matched| {
        matched == PacketMatch::All || matched == PacketMatch::Protocol(protocol)
    })
}

/// Compiles the protocol and port selectors of `prefix` and its enclosing prefixes into one
/// equivalent rule set.
fn rules(chain: &[&[(ProtocolPorts, bool)]], prefix: &IpNet) -> CaptureRules {
    let ranked = ranked_matches(chain, prefix);
    let any = best_verdict(&ranked, |matched| matched == PacketMatch::All);
    let mut rules = CaptureRules::from([(CaptureRuleKey::Any, PortDecisions::both(any))]);
    for (matched, _) in &ranked {
        if let PacketMatch::Protocol(number) = matched {
            let decision = protocol_verdict(&ranked, *number);
            rules.insert(
                CaptureRuleKey::Protocol(*number),
                PortDecisions::both(decision),
            );
        }
    }
    for protocol in [TransportProtocol::Tcp, TransportProtocol::Udp].map(TransportProtocol::number)
    {
        let without_ports = protocol_verdict(&ranked, protocol);
        let ranges = ranked.iter().filter_map(|(matched, _)| match matched {
            PacketMatch::To(number, ports) | PacketMatch::From(number, ports)
                if *number == protocol =>
            {
                Some(*ports)
            }
            _ => None,
        });
        for (first, last) in PortRange::pieces(ranges) {
            let to = best_verdict(&ranked, |matched| match matched {
                PacketMatch::To(number, ports) => number == protocol && ports.contains(first),
                _ => false,
            });
            let from = best_verdict(&ranked, |matched| match matched {
                PacketMatch::From(number, ports) => number == protocol && ports.contains(first),
                _ => false,
            });
            let decisions = PortDecisions {
                to: to.max(without_ports),
                from: from.max(without_ports),
            };
            if decisions != PortDecisions::both(without_ports) {
                for block in PortBlock::split(first, last) {
                    let rule_key = CaptureRuleKey::Ports {
                        protocol,
                        first: block.first(),
                        bits: block.bits(),
                    };
                    rules.insert(rule_key, decisions);
                }
            }
        }
    }
    rules
}

impl fmt::Display for CapturePrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.prefix.fmt(f)
    }
}

impl fmt::Display for RuleSetId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "profile {}", self.0)
    }
}

impl fmt::Display for CaptureRuleKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("all packets"),
            Self::Protocol(protocol) => write!(f, "protocol {protocol}"),
            Self::Ports {
                protocol,
                first,
                bits,
            } => match u32::from(*first) + (1 << (16 - bits)) - 1 {
                last if last == u32::from(*first) => write!(f, "protocol {protocol} port {first}"),
                last => write!(f, "protocol {protocol} ports {first} to {last}"),
            },
        }
    }
}

#[cfg(test)]
mod tests;
