//! Lays out patterns as a u32 filter list: hash tables of rules, longest prefix first.
//!
//! The top of a list has one link per prefix length in use, longest first. Each link leads to a
//! table of 256 buckets, indexed by the last whole byte of the prefix (the third for a /24). If
//! more than [`MAX_IN_BUCKET`] prefixes share a bucket, a subtable splits them by the byte that
//! distinguishes them best, recursively. A packet thus costs one comparison per prefix length plus
//! a few rules, however many destinations there are. The same layout is used at every scale, so it
//! never has to be switched.

use std::collections::BTreeMap;

use ipnet::IpNet;

use super::{
    FilterAction, FilterKey, FilterPattern, FilterTarget, IpFamily, KernelObjectConfig,
    NdpExemption, PortSide, ProtocolMatch, ShapingError, U32HashTable,
};

/// Maximum number of prefixes in a bucket before a subtable splits them. The limit is raised if
/// that would need too many subtables.
pub const MAX_IN_BUCKET: usize = 16;
/// Maximum number of subtables; there are kernel handles for 1,280.
const MAX_SUBTABLES: usize = 1_200;

/// The priority class of a rule within its hash bucket. Classes are tried in order.
///
/// At most one rule of a class matches a packet. Source and destination ports have separate
/// classes, since a packet can match a rule for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RulePriority {
    Destination,
    Source,
    Destinations,
    Sources,
    Protocol,
    All,
}

impl RulePriority {
    pub const ALL: [Self; 6] = [
        Self::Destination,
        Self::Source,
        Self::Destinations,
        Self::Sources,
        Self::Protocol,
        Self::All,
    ];

    pub const fn from_portion(protocol_match: &ProtocolMatch) -> Self {
        match protocol_match {
            ProtocolMatch::Port(PortSide::Destination, ..) => Self::Destination,
            ProtocolMatch::Port(PortSide::Source, ..) => Self::Source,
            ProtocolMatch::Ports(PortSide::Destination, ..) => Self::Destinations,
            ProtocolMatch::Ports(PortSide::Source, ..) => Self::Sources,
            ProtocolMatch::Protocol(_) => Self::Protocol,
            ProtocolMatch::All => Self::All,
        }
    }

    /// Returns the first and last u32 node ID for rules of this priority class, within the kernel's
    /// range of 1 to 4,095.
    pub const fn places(self) -> (u16, u16) {
        match self {
            Self::Destination => (0x001, 0x2ff),
            Self::Source => (0x300, 0x5ff),
            Self::Destinations => (0x600, 0x7ff),
            Self::Sources => (0x800, 0x9ff),
            Self::Protocol => (0xa00, 0xaff),
            Self::All => (0xb00, 0xfef),
        }
    }

    /// Returns the maximum number of rules of this priority class in a bucket. This is half of its
    /// node IDs, because an update adds new rules before it deletes old ones.
    pub const fn most(self) -> usize {
        let (first, last) = self.places();
        (last - first) as usize / 2
    }
}

/// The target of each pattern, or `None` for excluded packets.
pub(super) type PatternTargets = BTreeMap<FilterPattern, Option<FilterTarget>>;

/// Returns the kernel objects of a u32 filter list that implements `targets`.
pub(super) fn list(
    targets: &PatternTargets,
) -> Result<Vec<(FilterKey, KernelObjectConfig)>, ShapingError> {
    let mut prefixes: BTreeMap<U32HashTable, Vec<PrefixRules<'_>>> = BTreeMap::new();
    for (pattern, target) in targets {
        let prefix = pattern.prefix;
        let same_length = prefixes
            .entry(U32HashTable::for_prefix(&prefix))
            .or_default();
        let rule = (pattern, *target);
        match same_length.last_mut() {
            Some(last) if last.prefix == prefix => last.rules.push(rule),
            _ => same_length.push(PrefixRules {
                prefix,
                rules: vec![rule],
            }),
        }
    }
    let mut in_bucket = MAX_IN_BUCKET;
    loop {
        let mut layout = FilterLayout {
            objects: Vec::with_capacity(targets.len()),
            in_bucket,
            subtables: 0,
        };
        for (table, members) in &prefixes {
            layout.add(FilterKey::Chain(table.family()));
            layout.sort(*table, &members.iter().collect::<Vec<_>>())?;
        }
        if layout.subtables <= MAX_SUBTABLES {
            return Ok(layout.objects);
        }
        in_bucket *= 2;
    }
}

/// Returns the filter list that captures an interface's packets: [`list`] plus exemptions for IPv6
/// Neighbour Discovery.
pub(super) fn capture_list(
    targets: &PatternTargets,
) -> Result<Vec<(FilterKey, KernelObjectConfig)>, ShapingError> {
    let mut objects = list(targets)?;
    if targets
        .keys()
        .any(|pattern| IpFamily::from_prefix(&pattern.prefix) == IpFamily::V6)
    {
        objects.extend(
            NdpExemption::ALL
                .map(|exempt| (FilterKey::Exempt(exempt), KernelObjectConfig::Present)),
        );
    }
    Ok(objects)
}

/// The rules of one prefix. They share a hash bucket, so the kernel tries them in priority order.
struct PrefixRules<'a> {
    prefix: IpNet,
    rules: Vec<(&'a FilterPattern, Option<FilterTarget>)>,
}

struct FilterLayout {
    objects: Vec<(FilterKey, KernelObjectConfig)>,
    in_bucket: usize,
    subtables: usize,
}

impl FilterLayout {
    fn add(&mut self, key: FilterKey) {
        self.objects.push((key, KernelObjectConfig::Present));
    }

    /// Distributes prefixes of one length over `table`, adding subtables as needed.
    fn sort(
        &mut self,
        table: U32HashTable,
        members: &[&PrefixRules<'_>],
    ) -> Result<(), ShapingError> {
        self.add(FilterKey::Table(table));
        self.add(FilterKey::Link(table));
        let mut buckets: BTreeMap<u8, Vec<&PrefixRules<'_>>> = BTreeMap::new();
        for member in members {
            let bucket = table.bucket(&member.prefix);
            buckets.entry(bucket).or_default().push(member);
        }
        for (bucket, members) in buckets {
            if members.len() > self.in_bucket
                && let Some(below) = subtable(table, bucket, &members, self.in_bucket)
            {
                self.subtables += 1;
                self.sort(below, &members)?;
            } else {
                self.fill(table, &members)?;
            }
        }
        Ok(())
    }

    /// Puts rules into one bucket.
    fn fill(
        &mut self,
        table: U32HashTable,
        members: &[&PrefixRules<'_>],
    ) -> Result<(), ShapingError> {
        for priority in RulePriority::ALL {
            let count = members
                .iter()
                .flat_map(|member| &member.rules)
                .filter(|(pattern, _)| RulePriority::from_portion(&pattern.portion) == priority)
                .count();
            if count > priority.most() {
                return Err(ShapingError::Overfull {
                    prefix: members[0].prefix,
                    rules: count,
                    most: priority.most(),
                });
            }
        }
        for (pattern, target) in members.iter().flat_map(|member| &member.rules) {
            let (treatment, setting) = match target {
                Some(target) => (FilterAction::Take, KernelObjectConfig::Rule(*target)),
                None => (FilterAction::Pass, KernelObjectConfig::Present),
            };
            self.objects
                .push((FilterKey::Rule(table, **pattern, treatment), setting));
        }
        Ok(())
    }
}

/// Chooses the subtable that splits a bucket. It hashes on the last address byte that leaves no
/// bucket overfull, or else on the byte that minimises the fullest bucket. Returns `None` if no
/// byte distinguishes the prefixes.
fn subtable(
    table: U32HashTable,
    bucket: u8,
    members: &[&PrefixRules<'_>],
    in_bucket: usize,
) -> Option<U32HashTable> {
    let candidates = (0..table.bits().div_ceil(8))
        .rev()
        .filter_map(|byte| table.below(bucket, byte))
        .map(|below| (fullest(below, members), below));
    let (fullest, best) = candidates.min_by_key(|(fullest, _)| (*fullest).max(in_bucket))?;
    (fullest < members.len()).then_some(best)
}

/// Returns the size of the fullest bucket if `members` are hashed into `table`.
fn fullest(table: U32HashTable, members: &[&PrefixRules<'_>]) -> usize {
    let mut counts = [0; 256];
    for member in members {
        counts[usize::from(table.bucket(&member.prefix))] += 1;
    }
    counts.into_iter().max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::PacketSelector;
    use crate::filter_pattern::patterns;

    fn rules<'a>(selectors: impl IntoIterator<Item = &'a str>) -> PatternTargets {
        let selectors: Vec<PacketSelector> = selectors
            .into_iter()
            .map(|text| text.parse().unwrap())
            .collect();
        patterns(&selectors)
            .into_keys()
            .map(|pattern| (pattern, Some(FilterTarget::Detour)))
            .collect()
    }

    fn many(texts: impl Iterator<Item = String>) -> PatternTargets {
        rules(texts.collect::<Vec<_>>().iter().map(String::as_str))
    }

    fn describe(objects: Vec<(FilterKey, KernelObjectConfig)>) -> Vec<String> {
        let objects: BTreeMap<FilterKey, KernelObjectConfig> = objects.into_iter().collect();
        objects.keys().map(ToString::to_string).collect()
    }

    /// Returns the number of subtables and the size of the fullest bucket.
    fn shape(targets: &PatternTargets) -> (usize, usize) {
        let objects = list(targets).unwrap();
        let mut buckets: BTreeMap<(U32HashTable, u8), usize> = BTreeMap::new();
        let mut subtables = 0;
        for (key, _) in objects {
            match key {
                FilterKey::Rule(table, pattern, _) => {
                    let bucket = (table, table.bucket(&pattern.prefix));
                    *buckets.entry(bucket).or_default() += 1;
                }
                FilterKey::Table(table) if table.above().is_some() => subtables += 1,
                _ => {}
            }
        }
        (subtables, buckets.into_values().max().unwrap_or(0))
    }

    #[test]
    fn one_table_per_prefix_length() {
        assert_eq!(
            describe(
                capture_list(&rules(["10.0.0.2/32", "10.244.3.0/24", "fd00::2/128"])).unwrap()
            ),
            [
                "filter list for IPv4",
                "filter list for IPv6",
                "table of IPv4 /32",
                "table of IPv4 /24",
                "table of IPv6 /128",
                "exemption of ICMPv6 type 133",
                "exemption of ICMPv6 type 134",
                "exemption of ICMPv6 type 136",
                "link to the table of IPv4 /32",
                "link to the table of IPv4 /24",
                "link to the table of IPv6 /128",
                "rule for 10.0.0.2/32",
                "rule for 10.244.3.0/24",
                "rule for fd00::2/128",
            ]
        );
    }

    #[test]
    fn more_specific_rule_is_tried_first() {
        let [site, ssh]: [FilterPattern; 2] = ["10.0.0.0/24", "10.0.0.0/24 tcp"]
            .map(|text| *rules([text]).first_key_value().unwrap().0);
        let targets = PatternTargets::from([(site, Some(FilterTarget::Detour)), (ssh, None)]);
        let objects = describe(list(&targets).unwrap()).split_off(3);
        let expected = [
            "exclusion of 10.0.0.0/24 protocol 6",
            "rule for 10.0.0.0/24",
        ];
        assert_eq!(objects, expected);
    }

    fn colliding_hosts(count: usize) -> PatternTargets {
        many((0..count).map(|n| format!("10.0.{n}.7")))
    }

    #[test]
    fn crowded_bucket_gets_subtable() {
        assert_eq!(shape(&colliding_hosts(MAX_IN_BUCKET)), (0, MAX_IN_BUCKET));
        assert_eq!(shape(&colliding_hosts(MAX_IN_BUCKET + 1)), (1, 1));
        let further = U32HashTable::for_length(IpFamily::V4, 32)
            .below(7, 2)
            .unwrap();
        let objects = list(&colliding_hosts(MAX_IN_BUCKET + 1)).unwrap();
        assert!(objects.contains(&(FilterKey::Link(further), KernelObjectConfig::Present)));
    }

    #[test]
    fn buckets_stay_small_at_scale() {
        type Text = fn(u32) -> String;
        let kinds: [(&str, Text); 9] = [
            ("hosts", |n| format!("10.9.{}.{}", n >> 8, n & 255)),
            ("gateways", |n| format!("10.{}.{}.1", n >> 8, n & 255)),
            ("networks", |n| format!("10.{}.{}.0/24", n >> 8, n & 255)),
            ("networks that differ early", |n| {
                format!("{}.{}.7.0/24", 1 + (n >> 8), n & 255)
            }),
            ("odd networks", |n| {
                format!("10.{}.{}.0/20", n >> 4 & 255, (n & 15) << 4)
            }),
            ("half networks", |n| {
                format!("10.{}.{}.128/25", n >> 8, n & 255)
            }),
            ("hosts of IPv6", |n| format!("fd00::{n:x}")),
            ("gateways of IPv6", |n| {
                format!("fd00:0:{}:{:x}::1", n >> 8, n & 255)
            }),
            ("networks of IPv6", |n| format!("fd00:{n:x}::/48")),
        ];
        for (what, text) in kinds {
            let targets = many((0..10_000).map(text));
            let (subtables, fullest) = shape(&targets);
            assert!(
                fullest <= MAX_IN_BUCKET && subtables <= MAX_SUBTABLES,
                "{what}: {subtables} {fullest}"
            );
        }
    }

    #[test]
    fn subtable_count_is_bounded() {
        let numbers = (0..100_000u32).map(|n| n.wrapping_mul(0x9e37_79b1));
        let hosts = many(numbers.map(|n| std::net::Ipv4Addr::from(n).to_string()));
        let (subtables, fullest) = shape(&hosts);
        assert!(subtables <= MAX_SUBTABLES, "{subtables}");
        assert!(fullest < RulePriority::All.most(), "{fullest}");
    }

    #[test]
    fn node_id_ranges_of_priority_classes_are_contiguous() {
        let places = RulePriority::ALL.map(RulePriority::places);
        assert!(places.windows(2).all(|pair| pair[0].1 + 1 == pair[1].0));
        assert!(places[0].0 == 1 && places[5].1 < 0xff0);
    }

    #[test]
    fn rejects_overfull_bucket() {
        let ports = many((1..=400u32).map(|n| format!("10.0.0.0/24 tcp:{n}")));
        let overfull = ShapingError::Overfull {
            prefix: "10.0.0.0/24".parse().unwrap(),
            rules: 400,
            most: 383,
        };
        assert_eq!(list(&ports), Err(overfull));
    }
}
