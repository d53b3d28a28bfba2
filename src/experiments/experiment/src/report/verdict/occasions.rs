//! Withholds the confirmation of a claim that nothing in its trials could have violated.

use super::judgement::Verdict;
use super::{JudgedClaim, involves, selected_points};
use crate::kind_traits::TrialRecord;
use crate::plan::Claim;
use crate::report::results::RunResults;

/// Makes a confirmed claim unclear if one of its strategies never had an occasion to violate it.
pub(super) fn require(claim: &Claim, results: &RunResults, judged: &mut JudgedClaim) {
    let kind = results.written().kind_sections();
    let occasions = claim
        .expectation
        .metric()
        .and_then(|name| kind.occasions(name));
    let Some(occasions) = occasions.filter(|_| judged.verdict.confirms()) else {
        return;
    };

    let points = selected_points(claim, results);
    let has_occasion = |record: &TrialRecord| {
        let mut values = occasions.metrics.iter().map(|name| record.metric(name));
        results.is_on(record, claim.topology.as_deref()) && values.any(|value| value > Some(0.0))
    };
    let mut strategies = results.written().strategies.iter().enumerate();
    let Some((_, idle)) = strategies.find(|(index, strategy)| {
        let mut records = points
            .iter()
            .flat_map(|point| results.records_for(*point, *index));
        involves(claim, &strategy.name) && !records.any(has_occasion)
    }) else {
        return;
    };

    let noun = occasions.noun;
    let name = &idle.name;
    judged.seen.push_str(&format!(
        "; {name} had no {noun} that could have violated it"
    ));
    judged.needs = Some(format!("trials with at least one {noun}"));
    judged.verdict = Verdict::Unclear;
    judged.may_miss = None;
    judged.assumes.clear();
    for point in &mut judged.points {
        point.verdict = Verdict::Unclear;
    }
}
