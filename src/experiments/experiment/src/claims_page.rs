//! Renders the claims of many runs as one Markdown page, grouped by publication and claim ID.
//! Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use crate::plan::Claim;
use crate::report::{JudgedClaim, Verdict, explain_assumptions};
use crate::run::KnownErrors;

/// First line of every generated page.
pub const MARK: &str = "<!-- made by `longhaul claims` -->";

/// A run together with the verdicts on its claims.
#[derive(Debug, Clone)]
pub struct JudgedRun {
    pub name: String,
    /// Path of the run's plan file, relative to the generated page; `None` if no file matches the
    /// plan that was run.
    pub file: Option<String>,
    pub claims: Vec<Claim>,
    /// One verdict per claim, in the same order as the claims.
    pub judged: Vec<JudgedClaim>,
    pub errors: KnownErrors,
}

/// Sort key of a claim ID: its prefix, number and full text, so that `T9` sorts before `T10`.
type ClaimSortKey<'a> = (&'a str, u64, &'a str);

#[derive(Debug)]
struct ClaimRow<'a> {
    place: &'a str,
    judged: &'a JudgedClaim,
    run: &'a JudgedRun,
}

type RowsByClaim<'a> = BTreeMap<ClaimSortKey<'a>, Vec<ClaimRow<'a>>>;

/// Claims grouped by publication. Claims without a publication are the experimenter's own, and
/// claims without an ID are omitted.
type ClaimsByPaper<'a> = BTreeMap<Option<&'a str>, RowsByClaim<'a>>;

/// The possible overall verdicts on a claim, which may have one table row for each of its parts. A
/// claim holds partly if one part holds and another does not or is unclear.
const OUTCOMES: [&str; 7] = [
    "held",
    "exceeded",
    "partly",
    "depends",
    "not held",
    "unclear",
    "not testable here",
];

const RULES: &str = "\
Figures are means with their 95 % interval, or with half of it after ±; [reports](../docs/experiments/reports.md#verdicts) explains the verdicts. A claim may have a row for
each of its parts. The summary counts whole claims and ignores untestable rows. A claim *depends* on the parameters if any of its rows does. It holds *partly* if some
rows hold and others do not or are unclear. \"About\" means within 10 %. A result that is better than the published figure has
*exceeded* it. \"Up to\" is judged at the best point of the sweep, which must reach 90 % of the gain.
";

/// Renders the page.
pub fn page(runs: &[JudgedRun]) -> String {
    page_with_intro(runs, "")
}

/// Renders the page with the Markdown `intro` below the title.
pub fn page_with_intro(runs: &[JudgedRun], intro: &str) -> String {
    let mut papers = papers(runs);
    let own = papers.remove(&None);
    let mut text = format!("{MARK}\n# Claims of the papers\n\n");
    if !intro.trim().is_empty() {
        let _ = writeln!(text, "{}\n", intro.trim());
    }
    for run in runs {
        if let Some(warning) = run.errors.warning(&format!("The run {}", cell(&run.name))) {
            let _ = writeln!(text, "**Warning:** {warning}\n");
        }
    }
    text.push_str(RULES);
    overview(&mut text, &papers);
    for sentence in explain_assumptions(runs.iter().flat_map(|run| &run.judged)) {
        let _ = writeln!(text, "\n{sentence}");
    }
    for (paper, claims) in &papers {
        let _ = write!(text, "\n## {}\n", cell(paper.unwrap_or_default()));
        table(&mut text, "claim", claims);
    }
    if let Some(claims) = own {
        text.push_str("\n## Our own questions and bounds\n\nNo paper makes these claims, so their verdicts say nothing about any paper. They are not counted above.\n");
        table(&mut text, "our question", &claims);
    }
    text
}

/// Appends the experimenter's formulas and constants, each with the claims that rest on it.
fn ours(text: &mut String, claims: &RowsByClaim) {
    let mut choices: Vec<(&str, Vec<&str>)> = Vec::new();
    for ((.., id), rows) in claims {
        for choice in rows.iter().flat_map(|row| &row.judged.ours) {
            match choices.iter_mut().find(|(known, _)| known == choice) {
                Some((_, ids)) => ids.push(id),
                None => choices.push((choice, vec![id])),
            }
        }
    }
    if !choices.is_empty() {
        text.push_str("\nWe chose these formulas and constants ourselves:\n\n");
    }
    for (choice, mut ids) in choices {
        ids.dedup();
        let _ = writeln!(text, "- {} ({})", cell(choice), cell(&ids.join(", ")));
    }
}

fn table(text: &mut String, heading: &str, claims: &RowsByClaim) {
    ours(text, claims);
    let _ = write!(
        text,
        "\n| id | {heading} | verdict | observed | experiment |\n|---|---|---|---|---|\n"
    );
    for ((.., id), rows) in claims {
        for row in rows {
            let _ = writeln!(text, "| {} | {} |", cell(id), row.cells());
        }
    }
}

fn papers(runs: &[JudgedRun]) -> ClaimsByPaper<'_> {
    let mut papers = ClaimsByPaper::new();
    for run in runs {
        for (claim, judged) in run.claims.iter().zip(&run.judged) {
            let source = claim.source.as_ref();
            let place = source
                .and_then(|source| source.place.as_deref())
                .unwrap_or_default();
            for id in claim
                .id
                .iter()
                .flat_map(|ids| ids.split(','))
                .map(str::trim)
            {
                let claims = papers
                    .entry(source.map(|source| source.paper.as_str()))
                    .or_default();
                let rows: &mut Vec<ClaimRow> = claims.entry(sort_key(id)).or_default();
                rows.push(ClaimRow { place, judged, run });
            }
        }
    }
    for rows in papers.values_mut().flat_map(BTreeMap::values_mut) {
        // Drop "not testable" rows if another experiment tests the claim. Within a run that tests
        // it, they describe a different part of the claim.
        let tested: BTreeSet<&str> = rows
            .iter()
            .filter(|row| row.is_tested())
            .map(|row| row.run.name.as_str())
            .collect();
        if !tested.is_empty() {
            rows.retain(|row| row.is_tested() || tested.contains(row.run.name.as_str()));
        }
        let mut reasons = BTreeSet::new();
        rows.retain(|row| row.is_tested() || reasons.insert((&row.judged.says, &row.judged.seen)));
    }
    papers
}

fn sort_key(id: &str) -> ClaimSortKey<'_> {
    let (prefix, rest) = id.split_at(id.find(|c: char| c.is_ascii_digit()).unwrap_or(id.len()));
    let number = rest
        .split(|c: char| !c.is_ascii_digit())
        .next()
        .and_then(|digits| digits.parse().ok());
    (prefix, number.unwrap_or(0), id)
}

/// Returns the overall verdict on a claim, one of [`OUTCOMES`], given the table rows for its parts.
fn outcome(rows: &[ClaimRow]) -> &'static str {
    let [exceeded, held, depends, not_held, unclear] = [
        Verdict::Exceeded,
        Verdict::Held,
        Verdict::Depends,
        Verdict::NotHeld,
        Verdict::Unclear,
    ]
    .map(|verdict| rows.iter().any(|row| row.judged.verdict == verdict));
    match (held || exceeded, not_held, unclear) {
        _ if depends => Verdict::Depends.word(),
        (true, false, false) if exceeded => Verdict::Exceeded.word(),
        (true, false, false) => Verdict::Held.word(),
        (true, ..) => "partly",
        (false, true, _) => Verdict::NotHeld.word(),
        (false, false, true) => Verdict::Unclear.word(),
        (false, false, false) => Verdict::NotTestable.word(),
    }
}

/// Appends a summary that counts the claims by publication and outcome.
fn overview(text: &mut String, papers: &ClaimsByPaper) {
    let _ = write!(
        text,
        "\n| publication | claims | {} |\n|---|---|{}\n",
        OUTCOMES.join(" | "),
        "---|".repeat(OUTCOMES.len())
    );
    for (paper, claims) in papers {
        let counts = OUTCOMES.map(|wanted| {
            claims
                .values()
                .filter(|rows| outcome(rows) == wanted)
                .count()
                .to_string()
        });
        let _ = writeln!(
            text,
            "| {} | {} | {} |",
            cell(paper.unwrap_or_default()),
            claims.len(),
            counts.join(" | ")
        );
    }
}

impl ClaimRow<'_> {
    fn is_tested(&self) -> bool {
        self.judged.verdict != Verdict::NotTestable
    }

    fn cells(&self) -> String {
        let JudgedClaim {
            says,
            deviation,
            verdict,
            ..
        } = self.judged;
        let deviation = match deviation {
            Some(text) => format!("; in this experiment: {}", cell(text)),
            None => String::new(),
        };
        let mut place = match self.place {
            "" => String::new(),
            place => format!(" ({})", cell(place)),
        };
        if let Some(reported) = &self.judged.reported {
            place = format!("{place}; paper: {}", cell(reported));
        }
        let name = cell(&self.run.name);
        let experiment = match &self.run.file {
            _ if !self.is_tested() => "–".to_owned(),
            Some(file) => format!("[{name}]({})", link(file)),
            None => name,
        };
        format!(
            "{}{place}{deviation} | {} {} | {} | {experiment}",
            cell(says),
            verdict.sign(),
            verdict.word(),
            cell(&self.judged.evidence())
        )
    }
}

/// Escapes text for a Markdown table cell.
pub fn cell(text: &str) -> String {
    // Escape brackets only if they could form a link, so that intervals stay readable.
    let may_link = text.contains("](") || text.contains("][");
    let mut escaped = String::new();
    for character in text.chars() {
        match character {
            '<' => escaped.push_str("&lt;"),
            '&' => escaped.push_str("&amp;"),
            '\\' | '|' | '*' | '_' | '`' | '~' | '$' => escaped.extend(['\\', character]),
            '[' | ']' if may_link => escaped.extend(['\\', character]),
            _ if character.is_control() => escaped.push(' '),
            _ => escaped.push(character),
        }
    }
    escaped
}

/// Percent-encodes a path for a link.
fn link(path: &str) -> String {
    path.bytes().fold(String::new(), |mut link, byte| {
        if byte.is_ascii_alphanumeric() || b"/._-".contains(&byte) {
            link.push(char::from(byte));
        } else {
            let _ = write!(link, "%{byte:02X}");
        }
        link
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::ClaimSource;

    fn run(name: &str, file: Option<&str>, claims: &[(&str, &str, Verdict)]) -> JudgedRun {
        JudgedRun {
            name: name.to_owned(),
            file: file.map(str::to_owned),
            errors: KnownErrors::default(),
            claims: claims
                .iter()
                .map(|(id, says, _)| Claim {
                    id: (!id.is_empty()).then(|| (*id).to_owned()),
                    source: Some(ClaimSource {
                        paper: "TraDE".to_owned(),
                        place: Some("figure 9".to_owned()),
                    }),
                    says: (*says).to_owned(),
                    ..Claim::default()
                })
                .collect(),
            judged: claims
                .iter()
                .map(|(_, says, verdict)| JudgedClaim {
                    id: None,
                    source: None,
                    says: (*says).to_owned(),
                    deviation: None,
                    expected: String::new(),
                    seen: "3 ms | 4 ms".into(),
                    verdict: *verdict,
                    ..JudgedClaim::default()
                })
                .collect(),
        }
    }

    #[test]
    fn page_sorts_claims_by_id_and_prefers_tested_ones() {
        let runs = [
            run(
                "one",
                Some("one/plan.yaml"),
                &[
                    ("T10", "ten", Verdict::Held),
                    ("", "not in the paper", Verdict::Held),
                    ("T1, T2", "two", Verdict::NotTestable),
                ],
            ),
            run("other", None, &[("T2", "second", Verdict::NotHeld)]),
        ];
        let page = page(&runs);
        let rows: Vec<&str> = page
            .lines()
            .filter(|line| line.starts_with("| T") && !line.starts_with("| TraDE"))
            .collect();
        let expected = [
            "| T1 | two (figure 9) | – not testable here | 3 ms \\| 4 ms | – |",
            "| T2 | second (figure 9) | ✗ not held | 3 ms \\| 4 ms | other |",
            "| T10 | ten (figure 9) | ✓ held | 3 ms \\| 4 ms | [one](one/plan.yaml) |",
        ];
        assert_eq!(rows, expected);
        assert!(page.starts_with(MARK));
        assert!(
            page.contains("\n| TraDE | 3 | 1 | 0 | 0 | 0 | 1 | 0 | 1 |\n"),
            "{page}"
        );
    }

    #[test]
    fn summary_counts_only_published_claims() {
        let rows = [
            ("T1", "a", Verdict::Held),
            ("T1", "b", Verdict::NotHeld),
            ("T1", "c", Verdict::Held),
            ("T2", "ours", Verdict::NotHeld),
        ];
        let mut run = run("one", None, &rows);
        run.claims[3].source = None;
        let page = page_with_intro(&[run], "- In short.\n");
        assert!(page.contains("papers\n\n- In short.\n"), "{page}");
        assert!(
            page.contains("\n| TraDE | 1 | 0 | 0 | 1 | 0 | 0 | 0 | 0 |\n"),
            "{page}"
        );
        let (papers, own) = page.split_once("## Our own").expect("a table of our own");
        assert!(
            own.contains("| T2 | ours |") && !papers.contains("T2"),
            "{page}"
        );
    }

    #[test]
    fn markup_is_escaped() {
        let rows = [
            ("fairness", "*x* _y_", Verdict::Held),
            ("T01", "[a](b)", Verdict::Held),
            ("<i>", "&lt;", Verdict::Held),
        ];
        let page = page(&[run("one", Some("a b/p).yaml"), &rows)]);
        for text in [
            r"| fairness | \*x\* \_y\_ ",
            r"| T01 | \[a\](b) ",
            "| &lt;i> | &amp;lt; ",
            "(a%20b/p%29.yaml)",
        ] {
            assert!(page.contains(text), "{text}: {page}");
        }
    }
}
