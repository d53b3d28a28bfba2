//! The report's summary for a terminal.

use std::collections::BTreeSet;
use std::fmt::Write;

use crate::kind_traits::TrialRecord;
use crate::plural::counted;
use crate::run::list_trials;
use longhaul_core::message::{Message, Role};
use longhaul_core::sanitize::OneLine;
use longhaul_core::terminal::hanging;
use longhaul_report::page::PageTable;

use super::answer;
use super::caveats::progress;
use super::claim_lines;
use super::main_results::MainResults;
use super::page_builder::versions;
use super::results::RunResults;
use super::simulation_comparison;
use super::verdict::JudgedClaim;

/// A summary with tables whose layout depends on the terminal's width.
#[derive(Debug)]
pub struct TerminalSummary {
    /// The name, the progress and the question.
    head: String,
    /// All claims with their evidence and conditions.
    claims: String,
    failures: Vec<String>,
    tables: Vec<TerminalTable>,
    /// The legends, settings and caveats below the tables.
    after: String,
    /// The lines below the tables of the brief form.
    brief: Vec<Message>,
    pub(super) answer: Option<String>,
}

#[derive(Debug)]
struct TerminalTable {
    /// Rows of equal length; the first is the header.
    rows: Vec<Vec<String>>,
}

/// Maximum number of events that a summary lists.
const MAX_EVENTS: usize = 6;

/// Spaces between columns.
const GAP: usize = 2;

/// Width of the indented names of a claim's fields, such as `expected:`.
const FIELD_WIDTH: usize = 14;

impl TerminalSummary {
    pub(super) fn add_failures(&mut self, lines: &[String]) {
        self.failures.extend_from_slice(lines);
    }

    pub(super) fn add_note(&mut self, note: &str) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.after, "note: {}", OneLine(note));
        self.brief.push(Message::note(OneLine(note)));
    }

    pub(super) fn add_warning(&mut self, warning: &str) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.after, "warning: {warning}");
        self.brief.push(Message::warning(warning));
    }

    pub(super) fn remove_note(&mut self, note: &str) {
        self.after = self
            .after
            .replace(&format!("note: {}\n", OneLine(note)), "");
    }

    /// Formats the summary, splitting the tables to fit `columns` characters if that is given.
    pub fn text(&self, columns: Option<usize>) -> String {
        let mut text = format!("{}{}\n", self.head, self.claims);
        if !self.failures.is_empty() {
            text += &(self.failures.join("\n") + "\n\n");
        }
        text + &self.format_tables(columns) + &self.after
    }

    /// Returns the question, the tables, a line for each claim that holds, and the limits.
    pub(super) fn brief(&self, columns: Option<usize>) -> Vec<Message> {
        let mut messages = vec![Message::result(wrapped(&self.head, columns) + "\n")];
        if !self.tables.is_empty() {
            messages.push(Message::result(self.format_tables(columns)));
        }
        for message in &self.brief {
            messages.push(match message.role {
                Role::Result => Message::result(wrapped(&message.text, columns)),
                _ => message.clone(),
            });
        }
        messages.extend(self.failures.iter().map(Message::result));
        messages
    }

    fn format_tables(&self, columns: Option<usize>) -> String {
        let mut parts = Vec::new();
        for table in &self.tables {
            for part in table.parts(columns) {
                parts.push(table.format(&part, columns));
            }
        }
        parts.join("\n\n")
    }
}

/// Breaks the lines that are wider than the terminal between words.
fn wrapped(text: &str, columns: Option<usize>) -> String {
    let columns = columns.unwrap_or(usize::MAX);
    let lines: Vec<String> = text
        .lines()
        .map(|line| match line.split_at_checked(FIELD_WIDTH) {
            _ if line.chars().count() <= columns => line.to_owned(),
            Some((field, value)) if field.starts_with(' ') => {
                hanging(field, value, FIELD_WIDTH, columns)
            }
            _ => hanging("", line, 2, columns).trim_start().to_owned(),
        })
        .collect();
    lines.join("\n")
}

impl TerminalTable {
    fn new(table: &PageTable) -> Self {
        let head = table.head.iter().map(|name| OneLine(name).to_string());
        let mut rows: Vec<Vec<String>> = vec![head.collect()];
        for row in &table.rows {
            rows.push(
                row.iter()
                    .map(|cell| OneLine(&cell.text).to_string())
                    .collect(),
            );
        }
        Self { rows }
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
        let available = available - widths[0].min(available / 3);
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

    fn format(&self, part: &[usize], columns: Option<usize>) -> String {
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

/// Builds the terminal summary: the question, verdicts, the main metrics, and trial caveats.
pub fn summary(results: &RunResults, judged: &[JudgedClaim]) -> TerminalSummary {
    // Writing to a string cannot fail.
    let mut text = String::new();
    let name = OneLine(&results.description.name);
    let _ = writeln!(text, "{name} ({})", results.done_of_planned());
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
        if !results.is_virtual() || results.final_failures().is_empty() {
            let _ = writeln!(text, "missing: {}", list_trials(&missing));
        }
    }
    let main = MainResults::new(results);
    let _ = writeln!(text, "{}", OneLine(answer::question(results)));
    let head = text;

    let mut claims = String::new();
    if let Some(values) = answer::summary(results, &main, judged) {
        let _ = writeln!(claims, "\n{}", OneLine(values));
    }
    for claim in judged {
        let _ = writeln!(claims, "\n{}", claim_lines::full(claim));
    }

    let mut text = String::new();
    let tables: Vec<_> = main.tables().iter().map(TerminalTable::new).collect();
    let mut brief = Vec::new();
    if !tables.is_empty() {
        let all = counted(results.description.metrics.len(), "metric");
        brief.push(Message::result(format!(
            "{}; report.html has {all}\n\n",
            main.legend()
        )));
        text = format!("\n\n{}; report.html has {all}\n", main.legend());
    }
    let assignments = results.metadata.hosts.iter();
    let hosts = assignments.map(|hosts| format!("hosts: {}", OneLine(hosts)));
    for line in hosts.chain(timeline(results)) {
        let _ = writeln!(text, "{line}");
        brief.push(Message::result(line));
    }
    if judged.iter().any(answer::has_interval) {
        let _ = writeln!(text, "{}", answer::INTERVAL_LEGEND);
    }
    if let Some(line) = shared_trials(results) {
        let _ = writeln!(text, "{line}");
    }
    if results.metadata.metadata.look > 0 {
        let _ = writeln!(
            text,
            "intervals of verdicts: over {}",
            results.interval_words()
        );
    }
    if let Some(line) = simulation_comparison::line(results) {
        let _ = writeln!(text, "{line}");
    }
    for tcp in results.tcp() {
        let _ = writeln!(text, "TCP: {}", OneLine(tcp));
    }
    if let Some(caveat) = results.busy_caveat(&main.metrics) {
        let _ = writeln!(text, "caution: {caveat}");
    }
    for caveat in results.caveats() {
        let _ = writeln!(text, "warning: {}", OneLine(&caveat));
    }
    for note in results.plan_notes() {
        let _ = writeln!(text, "note: {}", OneLine(note));
    }

    brief.extend(judged.iter().map(claim_lines::brief).map(Message::result));
    brief.extend(
        claim_lines::limits(results, judged)
            .into_iter()
            .map(Message::note),
    );
    brief.extend(simulation_comparison::line(results).map(Message::result));
    brief.extend(results.busy_caveat(&main.metrics).map(Message::warning));
    brief.extend(results.brief_caveats().map(OneLine).map(Message::warning));
    brief.extend(results.plan_notes().iter().map(OneLine).map(Message::note));
    TerminalSummary {
        head,
        claims,
        failures: Vec::new(),
        tables,
        after: text,
        brief,
        answer: answer::closing_line(results, &main, judged),
    }
}

/// Lists the first events of the plan as written.
fn timeline(results: &RunResults) -> Vec<String> {
    let events = results.written().kind_sections().timeline();
    let mut lines: Vec<String> = events
        .iter()
        .take(MAX_EVENTS)
        .map(|(at, event)| format!("at {at}: {}", OneLine(event)))
        .collect();
    if events.len() > MAX_EVENTS {
        let others = counted(events.len() - MAX_EVENTS, "later event");
        lines.push(format!("and {others}; report.html lists them"));
    }

    let mut points = results.description.points.iter();
    if !lines.is_empty() && points.any(|point| point.kind_sections().timeline() != events) {
        lines.push("these are the events of the plan as written; the sweep varies them".to_owned());
    }
    lines
}

/// Explains why a sweep runs fewer trials than it has.
fn shared_trials(results: &RunResults) -> Option<String> {
    let ids = results.records.iter().map(TrialRecord::trial_id);
    let count = ids
        .filter(|id| results.metadata.metadata.original(*id) != *id)
        .count();
    (count > 0).then(|| {
        format!(
            "the sweep reuses {} of the plan as written",
            counted(count, "trial")
        )
    })
}

impl super::Report {
    /// Formats a summary for a terminal that is `columns` wide.
    pub fn summary(&self, columns: Option<usize>) -> String {
        self.summary.text(columns)
    }

    /// Like [`Self::summary`], without the evidence of the claims that hold.
    pub fn brief(&self, columns: Option<usize>) -> Vec<Message> {
        self.summary.brief(columns)
    }

    /// Returns the line that answers the plan's question.
    pub fn answer(&self) -> Vec<Message> {
        self.summary.answer.iter().map(Message::verdict).collect()
    }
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
            head: "before".to_owned(),
            claims: String::new(),
            failures: Vec::new(),
            brief: Vec::new(),
            answer: None,
            tables: vec![TerminalTable { rows }],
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
