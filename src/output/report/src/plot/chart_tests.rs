//! Checks rendered charts: text stays on the page and does not overlap, and all values are drawn.
#![allow(clippy::unwrap_used)]

use roxmltree::Document;

use super::tests::{assert_text_fits, keep};
use super::*;

fn words(parts: &[&str]) -> Vec<String> {
    parts.iter().map(|&part| part.to_owned()).collect()
}

const STRATEGIES: [&str; 6] = [
    "qedge",
    "proximity-0.9",
    "dec-sarsa",
    "least-outstanding",
    "p2c-ewma",
    "round-robin",
];

fn wave(index: usize, category: usize) -> f64 {
    0.7 + 0.25 * ((index * (category + 2)) as f64 / 19.0).sin()
}

fn some_line((category, name): (usize, &&str)) -> Line {
    let points = (0..300).map(|index| wave_point(category, index));
    Line::new(*name, category, points.collect())
}

fn draw(chart: impl Into<Picture>) -> String {
    chart.into().svg(PageFormat::default())
}

fn wave_point(category: usize, index: usize) -> LinePoint {
    let y = if (40..50).contains(&index) {
        f64::NAN
    } else {
        wave(index, category)
    };
    LinePoint::upright(index as f64, y, (y - 0.05, y + 0.05))
}

fn some_lines() -> LineChart {
    LineChart {
        title: "Requests answered in time".to_owned(),
        panel: None,
        subtitle: words(&["mean over 5 repetitions", "band: 95 % interval of the mean"]),
        x: Axis::over("time since the start of the run (s)", [0.0, 300.0]),
        y: Axis::percent("answered in time, rolling 10 s"),
        lines: STRATEGIES.iter().enumerate().map(some_line).collect(),
        events: [
            (150.0, "2 clients on each of 15 random nodes join"),
            (152.0, "instance i10 is removed"),
            (299.0, "other delays"),
            (1.0, "first"),
        ]
        .map(|(at, name)| (at, name.to_owned()))
        .to_vec(),
        bounds: vec![ThresholdLine::Level(0.9, "to be kept: 90 %".to_owned())],
        signs: false,
    }
}

fn bar(index: usize, category: usize) -> Bar {
    let value = wave(index, category);
    Bar {
        category,
        value: (index != 3).then_some(value),
        is_valid: true,
        interval: Some((value - 0.04, value + 0.04)),
        dots: (0..5)
            .map(|dot| value + f64::from(dot) / 50.0 - 0.04)
            .collect(),
        text: "93.2 %".to_owned(),
    }
}

fn some_bars(groups: usize, categories: usize) -> BarChart {
    let is_single = categories == 1;
    let group = |index: usize| {
        let (name, first) = if is_single {
            (STRATEGIES[index % 6].to_owned(), index)
        } else {
            (format!("i{}", index + 1), 0)
        };
        let bars = (first..first + categories).map(|category| bar(index, category));
        BarGroup {
            name,
            bars: bars.collect(),
        }
    };
    BarChart {
        title: "Clients that keep their share".to_owned(),
        subtitle: words(&[
            "mean over 25 trials",
            "bars: 95 % interval",
            "dots: single trials",
        ]),
        y: Axis::from_zero("clients", [1.0], true),
        x: if is_single { "" } else { "instance" }.to_owned(),
        groups: (0..groups).map(group).collect(),
        categories: words(if is_single {
            &[]
        } else {
            &STRATEGIES[..categories]
        }),
        bounds: vec![ThresholdLine::Level(0.9, "target".to_owned())],
    }
}

fn spread(category: usize) -> BoxSeries {
    BoxSeries {
        name: STRATEGIES[category % 6].to_owned(),
        note: "12 of 120 below 90 %".to_owned(),
        category,
        values: (0..120)
            .map(|index| wave(index, category).min(1.0))
            .collect(),
    }
}

fn some_boxes(count: usize) -> BoxPlot {
    BoxPlot {
        title: "What each client got".to_owned(),
        subtitle: words(&["one dot per client"]),
        y: Axis::percent("answered in time"),
        boxes: (0..count).map(spread).collect(),
        bounds: vec![ThresholdLine::Level(0.9, "to be kept: 90 %".to_owned())],
    }
}

fn some_stacks() -> StackedBarChart {
    let shares = [0.4, 0.2, 0.15, 0.1, 0.08, 0.04, 0.02, 0.005, 0.005, 0.0];
    let parts = |category: usize| {
        (0..10)
            .map(|index| StackSegment {
                name: format!("i{}", index + 1),
                share: shares[(index + category) % 10],
                shade: index as f64 * 6.5,
            })
            .collect()
    };
    let panel = |title: &str| {
        let bars = STRATEGIES.iter().enumerate();
        StackPanel {
            title: title.to_owned(),
            bars: bars
                .map(|(index, name)| ((*name).to_owned(), parts(index)))
                .collect(),
        }
    };
    StackedBarChart {
        title: "Where two nodes send their requests".to_owned(),
        subtitle: words(&["scenario-1"]),
        panels: ["Athens, with instance i3", "Berlin, without an instance"]
            .map(panel)
            .to_vec(),
        shade: "round trip to the instance (ms)".to_owned(),
    }
}

fn cells(panel: usize) -> Vec<GridCell> {
    (0..30)
        .map(|index| GridCell::Number((index != 7).then(|| wave(index, panel))))
        .collect()
}

fn some_grid(panels: usize) -> GridChart {
    let best = (0..30)
        .map(|index| GridCell::Best {
            category: index % 3,
            sure: index % 4 > 0,
        })
        .collect();
    let mut all: Vec<(String, Vec<GridCell>)> = (0..panels)
        .map(|panel| (STRATEGIES[panel % 6].to_owned(), cells(panel)))
        .collect();
    all.push(("which is best".to_owned(), best));
    GridChart {
        title: "Clients that keep their share, over two parameters".to_owned(),
        subtitle: words(&["mean of 5 topologies"]),
        x: (
            "service time".to_owned(),
            words(&["4ms", "4.5ms", "5ms", "5.5ms", "6ms", "6.5ms"]),
        ),
        y: (
            "scale of the round trips".to_owned(),
            words(&["0.5", "1", "1.5", "2", "a long one"]),
        ),
        scale: Axis::percent("clients (%)"),
        panels: all,
        categories: words(&STRATEGIES[..3]),
    }
}

fn with_x(x: Axis, signs: bool) -> LineChart {
    LineChart {
        x,
        signs,
        events: vec![],
        ..some_lines()
    }
}

fn scaled(ends: [f64; 2], panels: usize) -> GridChart {
    GridChart {
        scale: Axis::log("time (ms)", ends),
        ..some_grid(panels)
    }
}

fn pictures() -> Vec<(&'static str, String)> {
    let log = Axis::log("latency (ms)", [0.5, 1_000.0]);
    let steps = Axis::steps("policy", words(&["one", "two", "three"]));
    let plain = GridChart {
        categories: vec![],
        ..some_grid(0)
    };
    vec![
        ("chart-lines", lines(&some_lines())),
        ("chart-lines-log", lines(&with_x(log, true))),
        ("chart-lines-steps", lines(&with_x(steps, false))),
        ("chart-bars", draw(some_bars(6, 1))),
        ("chart-bars-grouped", draw(some_bars(10, 6))),
        ("chart-bars-one", draw(some_bars(1, 1))),
        ("chart-boxes", draw(some_boxes(4))),
        ("chart-boxes-many", draw(some_boxes(12))),
        ("chart-stacks", draw(some_stacks())),
        ("chart-grid", draw(some_grid(4))),
        ("chart-grid-log", draw(scaled([0.02, 40_000.0], 2))),
        ("chart-grid-log-short", draw(scaled([0.9, 2_000.0], 1))),
        ("chart-grid-one", draw(plain)),
    ]
}

#[test]
fn chart_text_fits_without_overlap() {
    for (name, svg) in pictures() {
        keep(name, &svg);
        assert!(!svg.contains("NaN") && !svg.contains("inf\""), "{name}");
        assert_text_fits(name, &svg);
    }
}

fn count(svg: &str, class: &str) -> usize {
    svg.matches(&format!("class=\"{class}\"")).count()
}

#[test]
fn axis_does_not_magnify_rounding_errors() {
    let (low, high) = Axis::over("", [587.142_47, 587.142_47 + 1e-10]).ends;
    assert!(high - low >= 1.0);
    assert_eq!(Axis::over("", [1e-12, 2e-12]).ends, (1e-12, 2e-12));
}

#[test]
fn missing_value_splits_line_and_confidence_band() {
    let svg = lines(&LineChart {
        lines: some_lines().lines[..1].to_vec(),
        ..some_lines()
    });
    assert_eq!((count(&svg, "line"), count(&svg, "band")), (2, 2));
}

#[test]
fn every_value_is_drawn() {
    let svg = draw(some_bars(6, 1));
    // The fourth bar has no value.
    assert_eq!((count(&svg, "bar"), count(&svg, "dot")), (5, 25));
    let svg = draw(some_boxes(3));
    assert_eq!((count(&svg, "box"), svg.matches("h0").count()), (3, 360));
    // One of each bar's ten segments is empty.
    assert_eq!(count(&draw(some_stacks()), "part"), 2 * 6 * 9);
    assert_eq!(count(&draw(some_grid(2)), "cell"), 3 * 30);
}

#[test]
fn hundreds_of_category_names_are_thinned_out() {
    let names = draw(some_bars(340, 2)).matches("rotate(-90").count();
    assert!((30..80).contains(&names), "{names}");
}

#[test]
fn crowded_bars_keep_their_labels() {
    let svg = draw(some_bars(3, 6));
    assert_eq!(svg.matches(">93.2 %<").count(), 18);
}

#[test]
fn labels_of_narrow_bars_hide_no_trial() {
    for (lowest, label) in [
        (0.9, Some(">95 % (90–100)<")),
        (0.3, Some(">95 %<")),
        (0.01, None),
    ] {
        let mut chart = some_bars(1, 6);
        for bar in &mut chart.groups[0].bars {
            bar.value = Some(0.95);
            bar.dots = vec![lowest, 1.0];
            bar.interval = None;
            "95 % (90–100)".clone_into(&mut bar.text);
        }

        let svg = chart.draw(PageFormat::column(85.0, false));
        assert!(label.map_or(!svg.contains(">95 %"), |label| svg.contains(label)));
    }
}

#[test]
fn long_axis_title_fits_a_column() {
    let x = Axis::log(
        "time from a call's arrival to its response (ms)",
        [1.0, 100.0],
    );
    let svg = with_x(x, false).draw(PageFormat::column(85.0, false));
    assert_text_fits("long title", &svg);
}

/// A bar whose value is half the axis range is half as high as the plot.
#[test]
fn bar_height_matches_value() {
    let mut picture = some_bars(1, 1);
    picture.groups[0].bars[0] = Bar {
        value: Some(0.5),
        interval: None,
        dots: vec![],
        ..picture.groups[0].bars[0].clone()
    };
    let svg = draw(picture);
    let bar = svg
        .lines()
        .find(|line| line.contains("class=\"bar\""))
        .unwrap();
    assert!(bar.contains("height=\"140\""), "{bar}");
}

#[test]
fn untrusted_text_is_escaped() {
    let strange = "<script>&\"'\u{1b}[31m]]>";
    let mut picture = some_bars(2, 1);
    picture.groups[0].name = strange.to_owned();
    picture.title = strange.to_owned();
    let svg = draw(picture);
    assert!(Document::parse(&svg).is_ok() && !svg.contains("<script") && !svg.contains('\u{1b}'));
}
