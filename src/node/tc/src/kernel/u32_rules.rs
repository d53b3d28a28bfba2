//! Converts between filter keys and u32 rules with their handles. Performs no I/O.
//!
//! All handles are explicit, because the kernel's own numbering stops at 2,048 rules per bucket. A
//! handle consists of a table (12 bits), a bucket (8) and a node (12); the kernel tries a bucket's
//! nodes in ascending order. Top-level tables have fixed numbers. Subtables take free ones and are
//! identified by the links that lead to them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::u32_match_keys::{byte, exempt_keys, hash, keys, pass_keys, pass_pattern, pattern};
use crate::codec::u32_filter::{HashKey, KeyMatch, RuleAction, TOP, U32Options, U32Rule};
use crate::codec::{Handle, TcObject, htb};
use longhaul_shaping::{
    ClassId, FilterAction, FilterKey, FilterTarget, IpFamily, NdpExemption, RulePriority,
    U32HashTable,
};

/// The tc preference of the IPv4 filter list. The IPv6 list uses the next value.
const PREFERENCE: u16 = 19_528;
/// The tc preference of the temporary delay line's IPv4 filter, which runs before the regular
/// filter lists. IPv6 uses the next value.
pub(super) const INTERIM_PREFERENCE: u16 = 19_526;
/// First table number of the per-prefix-length hash tables, for IPv4 and IPv6. All are below 0x800,
/// where kernel-assigned numbers begin.
const LENGTH_TABLES: [u32; 2] = [0x100, 0x200];
/// Numbers available for subtables.
pub(super) const SUBTABLES: RangeInclusive<u32> = 0x300..=0x7ff;
/// First table number that the kernel assigns to the root tables of filter lists.
const FIRST_KERNEL_TABLE: u32 = 0x800;
/// The u32 node ID of the root table's first link rule, which is for the longest prefix. Exemption
/// rules come before it.
const FIRST_LINK: u32 = 0x10;
/// The u32 node IDs for links to subtables, which come after all other rules in a bucket.
const BUCKET_LINKS: RangeInclusive<u32> = 0xff0..=0xfff;
const BUCKETS: u32 = 256;

pub(super) const fn preference(family: IpFamily) -> u16 {
    PREFERENCE + family as u16
}

pub(super) const fn protocol(family: IpFamily) -> u16 {
    match family {
        IpFamily::V4 => 0x0800,
        IpFamily::V6 => 0x86dd,
    }
}

pub(super) fn family_of(found: u16) -> Option<IpFamily> {
    IpFamily::ALL
        .into_iter()
        .find(|family| preference(*family) == found)
}

/// Returns `true` if a filter belongs to the temporary delay line that is used while the regular
/// one is recreated.
pub(super) fn is_interim_filter(object: &TcObject) -> bool {
    IpFamily::ALL
        .iter()
        .any(|family| object.preference() == INTERIM_PREFERENCE + *family as u16)
}

/// Returns the fixed handle of a top-level table, or `None` for a subtable.
pub(super) fn fixed_handle(table: U32HashTable) -> Option<u32> {
    table
        .above()
        .is_none()
        .then(|| (LENGTH_TABLES[table.family() as usize] + u32::from(table.bits())) << 20)
}

fn fixed_table(family: IpFamily, number: u32) -> Option<U32HashTable> {
    let bits = u8::try_from(number.checked_sub(LENGTH_TABLES[family as usize])?).ok()?;
    (bits <= family.address_bits()).then(|| U32HashTable::for_length(family, bits))
}

pub(super) trait TableHandleLookup {
    fn handle(&self, table: U32HashTable) -> Option<u32>;
}

/// Returns the u32 node IDs that rules with match priority `priority` may use.
fn nodes(priority: RulePriority) -> RangeInclusive<u32> {
    let (first, last) = priority.places();
    u32::from(first)..=u32::from(last)
}

/// Returns the table and bucket of a rule, exemption or link, and the u32 node IDs that it may use.
pub(super) fn location(
    key: &FilterKey,
    handles: &impl TableHandleLookup,
) -> Option<(u32, RangeInclusive<u32>)> {
    match key {
        FilterKey::Rule(table, pattern, _) => {
            let bucket = u32::from(table.bucket(&pattern.prefix)) << 12;
            Some((
                handles.handle(*table)? | bucket,
                nodes(RulePriority::from_portion(&pattern.portion)),
            ))
        }
        FilterKey::Exempt(exempt) => Some((TOP, *exempt as u32 + 1..=*exempt as u32 + 1)),
        FilterKey::Link(table) => {
            if let Some((above, bucket)) = table.above() {
                return Some((
                    handles.handle(above)? | u32::from(bucket) << 12,
                    BUCKET_LINKS,
                ));
            }
            let node = FIRST_LINK + u32::from(table.family().address_bits() - table.bits());
            Some((TOP, node..=node))
        }
        FilterKey::Chain(_) | FilterKey::Table(_) | FilterKey::Stray(..) => None,
    }
}

pub(super) fn options(
    key: &FilterKey,
    target: Option<FilterTarget>,
    device: u32,
    handles: &impl TableHandleLookup,
) -> Option<U32Options> {
    let (keys, action) = match key {
        FilterKey::Chain(_) | FilterKey::Stray(..) => return None,
        FilterKey::Table(table) => {
            return Some(U32Options::Table {
                divisor: if table.field().is_some() { BUCKETS } else { 1 },
            });
        }
        FilterKey::Rule(_, pattern, FilterAction::Take) => {
            (keys(pattern), verdict(target?, device))
        }
        FilterKey::Rule(_, pattern, FilterAction::Pass) => (pass_keys(pattern), RuleAction::Pass),
        FilterKey::Exempt(exempt) => (exempt_keys(*exempt), RuleAction::Pass),
        FilterKey::Link(table) => {
            let hash = hash(table.family(), table.field());
            (
                vec![KeyMatch::ANY],
                RuleAction::Link {
                    table: handles.handle(*table)?,
                    hash,
                },
            )
        }
    };
    let (location, _) = location(key, handles)?;
    Some(U32Options::Rule(U32Rule {
        location,
        keys,
        action,
    }))
}

fn verdict(target: FilterTarget, device: u32) -> RuleAction {
    match target {
        FilterTarget::Class(class) => RuleAction::Class(class_handle(class)),
        FilterTarget::Detour => RuleAction::Redirect {
            priority: None,
            interface: device,
        },
        FilterTarget::Elsewhere => RuleAction::Other,
    }
}

fn target(action: &RuleAction, device: u32) -> FilterTarget {
    match action {
        RuleAction::Class(handle) => {
            class_of(*handle).map_or(FilterTarget::Elsewhere, FilterTarget::Class)
        }
        RuleAction::Redirect {
            priority: None,
            interface,
        } if *interface == device => FilterTarget::Detour,
        _ => FilterTarget::Elsewhere,
    }
}

pub(super) const fn class_handle(class: ClassId) -> Handle {
    Handle::new(htb::ROOT.major(), class.minor())
}

/// Returns the class of longhaul's root qdisc that `handle` refers to.
pub(super) fn class_of(handle: Handle) -> Option<ClassId> {
    ClassId::from_minor(handle.minor()).filter(|_| handle.major() == htb::ROOT.major())
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum FilterOwnership {
    /// A longhaul object, with its target if it is a rule.
    Ours(FilterKey, Option<FilterTarget>),
    Top,
    /// An object in an orphaned hash table, which is deleted with the table.
    Unused,
    /// An object that longhaul would never create.
    Foreign,
}

pub(super) struct HashTableIndex {
    family: IpFamily,
    known: BTreeMap<u32, U32HashTable>,
    handles: BTreeMap<U32HashTable, u32>,
}

impl TableHandleLookup for HashTableIndex {
    fn handle(&self, table: U32HashTable) -> Option<u32> {
        fixed_handle(table).or_else(|| self.handles.get(&table).copied())
    }
}

impl HashTableIndex {
    /// Identifies the hash tables in one address family's filter list by following its link rules.
    pub(super) fn from_list<'a>(
        family: IpFamily,
        objects: impl Iterator<Item = (u32, &'a U32Options)>,
    ) -> Self {
        let mut links: BTreeMap<u32, (u32, HashKey)> = BTreeMap::new();
        for (handle, options) in objects {
            if let U32Options::Rule(U32Rule {
                action: RuleAction::Link { table, hash },
                ..
            }) = options
            {
                links.insert(table >> 20, (handle, *hash));
            }
        }
        let known: BTreeMap<u32, U32HashTable> = links
            .keys()
            .filter_map(|number| Some((*number, follow(family, *number, &links)?)))
            .collect();
        let handles = known
            .iter()
            .map(|(number, table)| (*table, number << 20))
            .collect();
        Self {
            family,
            known,
            handles,
        }
    }

    fn table(&self, number: u32) -> Option<U32HashTable> {
        fixed_table(self.family, number).or_else(|| self.known.get(&number).copied())
    }

    pub(super) fn recognise(
        &self,
        handle: u32,
        options: &U32Options,
        device: u32,
    ) -> FilterOwnership {
        let number = handle >> 20;
        let in_top = number >= FIRST_KERNEL_TABLE;
        let unused = !in_top && self.table(number).is_none() && SUBTABLES.contains(&number);
        let key = match options {
            U32Options::Table { .. } if in_top => return FilterOwnership::Top,
            U32Options::Table { .. } if unused => {
                let number = u16::try_from(number).unwrap_or(0);
                return FilterOwnership::Ours(FilterKey::Stray(self.family, number), None);
            }
            U32Options::Table { .. } => self.table(number).map(FilterKey::Table),
            U32Options::Rule(_) if unused => return FilterOwnership::Unused,
            U32Options::Rule(rule) => self.rule(handle, rule),
        };
        let Some(key) = key.filter(|key| key.family() == self.family) else {
            return FilterOwnership::Foreign;
        };
        let found = match (key, options) {
            (FilterKey::Rule(.., FilterAction::Take), U32Options::Rule(rule)) => {
                Some(target(&rule.action, device))
            }
            _ => None,
        };
        if self.is_as_written(&key, handle, options, found, device) {
            FilterOwnership::Ours(key, found)
        } else {
            FilterOwnership::Foreign
        }
    }

    fn rule(&self, handle: u32, rule: &U32Rule) -> Option<FilterKey> {
        if let RuleAction::Link { table, .. } = rule.action {
            return self.table(table >> 20).map(FilterKey::Link);
        }
        let Some(table) = self.table(handle >> 20) else {
            return NdpExemption::ALL
                .into_iter()
                .find(|exempt| exempt_keys(*exempt) == rule.keys)
                .map(FilterKey::Exempt);
        };
        let node = handle & 0xfff;
        let priority = RulePriority::ALL
            .into_iter()
            .find(|rank| nodes(*rank).contains(&node))?;
        let (pattern, treatment) = match rule.action {
            RuleAction::Pass => (
                pass_pattern(self.family, priority, &rule.keys)?,
                FilterAction::Pass,
            ),
            _ => (
                pattern(self.family, priority, &rule.keys)?,
                FilterAction::Take,
            ),
        };
        Some(FilterKey::Rule(table, pattern, treatment))
    }

    /// Returns `true` if the object is exactly what longhaul would write for `key`.
    fn is_as_written(
        &self,
        key: &FilterKey,
        handle: u32,
        found: &U32Options,
        target: Option<FilterTarget>,
        device: u32,
    ) -> bool {
        // Verdicts are not compared, so that a rule with a wrong one is repaired or removed.
        match (found, self::options(key, target, device, self)) {
            (U32Options::Rule(found), Some(U32Options::Rule(made))) => {
                let same_link =
                    !matches!(made.action, RuleAction::Link { .. }) || found.action == made.action;
                same_link && found.keys == made.keys && self.is_in_position(key, handle)
            }
            (found, Some(made)) => *found == made,
            _ => false,
        }
    }

    fn is_in_position(&self, key: &FilterKey, handle: u32) -> bool {
        let Some((location, nodes)) = location(key, self) else {
            return false;
        };
        let here = if location == TOP {
            handle >> 20 >= FIRST_KERNEL_TABLE
        } else {
            handle >> 12 == location >> 12
        };
        here && nodes.contains(&(handle & 0xfff))
    }
}

/// Identifies table `number` by following its links up to a top-level table. Returns `None` if it
/// is unreachable.
fn follow(
    family: IpFamily,
    number: u32,
    links: &BTreeMap<u32, (u32, HashKey)>,
) -> Option<U32HashTable> {
    let mut steps = Vec::new();
    let mut at = number;
    let top = loop {
        if let Some(table) = fixed_table(family, at) {
            break table;
        }
        let (handle, hash) = links.get(&at)?;
        // The table is nested deeper than any of longhaul's, or its links form a cycle.
        if steps.len() > 8 {
            return None;
        }
        steps.push((
            u8::try_from(handle >> 12 & 0xff).ok()?,
            byte(family, *hash)?,
        ));
        at = handle >> 20;
    };
    steps
        .into_iter()
        .rev()
        .try_fold(top, |table, (bucket, byte)| table.below(bucket, byte))
}

#[cfg(test)]
mod tests;
