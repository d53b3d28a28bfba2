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
    #[error("invalid tcconfig JSON: {0}")]
    Json(String),
    #[error("`{0}` is not a direction; write outgoing or incoming")]
    Direction(String),
    #[error(
        "rule `{0}` applies to incoming packets, but a matrix delays only outgoing ones; move the \
         delay to the sender, or drop the rule with `--ignore-unsupported`"
    )]
    Incoming(String),
    #[error(
        "rule `{rule}` filters by `{key}`, but a matrix distinguishes only destinations; remove \
         the rule, or drop it with `--ignore-unsupported`"
    )]
    Selector { rule: String, key: String },
    #[error(
        "`{network}` in rule `{rule}` is not a network; write one such as 10.0.0.2/32 or fd00::2/128"
    )]
    Network { rule: String, network: String },
    #[error(
        "rule `{rule}` has `{key}`, but a delay matrix holds only delays; remove it, or drop it \
         with `--ignore-unsupported`"
    )]
    Attribute { rule: String, key: String },
    #[error(
        "the delay of rule `{0}` is neither a string nor a number; expected a value such as \
         \"10ms\""
    )]
    DelayType(String),
    #[error("{network} has two rules, with delays of {first} and {second}; remove one of them")]
    RuleTwice {
        network: IpNet,
        first: Delay,
        second: Delay,
    },
    #[error(
        "the addresses of `{name}` have different delays, {first} and {second}; a matrix holds \
         one delay per path, so make them equal or remove one address from the address list"
    )]
    Ambiguous {
        name: NodeName,
        first: Delay,
        second: Delay,
    },
    #[error(
        "`{name}` has only the IPv6 address {address}, but `tcset --import-setting` reads only \
         IPv4 networks; add an IPv4 address for `{name}` to the address list"
    )]
    Ipv6 { name: NodeName, address: IpAddr },
    #[error("node `{0}` has no address; add a line `{0},ADDRESS` to the address list")]
    NoAddress(NodeName),
}

impl FormatProblem for TcconfigProblem {}

/// No rule matches the default addresses of a lab, so every delay would be 0.
#[derive(Debug, thiserror::Error)]
#[error(
    "without an address list, the nodes are assumed to have a lab's default addresses, but no \
     rule matches those; add a line such as `NAME,{0}` for each node to the address list \
     (`--addresses FILE`)"
)]
pub(super) struct NoMatchingRuleError(pub(super) IpAddr);

impl FormatProblem for NoMatchingRuleError {}
