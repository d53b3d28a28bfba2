//! [`TcconfigProblem`]: errors reading or writing tcconfig JSON.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::error::FormatProblem;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;

/// A tcconfig error. `rule` is the text of a filter, such as `dst-network=10.0.0.2/32,
/// protocol=ip`.
#[derive(Debug, thiserror::Error)]
pub enum TcconfigProblem {
    #[error("is not JSON of tcconfig: {0}")]
    Json(String),
    #[error("`{0}` is not a direction; write outgoing or incoming")]
    Direction(String),
    #[error(
        "rule `{0}` is for incoming packets, and a matrix delays what a host sends; \
         give the delay to the sender, or drop it with `--ignore-unsupported`"
    )]
    Incoming(String),
    #[error(
        "rule `{rule}` selects by `{key}`, and a matrix knows destinations only; \
         remove the rule, or drop it with `--ignore-unsupported`"
    )]
    Selector { rule: String, key: String },
    #[error(
        "`{network}` in rule `{rule}` is not a network; write one such as 10.0.0.2/32 or fd00::2/128"
    )]
    Network { rule: String, network: String },
    #[error(
        "rule `{rule}` has `{key}`, and a delay matrix holds delays only; \
         remove it, or drop it with `--ignore-unsupported`"
    )]
    Attribute { rule: String, key: String },
    #[error("the delay of rule `{0}` is neither a text nor a number; write one such as \"10ms\"")]
    DelayType(String),
    #[error("{network} has two rules, with {first} and {second}; keep one of the two")]
    RuleTwice {
        network: IpNet,
        first: Delay,
        second: Delay,
    },
    #[error(
        "the addresses of `{name}` are at different distances, {first} and {second}; \
         a matrix holds one delay for each node, so make them equal or leave one out of the list of addresses"
    )]
    Ambiguous {
        name: NodeName,
        first: Delay,
        second: Delay,
    },
    #[error(
        "`{name}` has only the IPv6 address {address}, and `tcset --import-setting` reads IPv4 networks only; \
         add an IPv4 address of `{name}` to the list of addresses"
    )]
    Ipv6 { name: NodeName, address: IpAddr },
    #[error("node `{0}` has no address; add a line `{0},ADDRESS` to the list of addresses")]
    NoAddress(NodeName),
}

impl FormatProblem for TcconfigProblem {}

/// No rule matches the default addresses of a lab, so every delay would be 0.
#[derive(Debug, thiserror::Error)]
#[error(
    "no rule is for the address of another node in a lab; add a line such as `NAME,{0}` for each \
     node to the list of addresses (`--addresses FILE`)"
)]
pub(super) struct NoRuleApplies(pub(super) IpAddr);

impl FormatProblem for NoRuleApplies {}
