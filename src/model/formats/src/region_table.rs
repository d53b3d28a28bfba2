//! Reads inter-region latency tables as cloud providers publish them: with empty cells, units,
//! comments and rows in any order.

use crate::error::SheetErrorExt;
use std::collections::HashMap;

use super::csv::delay_cell;
use super::csv::name_layout::NameLayout;
use super::csv::normalize::arrange;
use super::csv::value_declarations::{ValueDeclarations, ValueFormat};

use super::csv::matrix_builder::column_names;
use super::error::{FormatProblem, Kind, Place, Problem, ReadError};
use super::format_types::{FormatReader, NamedFormat};
use super::read_options::ReadOptions;
use super::{interpretation_notes, json_detection};
use longhaul_core::text_decoding;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Rtt};
use longhaul_matrix::{DelayMatrix, MAX_NODES, MatrixError, Metadata, half};
use longhaul_sheet::{NumberFormatDetector, Row, Sheet, SheetErrorKind, is_missing_value};

pub(super) const FORMAT: NamedFormat = NamedFormat {
    name: "table",
    what: "A table of delays between regions; cells may be empty and rows in any order",
    reader: FormatReader::File(|file, bytes, options| Ok(parse_table(file, bytes, options)?)),
};

#[derive(Debug, thiserror::Error)]
pub enum TableProblem {
    #[error(
        "cannot tell whether the values are one-way delays or round-trip times; add `--split-rtt \
         halves` for round-trip times, which cloud providers publish, or a first line `# kind: \
         one-way`"
    )]
    KindNeeded,
    #[error(
        "row `{0}` has no column; add one, or remove the row (lists of pairs are read with \
         `--from pairs`)"
    )]
    Stranger(String),
    #[error("row `{name}` already appears in line {first}; remove one of them")]
    RowTwice { name: NodeName, first: u64 },
    #[error(
        "the table has no value between `{from}` and `{to}` in either direction; add one, or \
         remove one of the two regions"
    )]
    Gap { from: NodeName, to: NodeName },
}

impl FormatProblem for TableProblem {}

#[derive(Debug, thiserror::Error)]
#[error(
    "the file is JSON, but a region table must be CSV or a workbook; read it with `matrix \
     convert` without `--from`"
)]
struct JsonTable;

impl FormatProblem for JsonTable {}

/// Sentinel value for a cell without a number.
const GAP: u64 = u64::MAX;

/// Parses a region table into a matrix with one node per region. `file` is the name used in errors.
///
/// Unlike in a CSV matrix, rows may be in any order, the diagonal is dropped, and a gap is filled
/// from the reverse path. The comments record what was dropped or filled.
pub fn parse_table(
    file: &str,
    bytes: &[u8],
    options: ReadOptions,
) -> Result<DelayMatrix, ReadError> {
    let table = RegionTable::parse(file, bytes, options)?;
    let n = table.names.len();
    let mut delays = vec![Delay::ZERO; n * n];
    for (index, delay) in delays.iter_mut().enumerate() {
        if index / n != index % n {
            *delay = table.delay(index / n, index % n);
        }
    }
    let mut matrix = DelayMatrix::new(table.names.clone(), delays)
        .map_err(|error| ReadError::new(file, Place::File, error))?;
    let own = (0..n)
        .filter(|region| table.within(*region).is_some_and(|own| own > Delay::ZERO))
        .count();
    let fill_comment = table.fill_comment();
    for note in table.notes {
        matrix.remark(note);
    }
    matrix.metadata = table.metadata;
    let comments = &mut matrix.metadata.comments;
    if own > 0 {
        let regions = interpretation_notes::counted(own, "region");
        comments.push(format!(
            "dropped: the intra-region delay of {regions}, since the diagonal of a matrix is 0"
        ));
    }
    comments.extend(fill_comment);
    Ok(matrix)
}

/// Delays between regions, and within regions where the table has them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionTable {
    pub names: Vec<NodeName>,
    pub metadata: Metadata,
    kind: Kind,
    /// The cell values in nanoseconds, in row-major order.
    cells: Vec<u64>,
    /// Number of empty cells that were filled with the value of the reverse path.
    filled: usize,
    /// Notes on how the table was read.
    pub(crate) notes: Vec<String>,
}

impl RegionTable {
    /// Parses a region table. `file` is the name used in errors.
    pub fn parse(file: &str, bytes: &[u8], options: ReadOptions) -> Result<Self, ReadError> {
        let text = text_decoding::decode(bytes)
            .map_err(|problem| ReadError::new(file, Place::File, problem))?;
        if json_detection::is_json(&text) {
            return Err(ReadError::new(file, Place::File, JsonTable));
        }
        let (sheet, mut notes) = arrange(Sheet::from_text(file, text)?);
        let mut declarations = ValueDeclarations::from_notes(&sheet)?;
        let mut rows = sheet.rows().peekable();
        let Some(first) = rows.peek().cloned() else {
            return Err(sheet.read_error(Place::File, Problem::Empty));
        };
        let layout = NameLayout::detect(&sheet, delay_cell::looks_like_number)
            .map_err(|problem| sheet.read_error(Place::Line(first.line), problem))?;
        if layout.corner() == 1 {
            declarations.apply_corner(&sheet, &first)?;
        }
        if !declarations.has_kind() && options.split_rtt.is_none() {
            return Err(sheet.read_error(Place::File, TableProblem::KindNeeded));
        }
        let format = declarations.resolve(&sheet, options)?;
        let names = if layout == NameLayout::Unnamed {
            (1..=first.len()).map(NodeName::numbered).collect()
        } else {
            rows.next();
            column_names(&sheet, &first, layout.corner())?
        };
        match names.len() {
            0 | 1 => {
                return Err(sheet.read_error(Place::File, MatrixError::TooFewNodes(names.len())));
            }
            2..=MAX_NODES => {}
            _ => return Err(sheet.read_error(Place::Line(first.line), Problem::TooManyNodes)),
        }
        let mut reader = RegionTableReader {
            sheet: &sheet,
            numbers: sheet.numbers(),
            format,
            skipped: layout.skipped_columns(),
            first: first.line,
            indices: names.iter().cloned().zip(0..).collect(),
            rows: HashMap::new(),
            cells: vec![GAP; names.len() * names.len()],
            names,
        };
        for row in rows {
            reader.add_row(&row)?;
        }
        reader.clear_half_of_zeros();
        let agree = |there, back| there == back || there == GAP || back == GAP;
        reader.cells = declarations
            .orientation
            .transpose_to_senders(reader.cells, reader.names.len(), options.rows, agree)
            .map_err(|problem| sheet.read_error(Place::File, problem))?;
        let filled = reader
            .fill()
            .map_err(|problem| sheet.read_error(Place::File, problem))?;
        notes.extend(interpretation_notes::filled_paths(&reader.names, &filled));
        Ok(Self {
            names: reader.names,
            metadata: declarations.metadata,
            kind: format.kind,
            cells: reader.cells,
            filled: filled.len(),
            notes,
        })
    }

    /// Returns the one-way delay between two regions.
    pub fn delay(&self, from: NodeIndex, to: NodeIndex) -> Delay {
        self.one_way(self.cells[from * self.names.len() + to], from < to)
    }

    /// Returns the one-way delay within a region, if the table has it.
    pub fn within(&self, region: NodeIndex) -> Option<Delay> {
        let ns = self.cells[region * self.names.len() + region];
        (ns != GAP).then(|| self.one_way(ns, true))
    }

    /// Returns a metadata comment that says how many empty cells were filled from the reverse path.
    pub(super) fn fill_comment(&self) -> Option<String> {
        let filled = self.filled;
        (filled > 0).then(|| {
            let paths = interpretation_notes::counted(filled, "path");
            format!("filled: {paths} without a value, copied from the reverse path")
        })
    }

    fn one_way(&self, ns: u64, above_diagonal: bool) -> Delay {
        match self.kind {
            Kind::OneWay => Delay::from_nanos(ns),
            Kind::Rtt => half(Rtt::from_nanos(ns), above_diagonal),
        }
    }
}

/// A partially read table.
struct RegionTableReader<'a> {
    sheet: &'a Sheet<'a>,
    numbers: NumberFormatDetector,
    format: ValueFormat,
    /// Number of cells before the values in each row.
    skipped: usize,
    first: u64,
    names: Vec<NodeName>,
    indices: HashMap<NodeName, NodeIndex>,
    rows: HashMap<NodeIndex, u64>,
    cells: Vec<u64>,
}

impl RegionTableReader<'_> {
    fn add_row(&mut self, row: &Row) -> Result<(), ReadError> {
        let sheet = self.sheet;
        let line = row.line;
        let n = self.names.len();
        let from = self
            .region(row)
            .map_err(|problem| sheet.field_error(line, 0, problem))?;
        if from >= n || row.len() > n + self.skipped {
            let problem = if from < n {
                Problem::Ragged {
                    found: row.len(),
                    expected: n + self.skipped,
                    first: self.first,
                }
            } else {
                Problem::NotSquare {
                    rows: from + 1,
                    columns: n,
                }
            };
            return Err(sheet.read_error(Place::Line(line), problem));
        }
        let cells = row.cells().skip(self.skipped).enumerate();
        for (to, text) in cells.filter(|(_, text)| !is_missing_value(text)) {
            let ns = delay_cell::read(text, self.numbers, self.format.kind, self.format.unit);
            self.cells[from * n + to] = ns.map_err(|problem| {
                let place = Place::Path {
                    line,
                    column: sheet.column(to + self.skipped),
                    from: self.names[from].clone(),
                    to: self.names[to].clone(),
                };
                sheet.read_error(place, problem)
            })?;
        }
        Ok(())
    }

    /// Returns a row's region, by its first cell or, if rows are unnamed, by its position.
    fn region(&mut self, row: &Row) -> Result<NodeIndex, Problem> {
        if self.skipped == 0 {
            self.rows.insert(self.rows.len(), row.line);
            return Ok(self.rows.len() - 1);
        }
        let name: NodeName = row.get(0).parse()?;
        let Some(index) = self.indices.get(&name).copied() else {
            let Some(like) = self
                .names
                .iter()
                .find(|known| known.folded() == name.folded())
            else {
                return Err(TableProblem::Stranger(delay_cell::excerpt(name.as_str())).into());
            };
            let problem = SheetErrorKind::Alike {
                name: name.to_string(),
                like: like.to_string(),
                line: self.first,
            };
            return Err(problem.into());
        };
        match self.rows.insert(index, row.line) {
            Some(first) => Err(TableProblem::RowTwice { name, first }.into()),
            None => Ok(index),
        }
    }

    /// Treats the cells on one side of the diagonal as missing if they are all zero. Programs that
    /// can only write numbers save triangular tables this way.
    fn clear_half_of_zeros(&mut self) {
        let n = self.names.len();
        let paths = (0..n * n).filter(|index| index / n != index % n);
        let (above, below): (Vec<usize>, Vec<usize>) =
            paths.partition(|index| index / n < index % n);
        let half =
            match [&above, &below].map(|half| half.iter().all(|index| self.cells[*index] == 0)) {
                [true, false] if n > 2 => above,
                [false, true] if n > 2 => below,
                _ => return,
            };
        for index in half {
            self.cells[index] = GAP;
        }
    }

    /// Fills each empty cell with the value of the reverse path, and returns the paths that were
    /// filled.
    fn fill(&mut self) -> Result<Vec<(NodeIndex, NodeIndex)>, Problem> {
        let n = self.names.len();
        let mut filled = Vec::new();
        for index in 0..n * n {
            let from = index / n;
            let to = index % n;
            if from == to || self.cells[index] != GAP {
                continue;
            }
            let back = self.cells[to * n + from];
            if back == GAP {
                let from = self.names[from].clone();
                let to = self.names[to].clone();
                return Err(TableProblem::Gap { from, to }.into());
            }
            self.cells[index] = back;
            filled.push((from, to));
        }
        Ok(filled)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::RttSplit;
    use longhaul_harness::messages::assert_message;
    use proptest::prelude::*;

    const HALVES: ReadOptions = ReadOptions {
        split_rtt: Some(RttSplit::Halves),
        latency_unit: None,
        ignore_unsupported: false,
        rows: None,
    };

    fn ms(text: &str) -> Vec<f64> {
        let matrix = parse_table("t.csv", text.as_bytes(), HALVES).unwrap();
        assert_eq!(matrix.names()[0].as_str(), "US East (N. Virginia)");
        matrix.millis()
    }

    #[test]
    fn cloud_provider_layouts_give_same_matrix() {
        for text in [
            "Source,US East (N. Virginia),\"Europe, Ireland\",Mumbai\nUS East (N. Virginia),,68.5,190\n\
             \"Europe, Ireland\",68.5,,122\nMumbai,190,122,\n",
            // A byte-order mark, Windows line endings, semicolons, decimal commas, units, and empty
            // trailing columns.
            "\u{feff};US East (N. Virginia);Europe, Ireland;Mumbai;;\r\nUS East (N. Virginia);4,2 ms;68,5 ms;190 ms;;\r\n\
             Europe, Ireland;68,50ms;2,1ms;122ms;;\r\nMumbai;190;122;-;;\r\n;;;;;\r\n",
            // Rows in a different order, and only one half of the table filled in.
            "\tUS East (N. Virginia)\tEurope, Ireland\tMumbai\nMumbai\t190\t122\nEurope, Ireland\t68.5\tN/A\nUS East (N. Virginia)\n",
            "| from | US East (N. Virginia) | Europe, Ireland | Mumbai |\n|---|---:|---:|---:|\n\
             | **US East (N. Virginia)** | — | 68.5 | 190 |\n| [Europe, Ireland](x) | 68.5 | — | 122 |\n{: caption=\"x\"}\n",
            "To \\ From,US East (N. Virginia),\"Europe, Ireland\",Mumbai\nUS East (N. Virginia),0,0,0\n\"Europe, Ireland\",68.5,0,0\n\
             Mumbai,190,122,0\n",
            "Latency of our regions (µs),,,\n,US East (N. Virginia),\"Europe, Ireland\",Mumbai\n\
             US East (N. Virginia),,\"68,500.0\",\"190,000\"\n\"Europe, Ireland\",,,1.22E+05\nsource: our own\n",
        ] {
            let expected = [0.0, 34.25, 95.0, 34.25, 0.0, 61.0, 95.0, 61.0, 0.0];
            assert_eq!(ms(text), expected, "{text}");
        }
    }

    #[test]
    fn infers_thousands_separator_from_whole_table() {
        let text = "# unit: us\n;a;b;c\na;;1.250;55,5\nb;1.251;;70,0\nc;56,5;71,2;\n";
        let matrix = parse_table("t.csv", text.as_bytes(), HALVES).unwrap();
        assert_eq!(matrix.delay(0, 1), Delay::from_micros(625));
    }

    #[test]
    fn tables_without_names_may_have_gaps() {
        let matrix = parse_table("t.csv", b"0 12 13\nNA 0 14\nNA NA 0\n", HALVES).unwrap();
        assert_eq!(matrix.names()[2].as_str(), "n3");
        assert_eq!(matrix.delay(2, 1), Delay::from_millis(7));
    }

    #[test]
    fn dropped_and_filled_cells_are_noted_in_comments() {
        let text = "# unit: ns\n# source: somebody\n,a,b\na,5,7\nb,,\n";
        let matrix = parse_table("t.csv", text.as_bytes(), HALVES).unwrap();
        let both = Delay::round_trip(matrix.delay(0, 1), matrix.delay(1, 0));
        assert_eq!(both.as_nanos(), 7);
        assert_eq!(matrix.metadata.source.as_deref(), Some("somebody"));
        assert_eq!(
            matrix.metadata.comments,
            [
                "dropped: the intra-region delay of 1 region, since the diagonal of a matrix is 0",
                "filled: 1 path without a value, copied from the reverse path"
            ]
        );
        let one_way = b"# kind: one-way\n,a,b\na,,7\nb,8,\n";
        let matrix = parse_table("t.csv", one_way, ReadOptions::default()).unwrap();
        assert_eq!(matrix.delay(1, 0), Delay::from_millis(8));
    }

    #[test]
    fn table_errors_include_location() {
        for case in [
            " => t.csv: the file is empty; write one row of delays per node",
            ",a\na,1\n => t.csv: … at least 2 nodes … has 1",
            ",a,a\n => t.csv:1: column 3: node name `a` … column 2 … unique name",
            ",a,b\nc,1,2\n => t.csv:2: column 1: row `c` has no column … add … `--from pairs`",
            ",a,b\na,,2\na,1\n => t.csv:3: column 1: row `a` … line 2; remove one",
            ",a,b\na,1,2,3\n => t.csv:2: the line has 4 fields; expected 3, as in line 1",
            ",a,b\na,1,2?\n => t.csv:2: column 3 (path `a` → `b`): `2?` … not a round-trip time",
            ";a;b\na;;1,234\n => t.csv:2: column 3 (path `a` → `b`): `1,234` can mean 1.234 or 1234 … `# decimal: point`",
            ",Paris,Oslo\nparis,,12\n => t.csv:2: column 1: node name `paris` is too similar to `Paris` in line 1 … spell both the same",
            ",a,b,c\na,,1,2\n => t.csv: the table has no value between `b` and `c` in either direction … add one, or remove",
        ] {
            let (text, message) = case.split_once(" => ").unwrap();
            let error = parse_table("t.csv", text.as_bytes(), HALVES).unwrap_err();
            assert_message(&error.to_string(), message);
        }
        let unsaid = parse_table("t.csv", b",a,b\na,,7\nb,8,\n", ReadOptions::default())
            .unwrap_err()
            .to_string();
        assert!(
            unsaid.starts_with("t.csv: cannot tell whether the values are one-way"),
            "{unsaid}"
        );
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text in "[#\"ab01.,;|\t\r\n -]{0,60}") {
            let _ = parse_table("x", text.as_bytes(), HALVES);
        }
    }
}
