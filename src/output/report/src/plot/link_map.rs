//! Draws the links of a network. Each half of a link shows the direction that starts at its end.

mod layout;

use std::collections::BTreeMap;

use super::PAGE_WIDTH;
use super::svg::{EscapedXml, GREY, INK, Point, SvgNumber, SvgWriter, TextStyle};
use super::text_layout::{cut, width};
use crate::Rgb;
use crate::palette::{category, sequential};

/// Maximum number of links and of ends that get labels. Tooltips describe all of them.
const MAX_LABELLED_LINKS: usize = 30;
const MAX_LABELLED_ENDS: usize = 80;
/// Heights of the title with its subtitle, and of the key below them.
const HEADING_HEIGHT: f64 = 44.0;
const KEY_HEIGHT: f64 = 66.0;
const MARGIN: f64 = 70.0;
const MAX_HEIGHT: f64 = 760.0;
/// Distance between links that have the same ends.
const PARALLEL_GAP: f64 = 64.0;
const LABEL_WIDTH: f64 = 170.0;
const SMALL: TextStyle = TextStyle::new(10.0, INK);
const UNKNOWN: Rgb = Rgb(170, 170, 170);

#[derive(Debug, Clone, PartialEq)]
pub struct LinkMap {
    pub title: String,
    pub subtitle: String,
    /// The meaning of a direction's `share`.
    pub quantity: String,
    pub directions: Vec<LinkDirection>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct LinkDirection {
    pub link: String,
    pub from: String,
    pub to: String,
    /// The use from 0 to 1, if it is known.
    pub share: Option<f64>,
    pub label: String,
    /// True if the link has failed, or was found to be wrong.
    pub is_alarming: bool,
}

/// A link with the indices of its ends, and its directions.
struct LinkGeometry<'a> {
    ends: [usize; 2],
    directions: Vec<&'a LinkDirection>,
}

pub fn link_map(map: &LinkMap) -> String {
    draw(map, true)
}

pub(super) fn draw(map: &LinkMap, has_heading: bool) -> String {
    let mut ends: Vec<&str> = Vec::new();
    let mut indices: BTreeMap<&str, usize> = BTreeMap::new();
    let mut links: BTreeMap<&str, LinkGeometry> = BTreeMap::new();
    for direction in &map.directions {
        let own = [&direction.from, &direction.to].map(|name| {
            *indices.entry(name).or_insert_with(|| {
                ends.push(name);
                ends.len() - 1
            })
        });
        let new = LinkGeometry {
            ends: own,
            directions: Vec::new(),
        };
        links
            .entry(&direction.link)
            .or_insert(new)
            .directions
            .push(direction);
    }
    let edges: Vec<[usize; 2]> = links.values().map(|link| link.ends).collect();
    let top = if has_heading { HEADING_HEIGHT } else { 0.0 };
    let (positions, bottom) = fitted(&layout::positions(ends.len(), &edges), top + KEY_HEIGHT);
    let mut svg = SvgWriter::new(PAGE_WIDTH, bottom + MARGIN);
    if has_heading {
        draw_line_of_text(&mut svg, 28.0, TextStyle::new(16.0, INK), &map.title);
        draw_line_of_text(&mut svg, 48.0, TextStyle::new(12.0, GREY), &map.subtitle);
    }
    draw_key(&mut svg, map, top);
    let middles = middles(&edges, &positions);
    for (link, middle) in links.values().zip(&middles) {
        for direction in &link.directions {
            draw_direction(
                &mut svg,
                direction,
                positions[indices[&*direction.from]],
                *middle,
            );
        }
    }
    for ((name, link), middle) in links
        .iter()
        .zip(&middles)
        .filter(|_| edges.len() <= MAX_LABELLED_LINKS)
    {
        draw_label(&mut svg, name, link, *middle);
    }
    for (name, (x, y)) in ends.iter().zip(&positions) {
        let [cx, cy] = [*x, *y].map(SvgNumber);
        svg.raw(format_args!(
            "<circle cx=\"{cx}\" cy=\"{cy}\" r=\"6\" fill=\"#ffffff\" stroke=\"{INK}\" \
             stroke-width=\"2\"><title>{}</title></circle>",
            EscapedXml(name)
        ));
        if ends.len() <= MAX_LABELLED_ENDS {
            let name = cut(name, 12.0, 2.0 * MARGIN - 10.0);
            svg.text_with_halo((*x, y - 12.0), TextStyle::new(12.0, INK).middle(), &name);
        }
    }
    svg.finish(&map.title)
}

/// Scales `positions` to the page below `head`. Returns them with the lower edge.
fn fitted(positions: &[Point], head: f64) -> (Vec<Point>, f64) {
    let (left, wide) = extent(positions.iter().map(|point| point.0));
    let (top, high) = extent(positions.iter().map(|point| point.1));
    let room = PAGE_WIDTH - 2.0 * MARGIN;
    let scale = (room / wide.max(1.0)).min(MAX_HEIGHT / high.max(1.0));
    let x = MARGIN + (room - wide * scale) / 2.0;
    let y = head + PARALLEL_GAP / 2.0;
    let scaled = positions
        .iter()
        .map(|point| (x + (point.0 - left) * scale, y + (point.1 - top) * scale));
    (scaled.collect(), y + high * scale)
}

/// Returns the minimum of `values`, and the distance from it to their maximum.
fn extent(values: impl Iterator<Item = f64> + Clone) -> (f64, f64) {
    let low = values.clone().reduce(f64::min).unwrap_or(0.0);
    (low, values.reduce(f64::max).unwrap_or(0.0) - low)
}

/// Returns the middle of each link. Those with the same ends are moved apart.
fn middles(edges: &[[usize; 2]], positions: &[Point]) -> Vec<Point> {
    let mut parallel: BTreeMap<[usize; 2], Vec<usize>> = BTreeMap::new();
    for (index, [a, b]) in edges.iter().enumerate() {
        parallel
            .entry([*a.min(b), *a.max(b)])
            .or_default()
            .push(index);
    }
    let mut middles = vec![(0.0, 0.0); edges.len()];
    for (ends, indices) in parallel {
        let [a, b] = ends.map(|end| positions[end]);
        let length = (b.0 - a.0).hypot(b.1 - a.1).max(1.0);
        let gaps = (indices.len() - 1) as f64;
        let gap = PARALLEL_GAP / (gaps / 2.0).max(1.0);
        for (rank, index) in indices.into_iter().enumerate() {
            let aside = (rank as f64 - gaps / 2.0) * gap / length;
            middles[index] = (
                f64::midpoint(a.0, b.0) + (a.1 - b.1) * aside,
                f64::midpoint(a.1, b.1) + (b.0 - a.0) * aside,
            );
        }
    }
    middles
}

fn shade(share: f64) -> Rgb {
    sequential(0.2 + 0.75 * share.clamp(0.0, 1.0))
}

fn draw_line_of_text(svg: &mut SvgWriter, y: f64, style: TextStyle, text: &str) {
    svg.text((20.0, y), style, &cut(text, style.size, PAGE_WIDTH - 40.0));
}

fn draw_key(svg: &mut SvgWriter, map: &LinkMap, top: f64) {
    let key = "each half of a link shows traffic from the node at its end; dashed: link down or check failed";
    let style = SMALL.colour(GREY);
    draw_line_of_text(svg, top + 20.0, style, key);

    let quantity = format!("{}: 0 %", map.quantity);
    let x = 26.0 + width(&quantity, 10.0);
    svg.gradient("use", false, shade);
    svg.text((20.0, top + 36.0), style, &quantity);
    svg.rect((x, top + 28.0), (80.0, 9.0), "fill=\"url(#use)\"");
    svg.text((x + 86.0, top + 36.0), style, "100 %; grey: unknown");
}

fn draw_direction(svg: &mut SvgWriter, direction: &LinkDirection, from: Point, middle: Point) {
    let LinkDirection {
        link, label, share, ..
    } = direction;
    let thickness = SvgNumber(2.0 + 6.0 * share.unwrap_or(0.0).clamp(0.0, 1.0));
    let (colour, dashes) = if direction.is_alarming {
        (category(4), " stroke-dasharray=\"6 4\"")
    } else {
        (share.map_or(UNKNOWN, shade), "")
    };
    let tip = format!("{link} ({} → {}): {label}", direction.from, direction.to);
    svg.raw(format_args!("<g><title>{}</title>", EscapedXml(&tip)));
    svg.line(
        from,
        middle,
        colour,
        &format!("stroke-width=\"{thickness}\"{dashes}"),
    );
    svg.raw("</g>");
}

/// Draws the name of a link and the labels of its directions, once if they are equal.
fn draw_label(svg: &mut SvgWriter, name: &str, link: &LinkGeometry, (x, y): Point) {
    let mut lines = vec![name.to_owned()];
    match link.directions[..] {
        [there, back] if there.label == back.label => lines.push(there.label.clone()),
        _ => lines.extend(
            link.directions
                .iter()
                .map(|one| format!("to {}: {}", one.to, one.label)),
        ),
    }
    let lines: Vec<String> = lines
        .iter()
        .map(|line| cut(line, 10.0, LABEL_WIDTH))
        .collect();
    let wide = lines
        .iter()
        .map(|line| width(line, 10.0))
        .fold(0.0, f64::max)
        + 8.0;
    let high = 12.0 * lines.len() as f64 + 4.0;
    let top = y - high / 2.0;
    let look = "rx=\"3\" fill=\"#ffffff\" fill-opacity=\"0.9\"";
    svg.rect((x - wide / 2.0, top), (wide, high), look);
    for (index, line) in lines.iter().enumerate() {
        let colour = if index == 0 { INK } else { GREY };
        svg.text(
            (x, top + 11.0 + 12.0 * index as f64),
            SMALL.colour(colour).middle(),
            line,
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn direction(link: &str, from: &str, to: &str) -> LinkDirection {
        LinkDirection {
            link: link.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            share: Some(0.5),
            label: "<b>".to_owned(),
            is_alarming: false,
        }
    }

    #[test]
    fn names_stay_text_and_parallel_links_are_apart() {
        let svg = link_map(&LinkMap {
            title: "t".to_owned(),
            subtitle: String::new(),
            quantity: "use".to_owned(),
            directions: vec![direction("x", "a&", "b"), direction("y", "b", "a&")],
        });
        assert!(svg.contains("x (a&amp; → b): &lt;b&gt;") && !svg.contains("<b>"));
        assert!(!svg.contains("NaN"));
        let middles = middles(&[[0, 1], [1, 0]], &[(0.0, 0.0), (100.0, 0.0)]);
        assert_eq!(middles, [(50.0, -32.0), (50.0, 32.0)]);
    }
}
