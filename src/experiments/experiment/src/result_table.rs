//! [`ResultTable`]: a trial's CSV file, with columns defined by a [`TableRow`] struct. Performs no
//! I/O.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use longhaul_core::csv_escape::{escape_formula, unescape_formula};
use longhaul_core::percentiles::nearest_rank_of_share;

/// A table of named columns and formatted cells.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ResultTable {
    /// File name without the extension.
    pub name: String,
    /// The column names, including their units.
    pub columns: Vec<String>,
    /// The rows, each with one cell per column.
    pub rows: Vec<Vec<String>>,
}

/// A row of a table. Its fields are the columns; a field that older files lack needs
/// `#[serde(default)]`.
pub trait TableRow: Serialize + DeserializeOwned + Default {
    /// File name of the table, without the extension.
    const TABLE: &'static str;
}

impl ResultTable {
    /// Builds a table from typed rows.
    pub fn from_rows<R: TableRow>(rows: impl IntoIterator<Item = R>) -> Self {
        let mut writer = csv::Writer::from_writer(Vec::new());
        // A dummy first row makes the writer emit the header even without rows; it is skipped
        // below. Writing to a `Vec` cannot fail.
        for row in std::iter::once(R::default()).chain(rows) {
            let _ = writer.serialize(row);
        }
        let text = writer.into_inner().unwrap_or_default();
        let mut records = csv::ReaderBuilder::new()
            .has_headers(false)
            .from_reader(&text[..])
            .into_records()
            .flatten()
            .map(|record| record.iter().map(str::to_owned).collect());
        let columns = records.next().unwrap_or_default();
        Self {
            name: R::TABLE.to_owned(),
            columns,
            rows: records.skip(1).collect(),
        }
    }

    /// Deserializes the rows. Fails if a column is missing or a cell is malformed.
    pub fn read<R: TableRow>(&self) -> csv::Result<Vec<R>> {
        let columns = csv::StringRecord::from(&self.columns[..]);
        self.rows
            .iter()
            .map(|row| csv::StringRecord::from(&row[..]).deserialize(Some(&columns)))
            .collect()
    }

    /// Parses a CSV file.
    pub fn from_csv(name: &str, text: &str) -> csv::Result<Self> {
        let mut reader = csv::Reader::from_reader(text.as_bytes());
        let columns = cells(reader.headers()?);
        let rows = reader
            .records()
            .map(|row| row.map(|row| cells(&row)))
            .collect::<csv::Result<_>>()?;
        Ok(Self {
            name: name.to_owned(),
            columns,
            rows,
        })
    }

    /// Formats the table as CSV with a header line.
    pub fn to_csv(&self) -> String {
        let mut writer = csv::Writer::from_writer(Vec::new());
        // Writing to a `Vec` cannot fail, and every row has the right number of cells.
        let _ = writer.write_record(&self.columns);
        for row in &self.rows {
            let _ = writer.write_record(row.iter().map(|cell| escape_formula(cell).into_owned()));
        }
        writer
            .into_inner()
            .map_or_default(String::from_utf8_lossy_owned)
    }
}

fn cells(record: &csv::StringRecord) -> Vec<String> {
    record
        .iter()
        .map(|cell| unescape_formula(cell).to_owned())
        .collect()
}

/// Serializes floats with `COUNT` decimals, as in `#[serde(with = "Decimals::<3>")]`. Non-finite
/// values become empty cells.
pub struct FixedDecimals<const COUNT: usize>;

impl<const COUNT: usize> FixedDecimals<COUNT> {
    #[allow(clippy::trivially_copy_pass_by_ref)] // as serde calls it
    pub fn serialize<S: Serializer>(number: &f64, serializer: S) -> Result<S::Ok, S::Error> {
        if number.is_finite() {
            serializer.collect_str(&format_args!("{number:.COUNT$}"))
        } else {
            serializer.serialize_none()
        }
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
        FullPrecision::deserialize(deserializer)
    }
}

/// Serializes floats at full precision without an exponent, as in `#[serde(with = "AllDigits")]`.
/// Non-finite values become empty cells.
pub struct FullPrecision;

impl FullPrecision {
    #[allow(clippy::trivially_copy_pass_by_ref)] // as serde calls it
    pub fn serialize<S: Serializer>(number: &f64, serializer: S) -> Result<S::Ok, S::Error> {
        if number.is_finite() {
            serializer.collect_str(number)
        } else {
            serializer.serialize_none()
        }
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
        Ok(Option::deserialize(deserializer)?.unwrap_or(f64::NAN))
    }
}

/// A row of the `latency` table: one point of the cumulative distribution.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
pub struct LatencyCdfPoint {
    #[serde(with = "FullPrecision")]
    pub share: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub latency_ms: f64,
}

impl TableRow for LatencyCdfPoint {
    const TABLE: &'static str = "latency";
}

impl LatencyCdfPoint {
    /// Returns the percentiles 1 to 99, 99.5, 99.9 and 100 of sorted latencies in milliseconds, or
    /// nothing if there are none.
    pub fn all(ascending: &[f64]) -> impl Iterator<Item = Self> {
        (1..100)
            .map(|percent| f64::from(percent) / 100.0)
            .chain([0.995, 0.999, 1.0])
            .filter_map(|share| {
                let latency_ms = nearest_rank_of_share(ascending, share)?;
                Some(Self { share, latency_ms })
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
    struct Visit {
        who: String,
        count: u64,
        #[serde(with = "FullPrecision")]
        share: f64,
        #[serde(with = "FixedDecimals::<3>")]
        mean_ms: f64,
        why: Option<String>,
    }

    impl TableRow for Visit {
        const TABLE: &'static str = "visits";
    }

    #[test]
    fn rows_round_trip_through_csv() {
        let visits = [visit("=a, b", 10.0, 0.5), visit("-", 1e-7, 12.0)];
        let text = ResultTable::from_rows(visits.clone()).to_csv();
        assert_eq!(
            text,
            "who,count,share,mean_ms,why\n\"'=a, b\",2,10,0.500,\n-,2,0.0000001,12.000,\n"
        );
        let table = ResultTable::from_csv("visits", &text).expect("a table");
        assert_eq!(table.read::<Visit>().expect("visits"), visits);
        let unknown = ResultTable::from_rows([visit("", 1.0, f64::NAN)]);
        assert_eq!(unknown.rows, [["", "2", "1", "", ""]]);
        assert!(unknown.read::<Visit>().expect("visits")[0].mean_ms.is_nan());
    }

    fn visit(who: &str, share: f64, mean_ms: f64) -> Visit {
        Visit {
            who: who.to_owned(),
            count: 2,
            share,
            mean_ms,
            why: None,
        }
    }

    #[test]
    fn header_is_written_and_required() {
        let mut table = ResultTable::from_rows(Vec::<Visit>::new());
        assert_eq!(table.to_csv(), "who,count,share,mean_ms,why\n");
        table.columns[1] = "counts".to_owned();
        table.rows = vec![vec![String::new(); 5]];
        let error = table.read::<Visit>().expect_err("no column").to_string();
        assert!(error.contains("missing field `count`"), "{error}");
    }
}
