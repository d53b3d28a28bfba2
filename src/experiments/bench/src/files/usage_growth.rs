//! [`UsageGrowth`]: CPU time and memory by input size, and the growth exponent. Performs no I/O.

use super::resource_usage::ResourceUsage;
use crate::results::{ResultRow, ResultUnit, median};

/// CPU time in seconds below which differences are considered noise.
const MIN_SECONDS: f64 = 0.005;

/// The resource usage for one input size, with one entry per repetition.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct UsageAtSize {
    pub(super) size: usize,
    pub(super) used: Vec<ResourceUsage>,
}

impl UsageAtSize {
    fn seconds(&self) -> Vec<f64> {
        self.used.iter().map(|used| used.seconds).collect()
    }

    fn megabytes(&self) -> Vec<f64> {
        self.used.iter().map(|used| used.megabytes).collect()
    }
}

/// The resource usage for one kind of input, in order of ascending size.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct UsageGrowth {
    /// The unit in which input sizes are measured.
    pub(super) size_unit: &'static str,
    pub(super) readings: Vec<UsageAtSize>,
    /// Baseline resource usage, from a longhaul command that reads no file.
    pub(super) idle: ResourceUsage,
    /// The highest acceptable exponent `k`, where CPU time grows as `size^k`.
    pub(super) max_exponent: f64,
}

impl UsageGrowth {
    /// Returns the exponent `k` for which CPU time grows as `size^k` between the two largest sizes.
    pub(super) fn exponent(&self) -> Option<f64> {
        let [.., smaller, larger] = self.readings.as_slice() else {
            return None;
        };
        let [before, after] = [smaller, larger]
            .map(|reading| (median(&reading.seconds()) - self.idle.seconds).max(MIN_SECONDS));
        let size_ratio = larger.size as f64 / smaller.size as f64;
        Some((after / before).ln() / size_ratio.ln())
    }

    /// Returns the rows for the JSON report.
    pub(super) fn rows(&self, name: &str) -> Vec<ResultRow> {
        let mut rows = Vec::new();
        for reading in &self.readings {
            let what = |what: &str| format!("{} {}, {what}", reading.size, self.size_unit);
            rows.push(
                ResultRow::new(name, what("processor time"), ResultUnit::Seconds)
                    .with_values(reading.seconds()),
            );
            rows.push(
                ResultRow::new(name, what("peak memory"), ResultUnit::Megabytes)
                    .with_values(reading.megabytes()),
            );
        }
        let exponent = ResultRow::new(name, "growth of processor time", ResultUnit::Exponent);
        rows.push(
            exponent
                .with_values(self.exponent())
                .at_most(self.max_exponent),
        );
        rows
    }
}

/// Formats a table with one line per input, showing either its growth or its error.
pub(super) fn table(lines: &[(String, Result<UsageGrowth, String>)]) -> String {
    let mut table = comfy_table::Table::new();
    table.load_style(comfy_table::presets::NOTHING);
    table.set_header(["INPUT", "SIZES", "CPU TIME", "PEAK MEMORY", "EXPONENT"]);
    for (name, growth) in lines {
        let growth = match growth {
            Ok(growth) => growth,
            Err(problem) => {
                table.add_row([name, &format!("not measured: {problem}")]);
                continue;
            }
        };
        let exponent = growth.exponent();
        table.add_row([
            name.clone(),
            format!(
                "{} {}",
                join_readings(growth, |reading| reading.size.to_string()),
                growth.size_unit
            ),
            join_readings(growth, |reading| {
                format!("{:.2}", median(&reading.seconds()))
            }) + " s",
            join_readings(growth, |reading| {
                format!("{:.0}", median(&reading.megabytes()))
            }) + " MB",
            exponent.map_or("-".to_owned(), |exponent| format!("{exponent:.1}")),
        ]);
    }
    table.trim_fmt() + "\n"
}

/// Formats the measurement of each input size with `figure`, and joins the results with commas.
fn join_readings(growth: &UsageGrowth, figure: fn(&UsageAtSize) -> String) -> String {
    let figures: Vec<String> = growth.readings.iter().map(figure).collect();
    figures.join(", ")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn used(seconds: f64) -> ResourceUsage {
        ResourceUsage {
            seconds,
            megabytes: 20.0,
        }
    }

    fn growth(readings: &[(usize, f64)]) -> UsageGrowth {
        UsageGrowth {
            size_unit: "nodes",
            readings: readings
                .iter()
                .map(|&(size, seconds)| UsageAtSize {
                    size,
                    used: vec![used(seconds)],
                })
                .collect(),
            idle: used(0.1),
            max_exponent: 2.0,
        }
    }

    #[test]
    fn exponent_excludes_startup_time() {
        let square = growth(&[(1, 9.0), (10, 0.2), (100, 10.1)]);
        assert!((square.exponent().unwrap() - 2.0).abs() < 1e-9);
        let flat = growth(&[(10, 0.1), (100, 0.1)]);
        assert!(flat.exponent().unwrap().abs() < 1e-9);
        assert_eq!(growth(&[(10, 0.1)]).exponent(), None);
    }

    fn cells(text: &str, line: usize) -> Vec<&str> {
        text.lines().nth(line).unwrap().split_whitespace().collect()
    }

    #[test]
    fn table_has_one_line_per_input() {
        let lines = [
            ("stats".to_owned(), Ok(growth(&[(10, 0.2), (100, 10.1)]))),
            ("gml".to_owned(), Err("killed".to_owned())),
        ];
        let text = table(&lines);
        let expected = "stats 10, 100 nodes 0.20, 10.10 s 20, 20 MB 2.0";
        assert_eq!(cells(&text, 1).join(" "), expected);
        assert_eq!(cells(&text, 2).join(" "), "gml not measured: killed");
    }
}
