//! [`PlanError`]: a problem in a plan, with its location and a suggested fix.

use std::path::Path;

use super::limits::{MAX_POINTS, MAX_TRIALS};
use longhaul_application::GraphError;
use longhaul_core::sanitize::{OneLine, excerpt};
use longhaul_core::topology::NodeName;
use longhaul_core::yaml::YamlLocation;
use longhaul_dataplane::workload::load::TraceError;
use longhaul_formats::ReadError;
use longhaul_formats::generate::GenerateError;
use longhaul_matrix::MatrixError;
use longhaul_network::intended::{ImpairmentFileErrorKind, NetworkLoadError};
use longhaul_policies::parameters::ParameterError;
use longhaul_policies::placement::files::FileError;

/// An error that prevents a plan from being run.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Impairments(#[from] NetworkLoadError),
    #[error(transparent)]
    Graph(#[from] GraphError),
    #[error(transparent)]
    Nodes(#[from] FileError),
    #[error("{file}{}", OneLine(format_args!("{}: {}", .spot, .problem)))]
    Plan {
        file: String,
        /// Location in the file.
        spot: YamlLocation,
        problem: Box<PlanErrorKind>,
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
pub type PlanBuildError = PlanError;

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
    pub(crate) fn is_about_nodes(&self) -> bool {
        matches!(self, Self::Plan { problem, .. } if problem.is_about_nodes())
    }

    /// Returns `true` if both errors are equal apart from their location.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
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
pub(super) fn joined(errors: impl IntoIterator<Item = PlanBuildError>) -> Option<PlanBuildError> {
    let mut errors: Vec<PlanBuildError> =
        errors.into_iter().flat_map(PlanBuildError::each).collect();
    if errors.len() > 1 {
        Some(PlanBuildError::Several(errors))
    } else {
        errors.pop()
    }
}

/// Returns both values, or the errors of both results.
pub fn both<A, B>(
    first: Result<A, impl Into<PlanBuildError>>,
    second: Result<B, impl Into<PlanBuildError>>,
) -> Result<(A, B), PlanBuildError> {
    match (first, second) {
        (Ok(first), Ok(second)) => Ok((first, second)),
        (Err(first), Err(second)) => Err(first.into().and(second.into())),
        (Err(first), Ok(_)) => Err(first.into()),
        (Ok(_), Err(second)) => Err(second.into()),
    }
}

/// Returns all values, or the errors of all results.
pub fn all<T, E: Into<PlanBuildError>>(
    parts: impl IntoIterator<Item = Result<T, E>>,
) -> Result<Vec<T>, PlanBuildError> {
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
pub fn failure_of<T>(result: Result<T, impl Into<PlanBuildError>>) -> Option<PlanBuildError> {
    result.err().map(Into::into)
}

/// Fails with all given errors, if there are any.
pub fn check_all(
    errors: impl IntoIterator<Item = Option<PlanBuildError>>,
) -> Result<(), PlanBuildError> {
    match joined(errors.into_iter().flatten()) {
        Some(error) => Err(error),
        None => Ok(()),
    }
}

/// A problem with its source location.
pub type LocatedPlanError = (YamlLocation, PlanErrorKind);

impl From<LocatedPlanError> for PlanError {
    fn from((location, problem): LocatedPlanError) -> Self {
        Self::Plan {
            file: String::new(),
            spot: location,
            problem: Box::new(problem),
        }
    }
}

/// Returns an error for a value that is out of range.
pub fn out_of_range(
    location: YamlLocation,
    what: &'static str,
    value: &dyn ToString,
    wanted: &'static str,
) -> LocatedPlanError {
    (
        location,
        PlanErrorKind::Bounds {
            what,
            value: value.to_string(),
            wanted,
        },
    )
}

impl PlanErrorKind {
    /// Returns `true` if the problem depends on a topology's nodes, and so may be caused by an
    /// invalid topology.
    pub(crate) fn is_about_nodes(&self) -> bool {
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
pub enum PlanErrorKind {
    #[error("{0}")]
    Form(String),
    #[error("internal error: the plan is incomplete, but validation found no error")]
    Incomplete,
    #[error("unsupported apiVersion `{}`; expected longhaul/v1", excerpt(.0))]
    Version(String),
    #[error("`{}` is not a valid folder name; use letters, digits, `-`, `_` and `.`, starting with a letter or digit", excerpt(.0))]
    Name(String),
    #[error("unknown testbed `{}`; expected {known}", excerpt(.name))]
    Testbed { name: String, known: String },
    #[error("the plan defines no experiment; add {0}")]
    NoKind(String),
    #[error("a plan may have only one of {0}")]
    Kinds(String),
    #[error("nodes need either `cpu` and `memory`, or only `slack`")]
    Nodes,
    #[error(
        "{0} has no capacity; list this node, or set a default for unlisted nodes with `each: \
         {{cpu: …, memory: …}}`"
    )]
    NoCapacity(NodeName),
    #[error("clients need either `each` and `rate`, or `trace`")]
    Clients,
    #[error("a load needs either `rate` or `trace`")]
    Load,
    #[error("{file}: {problem}")]
    Trace { file: String, problem: TraceError },
    #[error(
        "this kind of experiment is only simulated and does not run on a testbed; set `testbed: simulation`"
    )]
    Computed,
    #[error("there must be at least one {0}")]
    NoneOf(&'static str),
    #[error("there are two {what} called `{}`", excerpt(.name))]
    Twice { what: &'static str, name: String },
    #[error(
        "a topology needs exactly one of matrix, cities, random, regions, uniform and \
         impairments; this one has {0}"
    )]
    Sources(usize),
    #[error("{field} applies only to {to}")]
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
    #[error("unknown policy `{}`; expected one of {known}", excerpt(.name))]
    Policy { name: String, known: String },
    #[error("strategies of {0} take only a name and parameters; remove `policy`")]
    OnlyParameters(&'static str),
    #[error("a strategy may have either `policy` or `program`, not both")]
    PolicyAndProgram,
    #[error("strategies of {0} cannot be programs; name a policy")]
    NoProgram(&'static str),
    #[error("the strategy has no policy; set `policy` to a name from `longhaul policies`")]
    NoPolicy,
    #[error("a strategy without a policy needs a name")]
    Unnamed,
    #[error(transparent)]
    Parameter(#[from] ParameterError),
    #[error(transparent)]
    Generate(#[from] GenerateError),
    #[error(transparent)]
    Impaired(#[from] ImpairmentFileErrorKind),
    #[error("in {topology}: {problem}")]
    In {
        topology: String,
        problem: Box<ImpairmentFileErrorKind>,
    },
    #[error(
        "the path from {from} to {to} has {what}, but simulation supports only delay, jitter and \
         loss; set `testbed: lab`, or remove the field or the `profile` that adds this"
    )]
    NotSimulated {
        from: NodeName,
        to: NodeName,
        what: &'static str,
    },
    #[error(
        "this event needs a delay matrix, not an impairment file, because it changes only delays"
    )]
    EventImpairments,
    #[error(transparent)]
    Matrix(#[from] MatrixError),
    #[error("there is no {what} `{}`{known}", excerpt(.name))]
    Unknown {
        what: &'static str,
        name: String,
        known: String,
    },
    #[error("cannot vary `{}`: {missing}", excerpt(.path))]
    NothingToVary { path: String, missing: String },
    #[error("cannot set `{}`: {missing}", excerpt(.path))]
    NothingToSet { path: String, missing: String },
    #[error("`{}` is set twice; keep one value", excerpt(.0))]
    SetTwice(String),
    #[error("with {what}: {problem}")]
    Point {
        what: String,
        problem: Box<PlanErrorKind>,
    },
    #[error("{0}")]
    PointFile(String),
    #[error("the plan asks for {0} trials; at most {most} can be run", most = MAX_TRIALS)]
    TooMany(u64),
    #[error("the sweep has {0} points; at most {most} can be run", most = MAX_POINTS)]
    TooManyPoints(u64),
    #[error("`{}` cannot be used as a label in a figure; use at most 100 characters and no control characters", excerpt(.0))]
    Label(String),
    #[error(
        "a claim needs `crossing`, `notTestable`, or `metric` and `of` with `above` or bounds; \
         bounds are `between`, `about`, `atLeast` and `atMost`, and apply to a ratio if `over` is \
         set"
    )]
    Claim,
    #[error("`above` expects a strategy; for a number, use `between: [{}, …]`", excerpt(.0))]
    AboveNumber(String),
    #[error("`below` expects a strategy; for a number, use `atMost: {}`", excerpt(.0))]
    BelowNumber(String),
    #[error("`between` cannot be combined with `atLeast` or `atMost`; use one form or the other")]
    BetweenAndOne,
    #[error(
        "`at` selects points of a sweep, but this plan has no sweep; add `sweep`, or remove `at`"
    )]
    NoSweep,
    #[error("{metric} ranges from 0 to 1, so {value} is too large; use {cure}")]
    MoreThanAll {
        metric: String,
        value: String,
        cure: String,
    },
    #[error("{field} has no effect in a simulation; remove it, or set `testbed: lab`")]
    VirtualTime { field: &'static str },
    #[error("the testbed cannot emulate this plan after applying timeScale: {}", OneLine(.what))]
    Pace { what: String },
    #[error("{0}")]
    Unplayable(&'static str),
    #[error(
        "`crossCheck` compares with a simulation, but these programs cannot be simulated; remove `crossCheck`"
    )]
    NotCompared,
    #[error(
        "a claim with `relativeTo` needs `metric`, `of`, `between` (the bounds of the ratio) and `topology`"
    )]
    Growth,
    #[error(
        "a claim relative to a point of the sweep needs `metric`, `of`, bounds such as `atMost: \
         1.2`, and `at` to select the point to compare"
    )]
    Rise,
    #[error("an event needs either `at` or `every`, such as `at: 20s`")]
    When,
    #[error(
        "the event at {at} is after the end of the trial at {end}; move it, or raise `duration`"
    )]
    AfterEnd {
        at: longhaul_core::units::Span,
        end: longhaul_core::units::Span,
    },
}
