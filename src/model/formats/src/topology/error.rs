//! [`TopologyProblem`]: errors in a topology file.

use longhaul_core::topology::NodeName;

#[derive(Debug, thiserror::Error)]
pub(crate) enum TopologyProblem {
    #[error("{0}")]
    Form(String),
    #[error("the file has more than {0} nodes and bridges, the limit for a topology")]
    TooManyNodes(usize),
    #[error("`{0}` already appears above; give each node and bridge a unique name")]
    NameTwice(NodeName),
    #[error("the link names `{0}`, but no node or bridge has that name; add it or fix the link")]
    UnknownEnd(String),
    #[error(
        "the link has {0}, but a delay matrix holds only delays; pass the file directly to \
         `apply`, `lab up` or `verify`, or drop the value with `matrix convert \
         --ignore-unsupported`"
    )]
    BeyondDelay(String),
    #[error(
        "this containerlab topology has no `netem` on its links, so it defines no delays; add \
         your `containerlab tools netem set` values next to `endpoints`, as in `netem: [{{delay: \
         50ms}}, {{delay: 50ms}}]`, in a copy of the file"
    )]
    NoNetem,
    #[error(
        "this command shapes traffic, but longhaul does not interpret commands; put its values \
         next to the link's `endpoints`, as in `netem: [{{delay: 50ms}}, {{}}]`, and remove the \
         command or give every link a `netem`, in a copy of the file"
    )]
    ShapingCommand,
    #[error(
        "`mtu: {0}` would have no effect, because all links of a lab have one MTU; remove it from \
         a copy of the file, and pass --mtu to `lab up`"
    )]
    SmallMtu(u32),
    #[error("a link needs two endpoints, but this one has {0}")]
    Endpoints(usize),
    #[error("`netem` has {0} entries; write at most one for each of the two endpoints")]
    NetemEntries(usize),
    #[error("`{text}` is not {what}")]
    Value { text: String, what: &'static str },
    #[error(
        "unknown Kollaps link attribute `{0}`; expected latency, jitter, drop, upload or download"
    )]
    Attribute(String),
    #[error("{element} has no `{key}`; add one")]
    Missing {
        element: &'static str,
        key: &'static str,
    },
    #[error(
        "`{0}` is not a valid action for this schedule entry; links and bridges can join and \
         leave, and services can also crash, disconnect and reconnect"
    )]
    Action(String),
    #[error(
        "the schedule entry names neither a service or bridge (`name` and `action`) nor a link \
         (`origin` and `dest`)"
    )]
    NoSubject,
    #[error(
        "service `{0}` has several replicas, which cannot be changed individually; remove this \
         entry"
    )]
    Replicas(String),
    #[error("there is no link from `{from}` to `{to}` at this time in the schedule")]
    NoLink { from: String, to: String },
    #[error(
        "the schedule is too large: {steps} changes of a network of {nodes} nodes exceed the \
         limit of {most} paths over all steps; split it"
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
        "unknown containerlab link field `{0}`; write impairments under `netem`, as in `netem: \
         [{{delay: 50ms}}, {{delay: 50ms}}]`"
    )]
    OutsideNetem(String),
    #[error("`{0}` has `netem` settings on both the link and the endpoint; remove one of them")]
    NetemTwice(String),
    #[error("<{list}> may contain only <{entry}>, not <{found}>; rename or remove it")]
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

impl crate::error::FormatProblem for TopologyProblem {}
