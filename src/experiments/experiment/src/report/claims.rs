//! The report section on claims: a table of their verdicts, and an explanation of how to read it.

use std::collections::BTreeSet;

use longhaul_report::page::{Block, Cell, CellStyle, PageTable, Section};

use super::claim_pictures;
use super::page_blocks::{section as titled, table};
use super::results::RunResults;
use super::verdict::judgement::Verdict;
use super::verdict::{JudgedClaim, explain_assumptions};

pub(super) fn section(results: &RunResults, judged: &[JudgedClaim]) -> Section {
    let has_ids = judged.iter().any(|claim| claim.id.is_some());
    let mut head = vec![
        "claim",
        "verdict",
        "expected",
        "observed, with 95 % interval",
    ];
    if has_ids {
        head.insert(0, "id");
    }
    let rows = judged.iter().map(|claim| {
        let mut cells = row(claim).to_vec();
        if has_ids {
            let id = claim.id.as_deref().unwrap_or("–");
            cells.insert(0, Cell::new(id, CellStyle::Short));
        }
        cells
    });
    let caption = "Claims and their verdicts in this run";
    let table = Block::Table(table(caption, &head, rows.collect()));
    let mut blocks = vec![table, Block::Text(explanation(results))];
    blocks.extend(explain_assumptions(judged).into_iter().map(Block::Text));
    let ours: BTreeSet<&str> = judged
        .iter()
        .flat_map(|claim| &claim.ours)
        .map(String::as_str)
        .collect();
    if !ours.is_empty() {
        let ours = Vec::from_iter(ours).join("; ");
        blocks.push(Block::Text(format!(
            "Formulas and constants that we chose ourselves: {ours}."
        )));
    }
    let pictures = claim_pictures::pictures(results);
    if !pictures.is_empty() {
        blocks.push(Block::Fold("Figures for the claims".to_owned(), pictures));
    }
    titled("Claims", blocks)
}

fn row(claim: &JudgedClaim) -> [Cell; 4] {
    let tone = match claim.verdict {
        Verdict::Held | Verdict::Exceeded => CellStyle::Yes,
        Verdict::NotHeld => CellStyle::No,
        Verdict::Depends | Verdict::Unclear | Verdict::NotTestable => CellStyle::Open,
    };
    let verdict = format!("{} {}", claim.verdict.sign(), claim.verdict.word());
    let says = match &claim.source {
        Some(source) => Cell::plain(&claim.says).with_note(source),
        None => Cell::plain(&claim.says),
    };
    let verdict = Cell::new(verdict, tone);
    let verdict = match &claim.deviation {
        Some(deviation) => verdict.with_note(format!("deviation from the source: {deviation}")),
        None => verdict,
    };
    let observed = match &claim.reported {
        Some(reported) => Cell::plain(claim.evidence()).with_note(format!("paper: {reported}")),
        None => Cell::plain(claim.evidence()),
    };
    [says, verdict, Cell::plain(&claim.expected), observed]
}

/// Builds a compact table of the claims, for inclusion in a paper.
pub(super) fn short_table(judged: &[JudgedClaim]) -> PageTable {
    let rows = judged.iter().map(|claim| {
        vec![
            Cell::new(claim.id.as_deref().unwrap_or("–"), CellStyle::Short),
            Cell::plain(&claim.says),
            Cell::new(claim.verdict.word(), CellStyle::Short),
            Cell::plain(claim.evidence()),
        ]
    });
    let head = ["id", "claim", "verdict", "observed"];
    let caption = "Claims and observed results, with 95 % intervals";
    self::table(caption, &head, rows.collect())
}

fn explanation(results: &RunResults) -> String {
    let shared = results.written().kind_sections().shared();
    let swept = if results.description.points.len() > 1 {
        " Claims that name no point of the sweep are judged with the plan's unswept values. If \
         such a claim held with those but not at some point of the sweep, its verdict is \
         “depends”. Points that disagree or are unclear are counted beside it, and listed in verdicts.json."
    } else {
        ""
    };
    let topologies = if results.written().topologies.len() > 1 {
        " A claim “depends” if one topology clearly contradicts another, or their mean."
    } else {
        ""
    };
    let invariants = if results
        .description
        .claims
        .iter()
        .any(|claim| claim.invariant)
    {
        " A claim about every trial has no interval: one violation refutes it."
    } else {
        ""
    };
    format!(
        "A claim held if the whole 95 % interval is within the claimed range, and did not hold if \
         all of it is outside; otherwise it is unclear. It is also unclear if a value is invalid, \
         such as a latency that leaves out unanswered requests, or if the machine was \
         overloaded.{invariants}{topologies}{swept} Strategies are compared \
         trial by trial: trials with the same topology and repetition {shared}."
    )
}
