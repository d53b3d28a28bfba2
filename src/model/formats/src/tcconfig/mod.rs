//! The JSON format of tcconfig, printed by `tcshow` and read by `tcset --import-setting`. Each file
//! holds one host's rules.

mod error;
mod read;

pub use error::TcconfigProblem;
pub use read::parse_tcconfig;

use std::net::{IpAddr, Ipv4Addr};

use super::address_list::AddressList;
use super::format_types::{FormatReader, NamedFormat};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_core::units::DelayUnit;
use longhaul_matrix::DelayMatrix;

pub(super) const FORMAT: NamedFormat = NamedFormat {
    name: "tcconfig",
    what: "JSON files of tcconfig, one NAME=FILE for each host",
    reader: FormatReader::Nodes(parse_tcconfig),
};

/// Formats the row of node `from` as tcconfig rules for `device`, one for each IPv4 address of each
/// node with a non-zero delay.
///
/// The output targets tcconfig 0.30, which reads only `dst_network` and truncates IPv6 networks at
/// the first colon. IPv6 addresses are therefore omitted, and each delayed node needs an IPv4
/// address.
pub fn to_tcconfig(
    matrix: &DelayMatrix,
    from: NodeIndex,
    addresses: &AddressList,
    device: &str,
) -> Result<String, TcconfigProblem> {
    let mut rules = Vec::new();
    for to in (0..matrix.len()).filter(|to| matrix.delay(from, *to) != Delay::ZERO) {
        let name: &NodeName = &matrix.names()[to];
        let before = rules.len();
        let ms = DelayUnit::Ms.format(matrix.delay(from, to).as_nanos());
        let mut ipv6 = None;
        for address in addresses.addresses_of(name) {
            match address {
                IpAddr::V4(address) => rules.push(rule(address, &ms)),
                IpAddr::V6(_) => ipv6 = Some(address),
            }
        }
        if rules.len() == before {
            let name = name.clone();
            return Err(match ipv6 {
                Some(address) => TcconfigProblem::Ipv6 { name, address },
                None => TcconfigProblem::NoAddress(name),
            });
        }
    }
    let device = serde_json::json!(device);
    let rules = if rules.is_empty() {
        "{}".to_owned()
    } else {
        format!("{{\n{}\n        }}", rules.join(",\n"))
    };
    Ok(format!(
        "{{\n    {device}: {{\n        \"outgoing\": {rules},\n        \"incoming\": {{}}\n    }}\n}}\n"
    ))
}

fn rule(address: Ipv4Addr, ms: &str) -> String {
    format!(
        "            \"dst_network={address}/32, protocol=ip\": {{\n                \"delay\": \"{ms}ms\"\n            }}"
    )
}

#[cfg(test)]
mod tests;
