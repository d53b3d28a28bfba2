//! The question of a run and its answer, which open the page and close the terminal's output.

use longhaul_core::sanitize::OneLine;
use longhaul_report::page::{Block, Section};

use super::caveats::progress;
use super::main_results::MainResults;
use super::page_blocks::{capital, section as titled};
use super::results::RunResults;
use super::{JudgedClaim, Verdict};
use crate::plan::{STRATEGY, TOPOLOGY};
use crate::plural::counted;
use crate::run::occurrences;

/// Maximum number of claims besides the main one that fit on the first screen.
const MAX_OTHER_CLAIMS: usize = 4;

/// Tells the intervals of verdicts from the ranges in tables, which look alike.
pub(super) const INTERVAL_LEGEND: &str =
    "in verdicts, ± and ranges in brackets are 95 % confidence intervals";

pub(super) fn has_interval(claim: &JudgedClaim) -> bool {
    claim.points.iter().any(|point| point.interval.is_some())
}

/// Returns the plan's question on one line, or derives one from the dimensions that vary.
pub(super) fn question(results: &RunResults) -> String {
    let description = results.description;
    let words: Vec<&str> = description.question.split_whitespace().collect();
    if !words.is_empty() {
        return words.join(" ");
    }
    let axes = description
        .points
        .get(1)
        .into_iter()
        .flat_map(|point| &point.varied);
    let mut dimensions: Vec<&str> = axes.map(|(label, _)| label.as_str()).collect();
    dimensions.extend((results.written().topologies.len() > 1).then_some(TOPOLOGY));
    dimensions.extend((results.written().strategies.len() > 1).then_some(STRATEGY));
    if dimensions.is_empty() {
        return "What are the results?".to_owned();
    }
    format!("How do the results depend on {}?", dimensions.join(" and "))
}

/// Returns the index of the first claim that can be tested.
pub(super) fn main_claim(judged: &[JudgedClaim]) -> Option<usize> {
    judged
        .iter()
        .position(|claim| claim.verdict != Verdict::NotTestable)
}

/// Summarises the values of a run that has no verdict, or has a sweep, whose range no verdict
/// gives.
pub(super) fn summary(
    results: &RunResults,
    main: &MainResults,
    judged: &[JudgedClaim],
) -> Option<String> {
    if main_claim(judged).is_some() && results.description.points.len() == 1 {
        return None;
    }
    main.ranking()
}

/// Builds the page's first section. `notices` are shown before the answer.
pub(super) fn section(
    results: &RunResults,
    main: &MainResults,
    judged: &[JudgedClaim],
    notices: Vec<String>,
) -> Section {
    let unfinished = progress(results).map(|text| format!("This run is not finished: {text}."));
    let mut blocks: Vec<Block> = unfinished
        .into_iter()
        .chain(notices)
        .map(Block::Notice)
        .collect();
    let values = main.ranking();
    blocks.extend(values.map(|text| Block::Heading(capital(&text))));

    let mut others: Vec<&JudgedClaim> = judged.iter().collect();
    if let Some(index) = main_claim(judged) {
        let claim = others.remove(index);
        blocks.push(Block::Heading(headline(claim)));
        blocks.push(Block::Text(expectation(claim)));
        if let Some(reported) = &claim.reported {
            blocks.push(Block::Text(format!("Paper: {reported}")));
        }
        blocks.extend(observed(claim));
    } else if blocks.is_empty() {
        let passed = counted(results.distinct_passed(), "trial");
        blocks.push(Block::Heading(format!("{passed} passed")));
    }

    blocks.extend(caution(&main.caveats(), "in the tables"));
    blocks.extend(caution(&results.trial_caveats(), "under “Caveats”"));
    blocks.extend(results.idle_strategies().map(Block::Notice));
    blocks.extend(results.busy_caveat(&main.metrics).map(Block::Notice));
    blocks.extend(other_claims(others));
    let mut tables = main.tables().into_iter().map(Block::Table);
    blocks.extend(tables.next());
    let further: Vec<Block> = tables.collect();
    if !further.is_empty() {
        blocks.push(Block::Fold("Further metrics".to_owned(), further));
    }
    titled("Answer", blocks)
}

/// States the tested bounds. They are attributed to the source only if the claim does not deviate.
fn expectation(claim: &JudgedClaim) -> String {
    let expected = &claim.expected;
    match (&claim.source, &claim.deviation) {
        (None, _) => format!("Expected: {expected}"),
        (Some(source), None) => format!("Expected ({source}): {expected}"),
        (Some(source), Some(deviation)) => {
            format!("Tested here as: {expected}. This deviates from {source}: {deviation}")
        }
    }
}

/// States the evidence for a verdict. Findings that disagree get a line each.
fn observed(claim: &JudgedClaim) -> Vec<Block> {
    let label = if has_interval(claim) {
        "Observed, with 95 % confidence intervals:"
    } else {
        "Observed:"
    };
    if claim.verdict != Verdict::Depends {
        return vec![Block::Text(format!("{label} {}", claim.evidence()))];
    }
    vec![
        Block::Text(label.to_owned()),
        Block::List(claim.evidence_lines()),
    ]
}

fn headline(claim: &JudgedClaim) -> String {
    format!(
        "{} {}: {}",
        claim.verdict.sign(),
        claim.verdict.word(),
        claim.says.trim()
    )
}

/// Quotes the first caveat, and says where the others are.
fn caution(caveats: &[String], place: &str) -> Option<Block> {
    let (first, others) = caveats.split_first()?;
    Some(Block::Notice(match others.len() {
        0 => format!("Caution: {first}"),
        count => format!("Caution: {first}; {count} more {place}"),
    }))
}

/// Counts the claims of each verdict, as in `3 held, 1 unclear`.
fn verdict_counts(claims: &[&JudgedClaim]) -> String {
    let counts: Vec<String> = occurrences(claims.iter().map(|claim| claim.verdict.word()))
        .into_iter()
        .map(|(verdict, count)| format!("{count} {verdict}"))
        .collect();
    counts.join(", ")
}

/// Returns the claims that are refuted, followed by those that are refuted in part.
fn refuted(mut claims: Vec<&JudgedClaim>) -> Vec<&JudgedClaim> {
    claims.retain(|claim| matches!(claim.verdict, Verdict::NotHeld | Verdict::Depends));
    claims.sort_by_key(|claim| claim.verdict != Verdict::NotHeld);
    claims
}

/// Lists a few claims. Of many, it lists the first that are refuted.
fn other_claims(mut claims: Vec<&JudgedClaim>) -> Vec<Block> {
    if claims.is_empty() {
        return Vec::new();
    }
    let mut blocks = vec![Block::Heading(format!(
        "Other claims: {}",
        verdict_counts(&claims)
    ))];
    if claims.len() > MAX_OTHER_CLAIMS {
        claims = refuted(claims);
        claims.truncate(MAX_OTHER_CLAIMS);
    }
    if !claims.is_empty() {
        blocks.push(Block::List(claims.into_iter().map(headline).collect()));
    }
    blocks
}

/// Returns the line that ends the terminal's output: the main metric's values, and the number of
/// claims with each verdict.
pub(super) fn closing_line(
    results: &RunResults,
    main: &MainResults,
    judged: &[JudgedClaim],
) -> Option<String> {
    let label = if progress(results).is_some() {
        "answer so far"
    } else {
        "answer"
    };

    let claims: Vec<&JudgedClaim> = judged.iter().collect();
    let counts = (!claims.is_empty()).then(|| format!("claims: {}", verdict_counts(&claims)));
    let parts: Vec<String> = main.ranking().into_iter().chain(counts).collect();
    let parts = match results.written().kind_sections().reservation() {
        Some(phrase) if !parts.is_empty() => [parts, vec![phrase.to_owned()]].concat(),
        _ => parts,
    };
    (!parts.is_empty()).then(|| format!("{label}: {}", OneLine(parts.join("; "))))
}

/// Returns lines that set the main claim beside its result, if it is from a publication. They also
/// name every other claim that is refuted.
pub(super) fn beside_source(judged: &[JudgedClaim]) -> Option<String> {
    let mut others: Vec<&JudgedClaim> = judged.iter().collect();
    let claim = others.remove(main_claim(judged)?);
    let mut lines = vec![
        format!(
            "claim:       {} ({})",
            OneLine(claim.says.trim()),
            OneLine(claim.source.as_ref()?)
        ),
        format!("tested as:   {}", OneLine(&claim.expected)),
        format!(
            "this claim:  {}; {}",
            claim.verdict.word(),
            OneLine(&claim.seen)
        ),
    ];
    if let Some(reported) = &claim.reported {
        lines.insert(1, format!("paper:       {}", OneLine(reported)));
    }
    if !others.is_empty() {
        lines.push(format!("the others:  {}", verdict_counts(&others)));
    }
    for other in refuted(others) {
        lines.push(format!("             {}", OneLine(headline(other))));
    }
    Some(lines.join("\n") + "\n")
}
