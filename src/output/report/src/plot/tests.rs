//! Tests that inspect rendered pictures as XML and as pixels.
#![allow(clippy::unwrap_used)]

use resvg::usvg::{Group, Node, Rect, TextChunk};
use roxmltree::Document;

use super::*;
use crate::test_fixtures::{comparison, matrix, numbered, sample, three_nodes};
use crate::{HeatMap, HeatMapKind};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;
use longhaul_measure::ProbeSample;

/// One-way delays between nine nodes in milliseconds, from Table I of the `TraDE` paper.
const TABLE_1: [[u32; 9]; 9] = [
    [0, 3, 8, 10, 14, 6, 27, 13, 21],
    [8, 0, 4, 13, 14, 18, 38, 31, 29],
    [4, 12, 0, 8, 18, 11, 4, 12, 15],
    [17, 15, 7, 0, 5, 6, 22, 13, 25],
    [20, 12, 11, 10, 0, 9, 7, 4, 9],
    [17, 26, 18, 16, 6, 0, 5, 10, 5],
    [20, 10, 10, 9, 11, 5, 0, 5, 9],
    [21, 25, 4, 10, 12, 15, 10, 0, 6],
    [36, 22, 40, 9, 25, 8, 7, 6, 0],
];

const CITIES: &str = "Amsterdam,Athens,Barcelona,Belgrade,Berlin,Brussels,Bucharest,Budapest,Copenhagen,Dublin,\
    Frankfurt am Main,Hamburg,Helsinki,Kyiv,Lisbon,London,Luxembourg,Madrid,Milan,Munich,Oslo,Paris,Prague,Rome,Sofia,\
    Stockholm,Vienna,Vilnius,Warsaw,Zürich";

fn table_1() -> HeatMap {
    let values = TABLE_1
        .iter()
        .flatten()
        .map(|delay| Some(f64::from(*delay)))
        .collect();
    let heading = ("Intended one-way delay", "TraDE, Table I (injected delays)");
    HeatMap::new(heading, &numbered(9), values, "ms", HeatMapKind::Sequential).unwrap()
}

/// Returns a deterministic pseudo-random number in [0, 1) for `index`.
fn noise(index: usize) -> f64 {
    let mixed = (index as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mixed ^ (mixed >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 11) as f64 / (1u64 << 53) as f64
}

fn line_of_regions(n: usize, regions: usize) -> Vec<Option<f64>> {
    (0..n * n)
        .map(|index| Some(region_delay(n, regions, index / n, index % n)))
        .collect()
}

fn region_delay(n: usize, regions: usize, from: usize, to: usize) -> f64 {
    let hops = (from * regions / n).abs_diff(to * regions / n) as f64;
    1.0 + 12.0 * hops + 4.0 * noise(from * n + to)
}

/// Plots the delay errors of `probes` probes on each path of [`TABLE_1`]. Most are about 40 µs
/// late, some much later, and a few are lost.
fn errors_of(probes: u32) -> String {
    let delays = TABLE_1.iter().flatten().map(|delay| u64::from(*delay));
    let matrix = matrix(&numbered(9), &delays.collect::<Vec<_>>());
    let mut samples = Vec::new();
    for (from, to) in matrix.paths() {
        for seq in 0..probes {
            let index = (from * 9 + to) * 1_000 + seq as usize;
            let late = 25.0 + 20.0 * noise(from * 9 + to) + 18.0 * -(1.0 - noise(index)).ln();
            let is_late = noise(index + 7_000_000) > 0.995;
            let late = if is_late { late * 40.0 } else { late } - 20.0;
            let one_way = matrix.delay(from, to).as_millis_f64() + late / 1_000.0;
            let arrived = noise(index + 9_000_000) > 0.004;
            samples.push(ProbeSample {
                one_way: Delay::from_millis_f64(one_way).filter(|_| arrived),
                ..sample((from, to), seq, None, None)
            });
        }
    }
    let comparison = comparison(&matrix, &samples);
    let source = "TraDE, Table I; user-space line";
    let title = "Error of the one-way delay";
    error_cdf(&ErrorCdf::new(title, source, &samples, &comparison))
}

/// Plots the delay errors of five probes that arrived early, with a left-skewed distribution.
fn early() -> String {
    let matrix = matrix(&numbered(2), &[0, 10, 10, 0]);
    let delays = (0..).zip([9_000, 9_900, 9_960, 9_980, 9_990]);
    let samples: Vec<_> = delays
        .map(|(seq, us)| sample((0, 1), seq, Some(us), None))
        .collect();
    let comparison = comparison(&matrix, &samples);
    let title = "Error of the one-way delay";
    error_cdf(&ErrorCdf::new(
        title,
        "five probes, all early",
        &samples,
        &comparison,
    ))
}

fn names(names: &[&str]) -> Vec<NodeName> {
    names.iter().map(|name| name.parse().unwrap()).collect()
}

fn errors(n: usize, reach: f64) -> Vec<Option<f64>> {
    (0..n * n)
        .map(|index| Some(reach * (noise(index) - 0.35)))
        .collect()
}

fn gallery_pictures() -> Vec<(&'static str, String)> {
    let up = ("ms", HeatMapKind::Sequential);
    let lines = ("Intended one-way delay", "regions on a line");
    let measured = ("Measured one-way delay", "median of 10 probes per path");
    let error = ("Error of the median one-way delay", "measured − intended");
    let long = "Measured one-way delay between three hosts whose names and whose title are longer than any page is wide";
    let hosts = [
        "ec2-203-0-113-25.compute-1.example.amazonaws.com",
        "b",
        "worker-node-17.rack-4.dc-2",
    ];
    let figures = [0.0, 0.04, 130.25, 0.052, 0.0, 131.5, 129.0, 130.125, 0.0];
    let cities = names(&CITIES.split(',').collect::<Vec<_>>());
    let mut european = line_of_regions(30, 6);
    for lost in [40, 41, 42, 333, 700] {
        european[lost] = None;
    }
    let mut lossy = errors(9, 120.0);
    lossy[12] = None;
    let micros = ("µs", HeatMapKind::Diverging);
    let millis = ("ms", HeatMapKind::Diverging);
    let two = vec![None, Some(20.17), Some(5.04), None];
    let maps = [
        (
            "heat-long-names",
            (long, ""),
            names(&hosts),
            figures.map(Some).to_vec(),
            up,
        ),
        ("heat-9-error", error, numbered(9), lossy, micros),
        ("heat-2", measured, numbered(2), two, up),
        (
            "heat-16",
            measured,
            cities[..16].to_vec(),
            line_of_regions(16, 4),
            up,
        ),
        ("heat-30", measured, cities.clone(), european, up),
        ("heat-30-error", error, cities, errors(30, 0.9), millis),
        ("heat-60", lines, numbered(60), line_of_regions(60, 4), up),
        (
            "heat-200",
            lines,
            numbered(200),
            line_of_regions(200, 5),
            up,
        ),
        (
            "heat-1000",
            lines,
            numbered(1000),
            line_of_regions(1000, 8),
            up,
        ),
    ];
    let maps = maps.map(|(name, heading, names, values, (unit, kind))| {
        let map = HeatMap::new(heading, &names, values, unit, kind).unwrap();
        (name, heat_map(&map))
    });
    let others = [
        ("cdf-720", errors_of(10)),
        ("cdf-14400", errors_of(200)),
        ("cdf-early", early()),
        ("heat-9", heat_map(&table_1())),
    ];
    others.into_iter().chain(maps).collect()
}

/// Saves a picture for manual inspection if `LONGHAUL_GALLERY=DIR` is set.
pub(super) fn keep(name: &str, svg: &str) {
    if let Some(folder) = std::env::var_os("LONGHAUL_GALLERY") {
        for ending in ENDINGS {
            let file = std::path::Path::new(&folder).join(format!("{name}.{ending}"));
            std::fs::write(file, converted(svg, ending, 1.5).unwrap()).unwrap();
        }
    }
}

/// Renders the sample pictures to pixels and checks that they are not blank. Large pictures are
/// skipped; other tests check their SVG structure.
#[test]
fn pictures_render_and_are_not_blank() {
    for (name, svg) in gallery_pictures() {
        keep(name, &svg);
        if svg.len() > 50_000 {
            continue;
        }
        let document = Document::parse(&svg).unwrap();
        let page = document.root_element();
        let side = |name: &str| page.attribute(name).unwrap().parse().unwrap();
        let (found, pixels) = decode(&png(&svg, 1.0).unwrap());
        assert_eq!(found, (side("width"), side("height")), "{name}");
        let colours: std::collections::BTreeSet<&[u8]> = pixels.chunks(4).step_by(7).collect();
        assert!(colours.len() > 20, "{name} has {} colours", colours.len());
    }
}

/// Collects each laid-out text with its bounding box and whether it is rotated.
fn text_boxes(group: &Group, boxes: &mut Vec<(String, Rect, bool)>) {
    for node in group.children() {
        match node {
            Node::Group(inner) => text_boxes(inner, boxes),
            Node::Text(text) => {
                let content: String = text.chunks().iter().map(TextChunk::text).collect();
                let is_turned = text.abs_transform().has_skew();
                boxes.push((content, node.abs_bounding_box().unwrap(), is_turned));
            }
            _ => {}
        }
    }
}

/// Asserts that all text is on the page and does not overlap. Rotated text is exempt from the
/// overlap check, because its bounding box is too large.
pub(super) fn assert_text_fits(name: &str, svg: &str) {
    let tree = super::export::tree(svg).unwrap();
    let page = tree.size();
    let mut boxes = Vec::new();
    text_boxes(tree.root(), &mut boxes);
    assert!(boxes.len() > 8, "{name} has {} texts", boxes.len());
    for (index, (text, first, is_turned)) in boxes.iter().enumerate() {
        let inside = first.left() >= 0.0
            && first.top() >= 0.0
            && first.right() <= page.width()
            && first.bottom() <= page.height();
        assert!(inside, "{name}: `{text}` leaves the page: {first:?}");
        for (other, second, other_is_turned) in &boxes[index + 1..] {
            let apart = first.right() <= second.left()
                || second.right() <= first.left()
                || first.bottom() <= second.top()
                || second.bottom() <= first.top();
            let compared = !is_turned && !other_is_turned;
            assert!(apart || !compared, "{name}: `{text}` touches `{other}`");
        }
    }
}

#[test]
fn text_fits_without_overlap() {
    for (name, svg) in gallery_pictures() {
        if svg.len() < 200_000 {
            assert_text_fits(name, &svg);
        }
    }
}

fn large_map(heading: (&str, &str), n: usize) -> HeatMap {
    let values = line_of_regions(n, 8);
    HeatMap::new(heading, &numbered(n), values, "ms", HeatMapKind::Sequential).unwrap()
}

/// With `LONGHAUL_GALLERY=DIR`, also saves the terminal output for inspection with `cat`.
#[test]
fn terminal_heat_maps_render() {
    use crate::terminal_heat_map::{self, ColourSupport};
    let heading = ("Line of regions", "generated");
    for (name, map, columns, colour) in [
        ("9", table_1(), 100, ColourSupport::TrueColour),
        ("9-256", table_1(), 100, ColourSupport::Ansi256),
        ("9-none", table_1(), 100, ColourSupport::None),
        ("30", large_map(heading, 30), 80, ColourSupport::TrueColour),
        ("30-none", large_map(heading, 30), 80, ColourSupport::None),
        ("300", large_map(heading, 300), 80, ColourSupport::Ansi256),
        ("300-none", large_map(heading, 300), 80, ColourSupport::None),
    ] {
        let text = terminal_heat_map::heat_map(&map, columns, colour);
        assert!(text.contains("ms"), "{name}");
        if let Some(folder) = std::env::var_os("LONGHAUL_GALLERY") {
            let file = std::path::Path::new(&folder).join(format!("terminal-{name}.txt"));
            std::fs::write(file, text).unwrap();
        }
    }
}

fn decode(bytes: &[u8]) -> ((u32, u32), Vec<u8>) {
    let mut reader = ::png::Decoder::new(std::io::Cursor::new(bytes))
        .read_info()
        .unwrap();
    let mut pixels = vec![0; reader.output_buffer_size().unwrap()];
    let info = reader.next_frame(&mut pixels).unwrap();
    assert_eq!(info.color_type, ::png::ColorType::Rgba);
    ((info.width, info.height), pixels)
}

/// Returns all `kind` elements inside the group with `class`.
fn inside<'a>(document: &'a Document<'a>, class: &str, kind: &str) -> Vec<roxmltree::Node<'a, 'a>> {
    let group = document
        .descendants()
        .find(|node| node.attribute("class") == Some(class))
        .unwrap();
    group
        .descendants()
        .filter(|node| node.has_tag_name(kind))
        .collect()
}

#[test]
fn small_matrix_draws_every_cell() {
    let svg = heat_map(&table_1());
    let document = Document::parse(&svg).unwrap();
    let cells = inside(&document, "cells", "rect");
    let hatched = cells
        .iter()
        .filter(|cell| cell.attribute("fill") == Some("url(#self)"));
    assert_eq!((cells.len(), hatched.count()), (81, 9));
    let values = inside(&document, "values", "text");
    let texts = values.iter().filter_map(roxmltree::Node::text);
    let expected = TABLE_1.iter().flatten().filter(|delay| **delay > 0);
    assert!(texts.eq(expected.map(u32::to_string)));
    assert_eq!(inside(&document, "names", "text").len(), 18);
}

fn channel(fill: &str, at: usize) -> u32 {
    u32::from_str_radix(&fill[at..at + 2], 16).unwrap()
}

#[test]
fn heat_map_orders_rows_and_shades_values() {
    let svg = heat_map(&table_1());
    let document = Document::parse(&svg).unwrap();
    let cells = inside(&document, "cells", "rect");
    let find = |tooltip: &str, attribute: &str| {
        let mut cells = cells.iter();
        let cell = cells.find(|cell| cell.first_element_child().unwrap().text() == Some(tooltip));
        cell.unwrap().attribute(attribute).unwrap().to_owned()
    };
    let at = |tooltip: &str, name: &str| find(tooltip, name).parse::<f64>().unwrap();
    assert!(at("n1 → n9: 21 ms", "y") < at("n9 → n1: 36 ms", "y"));
    assert!(at("n1 → n9: 21 ms", "x") > at("n9 → n1: 36 ms", "x"));
    let ink = |tooltip: &str| {
        let fill = find(tooltip, "fill");
        channel(&fill, 1) + channel(&fill, 3) + channel(&fill, 5)
    };
    assert!(ink("n9 → n3: 40 ms") < ink("n1 → n2: 3 ms"));
}

#[test]
fn special_characters_give_valid_xml() {
    let names = names(&["<&\">'", "]]>", "東京"]);
    let heading = ("a < b & \"c\"\u{1}", "it's <b>");
    let values = vec![Some(1.0); 9];
    let map = HeatMap::new(heading, &names, values, "<µs>", HeatMapKind::Sequential);
    let svg = heat_map(&map.unwrap());
    let document = Document::parse(&svg).unwrap();
    assert_eq!(inside(&document, "names", "text")[0].text(), Some("<&\">'"));
    assert!(png(&svg, 1.0).is_ok());
}

#[test]
fn missing_paths_are_marked_and_counted() {
    let mut values = vec![Some(2.0); 9];
    values[1] = None;
    let map = HeatMap::new(
        ("t", "s"),
        &numbered(3),
        values,
        "ms",
        HeatMapKind::Diverging,
    );
    let svg = heat_map(&map.unwrap());
    let document = Document::parse(&svg).unwrap();
    assert_eq!(
        svg.matches("fill=\"url(#missing)\"").count(),
        2,
        "a cell and its key"
    );
    assert!(svg.contains("1 not measured"));
    assert_eq!(inside(&document, "values", "text").len(), 5);
}

#[test]
fn extreme_values_give_finite_coordinates() {
    for value in [
        None,
        Some(0.0),
        Some(f64::INFINITY),
        Some(1e300),
        Some(-5.0),
    ] {
        for kind in [HeatMapKind::Sequential, HeatMapKind::Diverging] {
            let map = HeatMap::new(("t", "s"), &numbered(2), vec![value; 4], "ms", kind);
            let svg = heat_map(&map.unwrap());
            assert!(!svg.contains("NaN") && !svg.contains("inf"), "{value:?}");
        }
    }
}

#[test]
fn large_matrix_svg_stays_small() {
    let n = 1_500;
    let values = line_of_regions(n, 8);
    let map = HeatMap::new(
        ("t", "s"),
        &numbered(n),
        values,
        "ms",
        HeatMapKind::Sequential,
    );
    let svg = heat_map(&map.unwrap());
    assert!(svg.len() < 3_000_000, "{} bytes", svg.len());
    assert!(svg.contains("each cell is the mean of 6×6 paths"));
    let document = Document::parse(&svg).unwrap();
    let colours = inside(&document, "cells", "path");
    assert!((2..=257).contains(&colours.len()));
    assert!(inside(&document, "names", "text").len() <= 2 * 30);
}

#[test]
fn cdf_reports_probe_count() {
    let (_, samples, comparison) = three_nodes();
    let svg = error_cdf(&ErrorCdf::new("Error", "a & b", &samples, &comparison));
    assert!(svg.contains("n = 9 probes on 5 paths · 3 lost"), "{svg}");
    // The line of per-path medians has no confidence band.
    assert_eq!(svg.matches("class=\"line\"").count(), 2);
    assert_eq!(svg.matches("class=\"band\"").count(), 1);
}

#[test]
fn cdf_without_probes_shows_a_notice() {
    let (_, samples, comparison) = three_nodes();
    let lost: Vec<_> = samples
        .iter()
        .map(|sample| ProbeSample {
            one_way: None,
            ..*sample
        })
        .collect();
    let svg = error_cdf(&ErrorCdf::new("Error", "", &lost, &comparison));
    assert!(svg.contains("no probe arrived"));
    assert!(Document::parse(&svg).is_ok() && !svg.contains("NaN"));
}

#[test]
fn png_rejects_invalid_input() {
    assert!(matches!(png("no picture", 1.0), Err(PlotError::Svg(_))));
    let svg = heat_map(&table_1());
    assert!(matches!(png(&svg, 0.0), Err(PlotError::Size { .. })));
    assert!(matches!(png(&svg, f32::NAN), Err(PlotError::Size { .. })));
    assert!(matches!(png(&svg, 1e6), Err(PlotError::Size { .. })));
}

fn wrap_svg(inner: &str) -> String {
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"80\" height=\"30\" font-family=\"nowhere, sans-serif\">{inner}</svg>"
    )
}

#[test]
fn text_uses_embedded_font() {
    let (_, blank) = decode(&png(&wrap_svg(""), 1.0).unwrap());
    let (_, text) = decode(&png(&wrap_svg("<text x=\"4\" y=\"20\">µs −→</text>"), 1.0).unwrap());
    assert!(blank.iter().all(|byte| *byte == 0));
    assert!(text.iter().filter(|byte| **byte > 0).count() > 100);
}
