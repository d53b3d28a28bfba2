//! Errors in the links of a network, and in changes of them.

use crate::intended::ImpairmentFileErrorKind;
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::{NodeName, lookup};
use longhaul_core::units::Delay;
use longhaul_formats::MAX_DIRECTED_LINKS;
use longhaul_shaping::Topology;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SharedLinkError {
    #[error(
        "a link needs exactly one node, region or router at each end, as in `between: [eu, us]`"
    )]
    Ends,
    #[error("both ends of this link are `{0}`; name two different ones")]
    Loop(String),
    #[error("there is no node, region or router called `{0}`; routers are listed under `routers`")]
    UnknownEnd(String),
    #[error("`{0}` is already the name of a node, region or router; rename this router")]
    RouterName(String),
    #[error("router `{0}` has no links; add one, or remove the router")]
    UnusedRouter(String),
    #[error("`{0}` has no effect without `links`")]
    WithoutLinks(&'static str),
    #[error(
        "node `{node}` belongs to both `{first}` and `{second}`; the regions and nodes that links \
         connect must not overlap"
    )]
    Overlap {
        node: NodeName,
        first: String,
        second: String,
    },
    #[error("a network has at most {max} links, and this one has {0}", max = MAX_DIRECTED_LINKS / 2)]
    TooMany(usize),
    #[error("there is no route from {0} to {1}; add a link that connects them")]
    NoRoute(NodeName, NodeName),
    #[error(
        "the path from {from} to {to} has a delay of {own}, but its links add up to {links}; set \
         the delay in only one place, or add to the links' delay with a rule under `paths`"
    )]
    TwoDelays {
        from: NodeName,
        to: NodeName,
        own: Delay,
        links: Delay,
    },
    #[error("link `{link}`: {cause}")]
    Invalid { link: String, cause: String },
    #[error(
        "`{0}` applies only to paths; a link accepts delay, jitter, distribution, loss, \
         burstLength, bursts, states, corrupt, rate and queue"
    )]
    PathField(String),
    #[error("this network has no links; list them under `links` in its file")]
    NoLinks,
    #[error("there is no link called `{name}`; {hint}")]
    UnknownLink { name: String, hint: String },
    #[error("no link ends at a node, region or router called `{name}`; {hint}")]
    NoLinkAt { name: String, hint: String },
    #[error(
        "`{node}` has no links of its own, as it shares those of region `{region}`; fail that \
         region, or cut the node off with a partition"
    )]
    InRegion { node: String, region: String },
    #[error("the file of delays determines the routes of its links; remove `by`")]
    ImportedMetric,
    #[error("`{from}` is not an end of link `{link}`; its ends are {ends}")]
    UnknownStart {
        link: String,
        from: String,
        ends: String,
    },
    #[error("a link always fails and recovers in both directions; do not specify the sending end")]
    OneWayState,
    #[error("`state` applies only to links; add the link's `name`")]
    StateAlone,
    #[error(
        "changing a link with `name` or `state` is allowed only in the events of a plan; in this \
         file, define links under `links`"
    )]
    InPathRule,
}

impl SharedLinkError {
    pub(super) fn unknown_link(topology: &Topology, name: &str) -> Self {
        Self::UnknownLink {
            name: excerpt(name),
            hint: lookup::suggest_or_list_as("links", name, &topology.link_names()),
        }
    }
}

impl From<SharedLinkError> for ImpairmentFileErrorKind {
    fn from(problem: SharedLinkError) -> Self {
        Self::Form(problem.to_string())
    }
}
