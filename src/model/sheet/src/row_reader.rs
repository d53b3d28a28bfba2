//! Iterates over the rows of a sheet, with their line numbers.

use std::ops::Range;
use std::sync::Arc;

use csv::{Reader, ReaderBuilder, StringRecord};

use super::separator::Separator;
use super::trimmed;
use longhaul_core::topology::without_emphasis;

/// A row of cells. Empty columns around the table are left out.
#[derive(Debug, Clone)]
pub struct Row {
    /// The 1-based line on which the row starts.
    pub line: u64,
    record: StringRecord,
    columns: Range<usize>,
    /// The selected columns in reading order; `None` for all columns in file order.
    order: Option<Arc<[usize]>>,
    markdown: bool,
}

impl Row {
    /// Splits a line that has no quotes at its commas. Empty cells beyond `width` are left out.
    pub fn from_unquoted(line: u64, text: &str, width: usize) -> Self {
        let cells: Vec<&str> = text.split(',').collect();
        let last = cells.iter().rposition(|cell| !trimmed(cell).is_empty());
        Self {
            line,
            record: StringRecord::from(cells),
            columns: 0..width.max(last.map_or(0, |last| last + 1)),
            order: None,
            markdown: false,
        }
    }

    /// Returns the number of cells within the table's columns. Rows may differ in length.
    pub fn len(&self) -> usize {
        let len = self
            .record
            .len()
            .min(self.columns.end)
            .saturating_sub(self.columns.start);
        match &self.order {
            Some(order) => order
                .iter()
                .rposition(|index| *index < len)
                .map_or(0, |last| last + 1),
            None => len,
        }
    }

    /// Returns `true` if the row has no cells.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the trimmed cell at `index`, or an empty string if it is out of range.
    pub fn get(&self, index: usize) -> &str {
        let Some(index) = in_order(self.order.as_deref(), index) else {
            return "";
        };
        let index = index + self.columns.start;
        let cell = self
            .record
            .get(index)
            .filter(|_| index < self.columns.end)
            .map_or("", trimmed);
        if self.markdown {
            without_emphasis(cell)
        } else {
            cell
        }
    }

    pub fn cells(&self) -> impl Iterator<Item = &str> + Clone {
        (0..self.len()).map(|index| self.get(index))
    }
}

/// Maps a cell index to a table column through the optional column `order`.
pub(crate) fn in_order(order: Option<&[usize]>, index: usize) -> Option<usize> {
    order.map_or(Some(index), |order| order.get(index).copied())
}

pub struct Rows<'s> {
    pub(crate) records: CsvRecords<'s>,
    pub(crate) columns: Range<usize>,
    pub(crate) order: Option<Arc<[usize]>>,
    /// Sorted line numbers of the titles and captions around the table.
    pub(crate) outside: &'s [u64],
}

impl Iterator for Rows<'_> {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        loop {
            let (line, record) = self.records.next()?;
            let markdown = self.records.separator == Separator::Sign(b'|');
            if !is_layout(&record, self.records.separator)
                && self.outside.binary_search(&line).is_err()
            {
                return Some(Row {
                    line,
                    record,
                    columns: self.columns.clone(),
                    order: self.order.clone(),
                    markdown,
                });
            }
        }
    }
}

/// Returns `true` if a record contains only separators, or is the divider line below a Markdown
/// table's header.
pub(crate) fn is_layout(record: &StringRecord, separator: Separator) -> bool {
    let is_empty = record.iter().all(|cell| trimmed(cell).is_empty());
    is_empty || separator == Separator::Sign(b'|') && is_rule(record)
}

fn is_rule(record: &StringRecord) -> bool {
    let bytes = record.iter().flat_map(|cell| trimmed(cell).bytes());
    bytes.clone().all(|byte| b"-:+=".contains(&byte)) && bytes.count() >= 3
}

/// An iterator over CSV records that skips comments and blank lines.
pub(crate) struct CsvRecords<'s> {
    text: &'s str,
    separator: Separator,
    reader: Reader<&'s [u8]>,
    line_offset: u64,
}

impl<'s> CsvRecords<'s> {
    /// Creates an iterator over `text`, which is preceded by `line_offset` lines in the file.
    pub(crate) fn new(text: &'s str, separator: Separator, line_offset: u64) -> Self {
        let mut builder = ReaderBuilder::new();
        builder
            .has_headers(false)
            .flexible(true)
            .comment(Some(b'#'));
        match separator {
            Separator::Sign(sign) => builder.delimiter(sign),
            // NUL never occurs in text, so each line is one field.
            Separator::Blanks => builder.delimiter(0).quoting(false),
        };
        Self {
            text,
            separator,
            reader: builder.from_reader(text.as_bytes()),
            line_offset,
        }
    }

    /// Returns the line number of the next record after `position`. The CSV reader's own number
    /// does not include the comments and empty lines that it is about to skip.
    fn line(&self, position: &csv::Position) -> u64 {
        let from = usize::try_from(position.byte()).unwrap_or(usize::MAX);
        let rest = self.text.get(from..).unwrap_or_default();
        let skipped = rest
            .split('\n')
            .take_while(|line| line.starts_with('#') || line.bytes().all(|byte| byte == b'\r'))
            .count();
        self.line_offset + position.line() + skipped as u64
    }
}

impl Iterator for CsvRecords<'_> {
    type Item = (u64, StringRecord);

    fn next(&mut self) -> Option<Self::Item> {
        let mut record = StringRecord::new();
        let position = self.reader.position().clone();
        // Reading text from memory as records of any length cannot fail.
        self.reader
            .read_record(&mut record)
            .ok()
            .filter(|more| *more)?;
        let line = self.line(&position);
        if self.separator == Separator::Blanks {
            record = blank_separated(&record[0]);
        }
        Some((line, record))
    }
}

/// Splits a line at whitespace outside quotation marks.
fn blank_separated(line: &str) -> StringRecord {
    let mut record = StringRecord::new();
    let mut rest = trimmed(line);
    while !rest.is_empty() {
        let quoted = rest
            .strip_prefix('"')
            .and_then(|inner| inner.split_once('"'));
        let (field, after) = quoted
            .unwrap_or_else(|| rest.split_at(rest.find(char::is_whitespace).unwrap_or(rest.len())));
        record.push_field(field);
        rest = after.trim_start();
    }
    record
}
