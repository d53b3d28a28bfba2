//! [`GraphProblem`]: errors converting a graph to a matrix.

use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;

#[derive(Debug, thiserror::Error)]
pub(crate) enum GraphProblem {
    #[error(
        "attribute `{0}` does not name a known unit; use a key such as `latency_ms` or \
         `latency_us`"
    )]
    OddUnit(String),
    #[error("`{0}` conflicts with another delay attribute; keep only one of them")]
    Twice(String),
    #[error("invalid GML: found {found}, expected {expected}")]
    Syntax {
        found: String,
        expected: &'static str,
    },
    #[error("lists are nested more than {0} levels deep; a graph needs only two")]
    TooDeep(usize),
    #[error("invalid XML: {0}")]
    Xml(String),
    #[error("the XML root element is <{0}>; expected GraphML, whose root is <graphml>")]
    NotGraphMl(String),
    #[error("the file contains no graph; expected `graph [ … ]` in GML or <graph> in GraphML")]
    NoGraph,
    #[error("{element} has no `{key}`; add one")]
    Missing {
        element: &'static str,
        key: &'static str,
    },
    #[error("node id `{id}` already appears in line {first}; give each node a unique id")]
    IdTwice { id: String, first: u64 },
    #[error("node label `{label}` already appears in line {first}; give each node a unique label")]
    LabelTwice {
        /// The node's label, or its id if it has no label.
        label: NodeName,
        first: u64,
    },
    #[error("the edge names node `{0}`, but no node has this id; add the node or fix the edge")]
    UnknownId(String),
    #[error(
        "no edge has a `latency` or `delay` (graphs of the Internet Topology Zoo have none); add `latency \"10 ms\"` to \
         each edge, or list the nodes as `name,latitude,longitude` lines for `matrix generate cities`"
    )]
    NoLatencies,
    #[error("the edge from `{from}` to `{to}` has no `latency`; add one, such as \"10 ms\"")]
    NoLatency { from: String, to: String },
    #[error(
        "latency `{0}` has no unit; write \"{0} ms\", or set the unit for all edges with `matrix \
         convert --latency-unit ms`"
    )]
    NoUnit(String),
    #[error(
        "every latency already has a unit, so `--latency-unit` has no effect; remove the option"
    )]
    UnitUnused,
    #[error("the file holds one-way delays, which `--split-rtt` would halve; remove the option")]
    OneWay,
    #[error(
        "the edge between `{from}` and `{to}` is given twice, with {first} and {second}; keep one, or mark the graph as directed \
         (GML `directed 1`, GraphML edgedefault=\"directed\") if each is for one way"
    )]
    BothWays {
        from: String,
        to: String,
        first: Delay,
        second: Delay,
    },
    #[error(
        "`{key}` is {value}, but a delay matrix holds only delays; set it to 0, or drop it with \
         `matrix convert --ignore-unsupported`"
    )]
    Unsupported { key: String, value: String },
    #[error(
        "`{key}` is {value}, which is not a share of packets; write it with its unit, as in \"0.5%\""
    )]
    Loss { key: String, value: String },
    #[error(
        "`{key}` is {value}, which cannot be used as a rate; give one rate with its unit, as in \
         \"10 Mbit\", or keep only the delays with `matrix convert --ignore-unsupported`"
    )]
    Bandwidth { key: String, value: String },
    #[error(
        "`{key}` of {place} would have no effect; give it to each edge, in GraphML as <data>, or \
         drop it with `matrix convert --ignore-unsupported`"
    )]
    Misplaced { key: String, place: &'static str },
    #[error(
        "a nested or further `{0}` would be left out; write one graph of plain nodes and edges, or \
         drop the rest with `matrix convert --ignore-unsupported`"
    )]
    Nested(String),
    #[error("there is no route from `{from}` to `{to}`; add edges that connect them")]
    NoWay { from: NodeName, to: NodeName },
    #[error("invalid value `{value}` for `{key}`; write 1 for true or 0 for false")]
    Truth { key: &'static str, value: String },
    #[error("invalid value `{0}` for `edgedefault`; write \"directed\" or \"undirected\"")]
    EdgeDefault(String),
    #[error("attribute `{0}` appears twice with different values; remove one of them")]
    Repeated(&'static str),
}

impl crate::error::FormatProblem for GraphProblem {}
