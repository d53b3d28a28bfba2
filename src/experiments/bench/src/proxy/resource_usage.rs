//! Measures each proxy's CPU and memory use at the request rate of the QEdgeProxy paper. Results
//! are table rows, and time series as CSV and plots.

use std::path::{Path, PathBuf};

use super::proxy_kind::ProxyKind;
use super::proxy_testbed::{ProxyMeasurement, ProxyMeasurements, UsageSample};
use crate::results::{BaselineComparison, ResultRow, ResultUnit, median, sorted};
use longhaul_core::storage;
use longhaul_core::storage::output_directory::{self, OutputCommand};
use longhaul_report::plot::{Axis, Line, LineChart, LinePoint, ThresholdLine, converted, lines};

/// Requests per second in the QEdgeProxy paper: four clients with ten each.
pub(super) const RATE: u32 = 40;

pub(super) const CLIENTS: u32 = 4;

/// Number of service instances in the QEdgeProxy paper's setup.
pub(super) const INSTANCES: usize = 10;

/// The CPU use (as a fraction of one core) and memory (in megabytes) that the QEdgeProxy paper
/// reports for its own proxy (section VII-E).
const PAPER: (f64, f64) = (0.13, 60.0);

const NAME: &str = "footprint";

/// Returns the result rows: memory and CPU use compared with nginx and HAProxy, and the request
/// count.
pub(super) fn rows(measurements: &ProxyMeasurements) -> Vec<ResultRow> {
    let longhaul = &measurements[&ProxyKind::Longhaul];
    let mut rows = Vec::new();
    for kind in [ProxyKind::Nginx, ProxyKind::Haproxy] {
        let theirs = measurements.get(&kind);
        if theirs.is_none() && kind == ProxyKind::Haproxy {
            continue;
        }
        let row = |what: &str, label: &str, unit, value: fn(&ProxyMeasurement) -> f64| {
            let what = format!("{what} at {RATE} requests/s, beside {}", kind.name());
            ResultRow::new(NAME, what, unit)
                .with_label(format!("{label} at {RATE} requests/s, vs. {}", kind.name()))
                .with_values(longhaul.iter().map(value))
                .beside(
                    BaselineComparison::Ratio,
                    theirs.into_iter().flatten().map(value),
                )
        };
        let memory = row("resident", "memory (RSS)", ResultUnit::Megabytes, |slice| {
            slice.resident_mb
        });
        let core = row("of a core", "CPU use", ResultUnit::CpuPercent, |slice| {
            slice.core_share * 100.0
        });
        rows.extend(match kind {
            ProxyKind::Nginx => [memory.at_most(15.0), core.at_most(2.0)],
            _ => [memory, core],
        });
    }
    let what = format!("sent, beside counted by services, at {RATE} requests/s");
    let requests = || longhaul.iter().map(|slice| slice.requests as f64);
    let sent = ResultRow::new(NAME, what, ResultUnit::Requests)
        .with_label("requests sent vs. requests that the services counted")
        .with_values(requests());
    // The two counts are equal here, because a mismatch would already have failed the measurement.
    rows.push(sent.beside(BaselineComparison::Ratio, requests()));
    rows
}

/// Returns the measured proxies, each with its plot colour index and its results.
fn proxies(
    measurements: &ProxyMeasurements,
) -> impl Iterator<Item = (usize, ProxyKind, &Vec<ProxyMeasurement>)> {
    [ProxyKind::Longhaul, ProxyKind::Nginx, ProxyKind::Haproxy]
        .into_iter()
        .enumerate()
        .filter_map(|(category, peer)| Some((category, peer, measurements.get(&peer)?)))
}

/// Writes `footprint.csv` and plots of CPU and memory over time (SVG, PNG and PDF) into `folder`.
///
/// Returns where an earlier measurement was moved to, if there was one.
pub(super) fn write(
    folder: &Path,
    measurements: &ProxyMeasurements,
    policy: &str,
) -> anyhow::Result<Option<PathBuf>> {
    let moved = output_directory::begin(folder, OutputCommand::Bench)?;
    storage::write(&folder.join("footprint.csv"), csv(measurements))?;
    for (name, picture) in [
        ("footprint-core", cpu_picture(measurements, policy)),
        ("footprint-memory", memory_picture(measurements, policy)),
    ] {
        let svg = lines(&picture);
        for ending in output_directory::picture_extensions() {
            let file = folder.join(format!("{name}.{ending}"));
            storage::write(&file, converted(&svg, ending, 2.0)?)?;
        }
    }
    Ok(moved)
}

fn csv(measurements: &ProxyMeasurements) -> String {
    let mut text = format!("{}\n", output_directory::FOOTPRINT);
    for (_, kind, slices) in proxies(measurements) {
        for (repetition, slice) in (1..).zip(slices) {
            text.extend(slice.samples.iter().map(|observation| {
                let name = kind.name();
                let at_s = observation.at_s;
                let core = observation.core;
                let mb = observation.resident_mb;
                format!("{name},{repetition},{at_s:.3},{core:.6},{mb:.3}\n")
            }));
        }
    }
    text
}

fn cpu_picture(measurements: &ProxyMeasurements, policy: &str) -> LineChart {
    let lines = median_lines(measurements, |observation| observation.core);
    let title = "Proxy CPU use";
    let unit = "CPU (cores, log scale)";
    picture(measurements, policy, title, unit, PAPER.0, lines)
}

fn memory_picture(measurements: &ProxyMeasurements, policy: &str) -> LineChart {
    let lines = median_lines(measurements, |observation| observation.resident_mb);
    let title = "Proxy memory use";
    let unit = "resident memory (MB, log scale)";
    picture(measurements, policy, title, unit, PAPER.1, lines)
}

/// Returns one plot line per proxy: the median over all repetitions, with the minimum and maximum.
fn median_lines(
    measurements: &ProxyMeasurements,
    value: impl Fn(&UsageSample) -> f64,
) -> Vec<Line> {
    let mut lines = Vec::new();
    for (category, kind, runs) in proxies(measurements) {
        let count = runs.iter().map(|run| run.samples.len()).min();
        let points = (0..count.unwrap_or(0)).map(|at| {
            let values = runs.iter().map(|run| value(&run.samples[at]));
            let ascending = sorted(&values.collect::<Vec<f64>>());
            LinePoint::upright(
                runs[0].samples[at].at_s,
                median(&ascending),
                (ascending[0], ascending[ascending.len() - 1]),
            )
        });
        lines.push(Line::new(kind.name(), category, points.collect()));
    }
    lines
}

fn picture(
    measurements: &ProxyMeasurements,
    policy: &str,
    title: &str,
    unit: &str,
    paper: f64,
    lines: Vec<Line>,
) -> LineChart {
    let points = || lines.iter().flat_map(|line| &line.points);
    let times = points().map(|point| point.at.0).chain([0.0]);
    let values = points().flat_map(|point| [point.edges.0.1, point.edges.1.1]);
    let spread = match measurements[&ProxyKind::Longhaul].len() {
        1 => "one run".to_owned(),
        runs => format!("line: median of {runs} runs, band: min to max"),
    };
    let load = format!("{CLIENTS} clients, Poisson arrivals, {INSTANCES} instances");
    LineChart {
        title: format!("{title} at {RATE} requests/s"),
        panel: None,
        subtitle: vec![format!("{load}; longhaul with {policy}"), spread],
        x: Axis::over("time since the first request (s)", times),
        y: Axis::log(unit, values.chain([paper])),
        bounds: vec![ThresholdLine::Level(
            paper,
            format!("reported in the QEdgeProxy paper: {paper}"),
        )],
        lines,
        events: Vec::new(),
        signs: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slices() -> ProxyMeasurements {
        ProxyMeasurements::from([
            (ProxyKind::Longhaul, vec![slice(0.005), slice(0.007)]),
            (ProxyKind::Nginx, vec![slice(0.004)]),
        ])
    }

    fn slice(core: f64) -> ProxyMeasurement {
        let observation = |at_s: f64| UsageSample {
            at_s,
            core: at_s * core,
            resident_mb: 6.0,
        };
        ProxyMeasurement {
            core_share: core,
            samples: vec![observation(1.0), observation(2.0)],
            ..ProxyMeasurement::default()
        }
    }

    #[test]
    fn csv_has_every_observation() {
        let expected = "program,repetition,at_s,core,resident_mb\n\
            longhaul,1,1.000,0.005000,6.000\nlonghaul,1,2.000,0.010000,6.000\n\
            longhaul,2,1.000,0.007000,6.000\nlonghaul,2,2.000,0.014000,6.000\n\
            nginx,1,1.000,0.004000,6.000\nnginx,1,2.000,0.008000,6.000\n";
        assert_eq!(csv(&slices()), expected);
    }

    fn is_near(a: f64, b: f64) -> bool {
        (a - b).abs() < 1e-12
    }

    #[test]
    fn plot_lines_show_median_and_range() {
        let picture = cpu_picture(&slices(), "qedgeproxy");
        let names: Vec<&str> = picture
            .lines
            .iter()
            .map(|line| line.name.as_str())
            .collect();
        assert_eq!(names, ["longhaul", "nginx"]);
        let point = picture.lines[0].points[1];
        assert!(
            is_near(point.at.1, 0.012)
                && is_near(point.edges.0.1, 0.010)
                && is_near(point.edges.1.1, 0.014),
            "{point:?}"
        );
        assert!(
            picture.y.ends.1 > 0.13,
            "the paper's number is within the picture"
        );
    }

    #[test]
    fn rows_compare_only_measured_proxies() {
        let rows = rows(&slices());
        let whats: Vec<&str> = rows.iter().map(|row| row.what.as_str()).collect();
        let expected = [
            "resident at 40 requests/s, beside nginx",
            "of a core at 40 requests/s, beside nginx",
            "sent, beside counted by services, at 40 requests/s",
        ];
        assert_eq!(whats, expected);
    }
}
