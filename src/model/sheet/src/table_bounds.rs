//! [`Sheet`]: separates a table from the notes, titles and empty cells around it.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use csv::StringRecord;

use super::comment_lines::with_names_quoted;
use super::directives::{DirectiveKey, SheetNote, stated_unit};
use super::error::{SheetError, SheetErrorKind};
use super::number_format::{DecimalMark, NumberFormatDetector, is_missing_value, is_number};
use super::row_reader::{CsvRecords, Row, Rows, in_order, is_layout};
use super::separator::Separator;
use super::trimmed;
use longhaul_core::sanitize::excerpt;
use longhaul_core::text_decoding::decode;
use longhaul_core::topology::NodeName;

/// Number of lines used to detect the separator, and the maximum number of title lines.
const HEAD_LINES: usize = 50;

/// Keys that mark a `key: value` line above or below the table as a note, even without a leading
/// `#`.
const KEYS: [&str; 12] = [
    "unit", "units", "kind", "source", "date", "note", "notes", "caption", "title", "table",
    "decimal", "quelle",
];

#[derive(Debug, Clone)]
pub struct Sheet<'t> {
    file: String,
    text: Cow<'t, str>,
    /// Position at which the records start, as a byte offset and the number of preceding lines.
    start: (usize, u64),
    separator: Separator,
    notes: Vec<SheetNote>,
    numbers: NumberFormatDetector,
    is_own: bool,
    columns: Range<usize>,
    order: Option<Arc<[usize]>>,
    outside: Vec<u64>,
}

impl<'t> Sheet<'t> {
    /// Parses the contents of a file. `file` is the name used in error messages.
    pub fn parse(file: &str, bytes: &'t [u8]) -> Result<Self, SheetError> {
        let text = decode(bytes).map_err(|problem| error(file, 0, problem))?;
        Self::from_text(file, text)
    }

    /// Parses already decoded text.
    pub fn from_text(file: &str, text: impl Into<Cow<'t, str>>) -> Result<Self, SheetError> {
        let mut text = text.into();
        if text.contains('\r') && !text.contains('\n') {
            text = Cow::Owned(text.replace('\r', "\n"));
        }
        let (declared, start) = separator_directive(&text);
        let head: Vec<&str> = text[start.0..]
            .lines()
            .filter(|line| is_data(line))
            .take(HEAD_LINES)
            .collect();
        let separator = declared.unwrap_or_else(|| Separator::detect(&head));
        // The lines of a Markdown table begin with an empty cell.
        let is_framed = separator == Separator::Sign(b'|')
            && head.iter().any(|line| line.trim_start().starts_with('|'));
        if let Some(quoted) = with_names_quoted(&text[start.0..], separator) {
            text = Cow::Owned(text[..start.0].to_owned() + &quoted);
        }
        let mut notes = comments(&text);
        let mut scanner = TableBoundsScanner::default();
        for (line, record) in CsvRecords::new(&text[start.0..], separator, start.1) {
            if record.as_slice().contains('\n') {
                return Err(error(file, line, SheetErrorKind::OpenQuote));
            }
            if !is_layout(&record, separator) {
                scanner.push(line, record);
            }
        }
        let table = scanner.finish(usize::from(is_framed));
        notes.extend(table.notes);
        notes.sort_by_key(|note| note.line);
        for note in &mut notes {
            note.is_above = note.line < table.first_line;
        }
        let mut numbers = table.numbers;
        let is_own = is_own(&notes);
        if is_own {
            // Node names could otherwise be mistaken for numbers with decimal commas.
            numbers.state(DecimalMark::Point);
        } else if separator == Separator::Sign(b';') {
            numbers.treat_points_as_ambiguous();
        }
        for note in &notes {
            if let Some((DirectiveKey::Decimal, value)) = note.stated() {
                numbers.state(mark(value).map_err(|problem| error(file, note.line, problem))?);
            }
        }
        let sheet = Self {
            file: file.to_owned(),
            text,
            start,
            separator,
            notes,
            numbers,
            is_own,
            columns: table.columns,
            order: None,
            outside: table.outside,
        };
        match sheet.rows().nth(1).filter(is_unit_row) {
            Some(row) => Err(sheet.error(row.line, SheetErrorKind::UnitRow)),
            None => Ok(sheet),
        }
    }

    /// Creates a sheet from program-generated CSV text, skipping format detection; every line is a
    /// row.
    pub fn exact(file: &str, text: String, width: usize, notes: Vec<SheetNote>) -> Self {
        Self {
            file: file.to_owned(),
            text: Cow::Owned(text),
            start: (0, 0),
            separator: Separator::Sign(b','),
            notes,
            numbers: NumberFormatDetector::default(),
            is_own: false,
            columns: 0..width,
            order: None,
            outside: Vec::new(),
        }
    }

    /// Keeps only these columns of the table, in this order.
    #[must_use]
    pub fn with_columns(mut self, order: Vec<usize>) -> Self {
        self.order = Some(order.into());
        self
    }

    /// Returns the number of columns.
    pub fn width(&self) -> usize {
        self.order
            .as_ref()
            .map_or(self.columns.len(), |order| order.len())
    }

    /// Returns the file name used in error messages.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// Returns the rows of the table, including the header.
    pub fn rows(&self) -> Rows<'_> {
        let records = CsvRecords::new(&self.text[self.start.0..], self.separator, self.start.1);
        Rows {
            records,
            columns: self.columns.clone(),
            order: self.order.clone(),
            outside: &self.outside,
        }
    }

    /// Returns the lines outside the table, in file order.
    pub fn notes(&self) -> &[SheetNote] {
        &self.notes
    }

    pub fn numbers(&self) -> NumberFormatDetector {
        self.numbers
    }

    /// Returns `true` if the file is a matrix written by longhaul. In such a file, an empty
    /// top-left cell means that the first row and column hold node names.
    pub fn is_own(&self) -> bool {
        self.is_own
    }

    /// Creates an error for `line`, or for the whole file if `line` is 0.
    pub fn error(&self, line: u64, problem: impl Into<SheetErrorKind>) -> SheetError {
        error(&self.file, line, problem)
    }

    /// Creates an error for a cell. `index` is 0-based, as in [`Row::get`](super::Row::get).
    pub fn cell_error(
        &self,
        line: u64,
        index: usize,
        problem: impl Into<SheetErrorKind>,
    ) -> SheetError {
        SheetError {
            column: self.column(index),
            ..error(&self.file, line, problem)
        }
    }

    /// Converts a cell index to the 1-based column in the file.
    pub fn column(&self, index: usize) -> usize {
        self.columns.start + in_order(self.order.as_deref(), index).unwrap_or(index) + 1
    }
}

/// Returns `true` if a row contains only units and at least one blank cell. The blank is required
/// because a full row could consist of node names that look like units.
fn is_unit_row(row: &Row) -> bool {
    let (blank, others): (Vec<&str>, Vec<&str>) = row.cells().partition(|cell| {
        is_missing_value(cell) || ["unit", "units"].contains(&cell.to_lowercase().as_str())
    });
    !blank.is_empty()
        && !others.is_empty()
        && others.iter().all(|cell| {
            !is_number(cell) && stated_unit(cell.trim_matches(['[', ']', '(', ')'])).is_some()
        })
}

fn error(file: &str, line: u64, problem: impl Into<SheetErrorKind>) -> SheetError {
    SheetError {
        file: file.to_owned(),
        line,
        column: 0,
        problem: problem.into(),
    }
}

fn is_data(line: &str) -> bool {
    !line.starts_with('#') && !trimmed(line).is_empty()
}

fn comments(text: &str) -> Vec<SheetNote> {
    text.lines()
        .zip(1u64..)
        .filter(|(line, _)| line.starts_with('#'))
        .map(|(line, number)| SheetNote::comment(number, line))
        .collect()
}

/// Parses a leading `sep=;` line. Returns its separator and the byte offset and line count at which
/// the records start.
fn separator_directive(text: &str) -> (Option<Separator>, (usize, u64)) {
    let mut byte = 0;
    for (line, number) in text.split_inclusive('\n').zip(1u64..) {
        byte += line.len();
        if is_data(line) {
            let declared = Separator::from_directive(line.trim_end_matches(['\r', '\n']));
            let start = declared.map_or((0, 0), |_| (byte, number));
            return (declared, start);
        }
    }
    (None, (0, 0))
}

fn mark(value: &str) -> Result<DecimalMark, SheetErrorKind> {
    match value.to_lowercase().as_str() {
        "point" | "dot" | "." => Ok(DecimalMark::Point),
        "comma" | "," => Ok(DecimalMark::Comma),
        _ => Err(SheetErrorKind::UnknownMark(excerpt(value))),
    }
}

/// Returns `true` if the notes identify the file as a matrix written by longhaul, which always uses
/// decimal points.
fn is_own(notes: &[SheetNote]) -> bool {
    let entries: Vec<(String, &str)> = notes
        .iter()
        .filter(|note| note.is_comment)
        .filter_map(SheetNote::key_and_value)
        .collect();
    entries.iter().any(|(key, _)| key == "unit")
        && entries
            .iter()
            .any(|(key, value)| key == "kind" && *value == "one-way")
}

/// A row that may be a title or a caption.
struct TitleCandidate {
    line: u64,
    record: StringRecord,
}

impl TitleCandidate {
    fn filled(&self) -> usize {
        self.cells().count()
    }

    fn text(&self) -> String {
        self.cells().collect::<Vec<_>>().join(", ")
    }

    fn to_note(&self) -> SheetNote {
        let text = self.text();
        if text.starts_with('#') {
            return SheetNote::comment(self.line, &text);
        }
        SheetNote {
            line: self.line,
            text,
            is_comment: false,
            is_above: true,
        }
    }

    fn cells(&self) -> impl Iterator<Item = &str> {
        self.record
            .iter()
            .map(trimmed)
            .filter(|cell| !cell.is_empty())
    }
}

/// Classifies records, one at a time, as titles, table rows or captions.
#[derive(Default)]
struct TableBoundsScanner {
    numbers: NumberFormatDetector,
    /// Text rows above the first row with a number.
    head: Vec<TitleCandidate>,
    /// Text rows below the last row with a number.
    tail: Vec<TitleCandidate>,
    /// Range of columns used by the table rows, from the first to the last row with a number.
    body: Option<Range<usize>>,
    first_line: Option<u64>,
}

struct ScannedTable {
    numbers: NumberFormatDetector,
    notes: Vec<SheetNote>,
    columns: Range<usize>,
    outside: Vec<u64>,
    first_line: u64,
}

impl TableBoundsScanner {
    fn push(&mut self, line: u64, record: StringRecord) {
        record.iter().for_each(|cell| self.numbers.learn(cell));
        let candidate = TitleCandidate { line, record };
        let is_data = candidate
            .record
            .iter()
            .any(|cell| is_number(cell) || trimmed(cell).len() > 1 && is_missing_value(cell))
            && !is_keyed_note(&candidate.record);
        if !is_data && self.body.is_none() && self.head.len() < HEAD_LINES {
            self.head.push(candidate);
        } else if !is_data && self.tail.len() < HEAD_LINES {
            self.tail.push(candidate);
        } else {
            self.first_line.get_or_insert(line);
            for row in self.tail.drain(..).chain([candidate]) {
                widen(&mut self.body, &row.record);
            }
        }
    }

    /// Returns the index of the header in `head`, or `head.len()` if there is no header.
    fn header(&self) -> usize {
        let widest = self
            .head
            .iter()
            .map(TitleCandidate::filled)
            .max()
            .unwrap_or_default();
        let mut head = self.head.iter();
        let Some(body) = self.body.clone() else {
            let header = head.position(|row| row.filled() > 1 || widest == 1);
            return header.unwrap_or_default();
        };
        head.position(|row| {
            body.len() > 1
                && body
                    .clone()
                    .skip(1)
                    .all(|index| !trimmed(row.record.get(index).unwrap_or_default()).is_empty())
        })
        .or_else(|| {
            self.head
                .iter()
                .position(|row| row.filled() == widest && (widest > 1 || body.len() == 1))
        })
        .unwrap_or(self.head.len())
    }

    /// Separates the table from its titles and captions. `first` is the lowest column that the
    /// table can start in.
    fn finish(mut self, first: usize) -> ScannedTable {
        let width = self.body.as_ref().map_or(0, ExactSizeIterator::len);
        let below = self.head.split_off(self.header());
        let cells = below.first().into_iter().flat_map(|row| row.record.iter());
        let names: Vec<NodeName> = cells.filter_map(|cell| cell.parse().ok()).collect();
        let last = self
            .tail
            .iter()
            .rposition(|row| !is_caption(row, width, &names));
        let captions = self.tail.split_off(last.map_or(0, |last| last + 1));
        let first_line = below.first().map(|row| row.line).or(self.first_line);
        for row in below.iter().chain(&self.tail) {
            widen(&mut self.body, &row.record);
        }
        let mut columns = self.body.unwrap_or(0..0);
        if below.is_empty() {
            // Without a header, keep an empty first column: it may belong to a triangular matrix
            // with an empty diagonal.
            columns.start = first.min(columns.end);
        }
        let outside: Vec<&TitleCandidate> = self.head.iter().chain(&captions).collect();
        ScannedTable {
            numbers: self.numbers,
            notes: outside.iter().map(|row| row.to_note()).collect(),
            columns,
            outside: outside.iter().map(|row| row.line).collect(),
            first_line: first_line.unwrap_or(u64::MAX),
        }
    }
}

/// Returns `true` if a text row below a table is a caption rather than the row of a node in
/// `names`. `width` is the table's column count.
fn is_caption(row: &TitleCandidate, width: usize, names: &[NodeName]) -> bool {
    let text = row.text();
    text.starts_with("{:")
        || is_keyed_note(&row.record)
        || width > 1
            && row.filled() == 1
            && !is_missing_value(&text)
            && !text.parse().is_ok_and(|name| names.contains(&name))
}

/// Returns `true` if a row is a note such as `Source: our own measurement, 2024`.
fn is_keyed_note(record: &StringRecord) -> bool {
    let first = record
        .iter()
        .map(trimmed)
        .find(|cell| !cell.is_empty())
        .unwrap_or_default();
    // A data row can look like a note if its node name ends like a key.
    let is_row = record.len() > 2
        && record
            .iter()
            .skip(1)
            .all(|cell| is_number(cell) || is_missing_value(cell));
    let key = first
        .split_once(": ")
        .map(|(key, _)| key)
        .or_else(|| first.strip_suffix(':'));
    first.starts_with('#') && record.iter().skip(1).all(is_missing_value)
        || !is_row && key.is_some_and(|key| KEYS.contains(&key.trim().to_lowercase().as_str()))
}

/// Extends `used` to cover the non-empty cells of `record`.
fn widen(used: &mut Option<Range<usize>>, record: &StringRecord) {
    for (index, cell) in record.iter().enumerate() {
        if !trimmed(cell).is_empty() {
            let used = used.get_or_insert(index..index + 1);
            used.start = used.start.min(index);
            used.end = used.end.max(index + 1);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn rows(text: &str) -> Vec<String> {
        let sheet = Sheet::from_text("t.csv", text).unwrap();
        sheet
            .rows()
            .map(|row| row.cells().collect::<Vec<_>>().join("|"))
            .collect()
    }

    #[test]
    fn rejects_row_containing_only_units() {
        for text in [
            "from,to,delay\n,,ms\na,b,5\n",
            ",a,b\n,ms,ms\na,0,5\nb,6,0\n",
            "from,to,delay,loss\n-,-,[ms],[%]\na,b,5,1\n",
            "unit test,a,b\nunit,us,us\na,0,5\nb,6,0\n",
            "time,from,to,delay\ns,,,ms\n0,a,b,5\n",
        ] {
            let error = Sheet::from_text("t.csv", text).unwrap_err().to_string();
            assert!(
                error.starts_with("t.csv:2: a row of units is not supported"),
                "{text}: {error}"
            );
        }
        for text in [
            "service,node\nms,s\n",
            ",a,b\nms,0,5\n",
            ",s,ms\ns,0,5\nms,6,0\n",
            "a,b\n-,-\n",
        ] {
            assert_eq!(rows(text).len(), text.lines().count(), "{text}");
        }
    }

    #[test]
    fn strips_titles_captions_and_padding() {
        let expected = ["|a|b", "a|0|12", "b|13|0"];
        for text in [
            ",a,b\na,0,12\nb,13,0\n",
            "# unit: ms\n\"# by us, all\",,,\n,a,b,,\r\na,0,12,,\r\nb,13,0,,\r\n,,,,\r\n",
            "sep=;\n;a;b\na;0;12\nb;13;0\n",
            "Latency between our sites (ms),,\n,,\n,a,b\na,0,12\nb,13,0\nSource: us, 2024\n",
            "Latency, all in ms\n,a,b\na,0,12\nb,13,0\nmeasured by us\n",
            ",,,\n,,a,b\n,a,0,12\n,b,13,0\n",
            "|  | a | b |\n| --- | :-: | --: |\n| **a** | 0 | 12 |\n| b | `13` | 0 |\n{: caption=\"Table 1\" .x}\n",
            "\ta\tb\na\t0\t12\nb\t13\t0\n",
        ] {
            assert_eq!(rows(text), expected, "{text}");
        }
        let blanks = rows("0 12 13\r12 0 14\r13 14 0\r");
        assert_eq!(blanks, ["0|12|13", "12|0|14", "13|14|0"]);
        let markdown = rows("| | 1 | 2 |\n|---|---|---|\n| 1 | - | 3 |\n");
        assert_eq!(markdown, ["|1|2", "1|-|3"]);
        assert_eq!(rows("title\n0,12\n13,0\n"), ["0|12", "13|0"]);
    }

    #[test]
    fn triangular_tables_keep_empty_cells() {
        let lower = rows(",a,b,c\na\nb,12\nc,13,14\n");
        assert_eq!(lower, ["|a|b|c", "a", "b|12", "c|13|14"]);
        let upper = rows(",a,b,c\na,,12,13\nb,,,14\nc,,,\n");
        assert_eq!(upper, ["|a|b|c", "a||12|13", "b|||14", "c|||"]);
        let unnamed = rows(",12,13\n12,,14\n13,14,\n");
        assert_eq!(unnamed, ["|12|13", "12||14", "13|14|"]);
    }

    #[test]
    fn notes_keep_line_and_position() {
        let text = "Our sites\n## Unit: us,,,\n,a,b\na,0,12\nb,13,0\n# end\n";
        let sheet = Sheet::from_text("t.csv", text).unwrap();
        let notes: Vec<_> = sheet
            .notes()
            .iter()
            .map(|note| (note.line, note.is_above, note.is_comment))
            .collect();
        assert_eq!(notes, [(1, true, false), (2, true, true), (6, false, true)]);
        let unit = sheet.notes()[1].key_and_value();
        assert_eq!(unit, Some(("unit".to_owned(), "us")));
        let lines: Vec<u64> = sheet.rows().map(|row| row.line).collect();
        assert_eq!(lines, [3, 4, 5]);
    }
}
