//! Assigns [`Impairment::stream`] and seeds, so that paths share neither a rate limiter nor a
//! random sequence. Performs no I/O.

use std::collections::BTreeSet;

use super::{Impairment, ProtocolPorts, RowPath};
use longhaul_core::random::fnv1a;
use longhaul_core::topology::{Node, NodeIndex};

/// Gives an impairment with random effects or a rate limit its own random number stream and seed.
/// The seed depends on names, and therefore not on the order of nodes or rules.
pub(super) fn with_own_stream(
    impairment: Impairment,
    [from, to]: [NodeIndex; 2],
    (index, ports): (u64, ProtocolPorts),
    nodes: &[Node],
) -> Impairment {
    if !impairment.has_memory() {
        return Impairment {
            seed: None,
            stream: 0,
            ..impairment
        };
    }

    // The top three bits of `stream` tell eight services apart. Further services use the numbers of
    // nodes that do not exist, which can collide if there are many nodes.
    let receiver = to as u64 + 1 + index / 8 * nodes.len() as u64;
    let stream = u16::try_from(receiver + ((index % 8) << 13)).unwrap_or(u16::MAX);
    Impairment {
        seed: impairment.seed.map(|seed| {
            let name = format!("{}\0{}\0{ports}", nodes[from].name, nodes[to].name);
            named_seed(seed, &name)
        }),
        spread: impairment.spread.map(|mut spread| {
            spread.seed = impairment.seed.unwrap_or_default();
            spread
        }),
        stream,
        ..impairment
    }
}

/// Derives the seed of a named part of the network.
pub(super) fn named_seed(seed: u64, name: &str) -> u64 {
    mixed(seed ^ mixed(fnv1a(name.bytes())))
}

/// Mixes all bits (the `SplitMix64` finaliser), so that neighbouring paths get unrelated seeds.
pub(super) fn mixed(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ number >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ number >> 31
}

/// Gives each path whose stream number repeats that of an earlier path an unused number, as long as
/// there is one.
pub(super) fn renumber_duplicates(paths: &mut [RowPath]) {
    let mut unused = unused(paths);
    let mut seen = BTreeSet::new();
    for path in paths.iter_mut().filter(|path| path.impairment.stream != 0) {
        if !seen.insert(path.impairment.stream)
            && let Some(stream) = unused.next()
        {
            path.impairment.stream = stream;
        }
    }
}

/// Returns the stream numbers that none of `paths` has, in ascending order.
pub(super) fn unused(paths: &[RowPath]) -> impl Iterator<Item = u16> + use<> {
    let used: BTreeSet<u16> = paths.iter().map(|path| path.impairment.stream).collect();
    (1..=u16::MAX).filter(move |stream| !used.contains(stream))
}
