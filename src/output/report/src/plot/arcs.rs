//! Traffic as an arc diagram: workloads in rows, grouped by zone and node, and an arc per edge.

use super::PAGE_WIDTH;
use super::svg::{FAINT, GREY, INK, SvgNumber, SvgWriter, TextStyle};
use super::text_layout::cut;
use crate::Rgb;
use crate::palette::sequential;

#[derive(Debug, Clone, PartialEq)]
pub struct ArcDiagram {
    pub title: String,
    pub subtitle: String,
    /// Rows from top to bottom. Rows of the same zone or node are adjacent.
    pub rows: Vec<ArcRow>,
    pub arcs: Vec<TrafficArc>,
}

/// A workload on a node. The zone and the node are empty if unknown.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ArcRow {
    pub zone: String,
    pub node: String,
    pub name: String,
}

#[derive(Debug, Clone, PartialEq)]
pub struct TrafficArc {
    pub from: usize,
    pub to: usize,
    /// The amount of traffic, which determines the arc's line width.
    pub weight: f64,
    /// The round-trip time, which determines the arc's colour.
    pub milliseconds: Option<f64>,
    pub label: String,
}

const TOP: f64 = 84.0;
const ROW_HEIGHT: f64 = 34.0;
const MARGIN: f64 = 20.0;
const GROUP_WIDTH: f64 = 105.0;
const NAME_WIDTH: f64 = 160.0;
const MAX_STROKE: f64 = 8.0;
/// The number of arcs that get a label, starting with those that carry the most traffic.
const LABELS: usize = 12;
const SMALL: TextStyle = TextStyle::new(10.0, INK);

/// Maps a fraction of the longest round trip to a colour that is visible on white.
fn colour(share: f64) -> Rgb {
    sequential(0.15 + 0.7 * share)
}

fn row_centre(row: usize) -> f64 {
    TOP + ROW_HEIGHT * (row as f64 + 0.5)
}

pub fn arcs(picture: &ArcDiagram) -> String {
    let mut svg = SvgWriter::new(PAGE_WIDTH, row_centre(picture.rows.len()) + 4.0);
    for (text, y, size, ink) in [
        (&picture.title, 28.0, 16.0, INK),
        (&picture.subtitle, 48.0, 12.0, GREY),
    ] {
        let text = cut(text, size, PAGE_WIDTH - 2.0 * MARGIN);
        svg.text((MARGIN, y), TextStyle::new(size, ink), &text);
    }
    let delays = picture.arcs.iter().filter_map(|arc| arc.milliseconds);
    let longest = delays.reduce(f64::max);
    draw_key(&mut svg, longest);
    let left = draw_rows(&mut svg, &picture.rows);

    let mut arcs: Vec<&TrafficArc> = picture
        .arcs
        .iter()
        .filter(|arc| arc.from != arc.to)
        .collect();
    arcs.sort_by(|a, b| b.weight.total_cmp(&a.weight));
    let heaviest = arcs
        .first()
        .map_or(1.0, |arc| arc.weight.max(f64::MIN_POSITIVE));
    let widest = arcs
        .iter()
        .map(|arc| arc.from.abs_diff(arc.to))
        .max()
        .unwrap_or(1);
    let available = PAGE_WIDTH - MARGIN - 60.0 - left;
    let mut labels = Vec::new();
    for arc in &arcs {
        let [start, end] = [arc.from, arc.to].map(row_centre);
        // Upward arcs are narrower, so that the two directions of a pair do not coincide.
        let span = arc.from.abs_diff(arc.to) as f64 - if arc.to < arc.from { 0.45 } else { 0.0 };
        let reach = available * (span / widest.max(3) as f64).powf(0.8);
        let ink = match arc.milliseconds.zip(longest) {
            Some((delay, longest)) => colour(delay / longest.max(1.0)),
            None => GREY,
        };
        let stroke = 1.0 + (MAX_STROKE - 1.0) * arc.weight / heaviest;
        // Arcs leave below the middle of a row and arrive above it.
        draw_arc(&mut svg, left, (start + 5.0, end - 5.0), reach, stroke, ink);
        labels.push((
            (left + 12.0 + reach, f64::midpoint(start, end) + 4.0),
            &arc.label,
        ));
    }
    for (at, label) in labels.into_iter().take(LABELS) {
        svg.text_with_halo((at.0 + 6.0, at.1), SMALL, label);
    }
    svg.finish(&picture.title)
}

fn draw_arc(
    svg: &mut SvgWriter,
    left: f64,
    (start, end): (f64, f64),
    reach: f64,
    stroke: f64,
    ink: Rgb,
) {
    let base = left + 12.0;
    let half = 3.0 + stroke / 2.0;
    let [tip, base, bend, start, above, below, end, stroke] = [
        left,
        base,
        base + reach / 0.75,
        start,
        end - half,
        end + half,
        end,
        stroke,
    ]
    .map(SvgNumber);
    svg.raw(format_args!(
        "<g opacity=\"0.85\"><path d=\"M{tip} {start}H{base}C{bend} {start} {bend} {end} {base} {end}\" \
         fill=\"none\" stroke=\"{ink}\" stroke-width=\"{stroke}\"/>\
         <path d=\"M{tip} {end}L{base} {above}V{below}Z\" fill=\"{ink}\"/></g>"
    ));
}

fn draw_key(svg: &mut SvgWriter, longest: Option<f64>) {
    let style = SMALL.colour(GREY);
    svg.text(
        (MARGIN, 66.0),
        style,
        "arrow: caller to callee; line width: traffic",
    );
    if let Some(longest) = longest {
        svg.gradient("delay", false, colour);
        svg.text((346.0, 66.0), style.end(), "round trip: 0");
        svg.rect((350.0, 58.0), (80.0, 9.0), "fill=\"url(#delay)\"");
        svg.text((434.0, 66.0), style, &format!("{:.0} ms", longest.max(1.0)));
    }
}

/// Draws the row names and their groups. Returns the x coordinate at which the arcs begin.
fn draw_rows(svg: &mut SvgWriter, rows: &[ArcRow]) -> f64 {
    let columns: [fn(&ArcRow) -> &String; 2] = [|row| &row.zone, |row| &row.node];
    let mut x = MARGIN;
    for column in columns {
        if rows.iter().all(|row| column(row).is_empty()) {
            continue;
        }
        let mut first = 0;
        for group in rows.chunk_by(|a, b| column(a) == column(b)) {
            let top = TOP + ROW_HEIGHT * first as f64;
            let height = ROW_HEIGHT * group.len() as f64;
            let fill = format!("rx=\"3\" fill=\"{FAINT}\"");
            svg.rect((x, top + 2.0), (GROUP_WIDTH - 4.0, height - 4.0), fill);
            let name = cut(column(&group[0]), 10.0, GROUP_WIDTH - 12.0);
            svg.label(
                (x + GROUP_WIDTH / 2.0 - 2.0, top + height / 2.0),
                SMALL.middle(),
                &name,
            );
            first += group.len();
        }
        x += GROUP_WIDTH;
    }
    let names: Vec<String> = rows
        .iter()
        .map(|row| cut(&row.name, 12.0, NAME_WIDTH))
        .collect();
    let widest = names
        .iter()
        .map(|name| super::text_layout::width(name, 12.0))
        .fold(0.0, f64::max);
    for (row, name) in names.iter().enumerate() {
        svg.label(
            (x + widest + 6.0, row_centre(row)),
            TextStyle::new(12.0, INK).end(),
            name,
        );
    }
    x + widest + 14.0
}
