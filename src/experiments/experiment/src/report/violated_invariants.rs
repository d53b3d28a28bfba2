//! The invariants that a run has violated.

use longhaul_core::sanitize::OneLine;

use super::{ReportError, Verdict, judged};
use crate::run::{RunDescription, RunDirectory};

/// Describes each invariant that a finished trial violates. The run may be a part of its plan.
pub fn violated_invariants(
    directory: &RunDirectory,
    description: &RunDescription,
) -> Result<Vec<String>, ReportError> {
    if !description.claims.iter().any(|claim| claim.invariant) {
        return Ok(Vec::new());
    }

    let claims = description
        .claims
        .iter()
        .zip(judged(directory, description)?);
    let violated = claims.filter(|(claim, own)| claim.invariant && own.verdict == Verdict::NotHeld);
    Ok(violated
        .map(|(_, own)| {
            format!(
                "the invariant “{}” is violated: {}",
                OneLine(own.says.trim()),
                OneLine(&own.seen)
            )
        })
        .collect())
}
