//! Draws a placement: nodes in a ring, with their services and the traffic between them.

use super::PAGE_WIDTH;
use super::svg::{FAINT, GREY, INK, Point, SvgNumber, SvgWriter, TextStyle};
use super::text_layout::{cut, width};
use crate::Rgb;
use crate::palette::{category, sequential};
use longhaul_core::sanitize::short;

/// A placement to draw.
#[derive(Debug, Clone, PartialEq)]
pub struct PlacementDiagram {
    pub title: String,
    /// The subtitle, which may give the placement's cost.
    pub subtitle: String,
    /// The nodes in the order of the ring.
    pub nodes: Vec<TopologyNode>,
    pub links: Vec<TopologyLink>,
}

/// A node and the services that run on it.
#[derive(Debug, Clone, PartialEq)]
pub struct TopologyNode {
    pub name: String,
    /// Utilization from 0 to 1, or more if overloaded.
    pub load: f64,
    /// Services on the node, and whether they have moved.
    pub services: Vec<(String, bool)>,
}

/// Traffic between two nodes, both directions together.
#[derive(Debug, Clone, PartialEq)]
pub struct TopologyLink {
    /// The index of the node at one end of the link.
    pub from: usize,
    pub to: usize,
    /// The link's fraction of the placement's total cost, from 0 to 1.
    pub share: f64,
    pub label: String,
}

/// Maximum number of nodes drawn as boxes with service names; more are drawn as discs.
const MAX_BOXES: usize = 14;
/// Maximum number of service names listed in a node's box.
const MAX_NAMES: usize = 9;
const BOX_WIDTH: f64 = 164.0;
const LINE: f64 = 13.0;
const HEAD: f64 = 84.0;
/// Gap between rows of boxes. [`WIDE_GAP`] is used if there are only two rows, since all links run
/// between them.
const ROW_GAP: f64 = 40.0;
const WIDE_GAP: f64 = 150.0;
/// Maximum width of a node's name when nodes are drawn as discs.
const NAME_WIDTH: f64 = 150.0;
const NAME_LINE: f64 = 11.0;
/// Minimum and maximum height of the ring of discs, so that the figure fits a page.
const DISCS_HEIGHT: (f64, f64) = (320.0, 900.0);
const SMALL: TextStyle = TextStyle::new(10.0, INK);

pub fn topology(picture: &PlacementDiagram) -> String {
    let is_boxes = picture.nodes.len() <= MAX_BOXES;
    let (positions, bottom) = if is_boxes {
        box_ring(&picture.nodes)
    } else {
        disc_ring(picture.nodes.len())
    };
    let centre = (PAGE_WIDTH / 2.0, f64::midpoint(HEAD, bottom));
    let mut svg = SvgWriter::new(PAGE_WIDTH, bottom + 20.0);
    let key = if is_boxes {
        "line width: traffic × delay between nodes; •: service moved here; bar: node utilization"
    } else {
        "line width: traffic × delay between nodes; in brackets: service count; disc colour: utilization"
    };
    for (text, y, size, colour) in [
        (picture.title.as_str(), 28.0, 16.0, INK),
        (&picture.subtitle, 48.0, 12.0, GREY),
        (key, 64.0, 10.0, GREY),
    ] {
        let text = cut(text, size, PAGE_WIDTH - 40.0);
        svg.text((20.0, y), TextStyle::new(size, colour), &text);
    }
    for traffic in &picture.links {
        draw_link(
            &mut svg,
            traffic,
            positions[traffic.from],
            positions[traffic.to],
            centre,
        );
    }
    if is_boxes {
        for (node, at) in picture.nodes.iter().zip(&positions) {
            draw_box(&mut svg, node, *at);
        }
    } else {
        draw_discs(&mut svg, &picture.nodes, &positions, bottom);
        draw_scale(&mut svg, (20.0 + width(key, 10.0) + 14.0, 64.0));
    }
    for link in picture.links.iter().filter(|link| !link.label.is_empty()) {
        let (x, y) = label_position(link, positions[link.from], positions[link.to], centre);
        // Clear the background, or a thick line would show through the label.
        let label_width = width(&link.label, 10.0) + 8.0;
        svg.rect(
            (x - label_width / 2.0, y - 7.5),
            (label_width, 15.0),
            "rx=\"3\" fill=\"#ffffff\"",
        );
        svg.text_with_halo((x, y + 4.0), SMALL.middle(), &link.label);
    }
    svg.finish(&picture.title)
}

/// Arranges the nodes' boxes along the perimeter of a rectangle, starting at its upper left corner.
/// Returns their centres and the bottom edge.
fn box_ring(nodes: &[TopologyNode]) -> (Vec<(f64, f64)>, f64) {
    let (cells, columns) = cells(nodes.len());
    let rows = cells.iter().map(|(row, _)| row + 1).max().unwrap_or(1);
    let gap = if rows == 2 { WIDE_GAP } else { ROW_GAP };
    let mut middles = Vec::new();
    let mut top = HEAD;
    for row in 0..rows {
        let in_row = cells
            .iter()
            .zip(nodes)
            .filter(|((other, _), _)| *other == row);
        let tallest = in_row.map(|(_, node)| height(node)).fold(0.0, f64::max);
        middles.push(top + tallest / 2.0);
        top += tallest + gap;
    }
    let step = (PAGE_WIDTH - 40.0) / columns as f64;
    let centres = cells
        .into_iter()
        .map(|(row, column)| (20.0 + step * (column as f64 + 0.5), middles[row]))
        .collect();
    (centres, top - gap)
}

/// Returns `count` (row, column) positions clockwise around a rectangle, and its number of columns.
fn cells(count: usize) -> (Vec<(usize, usize)>, usize) {
    let columns = match count {
        0..=4 => 2,
        5..=9 => 3,
        _ => 4,
    };
    let above = columns.min(count);
    let sides = count.saturating_sub(2 * columns);
    let right = sides.div_ceil(2);
    let left = sides / 2;
    let below = count - above - sides;
    let last = if below == 0 { 0 } else { right + 1 };
    let mut cells: Vec<(usize, usize)> = (0..above).map(|column| (0, column)).collect();
    cells.extend((1..=right).map(|row| (row, columns - 1)));
    cells.extend((0..below).rev().map(|column| (last, column)));
    cells.extend((1..=left).rev().map(|row| (row, 0)));
    (cells, columns)
}

/// Arranges the nodes' discs down the right side of an oval and up the left, evenly spaced
/// vertically so that names do not overlap. Returns their centres and the bottom edge.
fn disc_ring(count: usize) -> (Vec<(f64, f64)>, f64) {
    let right = count.div_ceil(2);
    let ring_height = (right as f64 * NAME_LINE).clamp(DISCS_HEIGHT.0, DISCS_HEIGHT.1);
    let radius = PAGE_WIDTH / 2.0 - NAME_WIDTH;
    let centres = (0..count).map(|number| {
        let (row, rows, side) = if number < right {
            (number, right, 1.0)
        } else {
            (count - 1 - number, count - right, -1.0)
        };
        let share = (row as f64 + 0.5) / rows as f64;
        let out = (1.0 - (2.0 * share - 1.0).powi(2)).sqrt();
        (
            PAGE_WIDTH / 2.0 + side * radius * (0.15 + 0.85 * out),
            HEAD + ring_height * share,
        )
    });
    (centres.collect(), HEAD + ring_height)
}

/// Returns `k` such that every `k`th node is labelled when nodes are drawn as discs.
fn label_step(count: usize, ring_height: f64) -> usize {
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // a few at most
    let step = (count.div_ceil(2) as f64 * (NAME_LINE - 2.0) / ring_height).ceil() as usize;
    step.max(1)
}

fn height(node: &TopologyNode) -> f64 {
    34.0 + LINE * lines(node).len() as f64
}

/// Returns the lines of text in a node's box.
fn lines(node: &TopologyNode) -> Vec<String> {
    let shown = if node.services.len() > MAX_NAMES {
        MAX_NAMES - 1
    } else {
        node.services.len()
    };
    let mut lines: Vec<String> = node.services[..shown]
        .iter()
        .map(|(name, moved)| format!("{}{}", if *moved { "• " } else { "" }, shortened(name)))
        .collect();
    if shown < node.services.len() {
        lines.push(format!("and {} more", node.services.len() - shown));
    }
    if lines.is_empty() {
        lines.push("no services".to_owned());
    }
    lines
}

fn shortened(name: &str) -> String {
    short(name, 23)
}

/// Returns a link's Bézier control point and midpoint.
///
/// Links bend towards the centre, so that those between neighbours are not hidden by their boxes.
/// Links within a row or column bend only sideways, which keeps the midpoint between the boxes.
fn curve(from: Point, to: Point, centre: Point) -> (Point, Point) {
    let x = curve_coordinate(from.0, to.0, centre.0, (from.1 - to.1).abs() < 1.0);
    let y = curve_coordinate(from.1, to.1, centre.1, (from.0 - to.0).abs() < 1.0);
    ((x.0, y.0), (x.1, y.1))
}

/// Computes one coordinate of [`curve`].
fn curve_coordinate(from: f64, to: f64, centre: f64, is_straight: bool) -> (f64, f64) {
    let middle = f64::midpoint(from, to);
    let bend = if is_straight {
        middle
    } else {
        f64::midpoint(middle, centre)
    };
    (bend, f64::midpoint(middle, bend))
}

/// Returns the centre of a link's label, offset towards the ring's centre so that it does not hide
/// the line.
fn label_position(link: &TopologyLink, from: Point, to: Point, centre: Point) -> Point {
    let at = curve(from, to, centre).1;
    let length = (to.0 - from.0).hypot(to.1 - from.1).max(1.0);
    let x = (from.1 - to.1) / length;
    let y = (to.0 - from.0) / length;
    let inwards = x * (centre.0 - at.0) + y * (centre.1 - at.1);
    let side = if inwards < 0.0 { -1.0 } else { 1.0 };
    let half = (width(&link.label, 10.0) / 2.0 + 4.0) * x.abs() + 7.5 * y.abs();
    let away = side * (thickness(link) / 2.0 + half + 1.0);
    (at.0 + away * x, at.1 + away * y)
}

fn thickness(link: &TopologyLink) -> f64 {
    1.0 + 9.0 * link.share.sqrt()
}

fn draw_link(svg: &mut SvgWriter, link: &TopologyLink, from: Point, to: Point, centre: Point) {
    let (bend, _) = curve(from, to, centre);
    let colour = sequential(0.35 + 0.5 * link.share);
    let [x1, y1, bx, by, x2, y2] = [from.0, from.1, bend.0, bend.1, to.0, to.1].map(SvgNumber);
    let width = SvgNumber(thickness(link));
    svg.raw(format_args!(
        "<path d=\"M{x1} {y1} Q{bx} {by} {x2} {y2}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"{width}\" stroke-opacity=\"0.75\"/>"
    ));
}

fn draw_box(svg: &mut SvgWriter, node: &TopologyNode, (x, y): Point) {
    let box_height = height(node);
    let left = x - BOX_WIDTH / 2.0;
    let right = left + BOX_WIDTH;
    let top = y - box_height / 2.0;
    let rim = "rx=\"6\" fill=\"#ffffff\" stroke=\"#787878\"";
    svg.rect((left, top), (BOX_WIDTH, box_height), rim);
    let name = shortened(&node.name);
    svg.text((left + 8.0, top + 15.0), TextStyle::new(12.0, INK), &name);
    let load = format!("{:.0} %", node.load * 100.0);
    svg.text((right - 8.0, top + 15.0), SMALL.end().colour(GREY), &load);
    let bar = BOX_WIDTH - 16.0;
    let colour = category(if node.load > 1.0 { 4 } else { 0 });
    for (share, colour) in [(1.0, FAINT), (node.load.clamp(0.0, 1.0), colour)] {
        let extra = format_args!("fill=\"{colour}\"");
        svg.rect((left + 8.0, top + 20.0), (bar * share, 5.0), extra);
    }
    let colour = if node.services.is_empty() { GREY } else { INK };
    for (index, line) in lines(node).iter().enumerate() {
        let y = top + 37.0 + LINE * index as f64;
        svg.text((left + 8.0, y), SMALL.colour(colour), line);
    }
}

/// Returns the colour of a disc for its node's load.
fn shade(load: f64) -> Rgb {
    if load > 1.0 {
        category(4)
    } else {
        sequential(0.15 + 0.6 * load.clamp(0.0, 1.0))
    }
}

/// Draws the colour scale for node load, starting at a point on the text baseline.
fn draw_scale(svg: &mut SvgWriter, (x, y): Point) {
    let style = SMALL.colour(GREY);
    svg.gradient("load", false, shade);
    svg.text((x, y), style, "0 %");
    svg.rect((x + 24.0, y - 8.0), (60.0, 9.0), "fill=\"url(#load)\"");
    svg.text((x + 88.0, y), style, "100 %");
    let more = format!("fill=\"{}\"", shade(f64::INFINITY));
    svg.rect((x + 132.0, y - 8.0), (9.0, 9.0), more);
    svg.text((x + 145.0, y), style, "more");
}

fn draw_discs(svg: &mut SvgWriter, nodes: &[TopologyNode], positions: &[Point], bottom: f64) {
    let step = label_step(nodes.len(), bottom - HEAD);
    for (index, (node, (x, y))) in nodes.iter().zip(positions).enumerate() {
        let cx = SvgNumber(*x);
        let cy = SvgNumber(*y);
        let colour = shade(node.load);
        svg.raw(format_args!(
            "<circle cx=\"{cx}\" cy=\"{cy}\" r=\"5\" fill=\"{colour}\"/>"
        ));
        if !index.is_multiple_of(step) {
            continue;
        }
        let style = TextStyle::new(9.0, INK);
        let (x, style) = if *x < PAGE_WIDTH / 2.0 {
            (x - 9.0, style.end())
        } else {
            (x + 9.0, style)
        };
        let label = format!("{} ({})", shortened(&node.name), node.services.len());
        svg.text((x, y + 3.5), style, &label);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: usize) -> TopologyNode {
        TopologyNode {
            name: format!("n{number}"),
            load: 0.3 * number as f64,
            services: (0..number * 4)
                .map(|service| (format!("a<{number}-{service}"), service % 2 == 0))
                .collect(),
        }
    }

    fn picture(nodes: usize) -> PlacementDiagram {
        PlacementDiagram {
            title: "Placement".to_owned(),
            subtitle: "cost".to_owned(),
            nodes: (0..nodes).map(node).collect(),
            links: vec![TopologyLink {
                from: 0,
                to: nodes - 1,
                share: 1.0,
                label: "100 %".to_owned(),
            }],
        }
    }

    /// For any number of nodes, the layout fits the page and neither boxes nor names overlap.
    #[test]
    fn layout_fits_page_without_overlap() {
        for count in 1..=MAX_BOXES {
            let picture = picture(count);
            let (positions, bottom) = box_ring(&picture.nodes);
            assert_eq!(positions.len(), count);
            for (index, (x, y)) in positions.iter().enumerate() {
                let node_height = height(&picture.nodes[index]);
                let half = BOX_WIDTH / 2.0;
                assert!(
                    (half..=PAGE_WIDTH - half).contains(x)
                        && y + node_height / 2.0 <= bottom + 1e-9
                );
                for (other, (x2, y2)) in positions.iter().enumerate().skip(index + 1) {
                    let clear = f64::midpoint(node_height, height(&picture.nodes[other]));
                    let apart = (x - x2).abs() >= BOX_WIDTH || (y - y2).abs() >= clear;
                    assert!(apart, "{index} and {other} of {count}");
                }
            }
        }
        for count in [15, 40, 200, 1000] {
            let (positions, bottom) = disc_ring(count);
            let step = label_step(count, bottom - HEAD);
            let right = positions
                .iter()
                .step_by(step)
                .filter(|at| at.0 > PAGE_WIDTH / 2.0);
            let mut right: Vec<f64> = right.map(|at| at.1).collect();
            right.sort_by(f64::total_cmp);
            let mut pairs = right.windows(2);
            assert!(pairs.all(|pair| pair[1] - pair[0] >= 8.9), "{count}");
            let allowed = NAME_WIDTH - 1.0..=PAGE_WIDTH - NAME_WIDTH + 1.0;
            assert!(positions.iter().all(|at| allowed.contains(&at.0)));
            assert!(bottom <= HEAD + DISCS_HEIGHT.1);
        }
    }

    /// Labels stay clear of their links even at the maximum line width.
    #[test]
    fn link_labels_do_not_overlap_links() {
        let link = TopologyLink {
            from: 0,
            to: 1,
            share: 1.0,
            label: "12312 KB·ms".to_owned(),
        };
        let centre = (380.0, 300.0);
        let half = width(&link.label, 10.0) / 2.0;
        for (from, to) in [
            ((300.0, 500.0), (540.0, 500.0)),
            ((600.0, 200.0), (600.0, 400.0)),
        ] {
            let middle = curve(from, to, centre).1;
            let label = label_position(&link, from, to, centre);
            let clear = ((label.0 - middle.0).abs() - half).max((label.1 - middle.1).abs() - 7.5);
            assert!(clear >= 5.0, "{from:?} {to:?}: {middle:?} {label:?}");
        }
        assert!(
            topology(&picture(30)).contains(">100 %</text>"),
            "discs have a scale"
        );
    }

    #[test]
    fn renders_escaped_names() {
        let svg = topology(&picture(4));
        for wanted in ["• a&lt;1-0", "and 4 more", "no services", "90 %", "100 %"] {
            assert!(svg.contains(wanted), "{wanted}");
        }
        let many = topology(&picture(40));
        assert!(many.contains("n39 (156)") && !many.contains("a&lt;1-0"));
        for svg in [svg, many] {
            assert!(crate::plot::png(&svg, 1.0).is_ok());
        }
    }
}
