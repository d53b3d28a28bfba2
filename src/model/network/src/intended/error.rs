//! Errors in impairment files, with their location and a suggested fix.

use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::{NameError, NodeName};
use longhaul_core::units::{Delay, Rate, UnknownUnit};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::ReadError;
use longhaul_matrix::{MAX_DELAY, MatrixError};
use longhaul_shaping::{ImpairmentError, QuantileTableError};

/// A problem and its location in the impairment file.
pub(super) type LocatedFileError = (YamlLocation, ImpairmentFileErrorKind);

#[derive(Debug, thiserror::Error)]
pub enum NetworkLoadError {
    #[error(transparent)]
    Matrix(#[from] ReadError),
    #[error("{file}{}", OneLine(format_args!("{}: {}{}", .spot, .problem, remedy(.problem))))]
    File {
        file: String,
        spot: YamlLocation,
        problem: Box<ImpairmentFileErrorKind>,
    },
}

/// Returns the remedy for a problem whose own message also appears where no file is involved.
fn remedy(problem: &ImpairmentFileErrorKind) -> &'static str {
    match problem {
        ImpairmentFileErrorKind::UnknownNode(_) => "; use a name from the matrix or from `regions`",
        _ => "",
    }
}

impl NetworkLoadError {
    /// Returns a function that attributes a problem to `file`, for `map_err`.
    pub(super) fn in_file(file: &str) -> impl Fn(LocatedFileError) -> Self {
        move |(location, problem)| Self::new(file, location, problem)
    }

    pub(super) fn new(
        file: &str,
        location: YamlLocation,
        problem: ImpairmentFileErrorKind,
    ) -> Self {
        Self::File {
            file: file.to_owned(),
            spot: location,
            problem: Box::new(problem),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImpairmentFileErrorKind {
    #[error(
        "`--rows` applies only to tables, but this file lists delays between regions; remove the \
         option"
    )]
    NoRows,
    #[error(
        "the file is a topology, whose links define their own jitter, loss and rate; remove \
         `--jitter`, `--loss` and `--rate`"
    )]
    TopologyHasAll,
    #[error(transparent)]
    Unit(#[from] UnknownUnit),
    #[error("{0}")]
    Form(String),
    #[error("unsupported apiVersion `{0}`; expected longhaul/v1")]
    Version(String),
    #[error(
        "`defaults` applies to every path, so it cannot have `from` or `to`; move this rule under \
         `paths`"
    )]
    DefaultsWithEnds,
    #[error(
        "`defaults` applies to every path, so it cannot have `between`; move this rule under \
         `paths`"
    )]
    DefaultsBetween,
    #[error("`between: random` is allowed only in the events of a plan; name both ends here")]
    RandomEnds,
    #[error("`between` already names both ends; remove `from` and `to`")]
    BetweenWithEnds,
    #[error("there is no node and no region called `{0}`")]
    UnknownNode(String),
    #[error("this rule matches no path: `from` and `to` are the same node; name two nodes")]
    NoPath,
    #[error("this rule matches no path: both of its ends are the same node; name two nodes")]
    NoPathBetween,
    #[error(
        "`service` has no effect on its own; add an impairment, such as `loss: 1%`, or remove it"
    )]
    ServiceAlone,
    #[error("this rule sets nothing; put `-` only before the first field of a rule, or remove it")]
    EmptyRule,
    #[error("there is no region called `{0}`; define it under `regions`")]
    UnknownRegion(String),
    #[error("`{0}` is already the name of a node; rename the region")]
    RegionIsNode(String),
    #[error(
        "the pattern `{0}` needs a matrix whose node names it can match; set `matrix`, or list \
         the region's nodes by name"
    )]
    PatternWithoutMatrix(String),
    #[error(
        "node `{0}` is already in region `{1}`; when delays are defined between regions, a node \
         can be in only one region"
    )]
    InTwoRegions(NodeName, String),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error(
        "the file defines no delays; set `matrix`, or list regions and the delays between them"
    )]
    NoDelays,
    #[error(
        "`--split-rtt` applies only to matrices of round-trip times, but this file lists one-way \
         delays; remove the option"
    )]
    NothingToSplit,
    #[error("`matrix` and `matrices: {{delay: …}}` both set the delay matrix; remove one of them")]
    TwoMatrices,
    #[error("no delay is defined between regions `{0}` and `{1}` in either direction")]
    NoRegionDelay(String, String),
    #[error(
        "`{0}` has no agent, so its path to `{1}` supports only `delay`; put jitter, loss and \
         other impairments on the path from `{1}`"
    )]
    FarEnd(NodeName, NodeName),
    #[error(
        "`{0}` has no agent, so it cannot have a downlink; remove `down`, and put a `rate` on the \
         paths to `{0}`"
    )]
    FarDownlink(NodeName),
    #[error(
        "the nodes of this jitter, loss or rate table differ from those of the delay matrix: {0}"
    )]
    OtherNodes(String),
    #[error(transparent)]
    Matrix(#[from] MatrixError),
    #[error(
        "the path from {from} to {to}: cannot subtract {less} from its delay of {delay}; \
         subtract at most {delay}"
    )]
    BelowZero {
        from: NodeName,
        to: NodeName,
        delay: Delay,
        less: Delay,
    },
    #[error("the path from {from} to {to}: a delay of {delay} exceeds the maximum of {MAX_DELAY}")]
    TooLong {
        from: NodeName,
        to: NodeName,
        delay: Delay,
    },
    #[error("`queue` has no effect without `up` or `down`; add a rate limit with one of them")]
    QueueAlone,
    #[error(transparent)]
    Link(ImpairmentError),
    #[error("a downlink rate of {0} is below the minimum of 8kbit")]
    SlowDownlink(Rate),
    #[error("`loss`, `bursts` and `states` are mutually exclusive; keep only one of them")]
    SeveralLosses,
    #[error("{0} has no effect without {1} in this rule or an earlier one")]
    Alone(&'static str, &'static str),
    #[error("`except` cannot be combined with `service`; put `except` in a rule without `service`")]
    ExceptOfService,
    #[error("the path from {from} to {to}: {cause}")]
    Nonsense {
        from: NodeName,
        to: NodeName,
        cause: ImpairmentError,
    },
    #[error("invalid distribution table entry `{0}`; expected a whole number from -32768 to 32767")]
    Entry(String),
    #[error(
        "`{0}` is not a delay; expected one delay per line, such as 1.5 (milliseconds) or 20ms"
    )]
    Sample(String),
    #[error(transparent)]
    Table(#[from] QuantileTableError),
    #[error("the file is not UTF-8 text")]
    NoText,
}
