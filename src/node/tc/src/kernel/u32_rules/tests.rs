//! Checks rules against a small u32 interpreter that mirrors the kernel's `u32_classify`.
#![allow(clippy::unwrap_used)]

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use proptest::prelude::*;

use super::*;
use crate::kernel::read::FilterIndex;
use crate::test_oracle::{any_probe, any_row};
use longhaul_shaping::{
    Backend, FilterPattern, KernelCapabilities, KernelObjectConfig, KernelObjectKey, KernelState,
    ProtocolMatch, desired,
};

/// Handle of a filter list's root table, as the kernel assigns it.
const KERNELS_TOP: u32 = 0x801 << 20;

#[derive(Debug, PartialEq, Eq)]
enum Answer {
    /// No verdict: the next list sees the packet.
    None,
    Decided(RuleAction),
}

/// A filter list as the kernel stores it, with rules indexed by their full handle.
struct List(BTreeMap<u32, U32Options>);

impl List {
    fn rules(&self, table: u32, bucket: u32) -> Vec<(u32, &U32Rule)> {
        let location = table | bucket << 12;
        self.0
            .range(location | 1..=location | 0xfff)
            .filter_map(|(handle, options)| {
                if let U32Options::Rule(rule) = options {
                    Some((*handle, rule))
                } else {
                    None
                }
            })
            .collect()
    }

    fn word(packet: &[u8], offset: usize) -> Option<u32> {
        Some(u32::from_be_bytes(*packet.get(offset..)?.first_chunk()?))
    }

    fn classify(&self, packet: &[u8]) -> Answer {
        self.classify_from(packet, KERNELS_TOP, 0, 0)
            .unwrap_or(Answer::None)
    }

    /// Matches a packet against the rules in one hash bucket. Returns `Err` if no rule matches, and
    /// `Ok(Answer::None)` if the filter list is aborted.
    fn classify_from(
        &self,
        packet: &[u8],
        table: u32,
        bucket: u32,
        depth: usize,
    ) -> Result<Answer, ()> {
        assert!(depth <= 8, "the kernel follows no more links");
        'rules: for (_, rule) in self.rules(table, bucket) {
            for key in &rule.keys {
                let Some(word) = Self::word(packet, usize::try_from(key.offset).unwrap()) else {
                    return Ok(Answer::None);
                };
                if (word ^ key.value) & key.mask != 0 {
                    continue 'rules;
                }
            }
            match &rule.action {
                RuleAction::Link { table, hash } => {
                    let divisor = match self.0.get(table) {
                        Some(U32Options::Table { divisor }) => *divisor,
                        other => panic!("a link to {table:x}: {other:?}"),
                    };
                    let shift = if hash.mask == 0 {
                        0
                    } else {
                        hash.mask.trailing_zeros()
                    };
                    let Some(word) = Self::word(packet, usize::from(hash.offset)) else {
                        return Ok(Answer::None);
                    };
                    let bucket = (word & hash.mask) >> shift & (divisor - 1);
                    if let Ok(answer) = self.classify_from(packet, *table, bucket, depth + 1) {
                        return Ok(answer);
                    }
                }
                verdict => return Ok(Answer::Decided(verdict.clone())),
            }
        }
        Err(())
    }
}

/// Selects either the filters that capture packets or those that assign them to HTB classes.
type Select = fn(&KernelObjectKey) -> Option<&FilterKey>;

const CAPTURE: Select = |key| {
    if let KernelObjectKey::Capture(filter) = key {
        Some(filter)
    } else {
        None
    }
};
const CLASSIFY: Select = |key| {
    if let KernelObjectKey::Classify(filter) = key {
        Some(filter)
    } else {
        None
    }
};

/// Builds the lists of the selected filters, with the handles that they would get.
fn lists(state: &KernelState, select: Select) -> (FilterIndex, [List; 2]) {
    let mut book = FilterIndex::default();
    let mut lists = [List(BTreeMap::new()), List(BTreeMap::new())];
    for (key, setting) in state.iter() {
        let Some(filter) = select(key) else {
            continue;
        };
        let handle = book.allocate(filter, setting.clone()).unwrap();
        let target = if let KernelObjectConfig::Rule(target) = setting {
            Some(*target)
        } else {
            None
        };
        if let Some(options) = options(filter, target, 7, &book) {
            let in_top = matches!(location(filter, &book), Some((TOP, _)));
            let handle = if in_top { KERNELS_TOP | handle } else { handle };
            let list = &mut lists[filter.family() as usize].0;
            let found = list.insert(handle, options);
            assert_eq!(found, None, "{filter} has the handle of another");
        }
    }
    (book, lists)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn classification_matches_oracle(row in any_row(), probes in prop::collection::vec(any_probe(), 40)) {
        let state = desired(&row, Backend::Netem, &KernelCapabilities::all(), &KernelState::default()).unwrap();
        let [(_, capture), (_, classify)] = [CAPTURE, CLASSIFY].map(|select| lists(&state, select));
        for probe in probes {
            let family = usize::from(probe.destination.is_ipv6());
            let delay = |packet| match classify[family].classify(packet) {
                Answer::Decided(RuleAction::Class(handle)) => match state.get(&KernelObjectKey::Leaf(class_of(handle).unwrap())) {
                    Some(KernelObjectConfig::Leaf(netem)) => netem.delay,
                    other => panic!("{other:?}"),
                },
                other => panic!("{other:?}"),
            };
            let found = match capture[family].classify(&probe.packet()) {
                Answer::None => None,
                Answer::Decided(RuleAction::Redirect { priority: None, interface: 7 }) => Some(delay(&probe.packet())),
                Answer::Decided(verdict) => panic!("{verdict:?}"),
            };
            prop_assert_eq!(found, probe.meets(&row).map(|impairment| impairment.delay), "{:?}", probe);
        }
    }

    #[test]
    fn written_rules_are_recognised(row in any_row()) {
        let state = desired(&row, Backend::Netem, &KernelCapabilities::all(), &KernelState::default()).unwrap();
        let (_, lists) = lists(&state, CAPTURE);
        let mut found = BTreeMap::new();
        for (family, list) in IpFamily::ALL.into_iter().zip(lists) {
            let other = if family == IpFamily::V4 { IpFamily::V6 } else { IpFamily::V4 };
            let tables = |family| HashTableIndex::from_list(family, list.0.iter().map(|(handle, options)| (*handle, options)));
            for (handle, options) in &list.0 {
                match tables(family).recognise(*handle, options, 7) {
                    FilterOwnership::Ours(key, target) => found.insert(KernelObjectKey::Capture(key), target.map_or(KernelObjectConfig::Present, KernelObjectConfig::Rule)),
                    other => panic!("{other:?}"),
                };
                let in_other_family = tables(other).recognise(*handle, options, 7);
                prop_assert!(matches!(in_other_family, FilterOwnership::Foreign | FilterOwnership::Ours(FilterKey::Stray(..), _) | FilterOwnership::Unused));
            }
        }
        let made: BTreeMap<KernelObjectKey, KernelObjectConfig> = state.iter().map(|(key, setting)| (*key, setting.clone()))
            .filter(|(key, _)| matches!(key, KernelObjectKey::Capture(filter) if !matches!(filter, FilterKey::Chain(_)))).collect();
        prop_assert_eq!(found, made);
    }
}

fn stray(number: u16) -> FilterOwnership {
    FilterOwnership::Ours(FilterKey::Stray(IpFamily::V4, number), None)
}

#[test]
fn unreferenced_table_is_orphaned() {
    let table = U32Options::Table { divisor: 256 };
    let rule = U32Options::Rule(U32Rule {
        keys: keys(&whole("10.0.0.1/32")),
        ..U32Rule::default()
    });
    let objects = [
        (0x300 << 20, &table),
        (0x300 << 20 | 0xb00, &rule),
        (0x420 << 20, &table),
    ];
    let tables = HashTableIndex::from_list(IpFamily::V4, objects.into_iter());
    assert_eq!(tables.recognise(0x300 << 20, &table, 7), stray(0x300));
    let found = tables.recognise(0x300 << 20 | 0xb00, &rule, 7);
    assert_eq!(found, FilterOwnership::Unused);
    assert_eq!(tables.recognise(0x420 << 20, &table, 7), stray(0x420));
    let found = tables.recognise(0x120 << 20 | 1 << 12 | 0xb00, &rule, 7);
    assert_eq!(
        found,
        FilterOwnership::Foreign,
        "longhaul never uses the verdict `ok`"
    );
}

fn whole(prefix: &str) -> FilterPattern {
    FilterPattern {
        prefix: prefix.parse().unwrap(),
        portion: ProtocolMatch::All,
    }
}

fn any_prefix() -> impl Strategy<Value = IpNet> {
    prop_oneof![
        (any::<u32>(), 0u8..=32).prop_map(|(bits, length)| IpNet::from(
            Ipv4Net::new(bits.into(), length).unwrap().trunc()
        )),
        (any::<u128>(), 0u8..=128).prop_map(|(bits, length)| IpNet::from(
            Ipv6Net::new(bits.into(), length).unwrap().trunc()
        )),
    ]
}

/// Matches a packet like u32, comparing masked words at their offsets. Independent of the code
/// under test.
fn matches(keys: &[KeyMatch], packet: &[u8]) -> bool {
    keys.iter().all(|key| {
        let at = usize::try_from(key.offset).unwrap();
        at > 1 << 20
            || u32::from_be_bytes(*packet[at..].first_chunk().unwrap()) & key.mask == key.value
    })
}

fn packet(address: std::net::IpAddr) -> Vec<u8> {
    let mut bytes = vec![0x5a; 64];
    match address {
        std::net::IpAddr::V4(address) => bytes[16..20].copy_from_slice(&address.octets()),
        std::net::IpAddr::V6(address) => bytes[24..40].copy_from_slice(&address.octets()),
    }
    bytes
}

proptest! {
    #[test]
    fn keys_match_exactly_the_prefix(prefix in any_prefix(), flip in 0usize..128) {
        let family = IpFamily::from_prefix(&prefix);
        let keys = keys(&FilterPattern { prefix, portion: ProtocolMatch::All });
        prop_assert!(matches(&keys, &packet(prefix.network())));
        prop_assert!(matches(&keys, &packet(prefix.broadcast())));
        let mut other = packet(prefix.network());
        let bit = flip % usize::from(family.address_bits());
        let start = if family == IpFamily::V4 { 16 } else { 24 };
        other[start + bit / 8] ^= 0x80 >> (bit % 8);
        prop_assert_eq!(matches(&keys, &other), bit >= usize::from(prefix.prefix_len()));
    }
}

#[test]
fn exempts_only_neighbour_discovery() {
    for kind in 0..=u8::MAX {
        let mut bytes = packet("fd00::2".parse().unwrap());
        (bytes[6], bytes[7], bytes[40]) = (58, 255, kind);
        let exempt = NdpExemption::ALL
            .iter()
            .any(|exempt| matches(&exempt_keys(*exempt), &bytes));
        assert_eq!(exempt, (133..=137).contains(&kind), "type {kind}");
        bytes[6] = 17;
        assert!(
            !NdpExemption::ALL
                .iter()
                .any(|exempt| matches(&exempt_keys(*exempt), &bytes))
        );
    }
}

#[test]
fn longer_prefixes_are_tried_first() {
    let book = FilterIndex::default();
    let node = |key| *location(&key, &book).unwrap().1.start();
    let link = |bits| {
        node(FilterKey::Link(U32HashTable::for_length(
            IpFamily::V6,
            bits,
        )))
    };
    assert!(link(128) < link(127) && link(64) < link(0));
    assert!(node(FilterKey::Exempt(NdpExemption::ALL[2])) < link(128));
}
