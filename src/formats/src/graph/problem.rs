//! [`GraphProblem`]: errors converting a graph to a matrix.

use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;

#[derive(Debug, thiserror::Error)]
pub(crate) enum GraphProblem {
    #[error("`{0}` does not name a known unit; call it `latency_ms`, `latency_us` or the like")]
    OddUnit(String),
    #[error("`{0}` is another delay than the one beside it; keep the one that counts")]
    Twice(String),
    #[error("is not GML: {found} where {expected} is expected")]
    Syntax {
        found: String,
        expected: &'static str,
    },
    #[error("has lists nested deeper than {0}; a graph needs two")]
    TooDeep(usize),
    #[error("is not XML: {0}")]
    Xml(String),
    #[error("is XML with the root <{0}>; give GraphML, whose root is <graphml>")]
    NotGraphMl(String),
    #[error("has no graph; write `graph [ … ]` in GML, <graph> in GraphML")]
    NoGraph,
    #[error("{element} has no `{key}`; give it one")]
    Missing {
        element: &'static str,
        key: &'static str,
    },
    #[error("node id `{id}` already appears in line {first}; give each node an id of its own")]
    IdTwice { id: String, first: u64 },
    #[error(
        "node label `{label}` already appears in line {first}; give each node a label of its own"
    )]
    LabelTwice {
        /// The node's label, or its id if it has no label.
        label: NodeName,
        first: u64,
    },
    #[error("the edge names node `{0}`, and no node has this id; add the node or fix the edge")]
    UnknownId(String),
    #[error(
        "no edge has a `latency` or `delay` (graphs of the Internet Topology Zoo have none); add `latency \"10 ms\"` to \
         each edge, or list the nodes as `name,latitude,longitude` lines for `matrix generate cities`"
    )]
    NoLatencies,
    #[error("the edge from `{from}` to `{to}` has no `latency`; add one, such as \"10 ms\"")]
    NoLatency { from: String, to: String },
    #[error(
        "latency `{0}` has no unit; write \"{0} ms\", or say the unit of all with `matrix convert --latency-unit ms`"
    )]
    NoUnit(String),
    #[error(
        "has a unit with every latency, so `--latency-unit` would change nothing; leave it out"
    )]
    UnitUnused,
    #[error("holds one-way delays, which `--split-rtt` would halve; leave it out")]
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
        "`{key}` is {value}, and a delay matrix holds delays only; \
         set it to 0, or drop it with `matrix convert --ignore-unsupported`"
    )]
    Unsupported { key: String, value: String },
    #[error("there is no way from `{from}` to `{to}` over the edges; add edges that connect them")]
    NoWay { from: NodeName, to: NodeName },
    #[error("`{key}` is `{value}`; write 1 for true or 0 for false")]
    Truth { key: &'static str, value: String },
    #[error("`edgedefault` is `{0}`; write \"directed\" or \"undirected\"")]
    EdgeDefault(String),
    #[error("`{0}` appears twice with different values; keep one of the two")]
    Repeated(&'static str),
}
