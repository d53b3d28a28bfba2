//! [`U32HashTable`]: the u32 hash tables that hold filter rules, and their hash keys.

use std::fmt;

use ipnet::IpNet;

use super::IpFamily;

/// Maximum nesting depth of subtables. The kernel follows at most eight links.
const MAX_DEPTH: usize = 3;

/// A u32 hash table of filter rules, all for prefixes of the same length.
///
/// A filter list's root table links to one table per prefix length, hashed by the last whole byte
/// of the prefix. An overfull bucket links to a subtable that hashes another byte and may have
/// subtables itself.
///
/// Tables sort by family, then longest prefix first, then parents before their subtables.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct U32HashTable {
    family: IpFamily,
    /// Number of address bits outside the prefix.
    free_bits: u8,
    trail: [Option<SubtableLink>; MAX_DEPTH],
}

/// A link from a table to a subtable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct SubtableLink {
    bucket: u8,
    /// Index of the address byte that the subtable hashes.
    byte: u8,
}

/// The destination address bits that select a table's bucket: one byte, masked and shifted right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BucketAddressBits {
    /// The index of the byte within the address, from 0.
    pub byte: u8,
    /// Mask of the bits in the hashed byte that belong to the prefix.
    pub mask: u8,
}

impl BucketAddressBits {
    /// Returns the hash field for address byte `byte` of prefixes that are `bits` long, or `None`
    /// if they end before that byte.
    fn new(bits: u8, byte: u8) -> Option<Self> {
        let before = u32::from(byte) * 8;
        let count = u32::from(bits)
            .checked_sub(before)
            .filter(|count| *count > 0)?;
        Some(Self {
            byte,
            mask: u8::MAX.checked_shl(8 - count.min(8)).unwrap_or(u8::MAX),
        })
    }

    /// Returns the hash value of an address.
    fn value(self, octets: &[u8]) -> u8 {
        octets
            .get(usize::from(self.byte))
            .map_or(0, |octet| (octet & self.mask) >> self.mask.trailing_zeros())
    }
}

impl U32HashTable {
    /// Returns the top-level table for prefixes of length `bits`.
    pub const fn for_length(family: IpFamily, bits: u8) -> Self {
        Self {
            family,
            free_bits: family.address_bits().saturating_sub(bits),
            trail: [None; MAX_DEPTH],
        }
    }

    /// Returns the top-level table for the length of `prefix`.
    pub fn for_prefix(prefix: &IpNet) -> Self {
        Self::for_length(IpFamily::from_prefix(prefix), prefix.prefix_len())
    }

    /// Returns the address family of the table's rules.
    pub const fn family(self) -> IpFamily {
        self.family
    }

    pub const fn bits(self) -> u8 {
        self.family.address_bits() - self.free_bits
    }

    /// Returns the subtable of `bucket` that hashes `byte`, or `None` at maximum depth or if the
    /// prefixes end before that byte.
    pub fn below(self, bucket: u8, byte: u8) -> Option<Self> {
        BucketAddressBits::new(self.bits(), byte)?;
        let mut below = self;
        *below.trail.iter_mut().find(|step| step.is_none())? = Some(SubtableLink { bucket, byte });
        Some(below)
    }

    /// Returns the parent table and its bucket, or `None` for a top-level table.
    pub fn above(self) -> Option<(Self, u8)> {
        let mut above = self;
        let step = above
            .trail
            .iter_mut()
            .rev()
            .find(|step| step.is_some())?
            .take()?;
        Some((above, step.bucket))
    }

    /// Returns the hashed field, or `None` for prefixes shorter than a byte, whose table has a
    /// single bucket.
    pub fn field(self) -> Option<BucketAddressBits> {
        match self.trail.iter().flatten().last() {
            Some(step) => BucketAddressBits::new(self.bits(), step.byte),
            None => (self.bits() / 8)
                .checked_sub(1)
                .map(|byte| BucketAddressBits {
                    byte,
                    mask: u8::MAX,
                }),
        }
    }

    /// Returns the bucket for `prefix`, which must have the table's prefix length.
    pub fn bucket(self, prefix: &IpNet) -> u8 {
        self.field().map_or(0, |field| match prefix {
            IpNet::V4(net) => field.value(&net.addr().octets()),
            IpNet::V6(net) => field.value(&net.addr().octets()),
        })
    }
}

impl fmt::Display for U32HashTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} /{}", self.family, self.bits())?;
        let mut sorted_by = self.bits().saturating_sub(8) / 8;
        for step in self.trail.iter().flatten() {
            write!(f, " with byte {sorted_by} = {}", step.bucket)?;
            sorted_by = step.byte;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn top_level_hashes_last_whole_byte() {
        for (prefix, expected) in [
            ("10.1.2.3/32", 3),
            ("10.1.2.0/24", 2),
            ("10.1.2.128/25", 2),
            ("10.0.0.0/8", 10),
            ("8.0.0.0/5", 0),
            ("fd00::9/128", 9),
        ] {
            let prefix: IpNet = prefix.parse().unwrap();
            assert_eq!(
                U32HashTable::for_prefix(&prefix).bucket(&prefix),
                expected,
                "{prefix}"
            );
        }
    }

    #[test]
    fn hash_ignores_host_bits() {
        let prefix: IpNet = "10.1.240.0/20".parse().unwrap();
        let below = U32HashTable::for_prefix(&prefix).below(1, 2).unwrap();
        assert_eq!(
            below.field(),
            Some(BucketAddressBits {
                byte: 2,
                mask: 0xf0
            })
        );
        assert_eq!(below.bucket(&prefix), 15);
        assert_eq!(below.to_string(), "IPv4 /20 with byte 1 = 1");
        assert_eq!(U32HashTable::for_prefix(&prefix).below(1, 3), None);
    }

    proptest! {
        #[test]
        fn subtable_leads_back_to_parent(steps in prop::collection::vec((any::<u8>(), 0u8..16), 0..6)) {
            let mut chain = vec![U32HashTable::for_length(IpFamily::V6, 128)];
            for (bucket, byte) in steps {
                let Some(below) = chain.last().unwrap().below(bucket, byte) else { break };
                prop_assert_eq!(below.above(), Some((*chain.last().unwrap(), bucket)));
                chain.push(below);
            }
            prop_assert!(chain.len() <= 1 + MAX_DEPTH);
            prop_assert!(chain.is_sorted());
            prop_assert_eq!(chain[0].above(), None);
        }
    }
}
