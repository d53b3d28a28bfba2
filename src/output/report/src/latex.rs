//! Renders tables as LaTeX. They need the package `booktabs`, and use `graphicx` if it is loaded.

mod escaping;

use std::fmt::Write;

use self::escaping::escape;
use crate::page::{Cell, CellStyle, PageTable};

/// The number of characters that fit into a column of a two-column page at `\footnotesize`.
const LINE_LENGTH: usize = 54;

/// The space between two columns, in characters.
const GAP: usize = 2;

/// Renders a table for `\input`. The caption becomes a LaTeX comment, since authors write their
/// own.
///
/// A table that may be wider than a page column uses paragraph columns, which share `\linewidth`.
/// If even the longest words of its columns do not fit side by side, the table is scaled down.
pub fn latex(table: &PageTable) -> String {
    let columns = columns(table);
    let available = LINE_LENGTH.saturating_sub(GAP * columns.len().saturating_sub(1));
    let widths = widths(&columns, available);
    let total: usize = widths.iter().sum();
    let is_narrow = columns
        .iter()
        .map(|column| column.longest_cell)
        .sum::<usize>()
        <= available * 2 / 3;
    let mut specification = String::new();
    for (column, width) in columns.iter().zip(&widths) {
        if is_narrow {
            specification.push(if column.is_numeric { 'r' } else { 'l' });
        } else {
            let share = (1000 * width / total.max(1)) as f64 / 1000.0;
            let _ = write!(specification, "p{{{share:.3}\\dimen0}}");
        }
    }

    // Writing to a string cannot fail.
    let mut text = String::new();
    for line in table.caption.split(char::is_control) {
        let _ = writeln!(text, "% {line}");
    }
    text.push_str("\\begingroup\\footnotesize\\tabcolsep=4pt\n");
    if !is_narrow {
        let scale = (total as f64 / available.max(1) as f64).max(1.0);
        let gaps = 2 * columns.len().saturating_sub(1);
        let _ = writeln!(
            text,
            "\\dimen0=\\linewidth \\advance\\dimen0 by -{gaps}\\tabcolsep"
        );
        if scale > 1.0 {
            let width = total as f64 / 2.0;
            let _ = writeln!(
                text,
                "\\ifdefined\\resizebox \\ifdim\\dimen0<{width}em \\dimen0={width}em \\fi\\else\\tiny\\fi"
            );
        }
    }
    let _ = writeln!(
        text,
        "\\sbox0{{\\begin{{tabular}}{{@{{}}{specification}@{{}}}}\n\\toprule"
    );
    if !table.head.is_empty() {
        let head: Vec<Cell> = table.head.iter().map(Cell::plain).collect();
        let _ = writeln!(text, "{}\n\\midrule", row(&head, &columns, is_narrow));
    }
    for cells in &table.rows {
        let _ = writeln!(text, "{}", row(cells, &columns, is_narrow));
    }
    text + "\\bottomrule\n\\end{tabular}}%\n\
            \\ifdefined\\resizebox \\ifdim\\wd0>\\linewidth \\sbox0{\\resizebox{\\linewidth}{!}{\\usebox0}}\\fi\\fi\n\
            \\noindent\\usebox0\\endgroup\n"
}

/// The alignment and content widths of a column, in characters.
struct ColumnLayout {
    is_numeric: bool,
    longest_word: usize,
    longest_cell: usize,
}

fn columns(table: &PageTable) -> Vec<ColumnLayout> {
    let count = table
        .rows
        .iter()
        .map(Vec::len)
        .max()
        .unwrap_or(0)
        .max(table.head.len());
    (0..count)
        .map(|index| {
            let cells = table.rows.iter().filter_map(|row| row.get(index));
            let texts = cells
                .clone()
                .map(|cell| &cell.text)
                .chain(table.head.get(index));
            let words = texts.clone().flat_map(|text| text.split_whitespace());
            let longest_word = words.map(word_length).max().unwrap_or(0);
            ColumnLayout {
                is_numeric: matches!(
                    cells.map(|cell| cell.tone).next(),
                    Some(CellStyle::Number | CellStyle::Best | CellStyle::Alarm)
                ),
                longest_word: longest_word + 1,
                longest_cell: texts.map(|text| length(text.chars())).max().unwrap_or(0) + 1,
            }
        })
        .collect()
}

fn word_length(word: &str) -> usize {
    /// The width, in characters, of an unsupported character that is printed as its code point.
    const CODE_POINT: usize = 6;
    length(word.chars().take(escaping::MAX_WORD)).max(if word.is_ascii() { 0 } else { CODE_POINT })
}

/// Estimates the width of text in average characters.
fn length(text: impl Iterator<Item = char>) -> usize {
    text.map(|c| {
        if c.is_uppercase() || !c.is_ascii() || "mw%&@".contains(c) {
            3
        } else {
            2
        }
    })
    .sum::<usize>()
    .div_ceil(2)
}

/// Returns the column widths. Each column gets room for its longest word, and the remaining space
/// goes to the columns that wrap into the most lines.
fn widths(columns: &[ColumnLayout], available: usize) -> Vec<usize> {
    let mut widths: Vec<usize> = columns.iter().map(|column| column.longest_word).collect();
    for _ in widths.iter().sum()..available {
        let fullest = (0..columns.len())
            .max_by_key(|index| 1000 * columns[*index].longest_cell / widths[*index]);
        if let Some(index) = fullest {
            widths[index] += 1;
        }
    }
    widths
}

fn row(cells: &[Cell], columns: &[ColumnLayout], is_narrow: bool) -> String {
    let cells: Vec<String> = cells
        .iter()
        .zip(columns)
        .map(|(cell, column)| {
            let alignment = match (is_narrow, column.is_numeric) {
                (true, _) => "",
                (false, true) => "\\raggedleft ",
                (false, false) => "\\raggedright ",
            };
            match cell.tone {
                CellStyle::Best => format!("{alignment}\\textbf{{{}}}", escape(&cell.text)),
                _ => format!("{alignment}{}", escape(&cell.text)),
            }
        })
        .collect();
    // `\raggedright` redefines `\\`.
    format!("{} \\tabularnewline", cells.join(" & "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(head: &[&str], row: Vec<Cell>) -> PageTable {
        PageTable {
            caption: "Means\nover 5".to_owned(),
            head: head.iter().map(|text| (*text).to_owned()).collect(),
            rows: vec![row],
        }
    }

    #[test]
    fn narrow_table_uses_no_paragraph_columns() {
        let row = vec![
            Cell::plain("share (%)"),
            Cell::new("1 ± 0.5", CellStyle::Best),
        ];
        let text = latex(&table(&["metric", "a_1"], row));
        assert!(text.starts_with("% Means\n% over 5\n"), "{text}");
        let body = "{@{}lr@{}}\n\\toprule\nmetric & a\\_1 \\tabularnewline\n\\midrule\n\
                    share (\\%) & \\textbf{1 $\\pm$ 0.5} \\tabularnewline\n";
        assert!(text.contains(body), "{text}");
    }

    #[test]
    fn long_text_gets_widest_column() {
        let row = vec![Cell::plain("T1"), Cell::plain("some words ".repeat(20))];
        let text = latex(&table(&["id", "claim"], row));
        assert!(
            text.contains("{@{}p{0.076\\dimen0}p{0.923\\dimen0}@{}}"),
            "{text}"
        );
    }
}
