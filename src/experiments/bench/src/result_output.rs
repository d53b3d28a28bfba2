//! Formats benchmark results as text and as JSON. Performs no I/O.

use serde::Serialize;

use super::results::{
    BaselineComparison, PerformanceTarget, ResultRow, ResultUnit, Verdict, median, sorted,
};
use longhaul_report::{HostNoise, MachineInfo};

/// The environment and settings of a benchmark run.
#[derive(Debug, Clone, Serialize)]
pub(super) struct BenchRunInfo {
    pub(super) version: String,
    /// The git revision that the program was built from, if known.
    pub(super) revision: Option<String>,
    /// True if the program was built without optimisation, which makes the results meaningless.
    pub(super) debug_build: bool,
    pub(super) kernel: String,
    pub(super) machine: MachineInfo,
    pub(super) uid: u32,
    /// The default backend, used by all result rows that do not name another.
    pub(super) backend: String,
    /// Start time in RFC 3339 format.
    pub(super) started: String,
    pub(super) seconds: f64,
    pub(super) repeat: u32,
    pub(super) quick: bool,
    /// Host load and CPU steal time during the run.
    pub(super) host_noise: Option<HostNoise>,
}

/// Formats the description of the run that precedes the result table.
pub(super) fn header(run: &BenchRunInfo) -> String {
    let user = match run.uid {
        0 => "root".to_owned(),
        uid => format!("an ordinary user (uid {uid})"),
    };
    let revision = match &run.revision {
        Some(revision) => format!(" ({revision})"),
        None => String::new(),
    };
    let build = if run.debug_build {
        ", DEBUG BUILD: the numbers are not representative"
    } else {
        ""
    };
    let noise = match run.host_noise {
        Some(noise) => format!(
            "load average {:.2} at the end, {:.1} % CPU steal time",
            noise.load1,
            noise.steal * 100.0
        ),
        None => "unknown".to_owned(),
    };
    let short = if run.quick { ", with --quick" } else { "" };
    let plural = if run.repeat == 1 { "" } else { "s" };
    let BenchRunInfo {
        version,
        started,
        machine,
        kernel,
        seconds,
        backend,
        repeat,
        ..
    } = run;
    format!(
        "longhaul {version}{revision}{build}, {started}, as {user}\n\
         machine   {} × {}, Linux {kernel}\n\
         run       {noise}; {seconds:.0} s{short}\n\
         backend   {backend}\n\
         values    median (min–max) of {repeat} repetition{plural}\n",
        machine.cpus, machine.cpu,
    )
}

/// Formats the table with one line per row. `peer` is the heading of the baseline column.
pub(super) fn table(rows: &[ResultRow], peer: &str) -> String {
    let mut table = comfy_table::Table::new();
    table.load_style(comfy_table::presets::NOTHING);
    table.set_header(["MEASUREMENT", "WHAT", "LONGHAUL", peer, "COMPARED"]);
    let mut previous = "";
    for row in rows {
        let is_repeated = row.measurement == previous;
        previous = &row.measurement;
        let heading = row.heading.as_deref().unwrap_or(&row.measurement);
        table.add_row([
            if is_repeated { "" } else { heading },
            row.label.as_deref().unwrap_or(&row.what),
            &spread(row.unit, &row.longhaul),
            &spread(row.unit, &row.plain),
            &compared(row),
        ]);
    }
    table.trim_fmt() + "\n"
}

/// Formats the median and range, such as `41.2 µs (38.0–44.1)`.
fn spread(unit: ResultUnit, values: &[f64]) -> String {
    match sorted(values)[..] {
        [] => "-".to_owned(),
        [value] => unit.show(value),
        [min, .., max] => format!(
            "{} ({}–{})",
            unit.show(median(values)),
            unit.digits(min),
            unit.digits(max)
        ),
    }
}

fn compared(row: &ResultRow) -> String {
    if row.verdict() == Verdict::NotMeasured {
        return format!("not measured: {}", problem(row).unwrap_or_default());
    }
    let Some(value) = row.compared() else {
        return "-".to_owned();
    };
    let (text, decimals, factor) = match row.relation {
        BaselineComparison::Ratio => (format!("{:.1} %", value * 100.0), 0, 100.0),
        BaselineComparison::Speedup => (times(value), 1, 1.0),
        BaselineComparison::Difference if value >= 0.0 => {
            return format!("+{}", row.unit.show(value));
        }
        BaselineComparison::Difference => return row.unit.show(value).replacen('-', "−", 1),
    };
    match row.interval() {
        Some((low, high)) => format!(
            "{text} ({:.decimals$}–{:.decimals$})",
            low * factor,
            high * factor
        ),
        None => text,
    }
}

/// Formats a speedup, such as `0.97 ×`, `12.3 ×` or `1240 ×`.
fn times(ratio: f64) -> String {
    let decimals = if ratio < 10.0 {
        2
    } else {
        usize::from(ratio < 100.0)
    };
    format!("{ratio:.decimals$} ×")
}

fn problem(row: &ResultRow) -> Option<&str> {
    let nothing = (row.verdict() == Verdict::NotMeasured).then_some("no values were recorded");
    row.problem.as_deref().or(nothing)
}

#[derive(Serialize)]
struct JsonSeries<'a> {
    median: f64,
    min: f64,
    max: f64,
    values: &'a [f64],
}

impl<'a> JsonSeries<'a> {
    fn new(values: &'a [f64]) -> Option<Self> {
        let ascending = sorted(values);
        Some(Self {
            median: median(values),
            min: *ascending.first()?,
            max: *ascending.last()?,
            values,
        })
    }
}

#[derive(Serialize)]
struct JsonRow<'a> {
    measurement: &'a str,
    what: &'a str,
    unit: Option<ResultUnit>,
    longhaul: Option<JsonSeries<'a>>,
    plain: Option<JsonSeries<'a>>,
    relation: Option<BaselineComparison>,
    compared: Option<f64>,
    interval: Option<(f64, f64)>,
    target: Option<PerformanceTarget>,
    verdict: Verdict,
    problem: Option<&'a str>,
}

impl<'a> JsonRow<'a> {
    fn new(row: &'a ResultRow) -> Self {
        let has_figures = !row.longhaul.is_empty() || !row.plain.is_empty();
        Self {
            measurement: &row.measurement,
            what: &row.what,
            unit: has_figures.then_some(row.unit),
            longhaul: JsonSeries::new(&row.longhaul),
            plain: JsonSeries::new(&row.plain),
            relation: (!row.plain.is_empty()).then_some(row.relation),
            compared: row.compared(),
            interval: row.interval(),
            target: row.target,
            verdict: row.verdict(),
            problem: problem(row),
        }
    }
}

pub(super) fn json(run: &BenchRunInfo, rows: &[ResultRow]) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        format: &'static str,
        run: &'a BenchRunInfo,
        rows: Vec<JsonRow<'a>>,
    }
    let document = Document {
        format: longhaul_core::formats::BENCH,
        run,
        rows: rows.iter().map(JsonRow::new).collect(),
    };
    // Serialising cannot fail, because all map keys are strings.
    serde_json::to_string_pretty(&document).unwrap_or_default() + "\n"
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn rows() -> Vec<ResultRow> {
        vec![
            ResultRow::new("accuracy", "|error| p50", ResultUnit::Micros)
                .with_values([41.0, 38.0, 44.0])
                .beside(BaselineComparison::Difference, [12.0, 10.0, 14.0])
                .at_most(100.0),
            ResultRow::new("accuracy", "|error| max", ResultUnit::Micros)
                .with_values([900.0, 800.0, 1000.0]),
            ResultRow::new("tcp", "10 ms", ResultUnit::Gigabits)
                .with_values([4.0])
                .beside(BaselineComparison::Ratio, [20.0])
                .at_least(5.0),
            ResultRow::new("apply", "100 destinations", ResultUnit::Millis)
                .with_values([26.3])
                .beside(BaselineComparison::Speedup, [132_595.8]),
            ResultRow::not_measured("unmatched", "TCP", "iperf3 is not installed"),
        ]
    }

    fn run_info() -> BenchRunInfo {
        BenchRunInfo {
            version: "0.1.0".to_owned(),
            revision: Some("0123456789ab".to_owned()),
            debug_build: false,
            kernel: "6.18.0".to_owned(),
            machine: MachineInfo {
                cpu: "Example CPU".to_owned(),
                cpus: 2,
            },
            uid: 65_534,
            backend: "userspace (asked for)".to_owned(),
            started: "2026-11-21T10:00:00Z".to_owned(),
            seconds: 12.3,
            repeat: 3,
            quick: false,
            host_noise: Some(HostNoise {
                load1: 0.5,
                steal: 0.012,
            }),
        }
    }

    #[test]
    fn text_report_matches_snapshot() {
        let text = header(&run_info()) + &table(&rows(), "PLAIN KERNEL PATH");
        insta::assert_snapshot!(text, @r"
        longhaul 0.1.0 (0123456789ab), 2026-11-21T10:00:00Z, as an ordinary user (uid 65534)
        machine   2 × Example CPU, Linux 6.18.0
        run       load average 0.50 at the end, 1.2 % CPU steal time; 12 s
        backend   userspace (asked for)
        values    median (min–max) of 3 repetitions
         MEASUREMENT  WHAT              LONGHAUL                 PLAIN KERNEL PATH    COMPARED
         accuracy     |error| p50       41.0 µs (38.0–44.0)      12.0 µs (10.0–14.0)  +29.0 µs
                      |error| max       900.0 µs (800.0–1000.0)  -                    -
         tcp          10 ms             4.00 Gbit/s              20.00 Gbit/s         20.0 %
         apply        100 destinations  26.30 ms                 132596 ms            5042 ×
         unmatched    TCP               -                        -                    not measured: iperf3 is not installed
        ");
        let debug = BenchRunInfo {
            debug_build: true,
            uid: 0,
            repeat: 1,
            ..run_info()
        };
        let text = header(&debug);
        for part in ["DEBUG BUILD", "as root", "of 1 repetition\n"] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    #[test]
    fn labels_appear_in_table_but_not_in_json() {
        let mut row =
            ResultRow::new("group key", "row key", ResultUnit::Millis).with_label("row label");
        row.heading = Some("group heading".to_owned());
        let rows = [row.unless(Some("no tool"))];
        let text = table(&rows, "BASELINE");
        assert!(text.contains("group heading  row label"), "{text}");
        let value: serde_json::Value =
            longhaul_core::json::from_str(&json(&run_info(), &rows)).unwrap();
        assert_eq!(value["rows"][0]["measurement"], "group key");
        assert_eq!(value["rows"][0]["what"], "row key");
    }

    #[test]
    fn json_report_has_all_values() {
        let text = json(&run_info(), &rows());
        let value: serde_json::Value = longhaul_core::json::from_str(&text).unwrap();
        assert_eq!(
            value["rows"][0],
            serde_json::json!({
                "measurement": "accuracy",
                "what": "|error| p50",
                "unit": "us",
                "longhaul": { "median": 41.0, "min": 38.0, "max": 44.0, "values": [41.0, 38.0, 44.0] },
                "plain": { "median": 12.0, "min": 10.0, "max": 14.0, "values": [12.0, 10.0, 14.0] },
                "relation": "difference",
                "compared": 29.0,
                "interval": null,
                "target": { "bound": "at_most", "value": 100.0, "of": "value" },
                "verdict": "met",
                "problem": null,
            })
        );
        assert_eq!(value["rows"][4]["problem"], "iperf3 is not installed");
        assert_eq!(value["run"]["host_noise"]["steal"], 0.012);
    }
}
