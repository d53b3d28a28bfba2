//! Checks the elements and attributes of a topology against those that Kollaps reads.

use std::collections::BTreeSet;

use roxmltree::Node;

use super::is_quantity;
use crate::csv::delay_cell::excerpt;
use crate::graph::LineEnds;
use crate::topology::error::TopologyProblem;
use crate::topology::{ErrorAtLine, Routing};

/// The XML elements that hold lists, each with the element name of its entries.
const LISTS: [(&str, &str); 4] = [
    ("services", "service"),
    ("bridges", "bridge"),
    ("links", "link"),
    ("dynamic", "schedule"),
];

const LINK_ATTRIBUTES: [&str; 8] = [
    "origin", "dest", "latency", "jitter", "drop", "upload", "download", "network",
];

const EVENT_ATTRIBUTES: [&str; 4] = ["time", "action", "name", "amount"];

/// Rejects unknown list entries, as Kollaps does. Returns a note on other unknown elements and on
/// unknown attributes that may be meant for a link.
pub(super) fn check(root: Node<'_, '_>, lines: &LineEnds) -> Result<Vec<String>, ErrorAtLine> {
    let mut unread = BTreeSet::new();
    for element in root.descendants().skip(1).filter(Node::is_element) {
        let name = element.tag_name().name();
        let parent = element.parent_element().unwrap_or(root).tag_name().name();
        let is_known = LISTS
            .iter()
            .any(|(list, entry)| [*list, *entry].contains(&name))
            || name == "config"
            || parent == "config";
        if let Some((list, entry)) = LISTS.into_iter().find(|(list, _)| *list == parent)
            && !is_known
        {
            let found = excerpt(name);
            let problem = TopologyProblem::Entry { found, list, entry };
            return Err((lines.line(element), problem.into()));
        }
        if !is_known {
            unread.insert(format!("<{}>", excerpt(name)));
            continue;
        }
        for attribute in element.attributes() {
            if is_unread(name, attribute.name()) {
                let attribute = excerpt(attribute.name());
                unread.insert(format!("`{attribute}` of <{}>", excerpt(name)));
            }
        }
    }
    Ok(crate::topology::unread_note(unread).into_iter().collect())
}

fn is_unread(element: &str, attribute: &str) -> bool {
    match element {
        "link" => !LINK_ATTRIBUTES.contains(&attribute),
        "schedule" => {
            !LINK_ATTRIBUTES.contains(&attribute) && !EVENT_ATTRIBUTES.contains(&attribute)
        }
        _ => is_quantity(attribute) || ["upload", "download"].contains(&attribute),
    }
}

/// Reads `<config><property shortest_path="latency"/></config>`. If there are several, the last one
/// wins.
pub(super) fn routing(root: Node<'_, '_>, lines: &LineEnds) -> Result<Routing, ErrorAtLine> {
    let mut routing = Routing::default();
    let config = root.children().find(|node| node.has_tag_name("config"));
    for property in config.iter().flat_map(Node::children) {
        match property.attribute("shortest_path") {
            None => {}
            Some("hop") => routing = Routing::FewestLinks,
            Some("latency") => routing = Routing::ShortestDelay,
            Some(other) => {
                let problem = TopologyProblem::Routing(excerpt(other));
                return Err((lines.line(property), problem.into()));
            }
        }
    }
    Ok(routing)
}
