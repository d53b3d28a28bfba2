//! Errors in impairment files, with their location and a suggested fix.

use longhaul_core::topology::{NameError, NodeName};
use longhaul_core::units::{Delay, Rate, UnknownUnit};
use longhaul_core::wording::OneLine;
use longhaul_core::yaml::Spot;
use longhaul_formats::ReadError;
use longhaul_matrix::{MAX_DELAY, MatrixError};
use longhaul_shaping::{ImpairmentError, TableError};

/// A problem and its location in the impairment file.
pub(super) type LocatedProblem = (Spot, FileProblem);

#[derive(Debug, thiserror::Error)]
pub enum IntendedError {
    #[error(transparent)]
    Matrix(#[from] ReadError),
    #[error("{file}{}", OneLine(format_args!("{}: {}", .spot, .problem)))]
    File {
        file: String,
        spot: Spot,
        problem: Box<FileProblem>,
    },
}

impl IntendedError {
    /// Returns a function that attributes a problem to `file`, for `map_err`.
    pub(super) fn in_file(file: &str) -> impl Fn(LocatedProblem) -> Self {
        move |(spot, problem)| Self::new(file, spot, problem)
    }

    pub(super) fn new(file: &str, spot: Spot, problem: FileProblem) -> Self {
        Self::File {
            file: file.to_owned(),
            spot,
            problem: Box::new(problem),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FileProblem {
    #[error(
        "delays between regions name both ends, and `--rows` is for tables; leave the option out"
    )]
    NoRows,
    #[error(
        "is a topology, whose links say jitter, loss and rate themselves; leave `--jitter`, `--loss` and `--rate` out"
    )]
    TopologyHasAll,
    #[error(transparent)]
    Unit(#[from] UnknownUnit),
    #[error("{0}")]
    Form(String),
    #[error("apiVersion is `{0}`; this longhaul reads longhaul/v1")]
    Version(String),
    #[error("defaults are for every path; `from` and `to` belong under paths")]
    DefaultsWithEnds,
    #[error("defaults are for every path; `between` belongs under paths")]
    DefaultsBetween,
    #[error("only events of plans are `between: random` nodes; name both ends here")]
    RandomEnds,
    #[error("`between` names both ends already; leave `from` and `to` out")]
    BetweenWithEnds,
    #[error("there is no node and no region called `{0}`")]
    UnknownNode(String),
    #[error("this rule matches no path: `from` and `to` are the same node")]
    NoPath,
    #[error("this rule matches no path: both of its ends are the same node")]
    NoPathBetween,
    #[error(
        "`service` has no effect alone; add what happens to its packets, such as `loss: 1%`, or leave it out"
    )]
    ServiceAlone,
    #[error("there is no region called `{0}`; regions are listed under regions")]
    UnknownRegion(String),
    #[error("a node is called `{0}` too; give the region another name")]
    RegionIsNode(String),
    #[error("`{0}` is a pattern; without a matrix a region lists its nodes by name")]
    PatternWithoutMatrix(String),
    #[error("node `{0}` is in region `{1}` already; with delays between regions a node is in one")]
    InTwoRegions(NodeName, String),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("no delays are given; name a matrix, or list regions with the delays between them")]
    NoDelays,
    #[error(
        "`--split-rtt` is for matrices of round-trip times, and this file lists one-way delays; leave the option out"
    )]
    NothingToSplit,
    #[error("matrix is given already; `matrices: {{delay: …}}` is the same; keep one of the two")]
    TwoMatrices,
    #[error("no delay is given from region `{0}` to region `{1}`, nor back")]
    NoRegionDelay(String, String),
    #[error(
        "`{0}` has no agent, and so its packets to `{1}` can have no more than a delay; put jitter, loss and the like on the way from `{1}`"
    )]
    FarEnd(NodeName, NodeName),
    #[error(
        "`{0}` has no agent, so it cannot have a downlink; leave `down` out, and put a `rate` on the paths to `{0}`"
    )]
    FarDownlink(NodeName),
    #[error("it is for other nodes than the delay matrix: {0}")]
    OtherNodes(String),
    #[error(transparent)]
    Matrix(#[from] MatrixError),
    #[error("the path from {from} to {to}: {less} less than its delay of {delay} is below zero")]
    BelowZero {
        from: NodeName,
        to: NodeName,
        delay: Delay,
        less: Delay,
    },
    #[error("the path from {from} to {to}: a delay of {delay} is more than {MAX_DELAY}")]
    TooLong {
        from: NodeName,
        to: NodeName,
        delay: Delay,
    },
    #[error("`queue` has no effect without `up` or `down`; add the rate that packets wait for")]
    QueueAlone,
    #[error(transparent)]
    Link(ImpairmentError),
    #[error("a downlink of {0} is less than 8kbit")]
    SlowDownlink(Rate),
    #[error("loss, bursts and states exclude each other; keep one of them")]
    SeveralLosses,
    #[error("{0} has no effect without {1} in this rule or before it")]
    Alone(&'static str, &'static str),
    #[error(
        "a rule for a service has no exceptions of its own; put `except` into a rule without `service`"
    )]
    ExceptOfService,
    #[error("the path from {from} to {to}: {cause}")]
    Nonsense {
        from: NodeName,
        to: NodeName,
        cause: ImpairmentError,
    },
    #[error("`{0}` is not an entry of a table; entries are whole numbers from -32768 to 32767")]
    Entry(String),
    #[error(
        "`{0}` is not a delay; write one on each line, as 1.5 in milliseconds or with its unit as in 20ms"
    )]
    Sample(String),
    #[error(transparent)]
    Table(#[from] TableError),
    #[error("is not UTF-8 text")]
    NoText,
}
