//! [`KernelObjectKey`]: identifies each kernel object that longhaul creates, in dependency order.

use std::fmt;

use ipnet::IpNet;

use super::{
    CapturePrefix, CaptureRuleKey, ClassId, FilterPattern, PacketSelector, RuleSetId, U32HashTable,
};

/// Identity of an object that longhaul installs in a node's kernel.
///
/// Keys sort in dependency order: adding in ascending and deleting in descending order is always
/// valid. Rules that divert packets sort last, so a half-applied change leaves packets undelayed
/// rather than lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum KernelObjectKey {
    /// The device that captured packets are sent to.
    Device(DeviceKind),
    /// The HTB root qdisc of the device that captured packets are sent to.
    Root,
    Class(ClassId),
    /// The netem qdisc attached to an HTB class.
    Leaf(ClassId),
    /// A filter object on the HTB qdisc, which selects a packet's class.
    Classify(FilterKey),
    /// An entry in the user-space delay line's destination table.
    Line(PacketSelector),
    /// A protocol and port rule in one of the BPF capture program's rule sets.
    Service(RuleSetId, CaptureRuleKey),
    /// A destination prefix in the BPF capture program's lookup table.
    Caught(CapturePrefix),
    /// The interface's `clsact` qdisc, which the capture filters attach to.
    Clsact,
    /// The queue that limits the rate of the node's incoming traffic.
    Inbound,
    /// A filter that redirects one sender's packets to the ingress queue.
    Sender(IpNet),
    /// A filter object on the node's interface, which redirects outgoing packets to longhaul's
    /// device.
    Capture(FilterKey),
    /// The BPF program that replaces the capture filters. It is detached when its process exits.
    Program,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DeviceKind {
    /// An IFB (intermediate functional block) device, on which the kernel delays packets.
    Ifb,
    /// A veth pair, at whose other end a user-space process delays packets.
    Veth,
}

/// Identifies an object in a list of u32 filters, such as a hash table or a rule.
///
/// Exemptions and tables sort before their rules, and more specific rules before less specific
/// ones. If rules are added in this order and deleted in reverse, every packet gets either its old
/// or its new treatment at all times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FilterKey {
    /// The filter list of one address family, with its own tc preference.
    Chain(IpFamily),
    Table(U32HashTable),
    /// An orphaned hash table left by a killed process, identified by its number. Only occurs in
    /// state read from the kernel.
    Stray(IpFamily, u16),
    /// A rule that exempts packets which must never be delayed.
    Exempt(NdpExemption),
    /// The rule that links to a table.
    Link(U32HashTable),
    Rule(U32HashTable, FilterPattern, FilterAction),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FilterAction {
    /// Leave the packets alone, skipping longhaul's remaining rules.
    Pass,
    Take,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IpFamily {
    V4,
    V6,
}

/// A group of Neighbour Discovery messages (`ICMPv6` types 133 to 137) that a single masked
/// comparison matches.
///
/// Delaying these messages would add an extra delay to the first packet to each neighbour, and make
/// neighbours appear unreachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NdpExemption {
    /// Router Solicitation (type 133).
    RouterSolicitation,
    /// Router Advertisement and Neighbour Solicitation (types 134 and 135).
    RouterAdvertisementNeighbourSolicitation,
    /// Neighbour Advertisement and Redirect (types 136 and 137).
    NeighbourAdvertisementRedirect,
}

impl NdpExemption {
    pub const ALL: [Self; 3] = [
        Self::RouterSolicitation,
        Self::RouterAdvertisementNeighbourSolicitation,
        Self::NeighbourAdvertisementRedirect,
    ];

    /// Returns the `ICMPv6` type and the mask for comparing it.
    pub const fn icmp_type(self) -> (u8, u8) {
        match self {
            Self::RouterSolicitation => (133, 0xff),
            Self::RouterAdvertisementNeighbourSolicitation => (134, 0xfe),
            Self::NeighbourAdvertisementRedirect => (136, 0xfe),
        }
    }
}

impl IpFamily {
    pub const ALL: [Self; 2] = [Self::V4, Self::V6];

    pub const fn from_prefix(prefix: &IpNet) -> Self {
        match prefix {
            IpNet::V4(_) => Self::V4,
            IpNet::V6(_) => Self::V6,
        }
    }

    pub const fn address_bits(self) -> u8 {
        match self {
            Self::V4 => 32,
            Self::V6 => 128,
        }
    }
}

impl FilterKey {
    pub const fn family(&self) -> IpFamily {
        match self {
            Self::Chain(family) | Self::Stray(family, _) => *family,
            Self::Table(table) | Self::Link(table) | Self::Rule(table, ..) => table.family(),
            Self::Exempt(_) => IpFamily::V6,
        }
    }

    /// Returns the objects in the same filter list that this one depends on.
    fn parents(&self) -> Vec<Self> {
        match self {
            Self::Chain(_) => vec![],
            Self::Table(_) | Self::Stray(..) | Self::Exempt(_) => vec![Self::Chain(self.family())],
            Self::Link(table) => {
                let above = table.above().map(|(above, _)| Self::Table(above));
                [Self::Table(*table)].into_iter().chain(above).collect()
            }
            Self::Rule(table, ..) => vec![Self::Table(*table)],
        }
    }
}

impl KernelObjectKey {
    /// Returns `true` if the object diverts packets. Other objects have no effect without one that
    /// does.
    pub const fn takes_packets(&self) -> bool {
        matches!(
            self,
            Self::Service(..) | Self::Caught(_) | Self::Sender(_) | Self::Capture(_)
        )
    }

    /// Returns the objects that this one depends on. A capture rule's target device is not
    /// included, because it is stored in the rule's setting rather than its key.
    pub fn parents(&self) -> Vec<Self> {
        match self {
            Self::Device(_) | Self::Clsact | Self::Inbound => vec![],
            Self::Sender(_) => vec![Self::Clsact, Self::Inbound],
            Self::Root => vec![Self::Device(DeviceKind::Ifb)],
            Self::Class(_) | Self::Classify(FilterKey::Chain(_)) => vec![Self::Root],
            Self::Leaf(class) => vec![Self::Class(*class)],
            Self::Line(_) | Self::Service(..) | Self::Caught(_) | Self::Program => {
                vec![Self::Device(DeviceKind::Veth)]
            }

            Self::Classify(filter) => filter.parents().into_iter().map(Self::Classify).collect(),
            Self::Capture(FilterKey::Chain(_)) => vec![Self::Clsact],
            Self::Capture(filter) => filter.parents().into_iter().map(Self::Capture).collect(),
        }
    }
}

impl fmt::Display for IpFamily {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::V4 => "IPv4",
            Self::V6 => "IPv6",
        })
    }
}

impl fmt::Display for FilterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Chain(family) => write!(f, "filter list for {family}"),
            Self::Table(table) => write!(f, "table of {table}"),
            Self::Stray(family, number) => write!(f, "unused {family} table {number:x}"),
            Self::Exempt(exempt) => write!(f, "exemption of ICMPv6 type {}", exempt.icmp_type().0),
            Self::Link(table) => write!(f, "link to the table of {table}"),
            Self::Rule(_, pattern, FilterAction::Pass) => write!(f, "exclusion of {pattern}"),
            Self::Rule(_, pattern, FilterAction::Take) => write!(f, "rule for {pattern}"),
        }
    }
}

impl fmt::Display for KernelObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Device(DeviceKind::Ifb) => f.write_str("the ifb device"),
            Self::Device(DeviceKind::Veth) => f.write_str("the veth pair"),
            Self::Root => f.write_str("the HTB root qdisc"),
            Self::Class(class) => write!(f, "HTB class {class}"),
            Self::Leaf(class) => write!(f, "the netem qdisc of class {class}"),
            Self::Classify(filter) => write!(f, "classify {filter}"),
            Self::Line(selector) => write!(f, "the delay line's path to {selector}"),
            Self::Service(profile, block) => {
                write!(f, "{block} in {profile} of the capture program")
            }
            Self::Caught(caught) => write!(f, "{caught} in the capture program"),
            Self::Clsact => f.write_str("clsact"),
            Self::Inbound => f.write_str("the downlink's queue"),
            Self::Sender(sender) => write!(f, "the downlink's filter for {sender}"),
            Self::Capture(filter) => write!(f, "capture {filter}"),
            Self::Program => f.write_str("the capture program"),
        }
    }
}
