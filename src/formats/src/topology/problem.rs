//! [`TopologyProblem`]: errors in a topology file.

use longhaul_core::topology::NodeName;

#[derive(Debug, thiserror::Error)]
pub(crate) enum TopologyProblem {
    #[error("{0}")]
    Form(String),
    #[error("has more than {0} nodes and bridges, the limit for a topology")]
    TooManyNodes(usize),
    #[error("`{0}` already appears above; give each node and bridge a name of its own")]
    NameTwice(NodeName),
    #[error("the link names `{0}`, but no node or bridge has that name; add it or fix the link")]
    UnknownEnd(String),
    #[error(
        "the link has {0}, and a delay matrix holds delays only; `apply`, `lab up` and `verify` take the file whole, and \
         `matrix convert --ignore-unsupported` drops it"
    )]
    BeyondDelay(String),
    #[error(
        "is a topology of containerlab without `netem` on its links, so it gives no delays; write beside \
         `endpoints` what `containerlab tools netem set` was told, as in `netem: [{{delay: 50ms}}, {{delay: 50ms}}]`"
    )]
    NoNetem,
    #[error(
        "this command shapes traffic, and longhaul does not read commands; write its values beside the link's `endpoints`, as in \
         `netem: [{{delay: 50ms}}, {{}}]`, and remove the command or give every link a `netem`"
    )]
    ShapingCommand,
    #[error("a link has two endpoints, this one has {0}")]
    Endpoints(usize),
    #[error("`netem` has {0} entries; write at most one for each of the two endpoints")]
    NetemEntries(usize),
    #[error("`{text}` is not {what}")]
    Value { text: String, what: &'static str },
    #[error("a link of Kollaps has no `{0}`; it has latency, jitter, drop, upload and download")]
    Attribute(String),
    #[error("{element} has no `{key}`; give it one")]
    Missing {
        element: &'static str,
        key: &'static str,
    },
    #[error(
        "`{0}` is not a valid action for this schedule line; a link or bridge can join and leave, a service also crash, disconnect and \
         reconnect"
    )]
    Action(String),
    #[error(
        "names neither a service or bridge (`name` and `action`) nor a link (`origin` and `dest`)"
    )]
    NoSubject,
    #[error(
        "`{0}` has several replicas, and one of them cannot be told from the others; leave the line out"
    )]
    Replicas(String),
    #[error("there is no link from `{from}` to `{to}` at this time")]
    NoLink { from: String, to: String },
    #[error(
        "{steps} changes of {nodes} nodes are more than a schedule may have ({most} paths in all); split it"
    )]
    TooManySteps {
        steps: usize,
        nodes: usize,
        most: usize,
    },
    #[error(
        "unknown link type `{0}`; write `type: veth` for a link between two nodes, or remove the \
         link"
    )]
    LinkType(String),
    #[error(
        "a link of containerlab has no `{0}`; write impairments under `netem`, as in \
         `netem: [{{delay: 50ms}}, {{delay: 50ms}}]`"
    )]
    OutsideNetem(String),
    #[error("both the link's `netem` and its endpoint's impair `{0}`; keep one of the two")]
    NetemTwice(String),
    #[error("<{list}> holds only <{entry}>, not <{found}>; rename or remove it")]
    Entry {
        found: String,
        list: &'static str,
        entry: &'static str,
    },
    #[error("unknown `shortest_path` `{0}`; write \"hop\" or \"latency\"")]
    Routing(String),
    #[error("the schedule names `{0}`, but no service or bridge has that name; fix the name")]
    UnknownSubject(String),
}
