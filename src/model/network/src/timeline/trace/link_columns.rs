//! The columns of a trace for links and queues: `node`, `up`, `down`, `queue`, `link` and `state`.

use longhaul_core::units::{DeclaredUnit, Rate};
use longhaul_formats::Quantity;
use longhaul_sheet::{HeaderRow, NumberFormatDetector, Row, SheetErrorKind};

use super::super::trace_error::TraceErrorKind;
use super::path_values::{is_zero, keeps_rate, without_zero_fraction};
use crate::intended::RateOrNone;
use longhaul_shaping::is_discipline;
use longhaul_shaping::{AccessLink, QueueConfig};

/// The header names, for error messages.
pub(super) const NAMES: &str = "queue, node, up, down, link, state";

/// A parse error, with the index and name of the offending column, if any.
pub(super) type CellError = (Option<(usize, &'static str)>, TraceErrorKind);

#[derive(Debug)]
pub(super) struct LinkColumn {
    pub(super) index: usize,
    name: &'static str,
    /// Unit of plain numbers, as written in the header.
    unit: String,
}

#[derive(Debug, Default)]
pub(super) struct LinkColumns(Vec<LinkColumn>);

impl LinkColumn {
    /// Reads a header such as `up`, `down_mbit` or `queue (ms)`; `None` for other headers.
    fn from_header(header: &str, index: usize) -> Option<Self> {
        let end = header.find(|c: char| !c.is_alphabetic());
        let (word, unit) = header.split_at(end.unwrap_or(header.len()));
        let name = match word.to_lowercase().as_str() {
            "node" => "node",
            "up" | "uplink" => "up",
            "down" | "downlink" => "down",
            "queue" => "queue",
            "link" => "link",
            "state" => "state",
            _ => return None,
        };
        let unit = match unit.trim_matches(['_', ' ', '(', ')', '[', ']']) {
            "packets" if name == "queue" => "",
            unit => unit,
        };
        let fits = match DeclaredUnit::from_name(unit) {
            Some(DeclaredUnit::Rate(_)) => matches!(name, "up" | "down"),
            Some(DeclaredUnit::Time(_) | DeclaredUnit::Bytes(_)) => name == "queue",
            _ => false,
        };
        (fits || unit.is_empty()).then(|| Self {
            index,
            name,
            unit: unit.to_owned(),
        })
    }

    pub(super) fn error(&self, problem: impl Into<TraceErrorKind>) -> CellError {
        (Some((self.index, self.name)), problem.into())
    }

    fn rate(
        &self,
        row: &Row,
        numbers: NumberFormatDetector,
    ) -> Result<Option<Rate>, TraceErrorKind> {
        let Some(text) = numbers.plain(row.get(self.index))? else {
            return Ok(None);
        };
        let rate = match Rate::plain(&text, DeclaredUnit::from_name(&self.unit)) {
            Some(rate) => rate,
            None if is_zero(&text) => Rate::from_bits_per_second(0),
            None => text.parse()?,
        };
        if rate.bits_per_second() == 0 {
            return Ok(Some(rate));
        }
        let queue = QueueConfig::DEFAULT;
        Ok(Some(AccessLink { rate, queue }.checked()?.rate))
    }

    fn queue(
        &self,
        row: &Row,
        numbers: NumberFormatDetector,
    ) -> Result<Option<QueueConfig>, TraceErrorKind> {
        if is_discipline(row.get(self.index)) {
            return Ok(Some(row.get(self.index).parse()?));
        }
        let Some(text) = numbers.plain(row.get(self.index))? else {
            return Ok(None);
        };
        let text = without_zero_fraction(&text);
        let has_unit = text.ends_with(char::is_alphabetic);
        let unit = if has_unit { "" } else { &self.unit };
        Ok(Some(format!("{text}{unit}").parse()?))
    }
}

impl LinkColumns {
    /// Finds the columns in a header. Errors carry the column's index.
    pub(super) fn from_header(header_row: &HeaderRow) -> Result<Self, (usize, TraceErrorKind)> {
        let mut found = Self::default();
        for header in header_row.all() {
            let Some(column) = LinkColumn::from_header(&header.text, header.place) else {
                continue;
            };
            if let Some(first) = found.find(column.name) {
                let twice = SheetErrorKind::ColumnTwice {
                    column: header.text.clone(),
                    first: first.index + 1,
                };
                return Err((column.index, twice.into()));
            }
            found.0.push(column);
        }
        let lone = match found.node() {
            Some(node) => (found.0.len() == 1).then_some(node),
            None => found.find("up").or(found.find("down")),
        };
        if let Some(column) = lone {
            return Err((column.index, TraceErrorKind::LinkColumns));
        }
        Ok(found)
    }

    fn find(&self, name: &str) -> Option<&LinkColumn> {
        self.0.iter().find(|column| column.name == name)
    }

    pub(super) fn node(&self) -> Option<&LinkColumn> {
        self.find("node")
    }

    pub(super) fn link(&self) -> Option<&LinkColumn> {
        self.find("link")
    }

    pub(super) fn state(&self) -> Option<&LinkColumn> {
        self.find("state")
    }

    pub(super) fn indices(&self) -> Vec<usize> {
        self.0.iter().map(|column| column.index).collect()
    }

    pub(super) fn rate_indices(&self) -> impl Iterator<Item = usize> {
        ["up", "down"]
            .into_iter()
            .filter_map(|name| Some(self.find(name)?.index))
    }

    pub(super) fn queue_index(&self) -> Option<usize> {
        self.find("queue").map(|column| column.index)
    }

    /// Parses the `up` or `down` cell. Returns `None` if the trace has no such column or sample.
    pub(super) fn rate(
        &self,
        name: &str,
        row: &Row,
        numbers: NumberFormatDetector,
    ) -> Result<Option<RateOrNone>, CellError> {
        let Some(column) = self
            .find(name)
            .filter(|column| !keeps_rate(row.get(column.index)))
        else {
            return Ok(None);
        };
        let rate = column
            .rate(row, numbers)
            .map_err(|problem| column.error(problem))?;
        Ok(Some(RateOrNone(rate)))
    }

    pub(super) fn queue(
        &self,
        row: &Row,
        numbers: NumberFormatDetector,
    ) -> Result<Option<QueueConfig>, CellError> {
        let Some(column) = self.find("queue") else {
            return Ok(None);
        };
        column
            .queue(row, numbers)
            .map_err(|problem| column.error(problem))
    }
}
