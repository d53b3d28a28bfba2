//! Service times that are drawn from a file of measurements.

use rand_chacha::ChaCha8Rng;

use crate::shared_plan_fields::{MeasuredTimesDocument, bounded};
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::Span;
use longhaul_dataplane::workload::ServiceTime;
use longhaul_experiment::plan::{PlanBuildError, PlanErrorKind, ScenarioInput};
use longhaul_sheet::{ColumnHeader, ColumnMeaning, Sheet, SheetNote};
use longhaul_sim::unit_interval;

const MAX_TIME: Span = Span::from_secs(60);

/// Measured service times. There is at least one, and their mean is above 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct MeasuredTimes {
    file: String,
    times: Vec<Span>,
}

impl MeasuredTimes {
    pub(super) fn read(
        document: &MeasuredTimesDocument,
        input: &ScenarioInput,
    ) -> Result<Self, PlanBuildError> {
        let file = document.file.value.display().to_string();
        let times = parse(&file, &input.read(&document.file.value)?)
            .map_err(|message| (document.file.spot, PlanErrorKind::Form(message)))?;
        let mut measured = Self { file, times };
        if let Some(mean) = &document.mean {
            let mean = bounded(
                mean,
                "mean",
                (Span::from_nanos(1_000), MAX_TIME),
                "from 1us to 60s",
            )?;
            let factor = mean.as_millis_f64() / measured.moments().0;
            for time in &mut measured.times {
                *time = Span::from_millis_f64(time.as_millis_f64() * factor).unwrap_or(MAX_TIME);
            }
        }
        Ok(measured)
    }

    pub(super) fn describe(&self) -> String {
        let (mean, cv) = self.moments();
        format!(
            "drawn from {} measurements in {}, mean {mean:.3} ms, coefficient of variation {cv:.2}",
            self.times.len(),
            self.file
        )
    }

    /// Returns the mean in milliseconds, and the coefficient of variation.
    fn moments(&self) -> (f64, f64) {
        let times = self.times.iter().map(|time| time.as_millis_f64());
        let count = self.times.len() as f64;
        let mean = times.clone().sum::<f64>() / count;
        let squares: f64 = times.map(|time| (time - mean).powi(2)).sum();
        (mean, (squares / count).sqrt() / mean)
    }

    /// Returns a distribution with the same mean and variation, for the oracle's queueing model.
    pub(super) fn summary(&self) -> ServiceTime {
        let (mean, cv) = self.moments();
        let mean = Span::from_millis_f64(mean).unwrap_or_default();
        ServiceTime::LogNormal { mean, cv }
    }

    pub(super) fn draw(&self, rng: &mut ChaCha8Rng) -> Span {
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // below the length
        self.times[(unit_interval(rng) * self.times.len() as f64) as usize]
    }
}

/// Parses a table with a header. The times are its only column, or the one that a trace calls
/// `work_ms`.
fn parse(file: &str, bytes: &[u8]) -> Result<Vec<Span>, String> {
    let sheet = Sheet::parse(file, bytes).map_err(|error| error.to_string())?;
    let mut rows = sheet.rows();
    let header = rows
        .next()
        .ok_or_else(|| format!("{file}: the file is empty"))?;
    let columns: Vec<ColumnHeader> = (header.cells().enumerate())
        .map(|(index, text)| ColumnHeader::from_header(text, index))
        .collect();
    // Any other column might hold weights, which would be ignored.
    let other = header.cells().zip(&columns).find(|(name, column)| {
        !matches!(
            column.field,
            Some(ColumnMeaning::Work | ColumnMeaning::Time)
        ) && !["client", "request"].contains(name)
    });
    let column = columns
        .iter()
        .find(|column| header.len() == 1 || column.field == Some(ColumnMeaning::Work));
    let found = column.and_then(|column| Some((column.place, column.unit?.time()?)));
    let (index, unit) = found.ok_or_else(|| {
        format!(
            "{file}: no column of times with a unit; begin the file with a header such as `work_ms`"
        )
    })?;
    if let Some((name, _)) = other.filter(|_| header.len() > 1) {
        return Err(format!(
            "{file}: the column `{}` would be ignored; remove it, and list one measurement per line",
            excerpt(name)
        ));
    }
    let mut stated = sheet.notes().iter().map(SheetNote::delay_unit);
    if stated.any(|stated| !stated.is_ok_and(|stated| stated.is_none_or(|other| other == unit))) {
        return Err(format!(
            "{file}: the line `# unit` contradicts the header; remove that line"
        ));
    }
    let numbers = sheet.numbers();
    let mut times = Vec::new();
    for row in rows {
        let cell = row.get(index);
        let number = numbers
            .plain(cell)
            .ok()
            .flatten()
            .and_then(|text| text.parse::<f64>().ok());
        let time = number
            .filter(|_| row.len() <= header.len())
            .and_then(|number| Span::from_millis_f64(number * unit.nanos() as f64 / 1e6))
            .filter(|time| *time <= MAX_TIME);
        times.push(time.ok_or_else(|| {
            let text = excerpt(&row.cells().collect::<Vec<_>>().join(","));
            format!("{file}:{}: `{text}` is not a time; expected a number from 0 to {MAX_TIME}, in the unit of the header", row.line)
        })?);
    }
    if times.iter().all(|time| *time == Span::ZERO) {
        return Err(format!(
            "{file}: there is no time above 0; list one measurement per line"
        ));
    }
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn times_have_the_unit_of_their_header() {
        for text in [
            "work_ms\n1.5\n4\n",
            "# measured on one core\ntime (us)\r\n1500\r\n4000\r\n",
            "seconds\n0.0015\n4e-3\n",
            "request;work_ms\na;1,5\nb;4\n",
        ] {
            let expected = [1_500_000, 4_000_000].map(Span::from_nanos);
            assert_eq!(
                parse("t.csv", text.as_bytes()),
                Ok(expected.into()),
                "{text}"
            );
        }
    }

    #[test]
    fn unusable_files_are_refused() {
        for (text, expected) in [
            ("1.5\n4\n", "header such as `work_ms`"),
            ("time\n4\n", "header such as `work_ms`"),
            ("a_ms,b_ms\n1,2\n", "header such as `work_ms`"),
            ("work_ms\n4\n-1\n", "t.csv:3: `-1` is not a time"),
            ("work_s\n61\n", "t.csv:2: `61` is not a time"),
            ("work_ms\n4\nslow\n", "t.csv:3: `slow` is not a time"),
            ("work_ms,count\n4,10\n", "`count` would be ignored"),
            ("# unit: s\nwork_ms\n4\n", "contradicts the header"),
            ("work_ms\n0\n", "no time above 0"),
        ] {
            let message = parse("t.csv", text.as_bytes()).expect_err(text);
            assert!(message.contains(expected), "{message}");
        }
    }

    proptest! {
        #[test]
        fn written_times_are_read_back(micros in prop::collection::vec(1..60_000_000u64, 1..40)) {
            let lines: Vec<String> = micros.iter().map(ToString::to_string).collect();
            let times = parse("t.csv", format!("work_us\n{}", lines.join("\n")).as_bytes());
            prop_assert_eq!(times, Ok(micros.iter().map(|us| Span::from_nanos(us * 1_000)).collect()));
        }
    }
}
