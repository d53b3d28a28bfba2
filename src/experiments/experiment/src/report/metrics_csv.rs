//! Builds `metrics.csv`, which has a row for each metric of each trial.

use super::results::{RunResults, split_key};
use super::sweep_values::NumericSweepValues;
use crate::kind_traits::TrialRecord;
use crate::result_table::ResultTable;

const COLUMNS: [&str; 8] = [
    "point",
    "varied",
    "topology",
    "repetition",
    "strategy",
    "metric",
    "value",
    "unit",
];

/// Builds the table. Each sweep axis gets a column, plus a second column for its unit if it has
/// one. The last column says why a value is invalid.
pub(super) fn table(results: &RunResults) -> ResultTable {
    let points = &results.description.points;
    let mut columns = COLUMNS.map(str::to_owned).to_vec();
    let mut swept = vec![Vec::new(); points.len()];
    for (axis, (label, _)) in points
        .get(1)
        .iter()
        .flat_map(|point| &point.varied)
        .enumerate()
    {
        let texts: Vec<Option<&str>> = (0..points.len())
            .map(|point| {
                results
                    .values(point)
                    .get(axis)
                    .map(|(_, text)| text.as_str())
            })
            .collect();
        let given: Vec<&str> = texts.iter().flatten().copied().collect();
        let numbers = NumericSweepValues::parse(&given);
        let unit = numbers
            .as_ref()
            .map(|numbers| numbers.unit.clone())
            .filter(|unit| !unit.is_empty());
        let mut cells = match numbers {
            Some(numbers) => numbers
                .values
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>(),
            None => given.into_iter().map(str::to_owned).collect(),
        }
        .into_iter();
        for (row, text) in swept.iter_mut().zip(texts) {
            row.push(text.and_then(|_| cells.next()).unwrap_or_default());
            row.extend(unit.clone());
        }
        add_column(&mut columns, label.clone());
        if unit.is_some() {
            add_column(&mut columns, format!("{label} unit"));
        }
    }

    add_column(&mut columns, "invalid".to_owned());

    let mut rows = Vec::new();
    for record in &results.records {
        let Some(point) = points.get(record.point) else {
            continue;
        };
        let varied: Vec<String> = point
            .varied
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let trial = [
            record.point.to_string(),
            varied.join("; "),
            point
                .topologies
                .get(record.topology)
                .map_or_default(|topology| topology.name.clone()),
            record.repetition.to_string(),
            point
                .strategies
                .get(record.strategy)
                .map_or_default(|strategy| strategy.name.clone()),
        ];
        for (name, value) in &record.metrics {
            let metric = results.metric(split_key(name).0);
            let own = [
                name.clone(),
                value
                    .filter(|value| value.is_finite())
                    .map_or_default(|value| value.to_string()),
                metric.map_or("", |metric| metric.unit.name()).to_owned(),
            ];
            let invalid = [invalidity(results, record, name).unwrap_or_default()];
            rows.push([&trial[..], &own, &swept[record.point], &invalid].concat());
        }
    }
    ResultTable {
        name: "metrics".to_owned(),
        columns,
        rows,
    }
}

/// Returns why a value is absent, or how it contributes to an invalid mean.
fn invalidity(results: &RunResults, record: &TrialRecord, metric: &str) -> Option<String> {
    let (point, strategy, topology) = (record.point, record.strategy, Some(record.topology));
    let flaw = results.flaw_of(record, metric);
    let flaw = flaw.filter(|_| results.flaw(point, strategy, metric, topology).is_some());
    flaw.map(|flaw| flaw.to_string()).or_else(|| {
        let parameters = &results.description.points.get(point)?.report_parameters;
        let absence = parameters.sections().validity(metric).absence?;
        record.metric(metric).is_none().then(|| absence.to_owned())
    })
}

fn add_column(columns: &mut Vec<String>, mut name: String) {
    // Spreadsheets may treat other first characters as the start of a formula.
    while columns.contains(&name) || !name.starts_with(char::is_alphanumeric) {
        name = format!("swept {name}");
    }
    columns.push(name);
}
