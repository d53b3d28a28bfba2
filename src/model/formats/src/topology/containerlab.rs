//! Reads containerlab topology files: YAML with `topology: {nodes, links}`. An endpoint's `netem`
//! uses the options of `containerlab tools netem set` and applies to the packets that its interface
//! sends.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde::de::value::MapAccessDeserializer;
use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::{
    ErrorAtLine, JitterShape, Link, LinkEffects, NodeTable, Routing, Topology, TopologyProblem,
    is_quantity, unread_note,
};
use crate::csv::delay_cell::excerpt;
use crate::error::Problem;
use crate::interpretation_notes::counted;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Probability, Rate, Span, scaled_decimal};
use longhaul_core::yaml::{self, FromStrValue, Located, OrderedMap, YamlLocation};

/// Node kinds that only forward packets.
const BRIDGES: [&str; 2] = ["bridge", "ovs-bridge"];

/// Link types that connect two nodes inside the lab. containerlab calls a link without a type
/// `brief`.
const INSIDE_TYPES: [&str; 4] = ["veth", "veth-stitch", "brief", ""];

/// Link types that lead out of the lab, or have no other end.
const OUTSIDE_TYPES: [&str; 6] = [
    "host",
    "mgmt-net",
    "macvlan",
    "vxlan",
    "vxlan-stitch",
    "dummy",
];

/// Link and endpoint keys that can be ignored, because they affect neither which nodes are linked
/// nor the impairments.
const OTHER_KEYS: [&str; 4] = ["interface", "mac", "ipv4", "ipv6"];

/// Link and endpoint keys with free-form content.
const FREE_KEYS: [&str; 2] = ["vars", "labels"];

/// The default MTU of a lab, in bytes.
const LAB_MTU: u32 = 1_500;

/// Pseudo-nodes in the short link syntax that lead out of the lab.
const OUTSIDE: [&str; 5] = ["host", "mgmt-net", "macvlan", "vxlan", "dummy"];

/// The node kind that represents the host machine.
const MACHINE: &str = "host";

/// Detects a topology file by its mandatory top-level `topology:` key.
pub fn recognises(text: &str) -> bool {
    text.lines().any(|line| line.starts_with("topology:"))
}

/// A topology file. Fields irrelevant to links are omitted.
#[derive(Deserialize)]
struct ContainerlabFile {
    topology: TopologyDocument,
}

#[derive(Deserialize)]
struct TopologyDocument {
    #[serde(default)]
    defaults: Option<NodeDocument>,
    #[serde(default)]
    groups: BTreeMap<String, Option<NodeDocument>>,
    nodes: OrderedMap<Option<NodeDocument>>,
    #[serde(default)]
    links: Vec<Located<LinkDocument>>,
    #[serde(flatten)]
    other: UnknownFields,
}

/// The keys of a YAML mapping that have no dedicated field, with their values.
type UnknownFields = BTreeMap<String, UnknownFieldValue>;

#[derive(Deserialize)]
#[serde(untagged)]
#[allow(clippy::zero_sized_map_values)] // A set would be read from a list.
enum UnknownFieldValue {
    Map(BTreeMap<String, IgnoredAny>),
    Other(IgnoredAny),
}

#[derive(Default, Deserialize)]
struct NodeDocument {
    kind: Option<String>,
    group: Option<String>,
    /// A misplaced `netem` key. containerlab does not accept it at this level, so it is reported to
    /// the user as a likely mistake.
    netem: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct LinkDocument {
    #[serde(rename = "type")]
    kind: Option<String>,
    #[serde(default)]
    endpoints: Vec<EndpointDocument>,
    #[serde(default)]
    netem: Option<Vec<Option<NetemSettings>>>,
    /// In bytes; 0 means containerlab's default.
    mtu: Option<u32>,
    #[serde(flatten)]
    other: UnknownFields,
}

/// An endpoint, written as `r1:eth1` or as a mapping.
#[derive(Deserialize)]
struct EndpointFields {
    node: String,
    netem: Option<NetemSettings>,
    #[serde(flatten)]
    other: UnknownFields,
}

struct EndpointDocument(EndpointFields);

impl<'de> Deserialize<'de> for EndpointDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(EndpointVisitor)
    }
}

struct EndpointVisitor;

impl<'de> Visitor<'de> for EndpointVisitor {
    type Value = EndpointDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an endpoint, as in `r1:eth1` or {node: r1, interface: eth1}")
    }

    fn visit_str<E>(self, text: &str) -> Result<EndpointDocument, E> {
        Ok(EndpointDocument(EndpointFields {
            node: text.split(':').next().unwrap_or_default().to_owned(),
            netem: None,
            other: UnknownFields::new(),
        }))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<EndpointDocument, A::Error> {
        EndpointFields::deserialize(MapAccessDeserializer::new(map)).map(EndpointDocument)
    }
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct NetemSettings {
    delay: Option<FromStrValue<Delay>>,
    jitter: Option<FromStrValue<Span>>,
    loss: Option<FromStrValue<Percentage>>,
    rate: Option<FromStrValue<KilobitsPerSecond>>,
    corruption: Option<FromStrValue<Percentage>>,
}

/// A percentage.
#[derive(Debug, Clone, Copy)]
struct Percentage(Probability);

impl FromStr for Percentage {
    type Err = TopologyProblem;

    fn from_str(text: &str) -> Result<Self, TopologyProblem> {
        let number = text.trim().trim_end_matches('%');
        format!("{number}%")
            .parse()
            .map(Self)
            .map_err(|_| TopologyProblem::Value {
                text: excerpt(text),
                what: "a percentage; write a number from 0 to 100",
            })
    }
}

/// A rate in kbit/s; 0 means no limit.
#[derive(Debug, Clone, Copy)]
struct KilobitsPerSecond(Option<Rate>);

impl FromStr for KilobitsPerSecond {
    type Err = TopologyProblem;

    fn from_str(text: &str) -> Result<Self, TopologyProblem> {
        let bits = scaled_decimal(text.trim(), 1_000).and_then(|bits| u64::try_from(bits).ok());
        let bits = bits.ok_or_else(|| TopologyProblem::Value {
            text: excerpt(text),
            what: "a containerlab rate; write a number in kbit/s, such as 10000 for 10 Mbit/s",
        })?;
        Ok(Self((bits > 0).then(|| Rate::from_bits_per_second(bits))))
    }
}

impl NetemSettings {
    fn effects(self) -> LinkEffects {
        LinkEffects {
            delay: self.delay.map_or(Delay::ZERO, |text| text.0),
            jitter: self.jitter.map_or(Span::ZERO, |text| text.0),
            loss: self.loss.map_or(Probability::ZERO, |text| text.0.0),
            corrupt: self.corruption.map_or(Probability::ZERO, |text| text.0.0),
            rate: self.rate.and_then(|text| text.0.0),
        }
    }
}

pub(super) fn parse(text: &str) -> Result<Topology, ErrorAtLine> {
    let document: ContainerlabFile = yaml::parse(text.as_bytes()).map_err(|error| {
        let problem = TopologyProblem::Form(error.words);
        (line(error.spot), problem.into())
    })?;
    let document = document.topology;
    let (node_table, hosts) = document.node_table()?;
    let mut reader = ContainerlabReader {
        machines: document.machines(),
        node_table,
        links: Vec::new(),
        outside: Vec::new(),
        unread: document.unread(),
        has_netem: false,
        has_bare_end: false,
        mtus: BTreeMap::new(),
    };
    for link in &document.links {
        let line = line(link.spot);
        reader
            .add(line, &link.value)
            .map_err(|problem| (line, problem))?;
    }
    let mut remarks = Vec::new();
    if let Some((_, line)) = text
        .lines()
        .zip(1u64..)
        .find(|(text, _)| shapes_traffic(text))
    {
        if reader.has_bare_end {
            return Err((line, TopologyProblem::ShapingCommand.into()));
        }
        remarks.push(format!(
            "ignored the traffic shaping command in line {line}; only `netem` on links is read"
        ));
    }
    if !reader.has_netem {
        return Err((0, TopologyProblem::NoNetem.into()));
    }
    let mut comments = Vec::new();
    if let Some((line, kind)) = reader.outside.first() {
        let links = counted(reader.outside.len(), "link");
        comments.push(format!("dropped: {links} leading out of the topology"));
        remarks.push(format!(
            "ignored {links} leading out of the topology, such as the `{kind}` link in line {line}"
        ));
    }
    if let Some((mtu, line)) = reader.mtus.first_key_value() {
        remarks.push(format!(
            "ignored `mtu: {mtu}` in line {line}; all links of a lab have one MTU, which is \
             {LAB_MTU} unless you pass --mtu"
        ));
    }
    remarks.extend(unread_note(reader.unread));
    Ok(Topology {
        names: reader.node_table.names,
        hosts,
        links: reader.links,
        jitter: JitterShape::Uniform,
        routing: Routing::FewestLinks,
        small_mtu: reader.mtus.pop_first().filter(|(mtu, _)| *mtu < LAB_MTU),
        comments,
        remarks,
    })
}

/// Detects a `tc` command with a delaying or limiting qdisc, or `tools netem set`. Scans raw lines,
/// because commands may be under `exec`, `cmd` or `stages` of a node, kind, group or the defaults.
fn shapes_traffic(line: &str) -> bool {
    const QDISCS: [&str; 4] = ["netem", "tbf", "htb", "cake"];
    let words: Vec<&str> = line
        .split(|c: char| c.is_whitespace() || "\"'[],/;".contains(c))
        .take_while(|word| !word.starts_with('#'))
        .collect();
    let is_tc = words.contains(&"tc") && words.iter().any(|word| QDISCS.contains(word));
    is_tc || words.windows(2).any(|pair| pair == ["netem", "set"])
}

fn is_impairment(name: &str) -> bool {
    name == "netem" || is_quantity(name)
}

fn line(location: YamlLocation) -> u64 {
    match location {
        YamlLocation::File => 0,
        YamlLocation::Line(line) | YamlLocation::At { line, .. } => line,
    }
}

impl TopologyDocument {
    /// Returns a node's containerlab `kind`, falling back to that of its group and then to the
    /// topology's defaults.
    fn kind<'a>(&'a self, own: Option<&'a NodeDocument>) -> Option<&'a str> {
        let group = own
            .and_then(|node| node.group.as_ref())
            .and_then(|name| self.groups.get(name)?.as_ref());
        [own, group, self.defaults.as_ref()]
            .into_iter()
            .flatten()
            .find_map(|node| node.kind.as_deref())
    }

    /// Returns the unknown topology keys and node-level impairments, which are ignored.
    fn unread(&self) -> BTreeSet<String> {
        let mut unread: BTreeSet<String> = self
            .other
            .keys()
            .filter(|key| *key != "kinds")
            .map(|key| format!("`{}` of the topology", excerpt(key)))
            .collect();
        let nodes = self.nodes.0.iter().map(|(_, node)| node);
        let mut layers = nodes
            .chain(self.groups.values())
            .chain([&self.defaults])
            .flatten();
        if layers.any(|node| node.netem.is_some()) {
            unread.insert("`netem` of a node".to_owned());
        }
        unread
    }

    fn machines(&self) -> Vec<&str> {
        self.nodes
            .0
            .iter()
            .filter(|(_, node)| self.kind(node.as_ref()) == Some(MACHINE))
            .map(|(name, _)| name.value.as_str())
            .collect()
    }

    /// Returns the node table, hosts first and bridges last, and the number of hosts.
    fn node_table(&self) -> Result<(NodeTable, usize), ErrorAtLine> {
        let mut node_table = NodeTable::default();
        let mut bridges = Vec::new();
        for (name, node) in &self.nodes.0 {
            match self.kind(node.as_ref()) {
                Some(MACHINE) => {}
                Some(kind) if BRIDGES.contains(&kind) => bridges.push(name),
                _ => node_table.add(line(name.spot), &name.value)?,
            }
        }
        let hosts = node_table.names.len();
        for name in bridges {
            node_table.add(line(name.spot), &name.value)?;
        }
        Ok((node_table, hosts))
    }
}

struct ContainerlabReader<'a> {
    node_table: NodeTable,
    /// Names of the nodes that represent the host machine.
    machines: Vec<&'a str>,
    links: Vec<Link>,
    /// Line number and type of each link that leads out of the lab.
    outside: Vec<(u64, String)>,
    unread: BTreeSet<String>,
    has_netem: bool,
    /// True if some endpoint has no `netem`, in which case the author may have meant a shell
    /// command to delay it.
    has_bare_end: bool,
    /// The MTUs that differ from a lab's, each with its first line.
    mtus: BTreeMap<u32, u64>,
}

impl ContainerlabReader<'_> {
    fn add(&mut self, line: u64, document: &LinkDocument) -> Result<(), Problem> {
        let written = document.kind.as_deref().unwrap_or_default();
        let kind = written.trim().to_lowercase();
        if OUTSIDE_TYPES.contains(&kind.as_str()) {
            self.outside.push((line, kind));
            return Ok(());
        }
        if !INSIDE_TYPES.contains(&kind.as_str()) {
            return Err(TopologyProblem::LinkType(excerpt(written)).into());
        }
        let [a, b] = &document.endpoints[..] else {
            return Err(TopologyProblem::Endpoints(document.endpoints.len()).into());
        };
        for keys in [&document.other, &a.0.other, &b.0.other] {
            self.check_keys(keys)?;
        }
        // The `netem` entries are matched to the endpoints by position. An endpoint without an
        // entry is unimpaired.
        let entries = document.netem.as_deref().unwrap_or_default();
        if entries.len() > 2 {
            return Err(TopologyProblem::NetemEntries(entries.len()).into());
        }
        let (from, to) = match [self.node_index(a)?, self.node_index(b)?] {
            [Some(from), Some(to)] => (from, to),
            [first, _] => {
                let end = if first.is_none() { a } else { b };
                self.outside.push((line, excerpt(&end.0.node)));
                return Ok(());
            }
        };
        if let Some(mtu) = document.mtu.filter(|mtu| ![0, LAB_MTU].contains(mtu)) {
            self.mtus.entry(mtu).or_insert(line);
        }
        for (side, (end, from, to)) in [(a, from, to), (b, to, from)].into_iter().enumerate() {
            let listed = entries.get(side).copied().flatten();
            self.has_netem |= listed.is_some() || end.0.netem.is_some();
            self.has_bare_end |= entries.is_empty() && end.0.netem.is_none();
            let mut given = [listed, end.0.netem]
                .into_iter()
                .flatten()
                .map(NetemSettings::effects)
                .filter(|effects| *effects != LinkEffects::default());
            let effects = given.next().unwrap_or_default();
            if given.any(|second| second != effects) {
                return Err(TopologyProblem::NetemTwice(excerpt(&end.0.node)).into());
            }
            self.links.push(Link {
                from,
                to,
                effects,
                line,
            });
        }
        Ok(())
    }

    /// Rejects impairments outside `netem`, and records other unknown keys for a note.
    fn check_keys(&mut self, keys: &UnknownFields) -> Result<(), TopologyProblem> {
        for (key, content) in keys {
            if FREE_KEYS.contains(&key.as_str()) {
                if let UnknownFieldValue::Map(inner) = content {
                    let names = inner.keys().filter(|name| is_impairment(name));
                    self.unread
                        .extend(names.map(|name| format!("`{}` in `{key}`", excerpt(name))));
                }
            } else if is_quantity(key) {
                return Err(TopologyProblem::OutsideNetem(excerpt(key)));
            } else if !OTHER_KEYS.contains(&key.as_str()) {
                self.unread.insert(format!("`{}` of a link", excerpt(key)));
            }
        }
        Ok(())
    }

    /// Returns the node index of an endpoint, or `None` if it is outside the lab.
    fn node_index(&self, end: &EndpointDocument) -> Result<Option<NodeIndex>, TopologyProblem> {
        let name = end.0.node.as_str();
        match self.node_table.find(name) {
            None if OUTSIDE.contains(&name) || self.machines.contains(&name) => Ok(None),
            None => Err(TopologyProblem::UnknownEnd(excerpt(name))),
            index => Ok(index),
        }
    }
}
