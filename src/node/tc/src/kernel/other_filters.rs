//! Finds the filters of other programs that may not work together with an impairment.

use super::root_qdisc::PASS_PREFERENCE;
use super::tc_objects::filters_at;
use crate::TcError;
use crate::codec::Handle;
use crate::netlink::Connection;

/// The classifiers that usually read only a packet's headers.
const HEADER_CLASSIFIERS: [&str; 3] = ["u32", "flower", "matchall"];

const METADATA: &str = "the root qdisc may choose classes by marks or cgroups, which packets keep only with the netem backend";
const EARLIER: &str = "packets that another program's egress filter accepts are not impaired, unless its preference is above 19529";

/// Describes the ways in which an interface's filters may defeat a change, or the reverse.
pub fn filter_caveats(connection: &mut Connection, interface: u32) -> Result<Vec<String>, TcError> {
    let mut caveats = Vec::new();

    let root = filters_at(connection, interface, Handle::default())?;
    if root
        .iter()
        .any(|filter| !HEADER_CLASSIFIERS.contains(&filter.kind.as_str()))
    {
        caveats.push(METADATA.to_owned());
    }

    let egress = filters_at(connection, interface, Handle::EGRESS)?;
    if egress
        .iter()
        .any(|filter| filter.chain == 0 && filter.preference() < PASS_PREFERENCE)
    {
        caveats.push(EARLIER.to_owned());
    }
    Ok(caveats)
}
