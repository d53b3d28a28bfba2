//! The reasons why a row cannot be turned into kernel state.

use ipnet::IpNet;

use crate::htb_classes::MAX_CLASSES;
use crate::{AccessLink, ImpairmentError, PacketSelector};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ShapingError {
    #[error(
        "{selector} is given two different impairments ({first} and {second}); a prefix can have only one"
    )]
    Ambiguous {
        selector: PacketSelector,
        first: String,
        second: String,
    },
    #[error(
        "{selector} has an impairment ({impairment}) but is also excluded; remove one of the two, or make one more specific"
    )]
    Excluded {
        selector: PacketSelector,
        impairment: String,
    },
    #[error(
        "the selectors {first} and {second} overlap and are equally specific, so neither takes precedence; split one of them"
    )]
    Overlap {
        first: PacketSelector,
        second: PacketSelector,
    },
    #[error(
        "the selectors for {prefix} and similar prefixes need {rules} filter rules of one kind, but the kernel has room for only {most}; \
         use fewer ports or wider ranges"
    )]
    Overfull {
        prefix: IpNet,
        rules: usize,
        most: usize,
    },
    #[error("the path to {selector}: {cause}")]
    Nonsense {
        selector: PacketSelector,
        cause: ImpairmentError,
    },
    #[error(
        "the path to {selector} duplicates packets, which this kernel's netem refuses when a node has several paths ({why}); \
         remove the duplication or use the user-space backend"
    )]
    NoDuplicate {
        selector: PacketSelector,
        why: String,
    },
    #[error(
        "the path to {selector} has a seed, which netem supports only on Linux 6.6 or later (this is {kernel}); \
         remove the seed or use the user-space backend"
    )]
    NoSeed {
        selector: PacketSelector,
        kernel: String,
    },
    #[error(
        "the path to {selector} has {link}, which netem does not support; use the user-space backend"
    )]
    NoQueue {
        selector: PacketSelector,
        link: &'static str,
    },
    #[error(
        "a downlink needs the user-space delay line: {why}; remove both `down` and --host-region"
    )]
    NoDownlink { why: String },
    #[error(
        "the path to {selector} has the uplink {second}, but other paths have {first}; all paths from a node must share one uplink"
    )]
    SeveralUplinks {
        selector: PacketSelector,
        first: Box<AccessLink>,
        second: Box<AccessLink>,
    },
    #[error(
        "the paths from one node have {count} different impairments; the limit is {MAX_CLASSES}"
    )]
    TooMany { count: usize },
}
