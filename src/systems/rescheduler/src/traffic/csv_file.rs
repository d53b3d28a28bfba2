//! Traffic as a CSV file, which `longhaul place` also reads. Performs no I/O.

use std::fmt::Write;
use std::time::Duration;

use longhaul_core::csv_escape::{escape_formula, unescape_formula};
use longhaul_core::sanitize::excerpt;
use longhaul_sheet::{Row, Sheet, is_missing_value, quoted};

use super::{TrafficEdge, TrafficEndpoint, TrafficError, TrafficGraph};

pub const HEADER: &str = "from,to,request,response,calls";

/// An error in one line of a traffic file.
#[derive(Debug, thiserror::Error)]
enum LineError {
    #[error("the file is empty; expected the header `{HEADER}`")]
    Empty,
    #[error("unknown or repeated column `{}`; expected the header `{HEADER}`", excerpt(.0))]
    UnknownColumn(String),
    #[error("a column is missing; expected the header `{HEADER}`")]
    MissingColumn,
    #[error("the line has an empty `from` or `to`, or more columns than the header")]
    Shape,
    /// A cell is not a valid number. Holds the parser's message.
    #[error("{0}")]
    Number(String),
    #[error("`{}` is not a valid amount; expected a number of 0 or more", excerpt(.0))]
    Amount(String),
}

impl LineError {
    fn at(self, file: &str, line: u64) -> TrafficError {
        TrafficError::File(format!("{file}:{line}: {self}"))
    }
}

impl TrafficGraph {
    /// Formats the traffic as CSV, omitting self-edges and edges with an unknown caller or callee.
    /// Unreported values are left empty.
    pub fn to_csv(&self) -> String {
        let mut text = format!("{HEADER}\n");
        for (from, to, edge) in self.assigned().filter(|(from, to, _)| from != to) {
            let names =
                [from, to].map(|peer| quoted(&escape_formula(&peer.to_string())).into_owned());
            let amounts = [edge.request, edge.response, edge.calls]
                .map(|amount| amount.map_or_default(|amount| format!("{amount:.0}")));
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{},{}", names.join(","), amounts.join(","));
        }
        text
    }

    /// Parses a table with the columns of [`HEADER`], in any order. The table must contain calls or
    /// bytes.
    pub fn from_csv(file: &str, bytes: &[u8], window: Duration) -> Result<Self, TrafficError> {
        let sheet =
            Sheet::parse(file, bytes).map_err(|error| TrafficError::File(error.to_string()))?;
        let mut rows = sheet.rows();
        let header = rows.next().ok_or_else(|| LineError::Empty.at(file, 1))?;
        let columns = columns(&header).map_err(|error| error.at(file, header.line))?;
        let mut traffic = Self::new(file, window);
        for row in rows {
            let [from, to, request, response, calls] =
                columns.map(|column| column.map_or("", |column| row.get(column)));
            if from.is_empty() || to.is_empty() || row.len() > header.len() {
                return Err(LineError::Shape.at(file, row.line));
            }
            let [request, response, calls] = [request, response, calls]
                .map(|cell| amount(&sheet, cell).map_err(|error| error.at(file, row.line)));
            let edge = TrafficEdge {
                request: request?,
                response: response?,
                calls: calls?,
                ..TrafficEdge::default()
            };
            traffic.add(
                TrafficEndpoint::parse(unescape_formula(from)),
                TrafficEndpoint::parse(unescape_formula(to)),
                &edge,
            );
        }
        traffic.remove_probes(0);
        Ok(traffic)
    }
}

/// Returns the position of each column of [`HEADER`].
fn columns(header: &Row) -> Result<[Option<usize>; 5], LineError> {
    let mut columns = [None; 5];
    for (position, name) in header.cells().enumerate() {
        match HEADER
            .split(',')
            .position(|known| known.eq_ignore_ascii_case(name))
        {
            Some(index) if columns[index].is_none() => columns[index] = Some(position),
            _ => return Err(LineError::UnknownColumn(name.to_owned())),
        }
    }
    match columns {
        [Some(_), Some(_), Some(_), Some(_), _] | [Some(_), Some(_), None, None, Some(_)] => {
            Ok(columns)
        }
        _ => Err(LineError::MissingColumn),
    }
}

fn amount(sheet: &Sheet<'_>, cell: &str) -> Result<Option<f64>, LineError> {
    if cell.is_empty() || is_missing_value(cell) {
        return Ok(None);
    }
    sheet
        .numbers()
        .whole(cell)
        .map_err(|problem| LineError::Number(problem.to_string()))?
        .and_then(|text| text.parse::<f64>().ok())
        .filter(|amount| (0.0..1e18).contains(amount))
        .map(Some)
        .ok_or_else(|| LineError::Amount(cell.to_owned()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str) -> Result<TrafficGraph, TrafficError> {
        TrafficGraph::from_csv("e.csv", text.as_bytes(), Duration::from_secs(60))
    }

    #[test]
    fn unreported_values_are_written_as_empty_fields() {
        let text =
            format!("{HEADER}\ncart,redis,10,20,\nfront,other/cart,,,3\nnode:n1,front,1,2,3\n");
        assert_eq!(read(&text).unwrap().to_csv(), text);
    }

    #[test]
    fn errors_include_line_number() {
        for (text, expected) in [
            (
                "from,to,calls,latency\na,b,1,2\n",
                "e.csv:1: unknown or repeated column `latency`",
            ),
            ("from,to,request\na,b,1\n", "e.csv:1: a column is missing"),
            (
                "from,to,calls\na,b,1\na,c,-1\n",
                "e.csv:3: `-1` is not a valid amount",
            ),
        ] {
            let error = read(text).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn csv_round_trips(
            rows in prop::collection::vec(("=?f[a-z]{1,6}", "t[a-z]{1,6}", 1..u32::MAX, 0..u32::MAX), 1..8)
        ) {
            let mut traffic = TrafficGraph::new("e.csv", Duration::from_secs(60));
            for (from, to, calls, bytes) in rows {
                let edge = TrafficEdge {
                    calls: Some(calls.into()),
                    request: Some(bytes.into()),
                    ..TrafficEdge::default()
                };
                traffic.add(TrafficEndpoint::Workload(from), TrafficEndpoint::Workload(to), &edge);
            }
            prop_assert_eq!(read(&traffic.to_csv()).unwrap(), traffic);
        }
    }
}
