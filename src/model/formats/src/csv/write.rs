//! Writes a delay matrix as CSV.

use std::fmt::Write as _;

use super::metadata_comments::key_and_value;
use longhaul_core::csv_escape::escape_formula;
use longhaul_core::units::DelayUnit;
use longhaul_matrix::{DelayMatrix, Metadata};
use longhaul_sheet::{SheetNote, quoted};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Delimiter {
    /// A comma (`,`).
    #[default]
    Comma,
    /// A semicolon (`;`).
    Semicolon,
    Tab,
}

impl Delimiter {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Comma => ",",
            Self::Semicolon => ";",
            Self::Tab => "\t",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CsvOptions {
    pub unit: DelayUnit,
    /// If `true`, node names are written in the first row and column.
    pub names: bool,
    pub delimiter: Delimiter,
}

impl Default for CsvOptions {
    fn default() -> Self {
        Self {
            unit: DelayUnit::Ms,
            names: true,
            delimiter: Delimiter::Comma,
        }
    }
}

/// Formats the matrix as CSV with metadata lines. The output round-trips to the nanosecond.
pub fn to_csv(matrix: &DelayMatrix, options: CsvOptions) -> String {
    let separator = options.delimiter.as_str();
    let mut text = metadata_lines(&matrix.metadata);
    // Writing to a `String` cannot fail.
    let _ = writeln!(text, "# unit: {}\n# kind: one-way", options.unit);
    if options.names {
        for name in matrix.names() {
            text.push_str(separator);
            text.push_str(&quoted(&escape_formula(name.as_str())));
        }
        text.push('\n');
    }
    let rows = matrix.delays().chunks(matrix.len());
    for (name, row) in matrix.names().iter().zip(rows) {
        let mut fields = Vec::with_capacity(row.len() + 1);
        if options.names {
            fields.push(quoted(&escape_formula(name.as_str())).into_owned());
        }
        fields.extend(
            row.iter()
                .map(|delay| options.unit.format(delay.as_nanos())),
        );
        text.push_str(&fields.join(separator));
        text.push('\n');
    }
    text
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn metadata_lines(metadata: &Metadata) -> String {
    let mut text = String::new();
    for (key, value) in [("source", &metadata.source), ("date", &metadata.date)] {
        let value = value.as_deref().map_or_default(one_line);
        // Skip empty values: a key without a value would be read back as a comment.
        if !value.is_empty() {
            let _ = writeln!(text, "# {key}: {value}");
        }
    }
    let comments = metadata.comments.iter().map(|comment| one_line(comment));
    for comment in comments.filter(|comment| !comment.is_empty()) {
        // Prefix comments that would be read back as directives or metadata.
        let reserved = match key_and_value(&comment) {
            Some(("source", _)) => metadata.source.is_none(),
            Some(("date", _)) => metadata.date.is_none(),
            _ => SheetNote::comment(0, &comment).is_statement(),
        };
        let note = if reserved { "note: " } else { "" };
        let _ = writeln!(text, "# {note}{comment}");
    }
    text
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{ReadOptions, parse, to_json};
    use longhaul_core::topology::NodeName;
    use longhaul_core::units::Delay;
    use proptest::prelude::*;

    fn names() -> impl Strategy<Value = Vec<NodeName>> {
        // Include names that a reader could mistake for headers, numbers or comments.
        let words = "from|to|delay|time|rtt|lat|lon|unit|1,5|1\\.250|#1|#2|#N|[1-9]|[1-9]0{1,3}|localhost|a \"b\"|x/y|-x";
        let any = prop_oneof![words, "[a-z0-9.;,#\"' éß-]{1,8}|\\PC{1,6}"];
        prop::collection::btree_set(any, 2..7).prop_map(|texts| {
            let mut names: Vec<NodeName> =
                texts.iter().filter_map(|text| text.parse().ok()).collect();
            names.dedup();
            names.sort();
            names.dedup();
            names
        })
    }

    fn matrices() -> impl Strategy<Value = DelayMatrix> {
        let metadata = (
            prop::option::of("[a-z:,# ]{0,12}[a-z]"),
            prop::option::of("[0-9-]{4,10}"),
            prop::collection::vec(
                "(units?|kind|source|date|decimal|rows|latency|free)?[:=,]? ?([a-z]{1,8}|us|comma|receivers)",
                0..4,
            ),
        );
        (names(), metadata)
            .prop_filter("two nodes", |(names, _)| names.len() >= 2)
            .prop_flat_map(|(names, metadata)| {
                let n = names.len();
                prop::collection::vec(0u64..=60_000_000_000, n * n).prop_map(move |mut ns| {
                    (0..n).for_each(|node| ns[node * n + node] = 0);
                    let delays = ns.into_iter().map(Delay::from_nanos);
                    let mut matrix = DelayMatrix::new(names.clone(), delays.collect()).unwrap();
                    let (source, date, comments) = metadata.clone();
                    matrix.metadata = Metadata {
                        source: source.map(|text| text.trim().to_owned()),
                        date,
                        comments,
                    };
                    matrix
                })
            })
    }

    fn options() -> impl Strategy<Value = CsvOptions> {
        let units = [DelayUnit::Ns, DelayUnit::Us, DelayUnit::Ms, DelayUnit::S];
        let unit = prop::sample::select(units.to_vec());
        let delimiters = [Delimiter::Comma, Delimiter::Semicolon, Delimiter::Tab];
        let delimiter = prop::sample::select(delimiters.to_vec());
        (unit, any::<bool>(), delimiter).prop_map(|(unit, names, delimiter)| CsvOptions {
            unit,
            names,
            delimiter,
        })
    }

    proptest! {
        #[test]
        fn csv_round_trips_exactly(matrix in matrices(), options in options()) {
            let text = to_csv(&matrix, options);
            let read = parse("written", text.as_bytes(), ReadOptions::default()).unwrap();
            prop_assert_eq!(read.delays(), matrix.delays());
            if options.names {
                prop_assert_eq!(read.names(), matrix.names());
            }
            let twice = to_csv(&read, options);
            prop_assert_eq!(twice, text, "writing again changes nothing");
        }

        #[test]
        fn ignores_crlf_and_byte_order_mark(matrix in matrices(), options in options()) {
            let text = to_csv(&matrix, options);
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            let read = parse("written", windows.as_bytes(), ReadOptions::default()).unwrap();
            prop_assert_eq!(read, parse("written", text.as_bytes(), ReadOptions::default()).unwrap());
        }

        #[test]
        fn json_round_trips(matrix in matrices()) {
            let read = parse("written", to_json(&matrix).as_bytes(), ReadOptions::default()).unwrap();
            prop_assert_eq!(read, matrix);
        }
    }

    #[test]
    fn comments_are_not_read_back_as_metadata() {
        let metadata = Metadata {
            comments: vec!["unit: s".to_owned(), "a\nb".to_owned()],
            ..Metadata::default()
        };
        assert_eq!(metadata_lines(&metadata), "# note: unit: s\n# a b\n");
    }

    #[test]
    fn omits_empty_metadata() {
        let comments = vec![String::new(), " \n".to_owned(), "a".to_owned()];
        let metadata = Metadata {
            source: Some("\n".to_owned()),
            date: Some(String::new()),
            comments,
        };
        assert_eq!(metadata_lines(&metadata), "# a\n");
    }
}
