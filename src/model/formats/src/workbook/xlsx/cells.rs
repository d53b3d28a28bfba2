//! [`SheetCells`]: the values of a sheet, formatted as CSV cells.

use std::io::Cursor;

use calamine::{Data, DataRef, ExcelDateTime, Style, Xlsx};

use super::cell_position::CellPosition;
use super::number_format::NumberFormat;
use super::sheet_scanner::SheetScan;
use super::{MAX_CELLS, MAX_UNPACKED, WorkbookProblem, decimal, malformed};
use longhaul_core::sanitize::excerpt;
use longhaul_sheet::{ColumnHeader, ColumnMeaning};

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum CellType {
    #[default]
    Text,
    Number,
    Date,
}

#[derive(Debug, Default)]
struct CellValue {
    text: Box<str>,
    kind: CellType,
}

pub(super) struct SheetCells {
    columns: usize,
    /// Row-major indices into `values`, whose first element is the empty cell.
    grid: Vec<u32>,
    values: Vec<CellValue>,
}

impl SheetCells {
    /// Reads the cells of a sheet. The sheet's `SheetScan` (the first pass over its XML) must have
    /// found at least one cell.
    pub(super) fn read(
        workbook: &mut Xlsx<Cursor<&[u8]>>,
        name: &str,
        scan: &SheetScan,
    ) -> Result<Self, WorkbookProblem> {
        let mut cells = Self {
            columns: usize::try_from(scan.columns).map_err(malformed)?,
            grid: vec![0; usize::try_from(scan.rows * scan.columns).map_err(malformed)?],
            values: vec![CellValue::default()],
        };
        let mut reader = workbook.worksheet_cells_reader(name)?;
        let formats: Vec<_> = reader.styles().iter().map(number_format).collect();
        let mut length = 0;
        while let Some((cell, style)) = reader.next_cell_with_style_id()? {
            let (row, column) = cell.get_position();
            let position = CellPosition { row, column };
            let (text, kind) = match (cell.get_value(), formats.get(style)) {
                (DataRef::Float(number), Some(Ok(format))) => {
                    (format.show(*number), CellType::Number)
                }
                (DataRef::Float(_), Some(Err(code))) => {
                    let cell = position.to_string();
                    let code = code.clone();
                    return Err(WorkbookProblem::Format { cell, code });
                }
                (value, _) => unformatted(value),
            };
            // Many cells can share one long string.
            length += text.len() as u64;
            if length > MAX_UNPACKED {
                return Err(WorkbookProblem::TooLarge);
            }
            if !text.is_empty() {
                let text = text.into();
                cells.insert(position, CellValue { text, kind })?;
            }
        }
        cells.check_dates()?;
        cells.fill_merged(&scan.merged)?;
        Ok(cells)
    }

    fn insert(&mut self, position: CellPosition, value: CellValue) -> Result<(), WorkbookProblem> {
        let column = position.column as usize;
        let slot = self
            .grid
            .get_mut(position.row as usize * self.columns + column)
            .filter(|slot| **slot == 0 && column < self.columns)
            .ok_or_else(|| {
                malformed(format_args!("cell {position} is repeated or out of range"))
            })?;
        *slot = u32::try_from(self.values.len()).map_err(malformed)?;
        self.values.push(value);
        Ok(())
    }

    fn rows(&self) -> impl Iterator<Item = impl Iterator<Item = &CellValue> + Clone> {
        self.grid
            .chunks(self.columns)
            .map(|row| row.iter().map(|index| &self.values[*index as usize]))
    }

    /// Rejects date cells that may be names or delays that Excel converted automatically. A date is
    /// accepted below a header such as `timestamp`, alone in its row, or next to a label such as
    /// `Date:`.
    fn check_dates(&self) -> Result<(), WorkbookProblem> {
        if self.values.iter().all(|value| value.kind != CellType::Date) {
            return Ok(());
        }
        let mut takes_dates = vec![false; self.columns];
        for (cells, row) in self.rows().zip(0..) {
            let filled: Vec<&CellValue> =
                cells.clone().filter(|cell| !cell.text.is_empty()).collect();
            let is_title = match filled[..] {
                [_] => true,
                [label, date] => date.kind == CellType::Date && announces_dates(&label.text),
                _ => false,
            };
            let is_header = filled.iter().all(|cell| cell.kind == CellType::Text);
            for ((cell, takes_dates), column) in cells.zip(&mut takes_dates).zip(0..) {
                if cell.kind == CellType::Date && !is_title && !*takes_dates {
                    return Err(WorkbookProblem::Date(
                        CellPosition { row, column }.to_string(),
                    ));
                }
                *takes_dates = *takes_dates || is_header && announces_dates(&cell.text);
            }
        }
        Ok(())
    }

    /// Copies a merged range's number or name into each data row that it covers. Titles and headers
    /// stay in their first cell.
    fn fill_merged(
        &mut self,
        ranges: &[(CellPosition, CellPosition)],
    ) -> Result<(), WorkbookProblem> {
        if ranges.is_empty() {
            return Ok(());
        }
        let is_data: Vec<bool> = self
            .rows()
            .map(|mut row| row.any(|cell| cell.kind == CellType::Number))
            .collect();
        let mut area = 0;
        for (first, last) in ranges {
            let rows = first.row as usize..is_data.len().min(last.row as usize + 1);
            let columns = first.column as usize..self.columns.min(last.column as usize + 1);
            if rows.is_empty() || columns.is_empty() {
                continue;
            }
            area += (rows.len() * columns.len()) as u64;
            if area > MAX_CELLS {
                return Err(malformed("merged cells overlap"));
            }
            let index = self.grid[rows.start * self.columns + columns.start];
            let is_number = self.values[index as usize].kind == CellType::Number;
            if !is_number && (columns.len() > 1 || !is_data[rows.start]) {
                continue;
            }
            for row in rows.filter(|row| is_number || is_data[*row]) {
                self.grid[row * self.columns..][columns.clone()].fill(index);
            }
        }
        Ok(())
    }

    /// Returns `true` if the lines of a CSV file were pasted into a single column.
    pub(super) fn is_unsplit(&self) -> bool {
        let lines = self
            .values
            .iter()
            .filter(|value| value.text.matches([',', ';', '\t', '|']).count() > 1);
        self.columns == 1 && 2 * lines.count() >= self.values.len()
    }

    /// Formats the sheet as CSV, with one line per row.
    pub(super) fn to_csv(&self) -> Result<String, WorkbookProblem> {
        let mut text = String::new();
        for row in self.rows() {
            for (column, cell) in row.enumerate() {
                if column > 0 {
                    text.push(',');
                }
                push_field(&mut text, &cell.text, column == 0);
                if text.len() as u64 > MAX_UNPACKED {
                    return Err(WorkbookProblem::TooLarge);
                }
            }
            text.push('\n');
        }
        Ok(text)
    }
}

fn announces_dates(header: &str) -> bool {
    matches!(
        ColumnHeader::from_header(header, 0).field,
        Some(ColumnMeaning::Time | ColumnMeaning::Remark)
    )
}

/// Parses a style's number format. Fails with the format code if it is unsupported.
fn number_format(style: &Style) -> Result<NumberFormat, String> {
    let Some(format) = &style.number_format else {
        return Ok(NumberFormat::default());
    };
    NumberFormat::parse(&format.format_code).ok_or_else(|| excerpt(&format.format_code))
}

fn unformatted(value: &DataRef<'_>) -> (String, CellType) {
    match Data::from(value.clone()) {
        Data::Empty => (String::new(), CellType::Text),
        Data::String(text) => (text, CellType::Text),
        Data::Int(number) => (number.to_string(), CellType::Number),
        Data::Float(number) => (decimal(number), CellType::Number),
        Data::Bool(truth) => (truth.to_string(), CellType::Text),
        Data::Error(error) => (error.to_string(), CellType::Text),
        Data::DateTime(date) => (iso_date(&date), CellType::Date),
        Data::DateTimeIso(text) | Data::DurationIso(text) => (text, CellType::Date),
    }
}

/// Formats a date as ISO 8601, and a time of day or duration as `h:mm:ss`, which no reader mistakes
/// for a delay.
fn iso_date(date: &ExcelDateTime) -> String {
    const DAYS_UNTIL_YEAR_10000: f64 = 2_958_466.0;
    let days = date.as_f64();
    if !(0.0..DAYS_UNTIL_YEAR_10000).contains(&days) {
        return "#NUM!".to_owned();
    }
    let (year, month, day, hour, minute, second, milli) = date.to_ymd_hms_milli();
    let rest = format!("{minute:02}:{second:02}.{milli:03}");
    if date.is_duration() || days < 1.0 {
        return format!("{}:{rest}", days.floor() * 24.0 + f64::from(hour));
    }
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{rest}")
}

/// Appends a cell to a CSV line, quoting it if it contains a character that could be detected as
/// the separator.
fn push_field(text: &mut String, cell: &str, is_first: bool) {
    // A comment must keep its `#` at the start of the line, and does not affect separator
    // detection.
    let is_comment = is_first && cell.starts_with('#');
    let has_separator = cell.contains(|c: char| c.is_whitespace() || c == ';' || c == '|');
    if !cell.contains([',', '"', '\n', '\r']) && (is_comment || !has_separator) {
        text.push_str(cell);
        return;
    }
    text.push('"');
    // A line break within a cell would shift the line numbers.
    text.push_str(&cell.replace(['\n', '\r'], " ").replace('"', "\"\""));
    text.push('"');
}
