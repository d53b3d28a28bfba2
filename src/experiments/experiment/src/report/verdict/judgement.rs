//! [`Verdict`], and the evidence on which it is based.

use std::collections::BTreeSet;

use serde::Serialize;

use super::evidence::Evidence;
use crate::report::trial_counts::TrialCounts;
use longhaul_report::statistics::DistributionAssumption;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    /// The whole 95 % confidence interval is within the claimed bounds.
    Held,
    /// The whole confidence interval is on the better side of the claimed figure.
    Exceeded,
    /// The whole confidence interval is outside the claimed bounds.
    NotHeld,
    /// The claim held at one sweep point or topology but not at another.
    Depends,
    /// The confidence interval straddles a bound, there is none, or trials gave no value.
    #[default]
    Unclear,
    /// The plan marks the claim as not testable here.
    NotTestable,
}

impl Verdict {
    pub(crate) fn confirms(self) -> bool {
        matches!(self, Self::Held | Self::Exceeded)
    }

    /// Returns the verdict as a short phrase.
    pub fn word(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Exceeded => "exceeded",
            Self::NotHeld => "not held",
            Self::Depends => "depends",
            Self::Unclear => "unclear",
            Self::NotTestable => "not testable here",
        }
    }

    pub fn sign(self) -> &'static str {
        match self {
            Self::Held => "✓",
            Self::Exceeded => "↑",
            Self::NotHeld => "✗",
            Self::Depends => "±",
            Self::Unclear => "?",
            Self::NotTestable => "–",
        }
    }
}

/// The result of a claim at one sweep point.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct JudgedPoint {
    /// The swept values, as text.
    pub at: String,
    pub verdict: Verdict,
    /// The mean, difference or ratio that the claim is about.
    pub value: Option<f64>,
    /// The interval of the value. JSON has `null` for an infinite end.
    pub interval: Option<(f64, f64)>,
    /// True if the value itself contradicts the claim. A smaller gain than claimed does not.
    pub reversed: bool,
}

/// A verdict on a claim and what it is based on.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct VerdictWithEvidence {
    pub(super) verdict: Verdict,
    pub(super) seen: Evidence,
    /// `Some(true)` if the value is above its bounds, and `Some(false)` if it is below them.
    pub(super) is_above: Option<bool>,
    pub(super) assumes: BTreeSet<DistributionAssumption>,
    pub(super) trials: TrialCounts,
    /// See [`JudgedPoint`].
    pub(super) value: Option<f64>,
    pub(super) interval: Option<(f64, f64)>,
    pub(super) is_reversed: bool,
    pub(super) points: Vec<JudgedPoint>,
    /// The sweep points whose findings `seen` quotes.
    pub(super) named_points: Vec<String>,
}

impl VerdictWithEvidence {
    pub(super) fn new(verdict: Verdict, seen: impl Into<Evidence>) -> Self {
        let seen = seen.into();
        Self {
            verdict,
            seen,
            ..Self::default()
        }
    }

    pub(super) fn naming(mut self, points: impl IntoIterator<Item = String>) -> Self {
        self.named_points.extend(points);
        self
    }

    pub(super) fn assuming(
        mut self,
        assumptions: impl IntoIterator<Item = DistributionAssumption>,
    ) -> Self {
        self.assumes.extend(assumptions);
        self
    }

    /// Records whether a value that refutes the claim lies above or below the claimed bounds.
    pub(super) fn with_side(self, value: f64, (_, high): (f64, f64)) -> Self {
        Self {
            is_above: (self.verdict == Verdict::NotHeld).then_some(value > high),
            ..self
        }
    }
}
