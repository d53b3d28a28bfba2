//! Finds a node by any of its spellings, and suggests names for one that is unknown.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::{NodeIndex, NodeName};
use crate::sanitize::excerpt;

const RESERVED: [&str; 3] = ["localhost", "ip6-localhost", "ip6-loopback"];

/// Maximum numbers of similar names and of all names in a message.
const MAX_SUGGESTED: usize = 3;
const MAX_LISTED: usize = 12;

/// Returns the host names of each node inside a lab.
///
/// In order, these are the node's name if it is a valid host name, its sanitised name, and
/// `n1`…`nN`. No name refers to two nodes: literal names take precedence, and a sanitised name that
/// two nodes would share is dropped.
pub fn host_names(nodes: &[NodeName]) -> Vec<Vec<String>> {
    let sanitised: Vec<String> = nodes.iter().map(NodeName::as_host_name).collect();
    let mut taken: BTreeSet<String> = RESERVED.map(str::to_owned).into();
    let mut names = vec![Vec::new(); nodes.len()];
    for (list, node) in names.iter_mut().zip(nodes) {
        // Host names are case-insensitive, so of `Paris` and `paris` the first one wins.
        list.extend(written_name(node).filter(|name| taken.insert(name.to_ascii_lowercase())));
    }
    for (index, name) in sanitised.iter().enumerate() {
        let shared = sanitised.iter().filter(|other| *other == name).count() > 1;
        if !shared && !is_address(name) && taken.insert(name.clone()) {
            names[index].push(name.clone());
        }
    }
    for (index, list) in names.iter_mut().enumerate() {
        let numbered = NodeName::numbered(index + 1).to_string();
        if taken.insert(numbered.clone()) {
            list.push(numbered);
        }
    }
    names
}

/// Returns a node's name if it is valid in a hosts file and neither reserved nor an address.
fn written_name(node: &NodeName) -> Option<String> {
    let name = node.as_str();
    let fitting = name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        && !name.starts_with(['-', '.']);
    let free = !RESERVED.contains(&name.to_ascii_lowercase().as_str()) && !is_address(name);
    (fitting && free).then(|| name.to_owned())
}

/// Returns `true` if resolvers read a name as an address, including short forms such as `10.1`.
fn is_address(name: &str) -> bool {
    name.parse::<IpAddr>().is_ok() || name.chars().all(|c| c.is_ascii_digit() || c == '.')
}

/// Finds a node by its name, one of its host names, or its number (`n3`).
pub fn find_node(nodes: &[NodeName], wanted: &str) -> Option<NodeIndex> {
    let by_name = nodes.iter().position(|node| node.as_str() == wanted);
    by_name.or_else(|| {
        host_names(nodes)
            .iter()
            .position(|names| names.iter().any(|name| name.eq_ignore_ascii_case(wanted)))
    })
}

/// Returns `true` for a name such as `n3`.
pub fn is_numbered(name: &str) -> bool {
    let digits = name.strip_prefix(['n', 'N']);
    digits.is_some_and(|digits| digits.parse::<usize>().is_ok())
}

/// Returns ``did you mean `oslo`?`` if some of the `known` names resemble `wanted`.
pub fn suggest<'a>(wanted: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let wanted = excerpt(wanted).to_lowercase();
    let limit = (wanted.chars().count() + 1) / 3;
    let distances: BTreeSet<(usize, &str)> = known
        .into_iter()
        .map(|name| (strsim::osa_distance(&wanted, &name.to_lowercase()), name))
        .filter(|(distance, _)| *distance <= limit)
        .collect();
    let (least, _) = *distances.first()?;
    let nearest = distances.iter().filter(|(distance, _)| *distance == least);
    let nearest: Vec<String> = nearest
        .take(MAX_SUGGESTED)
        .map(|(_, name)| format!("`{}`", excerpt(name)))
        .collect();
    Some(format!("did you mean {}?", nearest.join(" or ")))
}

/// Like [`suggest`], but lists the first names if none resembles `wanted`.
pub fn suggest_or_list(wanted: &str, known: &[&str]) -> String {
    suggest_or_list_as("names", wanted, known)
}

/// Like [`suggest_or_list`], with another plural noun for the names.
pub fn suggest_or_list_as(noun: &str, wanted: &str, known: &[&str]) -> String {
    suggest(wanted, known.iter().copied()).unwrap_or_else(|| {
        let first = known.iter().take(MAX_LISTED);
        let first: Vec<String> = first.map(|name| excerpt(name)).collect();
        let more = if known.len() > MAX_LISTED {
            ", …"
        } else {
            ""
        };
        format!("known {noun}: {}{more}", first.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_name_gets_the_nearest_ones() {
        let known = ["oslo", "Sao Paulo", "db1", "db2"];
        for (wanted, expected) in [
            ("olso", "did you mean `oslo`?"),
            ("sao_paulo", "did you mean `Sao Paulo`?"),
            ("db3", "did you mean `db1` or `db2`?"),
            ("x", "known names: oslo, Sao Paulo, db1, db2"),
        ] {
            assert_eq!(suggest_or_list(wanted, &known), expected);
        }
    }
}
