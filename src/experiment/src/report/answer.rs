//! The question of a run and its answer, which open the page and close the terminal's output.

use longhaul_core::sanitize::OneLine;
use longhaul_report::page::{ANSWER_SECTION, Block, Section};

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

/// Summarises the values of a run that has no verdict, or has a sweep, whose range no verdict gives.
pub(super) fn summary(
    results: &RunResults,
    main: &MainResults,
    judged: &[JudgedClaim],
) -> Option<String> {
    if main_claim(judged).is_some() && results.description.points.len() == 1 {
        return None;
    }
    main.extremes()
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
    let values = summary(results, main, judged).map(|text| capital(&text));
    let mut others: Vec<&JudgedClaim> = judged.iter().collect();
    if let Some(index) = main_claim(judged) {
        let claim = others.remove(index);
        let source = claim
            .source
            .as_ref()
            .map_or_else(String::new, |source| format!(" ({source})"));
        blocks.push(Block::Heading(headline(claim)));
        blocks.push(Block::Text(format!("Expected{source}: {}", claim.expected)));
        blocks.extend(observed(claim));
        blocks.extend(values.map(Block::Text));
    } else if let Some(values) = values {
        blocks.push(Block::Heading(values));
    } else if blocks.is_empty() {
        let passed = counted(results.records.len(), "trial");
        blocks.push(Block::Heading(format!("{passed} passed")));
    }
    blocks.extend(caution(&main.caveats(), "in the tables"));
    let noted = results.records.iter().flat_map(|record| &record.caveats);
    let caveats: Vec<String> = occurrences(noted.map(String::as_str))
        .into_iter()
        .map(|(caveat, count)| format!("{caveat} ({})", counted(count, "trial")))
        .collect();
    blocks.extend(caution(&caveats, "under “Caveats”"));
    blocks.extend(results.busy_caveat(&main.metrics).map(Block::Notice));
    blocks.extend(other_claims(others));
    let mut tables = main.tables().into_iter().map(Block::Table);
    blocks.extend(tables.next());
    let further: Vec<Block> = tables.collect();
    if !further.is_empty() {
        blocks.push(Block::Fold("Further metrics".to_owned(), further));
    }
    titled(ANSWER_SECTION, blocks)
}

/// States the evidence for a verdict. Findings that disagree get a line each.
fn observed(claim: &JudgedClaim) -> Vec<Block> {
    let label = if has_interval(claim) {
        "Observed, with 95 % confidence intervals:"
    } else {
        "Observed:"
    };
    let mut evidence = claim.evidence();
    if claim.verdict != Verdict::Depends {
        return vec![Block::Text(format!("{label} {evidence}"))];
    }
    for verdict in [Verdict::Held, Verdict::Exceeded, Verdict::NotHeld] {
        let word = verdict.word();
        evidence = evidence.replace(
            &format!("; {word} "),
            &format!("\n{} {word} ", verdict.sign()),
        );
    }
    let evidence = evidence.replacen("; assumes ", "\nassumes ", 1);
    vec![
        Block::Text(label.to_owned()),
        Block::List(evidence.lines().map(str::to_owned).collect()),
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

/// Lists a few claims. Of many, it counts the verdicts and lists the first that are refuted.
fn other_claims(mut claims: Vec<&JudgedClaim>) -> Vec<Block> {
    let mut blocks = Vec::new();
    if claims.len() > MAX_OTHER_CLAIMS {
        let counts: Vec<String> = occurrences(claims.iter().map(|claim| claim.verdict.word()))
            .into_iter()
            .map(|(verdict, count)| format!("{count} {verdict}"))
            .collect();
        blocks.push(Block::Text(format!("Other claims: {}.", counts.join(", "))));
        claims.retain(|claim| matches!(claim.verdict, Verdict::NotHeld | Verdict::Depends));
        claims.sort_by_key(|claim| claim.verdict != Verdict::NotHeld);
        claims.truncate(MAX_OTHER_CLAIMS);
    }
    if !claims.is_empty() {
        blocks.push(Block::List(claims.into_iter().map(headline).collect()));
    }
    blocks
}

/// Returns lines that set the main claim beside its result, if it is from a publication.
pub(super) fn beside_source(judged: &[JudgedClaim]) -> Option<String> {
    let claim = &judged[main_claim(judged)?];
    Some(format!(
        "paper:       {} ({})\ntested as:   {}\nthis run:    {}; {}\n",
        OneLine(claim.says.trim()),
        OneLine(claim.source.as_ref()?),
        OneLine(&claim.expected),
        claim.verdict.word(),
        OneLine(&claim.seen)
    ))
}
