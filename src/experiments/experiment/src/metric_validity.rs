//! [`MetricValidity`]: the conditions under which a metric's value means something.
//!
//! Each kind of experiment declares them beside its metrics. Verdicts, tables, figures, comparisons
//! and exports all follow that declaration.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::result_table::TableRow;
use longhaul_report::number;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MetricValidity {
    /// The reason, such as "not reached", for which a trial has no value. Such a trial counts as
    /// worse than any value.
    pub absence: Option<&'static str>,
    pub requirement: Option<Requirement>,
}

impl MetricValidity {
    pub const ALWAYS: Self = Self {
        absence: None,
        requirement: None,
    };

    /// The validity of a wait for an event that may never come.
    pub const AWAITED: Self = Self {
        absence: Some("not reached"),
        requirement: None,
    };

    pub const fn requiring(requirement: Requirement) -> Self {
        Self {
            absence: None,
            requirement: Some(requirement),
        }
    }
}

/// The events that can give a metric a bad value, such as the migrations that can be lost. A claim
/// on the metric is unclear without any of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Occasions {
    /// The metrics of which at least one is positive if there was such an event.
    pub metrics: &'static [&'static str],
    /// The name of the event, in the singular.
    pub noun: &'static str,
}

/// A condition without which a value is too good to be compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    /// Hardly any request is unanswered. The named metric is their share.
    FewUnanswered(&'static str),
    /// Almost all requests are answered. The named metric is their share.
    MostAnswered(&'static str),
    /// The placement is feasible, and the named metric is therefore 1.
    Feasible(&'static str),
    /// No limit was exceeded. The named metric counts the violations.
    WithinLimits(&'static str),
    /// All trials of the plan have finished, as the value is relative to the best of them.
    AllTrials,
    /// The policy runs in longhaul's own process.
    BuiltInPolicy,
    /// The machine kept up with the plan. This applies to every metric of a testbed.
    NoOverload(OverloadSymptom),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OverloadSymptom {
    LateRequests,
    LatePackets,
    LostPackets,
}

impl OverloadSymptom {
    pub(crate) const ALL: [Self; 3] = [Self::LateRequests, Self::LatePackets, Self::LostPackets];

    /// Returns the share from which values are invalid. A short stall stays below it.
    fn limit(self) -> f64 {
        match self {
            Self::LateRequests | Self::LatePackets => 0.1,
            Self::LostPackets => 0.01,
        }
    }

    fn words(self) -> &'static str {
        match self {
            Self::LateRequests => "of requests sent late (machine overloaded)",
            Self::LatePackets => "of packets late (machine overloaded)",
            Self::LostPackets => "of packets lost by mistake (machine overloaded)",
        }
    }
}

/// The number of rows that a metric's filter has left out in one trial.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ExcludedRows {
    pub metric: String,
    pub rows: usize,
    pub excluded: usize,
}

impl TableRow for ExcludedRows {
    const TABLE: &'static str = "excluded-rows";
}

/// The share of unanswered requests from which the 99th percentile of all requests is unknown.
const MAX_UNANSWERED: f64 = 0.01;

impl Requirement {
    /// Returns the metric that tells whether a trial meets the requirement.
    pub(crate) fn metric(self) -> Option<&'static str> {
        match self {
            Self::FewUnanswered(name)
            | Self::MostAnswered(name)
            | Self::Feasible(name)
            | Self::WithinLimits(name) => Some(name),
            Self::AllTrials | Self::BuiltInPolicy | Self::NoOverload(_) => None,
        }
    }

    /// Converts a value of [`Self::metric`] to the share by which a trial misses the requirement.
    pub(crate) fn shortfall(self, value: f64) -> f64 {
        match self {
            Self::MostAnswered(_) | Self::Feasible(_) => 1.0 - value,
            _ => value.min(1.0),
        }
    }

    /// Returns the flaw of trials with this mean shortfall, unless it is negligible.
    pub(crate) fn flaw(self, shortfall: f64) -> Option<Flaw> {
        let is_flawed = match self {
            Self::FewUnanswered(_) | Self::MostAnswered(_) => shortfall >= MAX_UNANSWERED,
            Self::NoOverload(symptom) => shortfall >= symptom.limit(),
            _ => shortfall > 0.0,
        };
        is_flawed.then_some(Flaw {
            requirement: self,
            share: shortfall,
        })
    }
}

/// An unmet [`Requirement`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Flaw {
    requirement: Requirement,
    /// The share of the requests or trials that miss it.
    share: f64,
}

impl Flaw {
    /// Returns the flaw of a share of late requests that matters, however small it is.
    pub(crate) fn late_requests(share: f64) -> Self {
        Self {
            requirement: Requirement::NoOverload(OverloadSymptom::LateRequests),
            share,
        }
    }

    pub(crate) fn is_overload(self) -> bool {
        matches!(self.requirement, Requirement::NoOverload(_))
    }

    /// Returns the larger of two flaws.
    pub(crate) fn worse(self, other: Self) -> Self {
        if other.share > self.share {
            other
        } else {
            self
        }
    }

    /// Returns `true` if this flaw is larger than `other` by more than a negligible share.
    pub(crate) fn exceeds(self, other: Self) -> bool {
        self.share >= other.share + MAX_UNANSWERED
    }

    /// Returns what a claim needs in order to get a verdict.
    pub(crate) fn remedy(self) -> String {
        match self.requirement {
            Requirement::FewUnanswered(metric) | Requirement::MostAnswered(metric) => format!(
                "less than 1 % of unanswered requests, as the metric leaves them out; or a claim on `{metric}`"
            ),
            Requirement::Feasible(metric) | Requirement::WithinLimits(metric) => {
                format!("placements that keep all capacities and limits; or a claim on `{metric}`")
            }
            Requirement::NoOverload(_) => {
                "a new run on a less busy machine, or with less load or a lower `timeScale`"
                    .to_owned()
            }
            Requirement::AllTrials => {
                "all trials of the plan, as any of them may find the best known value".to_owned()
            }
            Requirement::BuiltInPolicy => {
                "built-in policies, as another process is not measured; or a claim on `time`"
                    .to_owned()
            }
        }
    }
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.requirement {
            Requirement::FewUnanswered(_) | Requirement::MostAnswered(_) => "unanswered",
            Requirement::Feasible(_) => "infeasible",
            Requirement::WithinLimits(_) => "beyond limits",
            Requirement::NoOverload(symptom) => symptom.words(),
            Requirement::AllTrials => "of all trials missing",
            Requirement::BuiltInPolicy => return f.write_str("not measured"),
        };
        let decimals = usize::from(self.share < 0.1);
        write!(
            f,
            "{} % {what}",
            number(100.0 * self.share, decimals, false)
        )
    }
}
