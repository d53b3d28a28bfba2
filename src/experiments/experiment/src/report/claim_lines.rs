//! Formats judged claims for a terminal.

use std::collections::BTreeSet;

use super::results::RunResults;
use super::{JudgedClaim, Verdict};
use crate::plural::counted;
use longhaul_core::sanitize::OneLine;

/// Formats a claim with its source, its evidence and all its conditions.
pub(super) fn full(claim: &JudgedClaim) -> String {
    let mut lines = vec![headline(claim)];
    lines.extend(claim.source.iter().map(|text| field("source:", text)));
    lines.extend(claim.reported.iter().map(|text| field("paper:", text)));
    lines.extend(evidence(claim));
    for assumption in &claim.assumes {
        let text = format!("{}: {}", assumption.name(), assumption.meaning());
        lines.push(field("assumes:", &text));
    }
    lines.extend(claim.caution.iter().map(|text| field("caution:", text)));
    lines.extend(claim.needs.iter().map(|text| field("needs:", text)));
    lines.extend(claim.ours.iter().map(|text| field("our choice:", text)));
    lines.extend(claim.deviation.iter().map(|text| field("deviation:", text)));
    lines.join("\n")
}

/// Formats a claim in one line, followed by the explanation if it does not hold. One that holds
/// shows the observation beside a published result, or if a point of the sweep leaves doubt.
pub(super) fn brief(claim: &JudgedClaim) -> String {
    let mut lines = vec![headline(claim)];
    lines.extend(claim.reported.iter().map(|text| field("paper:", text)));
    let has_doubt = claim.points.iter().any(|point| !point.verdict.confirms());
    if claim.verdict.confirms() && (claim.reported.is_some() || has_doubt) {
        lines.push(field("observed:", &claim.seen.to_string()));
    }
    if !claim.verdict.confirms() && claim.verdict != Verdict::NotTestable {
        lines.extend(evidence(claim));
        lines.extend(claim.needs.iter().map(|text| field("needs:", text)));
        lines.extend(claim.ours.iter().map(|text| field("our choice:", text)));
        lines.extend(claim.deviation.iter().map(|text| field("deviation:", text)));
    }
    lines.join("\n")
}

/// States the conditions that [`brief`] leaves out, once for all claims.
pub(super) fn limits(results: &RunResults, judged: &[JudgedClaim]) -> Vec<String> {
    let mut notes = Vec::new();
    let assumptions: BTreeSet<_> = judged.iter().flat_map(|claim| &claim.assumes).collect();
    if !assumptions.is_empty() {
        let names: Vec<_> = assumptions
            .iter()
            .map(|assumption| assumption.name())
            .collect();
        notes.push(format!("verdicts assume {}", names.join(", ")));
    }
    if results.metadata.metadata.look > 0 {
        notes.push(format!(
            "intervals of verdicts: over {}",
            results.interval_words()
        ));
    }
    let deviating = judged
        .iter()
        .filter(|claim| claim.verdict.confirms() && claim.deviation.is_some())
        .count();
    if deviating > 0 {
        notes.push(format!(
            "{} held in a test that deviates from the source; report.html says how",
            counted(deviating, "claim")
        ));
    }
    notes
}

fn headline(claim: &JudgedClaim) -> String {
    let id = claim
        .id
        .as_ref()
        .map_or_else(String::new, |id| format!("{} ", OneLine(id)));
    format!(
        "{} {}: {id}{}",
        claim.verdict.sign(),
        claim.verdict.word(),
        OneLine(&claim.says)
    )
}

fn evidence(claim: &JudgedClaim) -> Vec<String> {
    let mut lines = vec![field("expected:", &claim.expected)];
    let findings = if claim.verdict == Verdict::Depends {
        claim.seen.lines()
    } else {
        vec![claim.seen.to_string()]
    };
    for (index, finding) in findings.iter().enumerate() {
        lines.push(field(if index == 0 { "observed:" } else { "" }, finding));
    }
    lines
}

fn field(name: &str, text: &str) -> String {
    format!("  {name:<12}{}", OneLine(text))
}
