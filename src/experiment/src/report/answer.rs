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
        blocks.push(Block::Text(format!("Observed: {}", claim.evidence())));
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
        .chain(results.metadata.busy.clone())
        .collect();
    blocks.extend(caution(&caveats, "under “Caveats”"));
    blocks.extend(other_claims(&others));
    let mut tables = main.tables().into_iter().map(Block::Table);
    blocks.extend(tables.next());
    let further: Vec<Block> = tables.collect();
    if !further.is_empty() {
        blocks.push(Block::Fold("Further metrics".to_owned(), further));
    }
    titled(ANSWER_SECTION, blocks)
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

/// Lists a few claims, or counts the verdicts of many.
fn other_claims(claims: &[&JudgedClaim]) -> Option<Block> {
    if claims.len() <= MAX_OTHER_CLAIMS {
        let headlines = claims.iter().copied().map(headline);
        return (!claims.is_empty()).then(|| Block::List(headlines.collect()));
    }
    let counts: Vec<String> = occurrences(claims.iter().map(|claim| claim.verdict.word()))
        .into_iter()
        .map(|(verdict, count)| format!("{count} {verdict}"))
        .collect();
    Some(Block::Text(format!("Other claims: {}.", counts.join(", "))))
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
