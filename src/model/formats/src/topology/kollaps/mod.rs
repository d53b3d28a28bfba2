//! Reads Kollaps topologies: XML with services, bridges and links.
//!
//! Latency and jitter are in milliseconds, `drop` is a fraction, and a link with `download` is
//! bidirectional. Routing and the normal jitter distribution follow Kollaps.

mod element_validation;
mod schedule;

use std::collections::HashSet;

use roxmltree::Node;

pub use schedule::{TopologySchedule, TopologyStep, parse_schedule};

use super::{
    ErrorAtLine, JitterShape, Link, LinkEffects, NodeTable, Topology, TopologyProblem, is_quantity,
};
use crate::csv::delay_cell::{self, excerpt};
use crate::error::Kind;
use crate::graph::{LineEnds, parse_xml};
use crate::interpretation_notes::counted;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, DelayUnit, Probability, Rate, Span, scaled_decimal};
use longhaul_sheet::NumberFormatDetector;

/// The root element of a topology.
const ROOT: &str = "experiment";

/// Detects a Kollaps topology by its root element.
pub(super) fn recognises(text: &str) -> bool {
    let mut rest = text.trim_start();
    loop {
        let end = match rest {
            _ if rest.starts_with("<?") => "?>",
            _ if rest.starts_with("<!--") => "-->",
            _ => break,
        };
        let Some((_, after)) = rest.split_once(end) else {
            return false;
        };
        rest = after.trim_start();
    }
    let name = rest
        .strip_prefix('<')
        .and_then(|rest| rest.strip_prefix(ROOT));
    name.is_some_and(|after| !after.starts_with(|c: char| c.is_alphanumeric() || c == '-'))
}

pub(super) fn parse(text: &str) -> Result<Topology, ErrorAtLine> {
    let document = parse_xml(text)?;
    let reader = KollapsReader::new(text, document.root_element())?;
    let changes = reader
        .elements("schedule")
        .filter(|event| event.has_attribute("origin"))
        .count();
    let outages = reader
        .elements("schedule")
        .filter(|event| reader.changes_node(*event))
        .count();
    let mut topology = reader.topology()?;
    if changes > 0 {
        topology.remarks.push(format!(
            "ignored {} in <dynamic>; use `longhaul replay` to play the schedule",
            counted(changes, "link change")
        ));
    }
    if outages > 0 {
        topology.remarks.push(format!(
            "ignored {} in <dynamic> in which bridges or services join or fail; use \
             `longhaul replay` to play the schedule",
            counted(outages, "event")
        ));
    }
    Ok(topology)
}

/// State for reading the links of a Kollaps document, after its nodes have been collected.
struct KollapsReader<'a, 'input> {
    root: Node<'a, 'input>,
    lines: LineEnds,
    node_table: NodeTable,
    hosts: usize,
    /// Services without links, such as the dashboard.
    unlinked: Vec<&'a str>,
}

impl<'a, 'input> KollapsReader<'a, 'input> {
    fn new(text: &str, root: Node<'a, 'input>) -> Result<Self, ErrorAtLine> {
        let mut reader = Self {
            root,
            lines: LineEnds::new(text),
            node_table: NodeTable::default(),
            hosts: 0,
            unlinked: Vec::new(),
        };
        let links = reader.elements("link").chain(reader.elements("schedule"));
        let ends = links.flat_map(|link| [link.attribute("origin"), link.attribute("dest")]);
        let linked: HashSet<&str> = ends.flatten().collect();
        for service in root
            .descendants()
            .filter(|node| node.has_tag_name("service"))
        {
            let name = reader.required(service, "a service", "name")?;
            if linked.contains(name) {
                reader.node_table.add(reader.lines.line(service), name)?;
            } else {
                reader.unlinked.push(name);
            }
        }
        reader.hosts = reader.node_table.names.len();
        for bridge in root
            .descendants()
            .filter(|node| node.has_tag_name("bridge"))
        {
            let name = reader.required(bridge, "a bridge", "name")?;
            reader.node_table.add(reader.lines.line(bridge), name)?;
        }
        Ok(reader)
    }

    fn elements(
        &self,
        name: &'static str,
    ) -> impl Iterator<Item = Node<'a, 'input>> + use<'a, 'input> {
        self.root
            .descendants()
            .filter(move |node| node.has_tag_name(name))
    }

    fn required(
        &self,
        node: Node<'a, 'input>,
        element: &'static str,
        key: &'static str,
    ) -> Result<&'a str, ErrorAtLine> {
        node.attribute(key).ok_or_else(|| {
            (
                self.lines.line(node),
                TopologyProblem::Missing { element, key }.into(),
            )
        })
    }

    /// Returns `true` if an event connects or disconnects all links of a bridge or service.
    fn changes_node(&self, event: Node<'_, '_>) -> bool {
        let index = event
            .attribute("name")
            .and_then(|name| self.node_table.find(name));
        index.is_some_and(|index| index >= self.hosts)
            || matches!(event.attribute("action"), Some("disconnect" | "reconnect"))
    }

    fn topology(self) -> Result<Topology, ErrorAtLine> {
        let mut remarks = element_validation::check(self.root, &self.lines)?;
        let routing = element_validation::routing(self.root, &self.lines)?;
        let mut links = Vec::new();
        for link in self.elements("link") {
            self.add_link(link, &mut links)?;
        }
        let mut comments = Vec::new();
        if !self.unlinked.is_empty() {
            let names = excerpt(&self.unlinked.join(", "));
            comments.push(format!("dropped: services without links: {names}"));
        }
        // The dashboard never has links.
        let mut forgotten = self
            .elements("service")
            .filter(|service| !service.has_attribute("supervisor"))
            .filter_map(|service| service.attribute("name"))
            .filter(|name| self.node_table.find(name).is_none());
        if let Some(first) = forgotten.next() {
            remarks.push(format!(
                "ignored {} without links, such as `{}`",
                counted(1 + forgotten.count(), "service"),
                excerpt(first)
            ));
        }
        let replicated = self.replicated();
        if let Some(first) = replicated.first() {
            remarks.push(format!(
                "all replicas of `{}` are represented by one node",
                excerpt(first)
            ));
        }
        Ok(Topology {
            names: self.node_table.names,
            hosts: self.hosts,
            links,
            jitter: JitterShape::Normal,
            routing,
            small_mtu: None,
            comments,
            remarks,
        })
    }

    /// Returns the services that have several replicas.
    fn replicated(&self) -> Vec<&'a str> {
        let services = self
            .elements("service")
            .filter(|service| is_several(service.attribute("replicas")));
        let joins = self
            .elements("schedule")
            .filter(|event| is_several(event.attribute("amount")));
        let names = services
            .chain(joins)
            .filter_map(|node| node.attribute("name"));
        names
            .filter(|name| self.node_table.find(name).is_some())
            .collect()
    }

    /// Adds a link, and its reverse if it has a `download` rate.
    fn add_link(
        &self,
        element: Node<'a, 'input>,
        links: &mut Vec<Link>,
    ) -> Result<(), ErrorAtLine> {
        let line = self.lines.line(element);
        let changes = LinkProperties::read(element).map_err(|problem| (line, problem))?;
        self.required(element, "a link", "latency")?;
        let [from, to] = self.ends(element)?;
        let there = Link {
            from,
            to,
            effects: changes.there(LinkEffects::default()),
            line,
        };
        links.push(there);
        if changes.download.is_some() {
            links.push(Link {
                from: to,
                to: from,
                effects: changes.back(LinkEffects::default()),
                line,
            });
        }
        Ok(())
    }

    fn ends(&self, link: Node<'a, 'input>) -> Result<[NodeIndex; 2], ErrorAtLine> {
        Ok([self.endpoint(link, "origin")?, self.endpoint(link, "dest")?])
    }

    fn endpoint(
        &self,
        link: Node<'a, 'input>,
        key: &'static str,
    ) -> Result<NodeIndex, ErrorAtLine> {
        let name = self.required(link, "a link", key)?;
        self.node_table.find(name).ok_or_else(|| {
            (
                self.lines.line(link),
                TopologyProblem::UnknownEnd(excerpt(name)).into(),
            )
        })
    }
}

/// Returns `true` if a replica count is present and not 1.
fn is_several(count: Option<&str>) -> bool {
    count.is_some_and(|count| count.trim() != "1")
}

/// The link properties that an XML element sets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct LinkProperties {
    latency: Option<Delay>,
    jitter: Option<Span>,
    drop: Option<Probability>,
    upload: Option<Rate>,
    download: Option<Rate>,
}

impl LinkProperties {
    fn read(link: Node<'_, '_>) -> Result<Self, crate::Problem> {
        let mut changes = Self::default();
        for attribute in link.attributes() {
            let text = attribute.value();
            match attribute.name() {
                "latency" => changes.latency = Some(Delay::from_nanos(milliseconds(text)?)),
                "jitter" => changes.jitter = Some(Span::from_nanos(milliseconds(text)?)),
                "drop" => changes.drop = Some(share(text)?),
                "upload" => changes.upload = Some(rate(text)?),
                "download" => changes.download = Some(rate(text)?),
                name if is_quantity(name) => {
                    return Err(TopologyProblem::Attribute(excerpt(name)).into());
                }
                _ => {}
            }
        }
        Ok(changes)
    }

    fn there(&self, before: LinkEffects) -> LinkEffects {
        LinkEffects {
            delay: self.latency.unwrap_or(before.delay),
            jitter: self.jitter.unwrap_or(before.jitter),
            loss: self.drop.unwrap_or(before.loss),
            rate: self.upload.or(before.rate),
            ..before
        }
    }

    fn back(self, before: LinkEffects) -> LinkEffects {
        let upload = self.download;
        Self { upload, ..self }.there(before)
    }
}

fn milliseconds(text: &str) -> Result<u64, crate::Problem> {
    delay_cell::parse(text, Kind::OneWay, DelayUnit::Ms)
}

fn share(text: &str) -> Result<Probability, crate::Problem> {
    let whole = u64::from(Probability::ONE.billionths());
    NumberFormatDetector::default()
        .plain(text)
        .ok()
        .flatten()
        .and_then(|plain| scaled_decimal(&plain, whole))
        .and_then(|billionths| u32::try_from(billionths).ok())
        .and_then(Probability::from_billionths)
        .ok_or_else(|| {
            let text = excerpt(text);
            let what =
                "a loss ratio; Kollaps expects a number from 0 to 1, such as drop=\"0.01\" for 1 %";
            TopologyProblem::Value { text, what }.into()
        })
}

fn rate(text: &str) -> Result<Rate, crate::Problem> {
    text.parse().map_err(crate::Problem::Quantity)
}
