//! The report's summary for a terminal.

use std::collections::BTreeSet;
use std::fmt::Write;

use crate::kind_traits::{PointDescription, TrialRecord};
use crate::run::list_trials;
use longhaul_core::sanitize::OneLine;

use super::caveats::progress;
use super::page_builder::versions;
use super::results::RunResults;
use super::simulation_comparison;
use super::top_strategies::MAX_PICTURED;
use super::verdict::JudgedClaim;

/// A summary with a table whose layout depends on the terminal's width.
#[derive(Debug)]
pub struct TerminalSummary {
    before: String,
    /// Rows of equal length; the first is the header.
    rows: Vec<Vec<String>>,
    after: String,
}

/// Spaces between columns.
const GAP: usize = 2;

impl TerminalSummary {
    pub(super) fn add_failures(&mut self, lines: &[String]) {
        self.before
            .extend(lines.iter().flat_map(|line| [line, "\n"]));
        self.before.push('\n');
    }

    /// Formats the summary, splitting the table to fit `columns` characters if that is given.
    pub fn text(&self, columns: Option<usize>) -> String {
        if self.rows.is_empty() {
            return format!("{}{}", self.before, self.after);
        }
        let tables: Vec<String> = self
            .parts(columns)
            .iter()
            .map(|part| self.table(part, columns))
            .collect();
        format!("{}{}{}", self.before, tables.join("\n\n"), self.after)
    }

    /// Splits the columns into groups that each fit the terminal's width. The first column is
    /// repeated with every group.
    fn parts(&self, columns: Option<usize>) -> Vec<Vec<usize>> {
        let count = self.rows.first().map_or(0, Vec::len);
        let widths: Vec<usize> = (0..count)
            .map(|column| {
                self.rows
                    .iter()
                    .map(|row| row[column].chars().count())
                    .max()
                    .unwrap_or(0)
                    + GAP
            })
            .collect();
        let all: Vec<usize> = (1..count).collect();
        let Some(available) = columns.filter(|columns| widths.iter().sum::<usize>() > *columns)
        else {
            return vec![all];
        };
        // The first column may be broken into lines.
        let available = available - widths[0].min(available / 2);
        let mut parts: Vec<Vec<usize>> = Vec::new();
        let mut used = 0;
        for column in all {
            used += widths[column];
            match parts.last_mut() {
                Some(part) if used <= available => part.push(column),
                _ => {
                    parts.push(vec![column]);
                    used = widths[column];
                }
            }
        }
        parts
    }

    fn table(&self, part: &[usize], columns: Option<usize>) -> String {
        let mut table = comfy_table::Table::new();
        table.load_style(comfy_table::presets::NOTHING);
        if let Some(width) = columns.and_then(|columns| u16::try_from(columns).ok()) {
            table
                .set_content_arrangement(comfy_table::ContentArrangement::Dynamic)
                .set_width(width);
        }
        for (index, row) in self.rows.iter().enumerate() {
            let cells = std::iter::once(&row[0]).chain(part.iter().map(|column| &row[*column]));
            if index == 0 {
                table.set_header(cells);
            } else {
                table.add_row(cells);
            }
        }
        table.trim_fmt()
    }
}

/// Builds the terminal summary: verdicts, the metrics of the plan as written, and trial caveats.
pub fn summary(results: &RunResults, judged: &[JudgedClaim]) -> TerminalSummary {
    // Writing to a string cannot fail.
    let mut text = String::new();
    let done = results.done();
    let name = OneLine(&results.description.name);
    let _ = writeln!(text, "{name} ({done} of {} trials)", results.planned());
    if let Some(phrase) = versions(results) {
        let _ = writeln!(text, "trials run by {}", OneLine(phrase));
    }
    if let Some(phrase) = progress(results) {
        let _ = writeln!(text, "not finished: {phrase}");
        let mut done_ids: BTreeSet<_> = results.records.iter().map(TrialRecord::trial_id).collect();
        done_ids.extend(results.final_failures());
        let mut missing = results.description.trial_ids();
        missing.retain(|id| !done_ids.contains(id));
        // A search that has stopped at a failure has no need for its other seeds.
        if results.final_failures().is_empty() {
            let _ = writeln!(text, "missing: {}", list_trials(&missing));
        }
    }
    for claim in judged {
        let sign = claim.verdict.sign();
        let word = claim.verdict.word();
        let id = claim
            .id
            .as_ref()
            .map_or_else(String::new, |id| format!("{} ", OneLine(id)));
        let _ = writeln!(text, "\n{sign} {word}: {id}{}", OneLine(&claim.says));
        if let Some(source) = &claim.source {
            let _ = writeln!(text, "  source:     {}", OneLine(source));
        }
        let _ = writeln!(text, "  expected:   {}", OneLine(&claim.expected));
        let _ = writeln!(text, "  observed:   {}", OneLine(&claim.seen));
        for assumption in &claim.assumes {
            let _ = writeln!(
                text,
                "  assumes:    {}: {}",
                assumption.name(),
                assumption.meaning()
            );
        }
        if let Some(caution) = &claim.caution {
            let _ = writeln!(text, "  caution:    {caution}");
        }
        if let Some(needs) = &claim.needs {
            let _ = writeln!(text, "  needs:      {needs}");
        }
        for ours in &claim.ours {
            let _ = writeln!(text, "  our choice: {}", OneLine(ours));
        }
        if let Some(deviation) = &claim.deviation {
            let _ = writeln!(text, "  deviation:  {}", OneLine(deviation));
        }
    }
    let before = text + "\n";
    let mut text = String::new();
    let mut rows = Vec::new();
    if !results.description.metrics.is_empty() {
        rows = table(results, results.written());
        text = format!(
            "\n\nmean ± half of the 95 % interval, or mean (interval), over {}\n",
            results.interval_words()
        );
    }
    if let Some(line) = simulation_comparison::line(results) {
        let _ = writeln!(text, "{line}");
    }
    for tcp in results.tcp() {
        let _ = writeln!(text, "TCP: {}", OneLine(tcp));
    }
    for caveat in results.caveats() {
        let _ = writeln!(text, "note: {}", OneLine(&caveat));
    }
    TerminalSummary {
        before,
        rows,
        after: text,
    }
}

/// Builds the metrics table with one column per strategy, or with one row per strategy if there are
/// many.
fn table(results: &RunResults, point: &PointDescription) -> Vec<Vec<String>> {
    let metrics = &results.description.metrics;
    let names = point
        .strategies
        .iter()
        .map(|strategy| OneLine(&strategy.name).to_string());
    if point.strategies.len() > MAX_PICTURED {
        let head = std::iter::once("STRATEGY".to_owned())
            .chain(metrics.iter().map(|metric| metric.name.clone()));
        return std::iter::once(head.collect())
            .chain(names.enumerate().map(|(strategy, name)| {
                std::iter::once(name)
                    .chain(
                        metrics
                            .iter()
                            .map(|metric| results.shown(0, strategy, metric, None)),
                    )
                    .collect()
            }))
            .collect();
    }
    let head = std::iter::once("METRIC".to_owned()).chain(names).collect();
    std::iter::once(head)
        .chain(metrics.iter().map(|metric| {
            let cells = (0..point.strategies.len())
                .map(|strategy| results.shown(0, strategy, metric, None));
            std::iter::once(metric.heading()).chain(cells).collect()
        }))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_split_to_fit_terminal() {
        let heading = "requests that an oracle with fixed weights would keep beyond these (%)";
        let rows = vec![
            row("METRIC", "strategy "),
            row(heading, "50.0 ± 12."),
            row("moves", ""),
        ];
        let summary = TerminalSummary {
            before: "before\n".to_owned(),
            rows,
            after: "\nafter\n".to_owned(),
        };
        let wide = summary.text(None);
        let narrow = summary.text(Some(80));
        assert_eq!(wide.lines().count(), 5, "{wide}");
        assert!(
            narrow.lines().all(|line| line.chars().count() <= 80),
            "{narrow}"
        );
        assert!(narrow.matches("METRIC").count() > 1, "{narrow}");
        for strategy in 1..=6 {
            for cell in ["strategy ", "50.0 ± 12."] {
                assert!(narrow.contains(&format!("{cell}{strategy}")), "{narrow}");
            }
        }
        assert_eq!(summary.text(Some(200)), wide);
    }

    fn row(first: &str, cell: &str) -> Vec<String> {
        std::iter::once(first.to_owned())
            .chain((1..=6).map(|strategy| format!("{cell}{strategy}")))
            .collect()
    }
}
