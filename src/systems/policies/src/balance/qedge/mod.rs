//! QEdgeProxy: keeps a pool of instances that are likely to answer in time. Most requests go to
//! those that meet the target and a decaying share to the others. An instance that fails too often
//! enters a cooldown.
//!
//! - `pool`: turns estimates into shares (algorithm 1, lines 20 to 24).
//! - `record`: per-instance state (algorithm 2, lines 5 to 8; sections 4.4 and 4.5 of the
//!   algorithms).
//! - `balancer`: the control flow (algorithms 1 to 4).
//!
//! The available version of the paper gives neither formulas nor constants. Every choice made in
//! their place is a parameter.

mod balancer;
mod exploit_explore_pool;
mod instance_stats;

use crate::parameters::{Definition, Kind, Parameters, Value};
use longhaul_core::units::Span;

use super::{Policy, Qos};

use balancer::QEdge;

const INTERVAL: Definition = Definition {
    name: "interval",
    what: "interval between updates of the instance pool and its weights (H)",
    kind: Kind::Time(Span::from_millis(1), Span::from_secs(3600)),
    default: Value::Time(Span::from_secs(5)),
};

const EPSILON: Definition = Definition {
    name: "epsilon",
    what: "initial exploration rate, which is restored whenever the QoS target is missed (ε₀)",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.3),
};

const DECAY: Definition = Definition {
    name: "gamma",
    what: "decay factor of the exploration rate after an interval that met the target (γ)",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.9),
};

const MIN_EPSILON: Definition = Definition {
    name: "epsilon-least",
    what: "minimum exploration rate",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.005),
};

const SMOOTHING: Definition = Definition {
    name: "eta",
    what: "constant added to every instance's score to keep it above 0 (η)",
    kind: Kind::Number(0.0, 10.0),
    default: Value::Number(0.01),
};

const EXCEEDING: Definition = Definition {
    name: "exceeding",
    what: "whether an instance's estimated on-time rate must reach or exceed the QoS target for \
        it to join the pool",
    kind: Kind::Choice(&["reached", "above"]),
    default: Value::Choice("reached"),
};

const BANDWIDTH: Definition = Definition {
    name: "bandwidth-least",
    what: "minimum bandwidth of the kernel density estimate (h_min)",
    kind: Kind::Time(Span::ZERO, Span::from_secs(60)),
    default: Value::Time(Span::from_millis(1)),
};

const SAMPLE_CAP: Definition = Definition {
    name: "sample-cap",
    what: "number of latency samples kept per instance",
    kind: Kind::Count(1, 1_000_000),
    default: Value::Count(512),
};

const ERROR_COUNT: Definition = Definition {
    name: "error-count",
    what: "number of latency violations tolerated before an instance enters its cooldown (E)",
    kind: Kind::Count(0, 1_000_000),
    default: Value::Count(5),
};

const ERRORS: Definition = Definition {
    name: "errors",
    what: "whether `error-count` counts only consecutive latency violations, or all within the \
        QoS window",
    kind: Kind::Choice(&["consecutive", "window"]),
    default: Value::Choice("consecutive"),
};

const COOLDOWN: Definition = Definition {
    name: "cooldown",
    what: "duration of an instance's cooldown (D)",
    kind: Kind::Time(Span::ZERO, Span::from_secs(3600)),
    default: Value::Time(Span::from_secs(5)),
};

const FAILURE: Definition = Definition {
    name: "failure-latency",
    what: "minimum latency recorded for an unanswered request",
    kind: Kind::Time(Span::ZERO, Span::from_secs(3600)),
    default: Value::Time(Span::from_secs(1)),
};

const PERCENTILE: Definition = Definition {
    name: "percentile",
    what: "processing time assumed for a new instance, as a percentile of the known instances' \
        times (p); 0 uses the QoS target ρ",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.0),
};

const NEWCOMER: Definition = Definition {
    name: "newcomer",
    what: "initial weight of a new instance (w₀); 0 gives it an equal share of the exploration traffic",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.0),
};

const MIN_NEWCOMER: Definition = Definition {
    name: "newcomer-least",
    what: "minimum weight of a new instance",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.01),
};

pub(super) const POLICY: Policy = Policy {
    name: "qedgeproxy",
    what: "sends most requests to the instances that are likely to answer in time, and a \
        decreasing share to explore the others",
    parameters: &[
        INTERVAL,
        EPSILON,
        DECAY,
        MIN_EPSILON,
        SMOOTHING,
        EXCEEDING,
        BANDWIDTH,
        SAMPLE_CAP,
        ERROR_COUNT,
        ERRORS,
        COOLDOWN,
        FAILURE,
        PERCENTILE,
        NEWCOMER,
        MIN_NEWCOMER,
    ],
    build: |setting| {
        let rule = QEdgeConfig::new(&setting.qos, &setting.parameters);
        Box::new(QEdge::new(rule, setting.stream))
    },
};

/// The quality-of-service target and the policy's parameters.
#[derive(Debug, Clone, Copy)]
struct QEdgeConfig {
    within: Span,
    target: f64,
    window: Span,
    interval: Span,
    epsilon: f64,
    decay: f64,
    min_epsilon: f64,
    smoothing: f64,
    /// True if an instance that exactly reaches the target counts as meeting it.
    inclusive: bool,
    bandwidth: Span,
    sample_cap: usize,
    error_count: usize,
    consecutive: bool,
    cooldown: Span,
    failure: Span,
    percentile: f64,
    newcomer: f64,
    min_newcomer: f64,
}

impl QEdgeConfig {
    #[allow(clippy::cast_possible_truncation)]
    fn new(qos: &Qos, parameters: &Parameters) -> Self {
        let percentile = parameters.number(PERCENTILE.name);
        Self {
            within: qos.within,
            target: qos.at_least,
            window: qos.window,
            interval: parameters.time(INTERVAL.name),
            epsilon: parameters.number(EPSILON.name),
            decay: parameters.number(DECAY.name),
            min_epsilon: parameters.number(MIN_EPSILON.name),
            smoothing: parameters.number(SMOOTHING.name),
            inclusive: parameters.choice(EXCEEDING.name) == "reached",
            bandwidth: parameters.time(BANDWIDTH.name),
            sample_cap: parameters.count(SAMPLE_CAP.name) as usize,
            error_count: parameters.count(ERROR_COUNT.name) as usize,
            consecutive: parameters.choice(ERRORS.name) == "consecutive",
            cooldown: parameters.time(COOLDOWN.name),
            failure: parameters.time(FAILURE.name),
            percentile: if percentile > 0.0 {
                percentile
            } else {
                qos.at_least
            },
            newcomer: parameters.number(NEWCOMER.name),
            min_newcomer: parameters.number(MIN_NEWCOMER.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::contract_tests::setting;

    /// Returns the target and parameters of the paper's evaluation, overridden by `given`.
    pub(super) fn rule(given: &[(&str, &str)]) -> QEdgeConfig {
        let setting = setting(&POLICY, given, 1);
        QEdgeConfig::new(&setting.qos, &setting.parameters)
    }
}
