//! Plots intended and measured delays over time as SVG, one panel per path on a shared time axis.

use super::axes::{Axis, AxisScale, PlotArea};
use super::chart_frame::sides;
use super::heading::{Heading, MARGIN};
use super::legend::{Legend, LegendSymbol, draw_lost, lost};
use super::svg::{AXIS, SvgNumber, SvgWriter, path};
use super::{PAGE_WIDTH, PageFormat};
use crate::Rgb;

/// The height of a panel.
const PANEL: f64 = 150.0;
const NAME_HEIGHT: f64 = 26.0;
/// The colour of measured delays. The plot's colours differ in lightness, so that they work in
/// greyscale.
const MEASURED: Rgb = Rgb(0, 90, 160);
const INTENDED: Rgb = Rgb(214, 96, 0);
const MARKED: Rgb = Rgb(150, 150, 150);

/// One probe on the time axis.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ProbePoint {
    /// Seconds since the start of the replay.
    pub at: f64,
    /// The delay in milliseconds; `None` if the probe was lost.
    pub delay: Option<f64>,
    /// True if the probe overlapped a change of its path's delay, and so is not judged.
    pub straddles: bool,
}

/// The intended and measured delays of one path over time.
#[derive(Debug, Clone, PartialEq)]
pub struct PathSeries {
    /// The panel title, such as "n1 → n2".
    pub name: String,
    /// The intended delay as ascending steps of (start in seconds, delay in milliseconds).
    pub intended: Vec<(f64, f64)>,
    /// The probes, in order.
    pub points: Vec<ProbePoint>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct DelayTimeSeries {
    pub title: String,
    pub subtitle: Vec<String>,
    /// The paths, one panel each.
    pub paths: Vec<PathSeries>,
    /// End of the replay in seconds.
    pub end: f64,
}

/// Renders intended delays as lines and probes as dots. Probes that overlapped a delay change are
/// pale, and lost ones are crosses.
pub fn course(series: &DelayTimeSeries) -> String {
    let firsts = series.paths.iter().filter_map(|path| path.points.first());
    let start = firsts.map(|point| point.at).fold(0.0, f64::min);
    let x = Axis {
        title: "time since the start of the replay (s)".to_owned(),
        ends: (start, series.end.max(start + 1e-3)),
        spacing: AxisScale::Even,
    };
    let axes: Vec<Axis> = series.paths.iter().map(y_axis).collect();
    let lefts = axes
        .iter()
        .map(|y| sides(y, PANEL, PageFormat::default()).0);
    let left = lefts.fold(0.0, f64::max);
    let right = PAGE_WIDTH - MARGIN - 10.0;
    let keys = [
        (LegendSymbol::Area(INTENDED.to_string()), "intended"),
        (LegendSymbol::Area(MEASURED.to_string()), "measured"),
        (
            LegendSymbol::Area(MARKED.to_string()),
            "during a step change, not judged",
        ),
        (LegendSymbol::Lost, "lost"),
    ];
    let legend = Legend::new(keys.map(|(key, name)| (key, name.to_owned())), right - left);
    let heading = Heading::new(&series.title, &series.subtitle, PAGE_WIDTH);
    let mut bottom = heading.bottom() + 8.0 + legend.height();
    let panels = axes.len() as f64 * (PANEL + NAME_HEIGHT);
    let mut svg = SvgWriter::new(PAGE_WIDTH, bottom + panels + PlotArea::below(&x));
    heading.draw(&mut svg);
    legend.draw(&mut svg, (left, heading.bottom() + 8.0));
    for (index, (path, y)) in series.paths.iter().zip(&axes).enumerate() {
        let top = bottom + NAME_HEIGHT;
        bottom = top + PANEL;
        let area = PlotArea {
            left,
            right,
            top,
            bottom,
            x: &x,
            y,
        };
        svg.text((left, top - 7.0), AXIS, &path.name);
        area.draw_y_axis(&mut svg);
        draw_intended(&mut svg, &area, path);
        draw_points(&mut svg, &area, path);
        area.draw_ticks(&mut svg);
        if index + 1 == axes.len() {
            area.draw_x_labels(&mut svg);
        }
    }
    svg.finish(&series.title)
}

/// Returns a panel's y axis, which ends slightly above both the intended delays and the 99th
/// percentile of the measured ones.
fn y_axis(path: &PathSeries) -> Axis {
    let intended = path.intended.iter().map(|(_, delay)| *delay);
    let mut seen: Vec<f64> = path.points.iter().filter_map(|point| point.delay).collect();
    seen.sort_by(f64::total_cmp);
    let usual = seen.get(seen.len() * 99 / 100).copied();
    let top = intended.chain(usual).fold(0.0, f64::max) * 1.15;
    Axis {
        title: "one-way (ms)".to_owned(),
        ends: (0.0, top.max(0.1)),
        spacing: AxisScale::Even,
    }
}

/// Draws the intended delay as a step line.
fn draw_intended(svg: &mut SvgWriter, area: &PlotArea, series: &PathSeries) {
    let changes = series.intended.iter().skip(1).map(|(at, _)| *at);
    let ends = changes.chain([area.x.ends.1]);
    let levels = series
        .intended
        .iter()
        .zip(ends)
        .flat_map(|((at, delay), end)| {
            let y = area.y(*delay);
            [(area.x(*at), y), (area.x(end), y)]
        });
    let data = path(levels);
    svg.raw(format_args!(
        "<path class=\"intended\" d=\"{data}\" fill=\"none\" stroke=\"{INTENDED}\" stroke-width=\"5\" stroke-opacity=\"0.55\"/>"
    ));
}

fn round_to_half(value: f64) -> SvgNumber {
    SvgNumber((value * 2.0).round() / 2.0)
}

/// Draws the probes, with one SVG path per dot style, which keeps the file small for many probes.
fn draw_points(svg: &mut SvgWriter, area: &PlotArea, path: &PathSeries) {
    for (class, colour, marked) in [("straddling", MARKED, true), ("measured", MEASURED, false)] {
        let points = path.points.iter().filter(|point| point.straddles == marked);
        let mut dots: Vec<String> = points
            .filter_map(|point| {
                let y = round_to_half(area.y(point.delay?));
                Some(format!("M{} {y}h0", round_to_half(area.x(point.at))))
            })
            .collect();
        // Skip dots that coincide with the previous one.
        dots.dedup();
        let data = dots.concat();
        svg.raw(format_args!(
            "<path class=\"{class}\" d=\"{data}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2.6\" stroke-linecap=\"round\"/>"
        ));
    }
    let gone = path.points.iter().filter(|point| point.delay.is_none());
    let crosses = gone.map(|point| lost((area.x(point.at), area.top + 6.0)));
    draw_lost(svg, &crosses.collect::<String>());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plot::png;

    fn point(index: u32) -> ProbePoint {
        ProbePoint {
            at: f64::from(index) / 10.0,
            delay: (index != 7).then_some(if index < 15 { 50.2 } else { 20.1 }),
            straddles: (13..16).contains(&index),
        }
    }

    #[test]
    fn draws_panels_and_all_probes() {
        let path = PathSeries {
            name: "n1 → n2".to_owned(),
            intended: vec![(0.0, 50.0), (1.5, 20.0)],
            points: (0..30).map(point).collect(),
        };
        let empty = PathSeries {
            points: vec![],
            ..path.clone()
        };
        let svg = course(&DelayTimeSeries {
            title: "Delays over time".to_owned(),
            subtitle: vec!["two steps".to_owned()],
            paths: vec![path, empty],
            end: 3.0,
        });
        assert_eq!(svg.matches("class=\"intended\"").count(), 2);
        assert_eq!(svg.matches("h0").count(), 29, "29 probes arrived");
        assert!(svg.contains("n1 → n2") && svg.contains("time since the start of the replay (s)"));
        assert!(png(&svg, 1.0).is_ok_and(|png| png.len() > 1_000));
    }
}
