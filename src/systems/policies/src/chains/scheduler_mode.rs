//! [`Place`]: whether a central scheduler or sidecars choose replicas, and how long a decision
//! takes.

use crate::parameters::{Definition, Kind, Parameters, Value};
use longhaul_core::units::Span;

const MAX_TIME: Span = Span::from_secs(60);

/// The component that chooses replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// A central scheduler that knows every load and decides for whole chains.
    Central(Central),
    /// A sidecar at each service that chooses the next hop.
    Sidecars(Sidecars),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Central {
    /// Duration of a decision, used if it is configured rather than measured.
    pub takes: Span,
    /// Determines whether the duration of a decision is configured or measured.
    pub solver: Solver,
    /// Number of concurrent decisions.
    pub schedulers: usize,
    /// True if requests are routed through the scheduler's host.
    pub through: bool,
}

/// Source of the time that a central decision takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Solver {
    Assumed,
    /// The measured running time of the [`labels`](super::label_setting) solver.
    Labels,
    /// The measured running time of the [`milp`](super::integer_program) solver.
    Milp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sidecars {
    /// Duration of a decision, used if it is configured rather than measured.
    pub takes: Span,
    /// True if the duration is measured by running the policy.
    pub is_measured: bool,
    /// Interval at which a sidecar refreshes its view of the replicas' loads; zero if the view is
    /// always current.
    pub refresh: Span,
    /// True if a sidecar adds the requests that it has sent since the last refresh to its load
    /// estimates.
    pub counts_own: bool,
}

pub const CENTRAL_TAKES: Definition = Definition {
    name: "takes",
    what: "time per scheduling decision if `solver` is `assumed`",
    kind: Kind::Time(Span::ZERO, MAX_TIME),
    default: Value::Time(Span::from_millis(2)),
};

pub const SOLVER: Definition = Definition {
    name: "solver",
    what: "whether the decision time is assumed (`takes`), or measured by running a label-setting \
        algorithm or an integer program",
    kind: Kind::Choice(&["assumed", "labels", "milp"]),
    default: Value::Choice("assumed"),
};

pub const SCHEDULERS: Definition = Definition {
    name: "schedulers",
    what: "number of decisions that the central scheduler can make concurrently",
    kind: Kind::Count(1, 1_024),
    default: Value::Count(1),
};

pub const THROUGH: Definition = Definition {
    name: "through",
    what: "route requests through the scheduler's host, which costs one more message",
    kind: Kind::Flag,
    default: Value::Flag(false),
};

pub const SIDECAR_TAKES: Definition = Definition {
    name: "takes",
    what: "decision time of a sidecar at each hop except the last",
    kind: Kind::Time(Span::ZERO, MAX_TIME),
    default: Value::Time(Span::from_millis(1)),
};

pub const CHOICE: Definition = Definition {
    name: "solver",
    what: "whether a sidecar's decision time is assumed (`takes`), or measured on this machine",
    kind: Kind::Choice(&["assumed", "greedy"]),
    default: Value::Choice("assumed"),
};

pub const REFRESH: Definition = Definition {
    name: "refresh",
    what: "how often sidecars refresh their view of the replicas' loads; 0 means always up to date",
    kind: Kind::Time(Span::ZERO, MAX_TIME),
    default: Value::Time(Span::from_millis(2_000)),
};

pub const OWN: Definition = Definition {
    name: "own",
    what: "whether a sidecar's load estimates include the requests that it has sent since the \
        last refresh",
    kind: Kind::Flag,
    default: Value::Flag(true),
};

/// Reads the settings of a central scheduler from the parameters [`CENTRAL_TAKES`], [`SOLVER`],
/// [`SCHEDULERS`] and [`THROUGH`].
pub fn central(parameters: &Parameters) -> Place {
    Place::Central(Central {
        takes: parameters.time(CENTRAL_TAKES.name),
        solver: match parameters.choice(SOLVER.name) {
            "labels" => Solver::Labels,
            "milp" => Solver::Milp,
            _ => Solver::Assumed,
        },
        schedulers: usize::try_from(parameters.count(SCHEDULERS.name)).unwrap_or(1),
        through: parameters.flag(THROUGH.name),
    })
}

/// Reads the settings of the sidecars from the parameters [`SIDECAR_TAKES`], [`CHOICE`],
/// [`REFRESH`] and [`OWN`].
pub fn sidecars(parameters: &Parameters) -> Place {
    Place::Sidecars(Sidecars {
        takes: parameters.time(SIDECAR_TAKES.name),
        is_measured: parameters.choice(CHOICE.name) == "greedy",
        refresh: parameters.time(REFRESH.name),
        counts_own: parameters.flag(OWN.name),
    })
}
