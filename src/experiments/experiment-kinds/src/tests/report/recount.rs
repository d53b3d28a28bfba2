//! Compares each kind's figures with a recount from the trials' files. Every repetition of these
//! plans draws its own nodes, instances or application.

use longhaul_report::plot::{BarChart, LineChart, Picture};

use super::*;

type Row = BTreeMap<String, String>;

/// The number of repetitions of each plan.
const REPETITIONS: usize = 3;

struct Run {
    folder: tempfile::TempDir,
    figures: BTreeMap<String, Picture>,
}

impl Run {
    fn new(policies: [&str; 2], body: &str) -> Self {
        let [first, second] = policies;
        let text = format!(
            "apiVersion: longhaul/v1\nname: it\ntestbed: simulation\nrepetitions: {REPETITIONS}\n\
             strategies: [{{policy: {first}}}, {{policy: {second}}}]\n{body}"
        );
        let folder = tempfile::tempdir().expect("a folder");
        run_plan(&text, usize::MAX, folder.path());

        let (directory, description) = RunDirectory::existing(folder.path()).expect("a run");
        let page = make(&directory, &description).expect("a report").page;
        let figures = page.figures().into_iter();
        let figures = figures.map(|figure| (figure.name.clone(), figure.picture.clone()));
        Self {
            figures: figures.collect(),
            folder,
        }
    }

    /// Reads a table of a trial from its CSV file.
    fn rows(&self, repetition: usize, strategy: usize, table: &str) -> Vec<Row> {
        let file = format!("trials/p0-t0-r{repetition}-s{strategy}/{table}.csv");
        let text = fs::read_to_string(self.folder.path().join(file)).expect("a table");
        let mut lines = text.lines().map(|line| line.split(',').map(str::to_owned));
        let head: Vec<String> = lines.next().expect("a header").collect();
        lines
            .map(|cells| head.iter().cloned().zip(cells).collect())
            .collect()
    }

    /// Asserts that the repetitions differ in a column, so that mixing them would show.
    fn assert_draws(&self, table: &str, column: &str) {
        let values = |repetition| -> Vec<String> {
            let rows = self.rows(repetition, 0, table);
            rows.iter().map(|row| row[column].clone()).collect()
        };
        assert!((1..REPETITIONS).any(|other| values(other) != values(0)));
    }

    /// Returns the mean of `value` over the repetitions of a strategy.
    fn mean(&self, strategy: usize, table: &str, value: impl Fn(&[Row]) -> f64) -> f64 {
        let values = (0..REPETITIONS).map(|number| value(&self.rows(number, strategy, table)));
        values.sum::<f64>() / REPETITIONS as f64
    }

    fn bars(&self, name: &str) -> &BarChart {
        match &self.figures[name] {
            Picture::Bars(chart) => chart,
            other => panic!("{other:?}"),
        }
    }

    fn lines(&self, name: &str) -> &LineChart {
        match &self.figures[name] {
            Picture::Lines(chart) => chart,
            other => panic!("{other:?}"),
        }
    }
}

const DRAWN: &str = "topologies: [{random: {nodes: 8, base: 5ms, addition: 20ms}, seed: 1}]\n";

fn number(row: &Row, column: &str) -> f64 {
    row[column].parse().expect("a number")
}

#[track_caller]
fn assert_close(drawn: f64, counted: f64, tolerance: f64) {
    assert!(
        (drawn - counted).abs() <= tolerance,
        "drawn {drawn}, counted {counted}"
    );
}

#[track_caller]
fn assert_names_its_trial(subtitle: &[String]) {
    assert!(subtitle.concat().contains("p0-t0-r0"), "{subtitle:?}");
}

/// Returns the largest share in a table of percentiles whose latency is at most `ms`.
fn share_within<'a>(rows: impl IntoIterator<Item = &'a Row>, ms: f64) -> f64 {
    let within = rows
        .into_iter()
        .filter(|row| number(row, "latency_ms") <= ms);
    within.map(|row| number(row, "share")).fold(0.0, f64::max)
}

#[test]
fn balancing_figures_match_the_files() {
    let run = Run::new(
        ["proximity", "round-robin"],
        &format!(
            "{DRAWN}balancing:
  duration: 5s
  service: {{time: {{logNormal: {{mean: 5ms, cv: 0.5}}}}}}
  instances: {{kCenter: {{count: 4, first: random}}}}
  clients: {{each: 1, rate: 10/s}}
  qos: {{within: 80ms, atLeast: 90%, window: 2s}}
"
        ),
    );
    run.assert_draws("instances", "node");

    let Picture::Stacks(routing) = &run.figures["routing"] else {
        panic!("no routing figure");
    };
    assert_names_its_trial(&routing.subtitle);
    assert_eq!(routing.panels.len(), 2);
    for strategy in 0..2 {
        for panel in &routing.panels {
            let mut routes = run.rows(0, strategy, "routing");
            routes.retain(|row| panel.title.starts_with(&format!("{} (", row["node"])));
            let all: f64 = routes.iter().map(|row| number(row, "requests")).sum();
            let (_, segments) = &panel.bars[strategy];
            assert_eq!(segments.len(), routes.len());
            for segment in segments {
                let row = routes.iter().find(|row| row["instance"] == segment.name);
                assert_close(
                    segment.share,
                    number(row.expect("a route"), "requests") / all,
                    1e-9,
                );
            }
        }

        for (figure, column, seconds) in [
            ("instance-rates", "requests", 5.0),
            ("instance-processing", "processing_p90_ms", 1.0),
        ] {
            let chart = run.bars(figure);
            assert_names_its_trial(&chart.subtitle);
            assert_eq!(chart.groups.len(), 4);
            for (group, row) in chart.groups.iter().zip(run.rows(0, strategy, "instances")) {
                assert_eq!(
                    group.name,
                    format!("{} on {}", row["instance"], row["node"])
                );
                let drawn = group.bars[strategy].value.expect("a value");
                assert_close(drawn, number(&row, column) / seconds, 1e-9);
            }
        }

        for point in &run.lines("latency").lines[strategy].points {
            let counted = run.mean(strategy, "latency", |rows| share_within(rows, point.at.0));
            assert_close(point.at.1, counted, 0.011);
        }
    }
}

#[test]
fn placement_figures_match_the_files() {
    let run = Run::new(
        ["random", "argmax"],
        "topologies: [{regions: {regions: 3, nodes: 3}}]
placement:
  services: {alike: {count: 8, cpu: 1000, memory: 1024}}
  nodes: {cpu: 4000, memory: 8192}
  start: nowhere
",
    );
    run.assert_draws("regions", "services");

    let chart = run.bars("pods-by-region-1");
    assert_names_its_trial(&chart.subtitle);
    let Picture::Boxes(load) = &run.figures["cpu-allocation-1"] else {
        panic!("no figure of the load");
    };
    for strategy in 0..2 {
        let services = run.rows(0, strategy, "services");
        let mut total = 0.0;
        for group in &chart.groups {
            let inside = services
                .iter()
                .filter(|row| row["node"].starts_with(&group.name));
            let drawn = group.bars[strategy].value.expect("a value");
            assert_close(drawn, inside.count() as f64, 0.0);
            total += drawn;
        }
        assert_close(total, 8.0, 0.0);

        // Eight services of one core are spread over nodes with four.
        let shares: f64 = load.boxes[strategy].values.iter().sum();
        assert_close(shares, 2.0 * REPETITIONS as f64, 1e-9);
    }
}

#[test]
fn rescheduling_figures_match_the_files() {
    let run = Run::new(
        ["pga", "stay"],
        &format!(
            "{DRAWN}rescheduling:
  application:
    services: [{{name: a, cpu: 1, memory: 1}}, {{name: b, cpu: 1, memory: 1}}]
    requests: {{short: {{to: a}}, long: {{to: a, then: [{{to: b, times: 3}}]}}}}
  nodes: {{cpu: 1000, memory: 10}}
  start: spread
  service: {{time: {{logNormal: {{mean: 2ms, cv: 0.5}}}}}}
  duration: 12s
  load: {{rate: 40/s, mix: {{short: 3, long: 1}}}}
  trigger: {{every: 2s, window: 4s, target: 10ms, coolDown: 4s}}
"
        ),
    );
    run.assert_draws("requests", "mean_ms");

    for strategy in 0..2 {
        for (kind, group) in run.bars("kinds").groups.iter().enumerate() {
            let counted = run.mean(strategy, "requests", |rows| number(&rows[kind], "mean_ms"));
            assert_close(group.bars[strategy].value.expect("a value"), counted, 1e-9);
        }

        let points = &run.lines("latency").lines[strategy].points;
        assert_close(points.last().expect("a point").at.1, 1.0, 1e-9);
        for point in points.iter().step_by(10) {
            let mut counted = 0.0;
            for repetition in 0..REPETITIONS {
                let kinds = run.rows(repetition, strategy, "requests");
                let percentiles = run.rows(repetition, strategy, "latency");
                let all: f64 = kinds.iter().map(|kind| number(kind, "good")).sum();
                for kind in &kinds {
                    let own = percentiles
                        .iter()
                        .filter(|row| row["request"] == kind["request"]);
                    counted += share_within(own, point.at.0) * number(kind, "good") / all;
                }
            }
            assert_close(point.at.1, counted / REPETITIONS as f64, 0.011);
        }

        let last = run.lines("response-times").lines[strategy].points.last();
        let counted = run.mean(strategy, "seconds", |rows| {
            let window = rows.iter().filter(|row| number(row, "second") >= 8.0);
            let good: f64 = window.clone().map(|row| number(row, "good")).sum();
            window.map(|row| number(row, "sum_ms")).sum::<f64>() / good
        });
        assert_close(last.expect("a point").at.1, counted, 1e-6);
    }
}

#[test]
fn domain_figures_match_the_files() {
    let run = Run::new(
        ["dreams", "saga"],
        &format!(
            "{DRAWN}domains:
  application: {{generated: {{each: 3, links: 2}}}}
  duration: 15s
  propose: {{every: 1s, timeout: 1s}}
"
        ),
    );
    run.assert_draws("cut", "cut");

    for strategy in 0..2 {
        let last = run.lines("cut").lines[strategy].points.last();
        let counted = run.mean(strategy, "cut", |rows| number(&rows[rows.len() - 1], "cut"));
        assert_close(last.expect("a point").at.1, counted, 1e-9);
    }
}

#[test]
fn chain_figures_match_the_files() {
    let run = Run::new(
        ["central", "sidecars"],
        &format!(
            "{DRAWN}chains:
  services: 3
  replicas: 4
  cores: 2
  work: 10ms
  messageBytes: 100
  load: {{rate: 50/s, arrivals: poisson}}
  duration: 4s
"
        ),
    );
    run.assert_draws("latency", "latency_ms");

    let chart = run.lines("times");
    assert_names_its_trial(&chart.subtitle);
    for (strategy, line) in chart.lines.iter().enumerate() {
        let rows = run.rows(0, strategy, "latency");
        let counted = rows
            .iter()
            .map(|row| (number(row, "latency_ms"), number(row, "share")));
        assert!(line.points.iter().map(|point| point.at).eq(counted));
    }
}

#[test]
fn every_strategy_keeps_its_whole_name_in_a_narrow_column() {
    let names = [
        "a-policy-with-a-long-name-that-ends-in-ONE",
        "a-policy-with-a-long-name-that-ends-in-TWO",
    ];
    let [first, second] = names.map(|name| format!("round-robin, name: {name}"));
    let run = Run::new(
        [&first, &second],
        &format!(
            "{DRAWN}figures: [{{name: mine, x: strategy, y: p50}}]
balancing:
  duration: 3s
  service: {{time: {{fixed: 2ms}}}}
  instances: {{on: [n1, n2]}}
  clients: {{each: 1, rate: 10/s}}
  qos: {{within: 80ms, atLeast: 90%, window: 1s}}
"
        ),
    );

    for figure in ["mine", "latency", "clients", "instance-rates", "routing"] {
        for millimetres in [60.0, 85.0, 180.0] {
            let svg = run.figures[figure].svg(PageFormat::column(millimetres, false));
            let document = Document::parse(&svg).expect("XML");
            let texts = document
                .descendants()
                .filter(|node| node.has_tag_name("text"));
            let shown: String = texts.filter_map(|node| node.text()).collect();
            for name in names {
                assert!(
                    shown.contains(name),
                    "{figure} at {millimetres} mm: {shown}"
                );
            }
        }
    }
}
