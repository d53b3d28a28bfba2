//! [`PlanError`]: a problem in a plan, with its location and a suggested fix.

use std::path::Path;

use longhaul_application::GraphError;
use longhaul_core::topology::NodeName;
use longhaul_core::wording::{OneLine, excerpt};
use longhaul_core::yaml::Spot;
use longhaul_dataplane::workload::load::TraceError;
use longhaul_formats::ReadError;
use longhaul_formats::generate::GenerateError;
use longhaul_matrix::MatrixError;
use longhaul_network::intended::{FileProblem, IntendedError};
use longhaul_policies::parameters::ParameterError;
use longhaul_policies::placement::files::FileError;

/// An error that prevents a plan from being run.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Impairments(#[from] IntendedError),
    #[error(transparent)]
    Graph(#[from] GraphError),
    #[error(transparent)]
    Nodes(#[from] FileError),
    #[error("{file}{}", OneLine(format_args!("{}: {}", .spot, .problem)))]
    Plan {
        file: String,
        /// Location in the file.
        spot: Spot,
        problem: Box<PlanProblem>,
    },
    /// Several errors in file order, displayed one per line.
    #[error("{}", lines(.0))]
    Several(Vec<PlanError>),
}

fn lines(errors: &[PlanError]) -> String {
    errors
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join("\n")
}

/// An error from an experiment kind. The plan loader adds the file name.
pub type Failure = PlanError;

impl PlanError {
    /// Sets the file name of the plan that the error is in.
    #[must_use]
    pub fn in_file(self, path: &Path) -> Self {
        match self {
            Self::Plan { spot, problem, .. } => Self::Plan {
                file: path.display().to_string(),
                spot,
                problem,
            },
            Self::Several(errors) => {
                let errors = errors.into_iter().map(|error| error.in_file(path));
                Self::Several(errors.collect())
            }
            error => error,
        }
    }

    /// Returns `true` if the error depends on a topology's nodes.
    pub(super) fn is_about_nodes(&self) -> bool {
        matches!(self, Self::Plan { problem, .. } if problem.is_about_nodes())
    }

    /// Returns `true` if both errors are equal apart from their location.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Plan { problem: own, .. }, Self::Plan { problem, .. }) => {
                own.to_string() == problem.to_string()
            }
            _ => self.to_string() == other.to_string(),
        }
    }

    /// Flattens the error into its individual errors.
    pub fn each(self) -> Vec<Self> {
        match self {
            Self::Several(errors) => errors.into_iter().flat_map(Self::each).collect(),
            error => vec![error],
        }
    }

    /// Combines two errors into one.
    pub(crate) fn and(self, other: Self) -> Self {
        let mut errors = self.each();
        errors.extend(other.each());
        Self::Several(errors)
    }
}

/// Combines any number of errors into one, or returns `None` if there are none.
pub(super) fn joined(errors: impl IntoIterator<Item = Failure>) -> Option<Failure> {
    let mut errors: Vec<Failure> = errors.into_iter().flat_map(Failure::each).collect();
    if errors.len() > 1 {
        Some(Failure::Several(errors))
    } else {
        errors.pop()
    }
}

/// Returns both values, or the errors of both results.
pub fn both<A, B>(
    first: Result<A, impl Into<Failure>>,
    second: Result<B, impl Into<Failure>>,
) -> Result<(A, B), Failure> {
    match (first, second) {
        (Ok(first), Ok(second)) => Ok((first, second)),
        (Err(first), Err(second)) => Err(first.into().and(second.into())),
        (Err(first), Ok(_)) => Err(first.into()),
        (Ok(_), Err(second)) => Err(second.into()),
    }
}

/// Returns all values, or the errors of all results.
pub fn all<T, E: Into<Failure>>(
    parts: impl IntoIterator<Item = Result<T, E>>,
) -> Result<Vec<T>, Failure> {
    let mut values = Vec::new();
    let mut errors = Vec::new();
    for part in parts {
        match part {
            Ok(part) => values.push(part),
            Err(error) => errors.push(Some(error.into())),
        }
    }
    check_all(errors)?;
    Ok(values)
}

/// Returns the error of `result`, if any, in the form that [`check_all`] takes.
pub fn failure_of<T>(result: Result<T, impl Into<Failure>>) -> Option<Failure> {
    result.err().map(Into::into)
}

/// Fails with all given errors, if there are any.
pub fn check_all(errors: impl IntoIterator<Item = Option<Failure>>) -> Result<(), Failure> {
    match joined(errors.into_iter().flatten()) {
        Some(error) => Err(error),
        None => Ok(()),
    }
}

/// A problem with its source location.
pub type LocatedProblem = (Spot, PlanProblem);

impl From<LocatedProblem> for PlanError {
    fn from((spot, problem): LocatedProblem) -> Self {
        Self::Plan {
            file: String::new(),
            spot,
            problem: Box::new(problem),
        }
    }
}

/// Returns an error for a value that is out of range.
pub fn out_of_range(
    spot: Spot,
    what: &'static str,
    value: &dyn ToString,
    wanted: &'static str,
) -> LocatedProblem {
    (
        spot,
        PlanProblem::Bounds {
            what,
            value: value.to_string(),
            wanted,
        },
    )
}

impl PlanProblem {
    /// Returns `true` if the problem depends on a topology's nodes, and so may be caused by an
    /// invalid topology.
    pub(super) fn is_about_nodes(&self) -> bool {
        match self {
            Self::Unknown { what, .. } => ["node", "matrix"].contains(what),
            Self::Bounds { what, .. } => {
                ["count", "carbon", "the number of domains"].contains(what)
            }
            Self::NoCapacity(_) | Self::In { .. } | Self::PointFile(_) => true,
            _ => false,
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum PlanProblem {
    #[error("{0}")]
    Form(String),
    #[error("a part of the plan is missing")]
    Incomplete,
    #[error("apiVersion is `{}`; this longhaul reads longhaul/v1", excerpt(.0))]
    Version(String),
    #[error("`{}` cannot name a folder; use letters, digits, `-`, `_` and `.`, beginning with a letter or digit", excerpt(.0))]
    Name(String),
    #[error("there is no testbed `{}`; write {known}", excerpt(.name))]
    Testbed { name: String, known: String },
    #[error("the plan defines no experiment; write {0}")]
    NoKind(String),
    #[error("a plan has only one of {0}")]
    Kinds(String),
    #[error("nodes have cpu and memory, or else slack")]
    Nodes,
    #[error(
        "{0} has no capacity; write `each: {{cpu: …, memory: …}}` for all nodes that are not named, or add it"
    )]
    NoCapacity(NodeName),
    #[error("clients have each and rate, or else trace")]
    Clients,
    #[error("a load has a rate, or else a trace")]
    Load,
    #[error("{file}: {problem}")]
    Trace { file: String, problem: TraceError },
    #[error("placements are computed, in no testbed; write testbed: simulation")]
    Computed,
    #[error("there must be at least one {0}")]
    NoneOf(&'static str),
    #[error("there are two {what} called `{}`", excerpt(.name))]
    Twice { what: &'static str, name: String },
    #[error(
        "a topology has one of matrix, cities, random, regions, uniform and impairments; this has {0}"
    )]
    Sources(usize),
    #[error("{field} belongs to {to}")]
    Belongs {
        field: &'static str,
        to: &'static str,
    },
    #[error("{what} is {value}; it has to be {wanted}")]
    Bounds {
        what: &'static str,
        value: String,
        wanted: &'static str,
    },
    #[error("there is no policy `{}`; there are {known}", excerpt(.name))]
    Policy { name: String, known: String },
    #[error("strategies of {0} have a name and parameters; leave policy: out")]
    OnlyParameters(&'static str),
    #[error("a strategy has a policy of longhaul or a program, not both")]
    PolicyAndProgram,
    #[error("strategies of {0} cannot be programs; name a policy")]
    NoProgram(&'static str),
    #[error("a strategy names its policy; write policy: and one that `longhaul policies` lists")]
    NoPolicy,
    #[error("a strategy without a policy needs a name")]
    Unnamed,
    #[error(transparent)]
    Parameter(#[from] ParameterError),
    #[error(transparent)]
    Generate(#[from] GenerateError),
    #[error(transparent)]
    Impaired(#[from] FileProblem),
    #[error("in {topology}: {problem}")]
    In {
        topology: String,
        problem: Box<FileProblem>,
    },
    #[error(
        "the path from {from} to {to} has {what}; in simulation there are delay, jitter and loss"
    )]
    NotSimulated {
        from: NodeName,
        to: NodeName,
        what: &'static str,
    },
    #[error("an event has a delay matrix; jitter and loss stay those of the topology")]
    EventImpairments,
    #[error(transparent)]
    Matrix(#[from] MatrixError),
    #[error("there is no {what} `{}`{known}", excerpt(.name))]
    Unknown {
        what: &'static str,
        name: String,
        known: String,
    },
    #[error("there is nothing at `{}` to vary: {missing}", excerpt(.path))]
    NothingToVary { path: String, missing: String },
    #[error("there is nothing at `{}` to set: {missing}", excerpt(.path))]
    NothingToSet { path: String, missing: String },
    #[error("`{}` is set twice; keep one value", excerpt(.0))]
    SetTwice(String),
    #[error("with {what}: {problem}")]
    Point {
        what: String,
        problem: Box<PlanProblem>,
    },
    #[error("{0}")]
    PointFile(String),
    #[error("the plan asks for {0} trials; at most {most} can be run", most = super::MAX_TRIALS)]
    TooMany(u64),
    #[error("the sweep has {0} points; at most {most} can be run", most = super::MAX_POINTS)]
    TooManyPoints(u64),
    #[error("`{}` cannot be used as a label in a figure; use up to 100 letters without control characters", excerpt(.0))]
    Label(String),
    #[error(
        "a claim has a metric and `of` with `between` or `above`, or else crossing or notTestable; \
         `about`, `atLeast` and `atMost` are bounds too, and `over` makes them those of a ratio"
    )]
    Claim,
    #[error("`above` names a strategy; for a number, write between: [{}, …]", excerpt(.0))]
    AboveNumber(String),
    #[error("`below` names a strategy; for a number, write atMost: {}", excerpt(.0))]
    BelowNumber(String),
    #[error("a claim has `between`, or else `atLeast` and `atMost`; write one of these forms")]
    BetweenAndOne,
    #[error("`at` names points of the sweep, and this plan has none; write sweep:, or remove `at`")]
    NoSweep,
    #[error("{metric} goes from 0 to 1, and {value} is more; write {cure}")]
    MoreThanAll {
        metric: String,
        value: String,
        cure: String,
    },
    #[error("{field} is for testbed: lab; a simulation needs none")]
    VirtualTime { field: &'static str },
    #[error("at this timeScale, on the testbed, {}", OneLine(.what))]
    Pace { what: String },
    #[error("{0}")]
    Unplayable(&'static str),
    #[error("there is no simulation to compare these programs with; leave crossCheck out")]
    NotCompared,
    #[error(
        "a claim with relativeTo has a metric, `of`, `between` (how many times as much) and a topology"
    )]
    Growth,
    #[error(
        "a claim relative to a point of the sweep has a metric, `of`, bounds such as `atMost: 1.2`, and its own point `at`"
    )]
    Rise,
    #[error("an event has either `at: 20s` or `every: 20s`")]
    When,
    #[error("this happens at {at}, after the end at {end}")]
    AfterEnd {
        at: longhaul_core::units::Span,
        end: longhaul_core::units::Span,
    },
}
