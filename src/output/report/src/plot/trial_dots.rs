//! Draws the single trials behind a mean as dots, or as a box if there are many.

use super::Line;
use super::axes::PlotArea;
use super::svg::{SvgNumber, SvgWriter};
use crate::palette::category;
use crate::statistics::FiveNumberSummary;

/// Maximum number of trials at one position that are drawn as dots. More become a box.
pub const MAX_TRIAL_DOTS: usize = 12;
/// Width of a box, and of the strip over which dots are spread.
const WIDTH: f64 = 13.0;

pub(super) fn draw_trials(svg: &mut SvgWriter, area: &PlotArea, line: &Line) {
    let colour = category(line.category);
    for trials in line
        .points
        .chunk_by(|a, b| a.at.0.total_cmp(&b.at.0).is_eq())
    {
        let left = area.x(trials[0].at.0) - WIDTH / 2.0;
        let values: Vec<f64> = trials.iter().map(|trial| trial.at.1).collect();
        if values.len() > MAX_TRIAL_DOTS
            && let Some(summary) = FiveNumberSummary::from_samples(&values)
        {
            let [lower, median, upper] =
                [summary.lower, summary.median, summary.upper].map(|value| area.y(value));
            svg.rect(
                (left, upper),
                (WIDTH, lower - upper),
                format_args!(
                    "class=\"box\" fill=\"{colour}\" fill-opacity=\"0.2\" stroke=\"{colour}\""
                ),
            );
            svg.line(
                (left, median),
                (left + WIDTH, median),
                colour,
                "stroke-width=\"1.4\"",
            );
            continue;
        }
        let step = WIDTH / values.len() as f64;
        for (index, value) in values.iter().enumerate() {
            let x = SvgNumber(left + step * (index as f64 + 0.5));
            let y = SvgNumber(area.y(*value));
            svg.raw(format_args!(
                "<circle class=\"dot\" cx=\"{x}\" cy=\"{y}\" r=\"1.9\" fill=\"{colour}\" \
                 fill-opacity=\"0.55\"/>"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plot::{Axis, LineChart, LinePoint, MarkStyle, lines};

    #[test]
    fn few_trials_are_dots_and_many_are_a_box() {
        let trials = (0..12).map(|y| (1.0, y)).chain((0..13).map(|y| (2.0, y)));
        let points = trials.map(|(x, y)| LinePoint::upright(x, f64::from(y), (0.0, 0.0)));
        let svg = lines(&LineChart {
            title: String::new(),
            panel: None,
            subtitle: Vec::new(),
            x: Axis::over("x", [0.0, 3.0]),
            y: Axis::over("y", [0.0, 13.0]),
            lines: vec![Line {
                style: MarkStyle::Trials,
                ..Line::new("", 1, points.collect())
            }],
            events: Vec::new(),
            bounds: Vec::new(),
            signs: true,
        });
        let counts =
            ["dot", "box", "line"].map(|class| svg.matches(&format!("class=\"{class}\"")).count());
        assert_eq!(counts, [12, 1, 0]);
        assert!(svg.contains(&category(1).to_string()));
    }
}
