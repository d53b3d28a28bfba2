//! Finds the side of a claim's bounds on which a result is better than claimed.

use super::ExpectedResult;
use super::definition::{Claim, FavourableBoundSide};
use crate::plan::claim_document::ClaimDocument;
use crate::plan::error::{LocatedPlanError, PlanErrorKind};
use crate::trial_outcome::{MetricDirection, MetricSpec};

impl Claim {
    /// Returns the bounds of the mean, ratio or difference.
    fn bounds(&self) -> Option<(f64, f64)> {
        match &self.expectation {
            ExpectedResult::Between { bounds, .. }
            | ExpectedResult::Growth { bounds, .. }
            | ExpectedResult::Rise { bounds, .. }
            | ExpectedResult::Ratio { bounds, .. } => Some(*bounds),
            ExpectedResult::Above { .. } | ExpectedResult::Below { .. } => self.margin,
            ExpectedResult::Crossing { .. } | ExpectedResult::NotTestable(_) => None,
        }
    }

    /// Returns the side that the plan names, or else the better side of a published figure.
    pub(crate) fn better_side(&self, metric_direction: MetricDirection) -> FavourableBoundSide {
        if let Some(side) = self.exceeded {
            return side;
        }
        let Some((low, high)) = self.bounds() else {
            return FavourableBoundSide::Never;
        };
        let is_figure = self.source.is_some() && low < high && (high - low).is_finite();
        if !is_figure && !self.up_to {
            return FavourableBoundSide::Never;
        }
        let is_ratio = match self.expectation {
            ExpectedResult::Ratio { .. } => true,
            ExpectedResult::Between { .. } => false,
            _ => self.up_to,
        };
        // The side of a larger effect, and the direction in which that moves the metric.
        let (side, direction) = match (&self.expectation, metric_direction) {
            (ExpectedResult::Above { .. }, _) => {
                (FavourableBoundSide::Above, MetricDirection::More)
            }
            (ExpectedResult::Below { .. }, _) => {
                (FavourableBoundSide::Above, MetricDirection::Less)
            }
            _ if is_ratio && low >= 1.0 => (FavourableBoundSide::Above, MetricDirection::More),
            _ if is_ratio && high <= 1.0 => (FavourableBoundSide::Below, MetricDirection::Less),
            (_, MetricDirection::More) => (FavourableBoundSide::Above, metric_direction),
            (_, MetricDirection::Less) => (FavourableBoundSide::Below, metric_direction),
        };
        // A claim that `of` is worse may state an overhead, or the gain of the other side.
        if direction == metric_direction || self.up_to {
            side
        } else {
            FavourableBoundSide::Never
        }
    }
}

/// Rejects `exceeded` and `upTo` where they have no meaning.
pub(super) fn check(
    claim: &Claim,
    document: &ClaimDocument,
    metrics: &[MetricSpec],
) -> Result<(), LocatedPlanError> {
    if let Some(at) = &document.exceeded
        && (claim.bounds().is_none() || claim.up_to)
    {
        let field = "`exceeded`";
        let to = "claims with `about`, `between`, `atLeast` or `atMost`";
        return Err((at.spot, PlanErrorKind::Belongs { field, to }));
    }
    if let Some(at) = &document.up_to
        && let ExpectedResult::Between { metric: name, .. } = &claim.expectation
        && metrics
            .iter()
            .any(|metric| metric.name == *name && metric.better == MetricDirection::Less)
    {
        let text = "`upTo` is for the largest improvement that a paper claims; for an upper limit, use `atMost`";
        return Err((at.spot, PlanErrorKind::Form(text.to_owned())));
    }
    Ok(())
}
