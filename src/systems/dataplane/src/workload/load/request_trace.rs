//! [`RequestTrace`] is an explicit list of requests; [`RequestSource`] is either a trace or a
//! generated schedule. Performs no I/O.

use std::sync::Arc;

use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{DelayUnit, Moment, Span, scaled_decimal};
use longhaul_sheet::{ColumnHeader, ColumnMeaning, HeaderRow, Row, Sheet, SheetErrorKind, quoted};

use super::{RequestSchedule, ScheduledRequest};

/// Column names used when writing a trace as CSV.
const COLUMNS: [&str; 3] = ["at_ms", "client", "work_ms"];

/// Name of the optional column with each request's kind.
const REQUEST: &str = "request";

/// Maximum number of clients in a trace, the same as for generated load.
const MAX_CLIENTS: u32 = 100_000;

/// An explicit list of requests in chronological order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RequestTrace {
    requests: Arc<[ScheduledRequest]>,
    /// Names of the request kinds; empty if the trace has none.
    kinds: Arc<[Arc<str>]>,
}

/// Error from parsing a trace.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TraceError {
    #[error("the first line is `{}`; expected the header at_ms,client,work_ms", excerpt(.0))]
    Columns(String),
    #[error("line {line}: {message}")]
    Table { line: u64, message: String },
    #[error("the column `{column}` has no unit; rename it to `{column}_ms` or `{column}_s`", column = excerpt(.0))]
    NoUnit(String),
    #[error(
        "line {line}: `{}` is not a request; expected `at_ms,client[,work_ms]` with a client from \
         0 to 99999, such as `12.5,3`",
        excerpt(.text)
    )]
    Line { line: usize, text: String },
    /// The trace names request kinds, but no application was given.
    #[error(
        "the column `request` needs an application file; pass one with --application, or remove \
         the column"
    )]
    NoApplication,
    #[error("line {line}: the application has no request `{}`; expected one of: {known}", excerpt(.name))]
    Kind {
        line: usize,
        name: String,
        known: String,
    },
}

impl RequestTrace {
    /// Creates a trace, sorting the requests by time.
    pub fn new(requests: Vec<ScheduledRequest>) -> Self {
        Self::with_kinds(requests, &[])
    }

    /// Creates a trace whose requests refer to `kinds` by index, sorting them by time.
    pub fn with_kinds(mut requests: Vec<ScheduledRequest>, kinds: &[Arc<str>]) -> Self {
        requests.sort();
        Self {
            requests: requests.into(),
            kinds: kinds.into(),
        }
    }

    /// Parses a table with the columns `at_ms,client,work_ms` and one request per row.
    ///
    /// Rows and columns may be in any order, and `work_ms` may be empty. If an application's
    /// `kinds` are given, a `request` column may name each request's kind.
    pub fn parse(text: &str, kinds: &[Arc<str>]) -> Result<Self, TraceError> {
        let sheet =
            Sheet::from_text("", text).map_err(|error| error_in(error.line, &error.problem))?;
        let mut rows = sheet.rows();
        let header = rows.next();
        let columns = header.as_ref().and_then(HeaderRow::from_row);
        let unknown = || TraceError::Columns(text.lines().next().unwrap_or_default().to_owned());
        let (header, columns) = header.zip(columns).ok_or_else(unknown)?;
        let table = TraceColumns::new(&sheet, header.line, &columns)?.ok_or_else(unknown)?;
        if table.request.is_some() && kinds.is_empty() {
            return Err(TraceError::NoApplication);
        }
        let kinds = if table.request.is_some() { kinds } else { &[] };
        let mut requests = Vec::new();
        for row in rows {
            let line = usize::try_from(row.line).unwrap_or(usize::MAX);
            requests.push(table.slot(&row, kinds)?.ok_or_else(|| TraceError::Line {
                line,
                text: text.lines().nth(line - 1).unwrap_or_default().to_owned(),
            })?);
        }
        Ok(Self::with_kinds(requests, kinds))
    }

    /// Formats the trace for [`parse`](Self::parse), with nanosecond precision.
    pub fn to_csv(&self) -> String {
        let more = if self.kinds.is_empty() {
            String::new()
        } else {
            format!(",{REQUEST}")
        };
        std::iter::once(format!("{}{more}\n", COLUMNS.join(",")))
            .chain(self.requests.iter().map(|request| self.csv_row(request)))
            .collect()
    }

    fn csv_row(&self, request: &ScheduledRequest) -> String {
        let work = request
            .work
            .map_or_else(String::new, |work| format_ms(work.as_nanos()));
        let kind = request
            .request
            .and_then(|kind| self.kinds.get(kind as usize))
            .map_or_else(String::new, |kind| format!(",{}", quoted(kind)));
        format!(
            "{},{},{work}{kind}\n",
            format_ms(request.at.as_nanos()),
            request.client
        )
    }

    /// Returns the requests in chronological order.
    pub fn slots(&self) -> &[ScheduledRequest] {
        &self.requests
    }

    /// Returns `true` if the trace specifies each request's kind.
    pub fn has_kinds(&self) -> bool {
        !self.kinds.is_empty()
    }
}

fn format_ms(ns: u64) -> String {
    format!("{}.{:06}", ns / 1_000_000, ns % 1_000_000)
}

fn error_in(line: u64, problem: &SheetErrorKind) -> TraceError {
    TraceError::Table {
        line,
        message: problem.to_string(),
    }
}

/// The indices of a trace's columns, and the units of its time columns.
struct TraceColumns<'s> {
    sheet: &'s Sheet<'s>,
    at: (usize, DelayUnit),
    client: usize,
    work: Option<(usize, DelayUnit)>,
    request: Option<usize>,
    width: usize,
}

impl<'s> TraceColumns<'s> {
    /// Recognizes the output of `longhaul load --csv`, so that it can be replayed. The recorded
    /// outcomes are ignored.
    fn from_records(sheet: &'s Sheet<'s>, header: &HeaderRow) -> Option<Self> {
        let [at, client, lateness, request] = ["intended_ms", "client", "lateness_ms", REQUEST]
            .map(|name| header.all().iter().position(|column| column.text == name));
        lateness?;
        Some(Self {
            sheet,
            at: (at?, DelayUnit::Ms),
            client: client?,
            work: None,
            request,
            width: header.all().len(),
        })
    }

    /// Locates a trace's columns in the header. Returns `None` if the time or client column is
    /// missing.
    fn new(
        sheet: &'s Sheet<'s>,
        line: u64,
        header: &HeaderRow,
    ) -> Result<Option<Self>, TraceError> {
        if let Some(table) = Self::from_records(sheet, header) {
            return Ok(Some(table));
        }
        let fields = [
            ColumnMeaning::Time,
            ColumnMeaning::From,
            ColumnMeaning::Work,
            ColumnMeaning::Request,
        ];
        let (Some(at), Some(client)) = (
            header.find(ColumnMeaning::Time),
            header.find(ColumnMeaning::From),
        ) else {
            return Ok(None);
        };
        header
            .check(&fields)
            .map_err(|(_, problem)| error_in(line, &problem))?;
        header
            .check_unnamed(sheet)
            .map_err(|error| error_in(error.line, &error.problem))?;
        let mut stated = None;
        for note in sheet.notes() {
            let unit = note
                .delay_unit()
                .map_err(|problem| error_in(note.line, &problem.into()))?;
            stated = unit.or(stated);
        }
        let timed = |column: &ColumnHeader| {
            let unit = column
                .delay_unit()
                .map_err(|problem| error_in(line, &problem))?
                .or(stated)
                .ok_or_else(|| TraceError::NoUnit(column.text.clone()))?;
            Ok((column.place, unit))
        };
        Ok(Some(Self {
            sheet,
            at: timed(at)?,
            client: client.place,
            work: header.find(ColumnMeaning::Work).map(timed).transpose()?,
            request: header
                .find(ColumnMeaning::Request)
                .map(|column| column.place),
            width: header.all().len(),
        }))
    }

    /// Parses a row. Returns `None` if it is malformed.
    fn slot(&self, row: &Row, kinds: &[Arc<str>]) -> Result<Option<ScheduledRequest>, TraceError> {
        let Some(slot) = self.departure(row) else {
            return Ok(None);
        };
        let Some(index) = self.request else {
            return Ok(Some(slot));
        };
        let name = row.get(index);
        let kind = (0..).zip(kinds).find(|(_, kind)| ***kind == *name);
        let line = usize::try_from(row.line).unwrap_or(usize::MAX);
        let (kind, _) = kind.ok_or_else(|| TraceError::Kind {
            line,
            name: name.to_owned(),
            known: kinds.join(", "),
        })?;
        Ok(Some(ScheduledRequest {
            request: Some(kind),
            ..slot
        }))
    }

    /// Parses the cell in column `index` as a duration in `unit`.
    fn span(&self, row: &Row, (index, unit): (usize, DelayUnit)) -> Option<Span> {
        let number = self.sheet.numbers().plain(row.get(index)).ok()??;
        let ns = scaled_decimal(&number, unit.nanos()).and_then(|ns| u64::try_from(ns).ok());
        ns.map(Span::from_nanos).or_else(|| number.parse().ok())
    }

    fn departure(&self, row: &Row) -> Option<ScheduledRequest> {
        let client: u32 = row.get(self.client).parse().ok()?;
        let work = match self.work {
            Some((index, _)) if row.get(index).is_empty() => None,
            Some(work) => Some(self.span(row, work)?),
            None => None,
        };
        (row.len() == self.width && client < MAX_CLIENTS).then_some(ScheduledRequest {
            at: Moment::START + self.span(row, self.at)?,
            client,
            work,
            request: None,
        })
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum RequestSource {
    Drawn(RequestSchedule),
    Traced(RequestTrace),
}

impl RequestSource {
    pub fn clients(&self) -> u32 {
        match self {
            Self::Drawn(schedule) => schedule.clients,
            Self::Traced(trace) => trace
                .requests
                .iter()
                .map(|request| request.client + 1)
                .max()
                .unwrap_or(0),
        }
    }

    /// Returns the expected total number of requests.
    pub fn expected(&self) -> f64 {
        match self {
            Self::Drawn(schedule) => schedule.expected(),
            Self::Traced(trace) => trace.requests.len() as f64,
        }
    }

    /// Returns all requests in chronological order.
    pub fn slots(&self) -> Box<dyn Iterator<Item = ScheduledRequest> + Send> {
        match self {
            Self::Drawn(schedule) => Box::new(schedule.slots()),
            Self::Traced(trace) => {
                let trace = trace.clone();
                Box::new((0..trace.requests.len()).map(move |index| trace.requests[index]))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn slot(us: u64, client: u32, work: Option<u64>) -> ScheduledRequest {
        ScheduledRequest {
            at: Moment::START + Span::from_micros(us),
            client,
            work: work.map(Span::from_micros),
            request: None,
        }
    }

    fn moments(trace: &RequestTrace) -> Vec<(Moment, u32)> {
        trace
            .slots()
            .iter()
            .map(|request| (request.at, request.client))
            .collect()
    }

    fn parse_with_kinds(lines: &str, kinds: &[Arc<str>]) -> Result<RequestTrace, TraceError> {
        RequestTrace::parse(&format!("at_ms,client,work_ms,request\n{lines}\n"), kinds)
    }

    #[test]
    fn parses_traces_and_reports_errors() {
        let trace = RequestTrace::parse("at_ms,client,work_ms\n20,1,\n10.5,0,5.25\n", &[]).unwrap();
        let slots = [slot(10_500, 0, Some(5_250)), slot(20_000, 1, None)];
        assert_eq!(trace.slots(), slots);
        for text in [
            "client;work (ms);at (s)\n1;;0,02\n0;5,25;0,0105\n",
            "# unit: ms\n| at | client | work |\n|---|---|---|\n| 20 | 1 |  |\n| 10.5 | 0 | 5250us |\n",
        ] {
            assert_eq!(
                RequestTrace::parse(text, &[]).as_ref(),
                Ok(&trace),
                "{text}"
            );
        }
        let load = "# incomplete: ended by a signal\nclient,intended_ms,lateness_ms,latency_ms,outcome,status,good,instance,\
                    processing_ms\n0,10.5000,0.0400,7.1000,ok,200,true,i1,5.2\n1,20.0000,0.0400,0.0000,failed,,false,,\n";
        let again = RequestTrace::parse(load, &[]).unwrap();
        assert_eq!(moments(&again), moments(&trace), "an earlier load");
        assert_eq!(RequestSource::Traced(trace).clients(), 2);
        for (text, message) in [
            (
                "at,client,work_ms\n1,0,\n",
                "the column `at` has no unit; rename it to `at_ms` or `at_s`",
            ),
            (
                "at_ms,client,colour\n1,0,red\n",
                "line 1: column `colour` is not supported in this file; remove it (known columns: time, from, work, request)",
            ),
            (
                "",
                "the first line is ``; expected the header at_ms,client,work_ms",
            ),
        ] {
            assert_eq!(
                RequestTrace::parse(text, &[]).unwrap_err().to_string(),
                message
            );
        }
        for line in ["1,0", "x,0,", "-1,0,", "1,100000,", "1,0,1,1", "nan,0,"] {
            let text = format!("at_ms,client,work_ms\n1,0,\n{line}\n");
            let error = RequestTrace::parse(&text, &[]).unwrap_err();
            let text = line.to_owned();
            assert_eq!(error, TraceError::Line { line: 3, text });
        }
    }

    #[test]
    fn parses_request_kinds() {
        let kinds = ["read", "post"].map(Arc::from);
        let trace = parse_with_kinds("2,0,,post\n1,0,5, read", &kinds).unwrap();
        let requests: Vec<_> = trace
            .slots()
            .iter()
            .map(|request| request.request)
            .collect();
        assert_eq!(requests, [Some(0), Some(1)]);
        assert!(trace.has_kinds());
        let without = RequestTrace::parse("at_ms,client,work_ms\n1,0,", &kinds).unwrap();
        assert!(!without.has_kinds());
        for (lines, kinds, message) in [
            (
                "1,0,,read\n1,0,,write",
                &kinds[..],
                "line 3: the application has no request `write`; expected one of: read, post",
            ),
            (
                "1,0,",
                &kinds,
                "line 2: `1,0,` is not a request; expected `at_ms,client[,work_ms]` with a client from 0 to 99999, such as `12.5,3`",
            ),
            (
                "1,0,,read",
                &[],
                "the column `request` needs an application file; pass one with --application, or remove the column",
            ),
        ] {
            let error = parse_with_kinds(lines, kinds).unwrap_err();
            assert_eq!(error.to_string(), message);
        }
    }

    proptest! {
        #[test]
        fn csv_round_trips(
            slots in prop::collection::vec((0u64..1 << 42, 0u32..9, prop::option::of(0u64..1 << 36), 0u32..2), 0..20),
            has_kinds: bool,
        ) {
            let slot = |(at, client, work, kind): (u64, u32, Option<u64>, u32)| {
                let request = has_kinds.then_some(kind);
                ScheduledRequest { at: Moment::from_nanos(at), client, work: work.map(Span::from_nanos), request }
            };
            let kinds = ["read, \"all\"", "post"].map(Arc::from);
            let trace = RequestTrace::with_kinds(slots.into_iter().map(slot).collect(), if has_kinds { &kinds } else { &[] });
            prop_assert_eq!(RequestTrace::parse(&trace.to_csv(), &kinds), Ok(trace));
        }
    }
}
