//! [`SheetScan`]: a streaming first pass over a sheet's XML.
//!
//! It finds the sheet's actual size, which the `dimension` element often misstates, and formulas
//! that were never calculated.

use std::io::BufRead;

use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};

use super::cell_position::CellPosition;
use super::{MAX_CELLS, WorkbookProblem, malformed};

#[derive(Debug, Default)]
pub(super) struct SheetScan {
    /// The number of rows, from the first row to the last one that has a value.
    pub(super) rows: u64,
    pub(super) columns: u64,
    /// The first formula without a computed value.
    pub(super) uncomputed: Option<CellPosition>,
    /// First and last cell of each merged range.
    pub(super) merged: Vec<(CellPosition, CellPosition)>,
}

impl SheetScan {
    /// Scans a sheet, and stops as soon as it has too many cells. If `is_uncalculated` is set, a
    /// formula result of 0 is treated as a placeholder.
    pub(super) fn scan(xml: impl BufRead, is_uncalculated: bool) -> Result<Self, WorkbookProblem> {
        let mut scan = Self::default();
        let mut scanner = SheetXmlScanner::new(xml);
        while let Some(cell) = scanner.next_cell()? {
            if cell.is_uncomputed(is_uncalculated) {
                scan.uncomputed = Some(cell.position);
                break;
            }
            if cell.value == ScannedValue::Missing {
                continue;
            }
            scan.rows = scan.rows.max(u64::from(cell.position.row) + 1);
            scan.columns = scan.columns.max(u64::from(cell.position.column) + 1);
            if scan.rows.saturating_mul(scan.columns) > MAX_CELLS {
                return Err(WorkbookProblem::TooManyCells {
                    rows: scan.rows,
                    columns: scan.columns,
                });
            }
        }
        scan.merged = scanner.merged;
        Ok(scan)
    }
}

/// Returns `true` if a sheet has a value or a formula.
pub(super) fn has_cells(xml: impl BufRead) -> Result<bool, WorkbookProblem> {
    let mut scanner = SheetXmlScanner::new(xml);
    while let Some(cell) = scanner.next_cell()? {
        if cell.has_formula || cell.value != ScannedValue::Missing {
            return Ok(true);
        }
    }
    Ok(false)
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum ScannedValue {
    #[default]
    Missing,
    Zero,
    Other,
}

#[derive(Debug, Default)]
struct ScannedCell {
    position: CellPosition,
    has_formula: bool,
    /// True if the formula yields a string, which may be empty.
    has_text_result: bool,
    value: ScannedValue,
}

impl ScannedCell {
    fn is_uncomputed(&self, is_uncalculated: bool) -> bool {
        self.has_formula
            && match self.value {
                ScannedValue::Missing => is_uncalculated || !self.has_text_result,
                ScannedValue::Zero => is_uncalculated,
                ScannedValue::Other => false,
            }
    }
}

struct SheetXmlScanner<R> {
    reader: Reader<R>,
    buffer: Vec<u8>,
    /// Position to assume for the next cell if it has no explicit address.
    next: CellPosition,
    merged: Vec<(CellPosition, CellPosition)>,
}

impl<R: BufRead> SheetXmlScanner<R> {
    fn new(xml: R) -> Self {
        let mut reader = Reader::from_reader(xml);
        reader.config_mut().check_end_names = false;
        reader.config_mut().expand_empty_elements = true;
        Self {
            reader,
            buffer: Vec::new(),
            next: CellPosition::default(),
            merged: Vec::new(),
        }
    }

    fn next_cell(&mut self) -> Result<Option<ScannedCell>, WorkbookProblem> {
        let mut cell = ScannedCell::default();
        let mut is_in_value = false;
        loop {
            self.buffer.clear();
            match self
                .reader
                .read_event_into(&mut self.buffer)
                .map_err(malformed)?
            {
                Event::Start(tag) => match tag.local_name().into_inner() {
                    "row" => {
                        let number = attribute(&tag, "r", |text| text.parse::<u32>().ok());
                        self.next.row = number.map_or(self.next.row, |row| row.saturating_sub(1));
                    }
                    "c" => {
                        let position =
                            attribute(&tag, "r", CellPosition::parse).unwrap_or(self.next);
                        self.next.column = position.column.saturating_add(1);
                        cell = ScannedCell {
                            position,
                            has_text_result: attribute(&tag, "t", |kind| Some(kind == "str"))
                                .unwrap_or(false),
                            ..ScannedCell::default()
                        };
                    }
                    "f" => cell.has_formula = true,
                    "v" | "t" => is_in_value = true,
                    "mergeCell" => self.merged.extend(attribute(&tag, "ref", parse_range)),
                    _ => {}
                },
                Event::Text(text) if is_in_value => {
                    let is_zero = text.trim().bytes().all(|byte| b"0.".contains(&byte));
                    cell.value = if is_zero {
                        ScannedValue::Zero
                    } else {
                        ScannedValue::Other
                    };
                }
                Event::GeneralRef(_) | Event::CData(_) if is_in_value => {
                    cell.value = ScannedValue::Other;
                }
                Event::End(tag) => match tag.local_name().into_inner() {
                    "c" => return Ok(Some(cell)),
                    "row" => {
                        self.next.row = self.next.row.saturating_add(1);
                        self.next.column = 0;
                    }
                    _ => is_in_value = false,
                },
                Event::Eof => return Ok(None),
                _ => {}
            }
        }
    }
}

fn attribute<T>(tag: &BytesStart<'_>, name: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
    parse(&tag.try_get_attribute(name).ok()??.value)
}

fn parse_range(text: &str) -> Option<(CellPosition, CellPosition)> {
    let (first, last) = text.split_once(':')?;
    Some((CellPosition::parse(first)?, CellPosition::parse(last)?))
}
