//! Parses the traffic table: `from,to,request,response` in bytes over a window, or
//! `from,to,stress`, which applies to both directions. JSON records, such as a proxy's `/traffic`
//! response, are accepted as rows.

use std::collections::BTreeMap;

use super::LocatedError;
use crate::placement::problem::{Edge, Service};
use longhaul_core::sanitize::excerpt;
use longhaul_core::text_decoding;
use longhaul_core::topology::NodeName;
use longhaul_core::units::{DeclaredUnit, scaled_decimal};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::{Place, parse_records, unused_columns};
use longhaul_sheet::{
    ColumnHeader, ColumnMeaning, DirectiveKey, HeaderRow, Row, Sheet, SheetError, SheetErrorKind,
    SheetNote, is_missing_value, is_number, stated_unit,
};

/// Fields of a proxy's traffic records that hold request counts and total time rather than bytes.
const PROXY_COUNTERS: [&str; 3] = ["failed", "good", "timeNs"];

/// The edges, and an optional note about unused columns.
type ParsedTraffic = (Vec<Edge>, Option<String>);

pub(super) fn edges(bytes: &[u8], services: &[Service]) -> Result<ParsedTraffic, LocatedError> {
    let text = text_decoding::decode(bytes)
        .map_err(|problem| (YamlLocation::FILE, problem.to_string()))?;
    let records = parse_records("", &text).map_err(|error| match error.place {
        Place::Line(line) => (YamlLocation::Line(line), error.problem.to_string()),
        _ => (YamlLocation::FILE, error.problem.to_string()),
    })?;
    match records {
        // The proxy has not seen any request.
        Some(sheet) if sheet.width() == 0 => Ok((Vec::new(), None)),
        Some(sheet) => read(&sheet, services).map_err(|(location, message)| match location {
            YamlLocation::Line(line @ 2..) => (
                YamlLocation::FILE,
                format!("record {}: {message}", line - 1),
            ),
            _ => (
                YamlLocation::FILE,
                format!("in the JSON keys, which are read as a table header: {message}"),
            ),
        }),
        None => {
            let sheet = Sheet::from_text("", text).map_err(|error| locate(&error))?;
            read(&sheet, services)
        }
    }
}

fn read(sheet: &Sheet<'_>, services: &[Service]) -> Result<ParsedTraffic, LocatedError> {
    let mut rows = sheet.rows();
    let mut notes = sheet.notes().iter().peekable();
    let mut unit = 1;
    let mut unit_before = |line: u64| {
        while let Some(note) = notes.next_if(|note| note.line < line) {
            let named =
                unit_named(note).map_err(|message| (YamlLocation::Line(note.line), message))?;
            unit = named.unwrap_or(unit);
        }
        Ok(unit)
    };
    let Some(header) = rows.next() else {
        unit_before(u64::MAX)?;
        let message = "the file is empty; expected the header `from,to,request,response`";
        return Err((YamlLocation::FILE, message.to_owned()));
    };
    let table = TrafficColumns::new(sheet, &header, services)?;
    let mut edges = Vec::new();
    for row in rows {
        let edge = table
            .edge(&row, unit_before(row.line)?)
            .map_err(|(index, message)| cell_error(sheet, row.line, index, &message))?;
        edges.extend(edge);
    }
    Ok((edges, unused_columns(sheet, Some(&header), &table.unused)))
}

/// Returns the size in bytes of the unit that a comment line declares, if any. Fails for an unknown
/// unit.
fn unit_named(note: &SheetNote) -> Result<Option<u64>, String> {
    let Some((DirectiveKey::Unit, name)) = note.stated() else {
        return Ok(note.title().unit.and_then(unit_bytes));
    };
    match stated_unit(name).and_then(unit_bytes) {
        Some(bytes) => Ok(Some(bytes)),
        None => Err(format!(
            "`{}` is not a unit of traffic; expected bytes, KB, MB or GB",
            excerpt(name)
        )),
    }
}

fn unit_bytes(unit: DeclaredUnit) -> Option<u64> {
    match unit {
        DeclaredUnit::Bytes(bytes) => Some(bytes),
        _ => None,
    }
}

/// Converts a table parsing error to a position and a message.
fn locate(error: &SheetError) -> LocatedError {
    let location = match error.line {
        0 => YamlLocation::FILE,
        line => YamlLocation::Line(line),
    };
    let message = match error.column {
        0 => error.problem.to_string(),
        column => format!("column {column}: {}", error.problem),
    };
    (location, message)
}

fn cell_error(sheet: &Sheet<'_>, line: u64, index: Option<usize>, message: &str) -> LocatedError {
    let column = index.map_or(String::new(), |index| {
        format!("column {}: ", sheet.column(index))
    });
    (YamlLocation::Line(line), column + message)
}

/// An error message with a zero-based column index, or `None` if it concerns the whole row.
type CellError = (Option<usize>, String);

/// Lookup table from service names to indices.
struct ServiceNameIndex<'a> {
    exact: BTreeMap<&'a str, usize>,
    /// Service indices by normalised name.
    canonical: BTreeMap<NodeName, usize>,
}

impl<'a> ServiceNameIndex<'a> {
    fn new(services: &'a [Service]) -> Self {
        let mut exact = BTreeMap::new();
        let mut canonical = BTreeMap::new();
        for (index, service) in services.iter().enumerate() {
            exact.insert(service.name.as_str(), index);
            if let Ok(name) = service.name.parse() {
                canonical.insert(name, index);
            }
        }
        Self { exact, canonical }
    }

    /// Returns the index of the named service, or an error message if there is none.
    fn find(&self, text: &str) -> Result<usize, String> {
        self.exact
            .get(text)
            .or_else(|| self.canonical.get(&text.parse().ok()?))
            .copied()
            .ok_or_else(|| {
                let folded = text
                    .parse::<NodeName>()
                    .map_or_default(|name| name.folded());
                let similar = self.canonical.keys().find(|name| name.folded() == folded);
                let hint = similar.map_or(String::new(), |similar| {
                    format!("; did you mean `{}`?", excerpt(similar.as_str()))
                });
                format!(
                    "there is no service `{}` in the services file{hint}",
                    excerpt(text)
                )
            })
    }
}

/// Returns the columns that are safe to ignore because they cannot affect a byte count: times,
/// remarks, call counts, text that is not a unit, and a proxy's other fields.
fn ignorable_columns(sheet: &Sheet<'_>, header: &HeaderRow, is_from_proxy: bool) -> Vec<usize> {
    let mut ignorable = Vec::new();
    let mut unknown = Vec::new();
    for column in header.all().iter().filter(|column| !column.text.is_empty()) {
        match column.field {
            Some(
                ColumnMeaning::From
                | ColumnMeaning::To
                | ColumnMeaning::Request
                | ColumnMeaning::Response
                | ColumnMeaning::Unit,
            ) => {}
            Some(ColumnMeaning::Time | ColumnMeaning::Remark) => ignorable.push(column.place),
            _ if is_from_proxy && header.find(ColumnMeaning::Request).is_some() => {
                ignorable.push(column.place);
            }
            Some(ColumnMeaning::Stress) => {}
            // `longhaul traffic` writes this column next to the byte counts.
            _ if column.text.eq_ignore_ascii_case("calls")
                && header.find(ColumnMeaning::Request).is_some() =>
            {
                ignorable.push(column.place);
            }
            _ => unknown.push(column.place),
        }
    }
    for row in sheet.rows().skip(1) {
        if unknown.is_empty() {
            break;
        }
        unknown.retain(|index| {
            let cell = row.get(*index);
            is_missing_value(cell)
                || !is_number(cell) && DeclaredUnit::from_name(cell).and_then(unit_bytes).is_none()
        });
    }
    ignorable.extend(unknown);
    ignorable.sort_unstable();
    ignorable
}

/// The column layout of a traffic table.
struct TrafficColumns<'a> {
    sheet: &'a Sheet<'a>,
    names: ServiceNameIndex<'a>,
    from: usize,
    to: usize,
    /// For the request and the response column, its index and the unit given in its header. With a
    /// `stress` column, both refer to that column.
    amounts: [(usize, Option<u64>); 2],
    width: usize,
    /// True if the table comes from a proxy, which also reports external requests and self-calls.
    is_from_proxy: bool,
    /// Columns that are ignored and reported in a note.
    unused: Vec<usize>,
}

impl<'a> TrafficColumns<'a> {
    fn new(
        sheet: &'a Sheet<'a>,
        header: &Row,
        services: &'a [Service],
    ) -> Result<Self, LocatedError> {
        let header_error = || {
            let message = "the header must be `from,to,request,response` or `from,to,stress`";
            let line = header.cells().collect::<Vec<_>>().join(",");
            let message = format!("{message}, not `{}`", excerpt(&line));
            (YamlLocation::Line(header.line), message)
        };
        let header_row = HeaderRow::from_row(header).ok_or_else(header_error)?;
        let find = |meaning| header_row.find(meaning).ok_or_else(header_error);
        let from = find(ColumnMeaning::From)?.place;
        let service = header_row.all().iter().find(|column| {
            column.text.eq_ignore_ascii_case("service")
                && header_row.find(ColumnMeaning::To).is_none()
        });
        let is_from_proxy = service.is_some() && header.get(from).eq_ignore_ascii_case("caller");
        let to = service.map_or_else(|| find(ColumnMeaning::To), Ok)?.place;
        let fields = match header_row
            .find(ColumnMeaning::Request)
            .and(header_row.find(ColumnMeaning::Response))
        {
            Some(_) => [ColumnMeaning::Request, ColumnMeaning::Response],
            None => [ColumnMeaning::Stress; 2],
        };
        let amounts = [find(fields[0])?, find(fields[1])?];
        let used = [ColumnMeaning::From, ColumnMeaning::To, fields[0], fields[1]];
        let used = if fields[0] == fields[1] {
            &used[..3]
        } else {
            &used[..]
        };
        let at = |index, message: &str| cell_error(sheet, header.line, Some(index), message);
        let mut unused = ignorable_columns(sheet, &header_row, is_from_proxy);
        unused.retain(|index| *index != to);
        header_row
            .without(&[&unused[..], &[to]].concat())
            .check(used)
            .map_err(|(index, problem)| at(index, &problem.to_string()))?;
        header_row
            .check_unnamed(sheet)
            .map_err(|error| locate(&error))?;
        unused.retain(|index| {
            let text = header.get(*index);
            !(is_from_proxy
                && PROXY_COUNTERS
                    .iter()
                    .any(|name| name.eq_ignore_ascii_case(text)))
        });
        let amount = |column: &ColumnHeader| {
            let unit = column
                .unit_for(ColumnMeaning::Stress)
                .map_err(|problem| at(column.place, &problem.to_string()))?;
            Ok((column.place, unit.and_then(unit_bytes)))
        };
        Ok(Self {
            sheet,
            names: ServiceNameIndex::new(services),
            from,
            to,
            amounts: [amount(amounts[0])?, amount(amounts[1])?],
            width: header_row.all().len(),
            is_from_proxy,
            unused,
        })
    }

    /// Parses a row. Returns `None` for a proxy's external requests and self-calls.
    fn edge(&self, row: &Row, unit: u64) -> Result<Option<Edge>, CellError> {
        let last = self
            .amounts
            .iter()
            .map(|(index, _)| *index)
            .fold(self.to, usize::max);
        if !(last + 1..=self.width).contains(&row.len()) {
            let found = row.len();
            let width = self.width;
            let message = format!("the row has {found} fields, but the header has {width}");
            return Err((None, message));
        }
        if self.is_from_proxy && row.get(self.from).is_empty() {
            return Ok(None);
        }
        let from = self.service(row, self.from)?;
        let to = self.service(row, self.to)?;
        if from == to && self.is_from_proxy {
            return Ok(None);
        }
        if from == to {
            let name = excerpt(row.get(self.to));
            let message = format!(
                "service `{name}` sends traffic to itself, which costs nothing; remove this line"
            );
            return Err((Some(self.to), message));
        }
        Ok(Some(Edge {
            from,
            to,
            request: self.amount(row, self.amounts[0], unit)?,
            response: self.amount(row, self.amounts[1], unit)?,
        }))
    }

    /// Parses the amount in one column of `row`. The column's own unit overrides `default_unit`.
    fn amount(
        &self,
        row: &Row,
        (index, unit): (usize, Option<u64>),
        default_unit: u64,
    ) -> Result<u64, CellError> {
        let text = row.get(index);
        self.bytes(text, unit.unwrap_or(default_unit))
            .map_err(|problem| (Some(index), problem.to_string()))?
            .ok_or_else(|| {
                let text = excerpt(text);
                let message =
                    format!("`{text}` is not an amount of traffic; expected a number, 0 or more");
                (Some(index), message)
            })
    }

    fn service(&self, row: &Row, index: usize) -> Result<usize, CellError> {
        self.names
            .find(row.get(index))
            .map_err(|message| (Some(index), message))
    }

    /// Parses a cell as bytes, where a number without a unit is multiplied by `unit`. Returns
    /// `None` if the cell is not a valid amount.
    fn bytes(&self, text: &str, unit: u64) -> Result<Option<u64>, SheetErrorKind> {
        let numbers = self.sheet.numbers();
        let plain = if unit == 1 {
            numbers.whole(text)?
        } else {
            numbers.plain(text)?
        };
        let Some(plain) = plain else { return Ok(None) };
        let (number, own) = plain.split_at(plain.find(char::is_alphabetic).unwrap_or(plain.len()));
        let unit = if own.is_empty() {
            Some(unit)
        } else {
            DeclaredUnit::from_name(own).and_then(unit_bytes)
        };
        let bytes = unit
            .and_then(|unit| scaled_decimal(number, unit))
            .and_then(|bytes| u64::try_from(bytes).ok());
        Ok(bytes.filter(|bytes| *bytes < 1 << 53))
    }
}
