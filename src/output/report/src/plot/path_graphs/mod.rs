//! Draws the delay and loss of paths over time, in the manner of `SmokePing`.
//!
//! Each layer of a graph is one SVG path on whole pixels, so its size does not depend on the length
//! of the recording.

mod columns;

use std::fmt::Write;
use std::ops::Range;

use longhaul_core::units::{Delay, Probability};

use super::heading::{Heading, MARGIN};
use super::legend::{Legend, LegendSymbol};
use super::svg::{AXIS_SIZE, FAINT, GREY, INK, SvgWriter, TICK, TICK_SIZE, TextStyle};
use super::text_layout::{cut, width};
use crate::Rgb;
use crate::heat_map::node_name;
use crate::number_format::{delay_text, loss_text, number, ticks};
use crate::recording::{DelaySpread, History, PathHistory};
use crate::time_format::time_ticks;
use columns::{COLUMNS, Column, axis_period, merge_delays, resample, scale};

const WIDTH: f64 = COLUMNS as f64;
const HEIGHT: f64 = 100.0;
/// Height of the loss strip below a graph.
const STRIP: f64 = 7.0;
/// Space around a graph for its labels.
const LEFT: f64 = 72.0;
const RIGHT: f64 = 38.0;
const ABOVE: f64 = 32.0;
const BELOW: f64 = 30.0;
/// Minimum width of a loss, an outage or a gap, in pixels.
const MIN_MARK: usize = 3;
/// Width of the triangle above a clipped sample, in pixels.
const CLIP_MARK: usize = 8;

const PROBE_BAND: Rgb = Rgb(218, 218, 218);
const SAMPLE_BAND: Rgb = Rgb(150, 150, 150);
const GAP: Rgb = Rgb(200, 226, 248);
const WORST_LOSS: Rgb = Rgb(253, 208, 162);
const OUTAGE: Rgb = Rgb(215, 25, 28);
/// Loss classes, each with the share at which it starts.
const LOSS_CLASSES: [(f64, Rgb, &str); 4] = [
    (0.0, Rgb(0, 140, 100), "median, with loss under 1 %"),
    (0.01, Rgb(232, 190, 0), "from 1 %"),
    (0.1, Rgb(240, 120, 0), "from 10 %"),
    (0.25, Rgb(140, 30, 170), "from 25 %"),
];

/// Draws a legend, and one graph for each of `paths`.
pub(crate) fn path_graphs(
    title: &str,
    subtitle: &[String],
    history: &History,
    paths: &[&PathHistory],
) -> String {
    let page_width = LEFT + WIDTH + RIGHT;
    let heading = Heading::new(title, subtitle, page_width);
    let legend = legend(history);
    let mut top = (heading.bottom() + 6.0 + legend.height()).ceil();
    let height = top + paths.len() as f64 * (ABOVE + HEIGHT + BELOW) + MARGIN;
    let mut svg = SvgWriter::new(page_width, height);
    heading.draw(&mut svg);
    legend.draw(&mut svg, (LEFT, heading.bottom() + 6.0));
    let time_marks = time_marks(history);
    for path in paths {
        top += ABOVE;
        svg.raw(format_args!(
            "<g class=\"graph\" id=\"{}\" transform=\"translate({LEFT} {top})\">",
            graph_id(path)
        ));
        let graph = Graph {
            columns: resample(history, path),
            scale_ms: scale(history, path),
        };
        graph.draw_title(&mut svg, history, path);
        shade_worst_loss(&mut svg, history, path);
        graph.draw(&mut svg, &time_marks);
        svg.raw("</g>");
        top += HEIGHT + BELOW;
    }
    svg.finish(if title.is_empty() {
        "Delay and loss"
    } else {
        title
    })
}

/// Returns the ID of a path's graph, to which a page can link.
pub(crate) fn graph_id(path: &PathHistory) -> String {
    format!("path-{}-{}", path.from, path.to)
}

fn legend(history: &History) -> Legend {
    let mut entries = LOSS_CLASSES
        .map(|(_, colour, name)| (colour, name))
        .to_vec();
    entries.push((OUTAGE, "outage (100 %)"));
    if history.is_measured {
        entries.push((SAMPLE_BAND, "range of samples"));
        entries.push((PROBE_BAND, "range of probes"));
        entries.push((WORST_LOSS, "period of worst loss"));
        entries.push((GAP, "not measured"));
    }
    let entries = entries
        .into_iter()
        .map(|(colour, name)| (LegendSymbol::Area(colour.to_string()), name.to_owned()));
    Legend::new(entries, WIDTH)
}

/// Returns the position and label of each tick on the time axis.
fn time_marks(history: &History) -> Vec<(f64, String)> {
    let axis = axis_period(history);
    let per_second = WIDTH / axis.length().as_secs_f64();
    time_ticks(axis, history.has_dates)
        .into_iter()
        .map(|(at, label)| ((at - axis.start.as_secs_f64()) * per_second, label))
        .collect()
}

/// Sets the worst period of loss apart from stray lost probes, which can fill the strip.
fn shade_worst_loss(svg: &mut SvgWriter, history: &History, path: &PathHistory) {
    let Some(episode) = path.worst_loss else {
        return;
    };
    let axis = axis_period(history);
    let per_second = WIDTH / axis.length().as_secs_f64();
    let length = (episode.period.length().as_secs_f64() * per_second).clamp(MIN_MARK as f64, WIDTH);
    let start = episode
        .period
        .start
        .saturating_sub(axis.start)
        .as_secs_f64()
        * per_second;
    let x = start.min(WIDTH - length);
    fill(
        svg,
        "episode",
        WORST_LOSS,
        &format!("M{x:.0} 0h{length:.0}v{HEIGHT}h-{length:.0}z"),
    );
}

fn loss_colour(share: f64) -> Rgb {
    // A mean of equal shares can be a rounding error below them.
    let class = LOSS_CLASSES
        .into_iter()
        .rfind(|(start, ..)| share + 1e-12 >= *start);
    class.unwrap_or(LOSS_CLASSES[0]).1
}

/// The graph of one path. Its origin is the upper left corner.
struct Graph {
    columns: Vec<Column>,
    scale_ms: Range<f64>,
}

impl Graph {
    fn y(&self, millis: f64) -> f64 {
        let Range { start, end } = self.scale_ms;
        (HEIGHT * (end - millis) / (end - start))
            .round()
            .clamp(0.0, HEIGHT)
    }

    fn is_clipped(&self, delay: Delay) -> bool {
        delay.as_millis_f64() > self.scale_ms.end
    }

    fn draw_title(&self, svg: &mut SvgWriter, history: &History, path: &PathHistory) {
        let basis = if path.is_round_trip {
            "round trip"
        } else {
            "one way"
        };
        let mut facts = vec![basis.to_owned()];
        if history.is_measured {
            facts.extend(
                path.usual_delay
                    .map(|delay| format!("usually {}", delay_text(delay))),
            );
            facts.extend(path.loss.map(|loss| format!("loss {}", loss_text(loss))));
        }
        if let Some(spread) = merge_delays(&path.buckets)
            && self.is_clipped(spread.max)
        {
            facts.push(format!("clipped, peak {}", delay_text(spread.max)));
        }
        let facts = facts.join(" · ");
        let room = (WIDTH - width(&facts, TICK_SIZE) - 40.0) / 2.0;
        let [from, to] = [path.from, path.to].map(|node| node_name(&history.names, node));
        // Host names often differ only at the end, so they shrink before they are cut.
        let longest = width(&from, 1.0).max(width(&to, 1.0));
        let size = (room / longest).floor().clamp(8.0, AXIS_SIZE);
        let name = format!("{} → {}", cut(&from, size, room), cut(&to, size, room));
        svg.text((0.0, -10.0), TextStyle::new(size, INK), &name);
        svg.text((WIDTH, -10.0), TICK.end().colour(GREY), &facts);
    }

    fn draw(&self, svg: &mut SvgWriter, time_marks: &[(f64, String)]) {
        fill(svg, "gap", GAP, &self.bars(0.0, |column| column.has_gap));
        self.draw_axes(svg, time_marks);
        let probes = self.band(|spread| (spread.min, spread.max));
        fill(svg, "probes", PROBE_BAND, &probes);
        let samples = self.band(|spread| (spread.low, spread.high));
        fill(svg, "samples", SAMPLE_BAND, &samples);
        for (_, colour, _) in LOSS_CLASSES {
            let strip = self.bars(HEIGHT, |column| {
                column.worst_loss > Probability::ZERO
                    && loss_colour(column.worst_loss.as_f64()) == colour
            });
            fill(svg, "loss", colour, &strip);
        }
        let outages = self.bars(0.0, |column| column.worst_loss == Probability::ONE);
        fill(svg, "outage", OUTAGE, &outages);
        for (_, colour, _) in LOSS_CLASSES {
            let data = self.median(colour);
            if !data.is_empty() {
                svg.raw(format_args!(
                    "<path class=\"median\" d=\"{data}\" fill=\"none\" stroke=\"{colour}\" \
                     stroke-width=\"2\" stroke-linecap=\"round\" stroke-linejoin=\"round\"/>"
                ));
            }
        }
        fill(svg, "clipped", INK, &self.clip_marks());
        svg.frame((0.0, 0.0), (WIDTH, HEIGHT + STRIP), "none");
    }

    fn draw_axes(&self, svg: &mut SvgWriter, time_marks: &[(f64, String)]) {
        let (marks, decimals) = ticks(self.scale_ms.start, self.scale_ms.end, 5);
        for mark in marks {
            let y = self.y(mark);
            svg.line((0.0, y), (WIDTH, y), FAINT, "");
            let label = format!("{} ms", number(mark, decimals, false));
            svg.label((-6.0, y), TICK.end(), &label);
        }
        let bottom = HEIGHT + STRIP + 4.0;
        for (x, label) in time_marks {
            svg.line((*x, 0.0), (*x, bottom), FAINT, "");
            svg.text((*x, bottom + TICK_SIZE), TICK.middle(), label);
        }
    }

    /// Returns each run of consecutive columns that match, with the index of its first column.
    fn runs(&self, matches: impl Fn(&Column) -> bool) -> Vec<(usize, &[Column])> {
        let mut runs = Vec::new();
        let mut start = 0;
        for run in self.columns.chunk_by(|a, b| matches(a) == matches(b)) {
            if matches(&run[0]) {
                runs.push((start, run));
            }
            start += run.len();
        }
        runs
    }

    /// Returns path data for bars that reach from `top` to the bottom of the matching columns.
    fn bars(&self, top: f64, matches: impl Fn(&Column) -> bool) -> String {
        let height = HEIGHT + STRIP - top;
        let mut data = String::new();
        for (start, run) in self.runs(matches) {
            let length = run.len().max(MIN_MARK);
            let x = start
                .saturating_sub((length - run.len()) / 2)
                .min(COLUMNS - length);
            // Writing to a string cannot fail.
            let _ = write!(data, "M{x} {top}h{length}v{height}h-{length}z");
        }
        data
    }

    fn levels(&self, run: &[Column], value: impl Fn(DelaySpread) -> Delay) -> Vec<f64> {
        run.iter()
            .filter_map(|column| column.delay)
            .map(|spread| self.y(value(spread).as_millis_f64()))
            .collect()
    }

    /// Returns path data for the area between a lower and an upper delay.
    fn band(&self, edges: impl Fn(DelaySpread) -> (Delay, Delay)) -> String {
        let mut data = String::new();
        for (start, run) in self.runs(|column| column.delay.is_some()) {
            let mut lower = self.levels(run, |spread| edges(spread).0);
            let upper = self.levels(run, |spread| edges(spread).1);
            if lower != upper {
                lower.reverse();
                let outline = steps(&upper, "h") + &steps(&lower, "h-");
                // Writing to a string cannot fail.
                let _ = write!(data, "M{start} {}{outline}z", upper[0]);
            }
        }
        data
    }

    /// Returns path data for the parts of the median line that have `colour`.
    fn median(&self, colour: Rgb) -> String {
        let runs =
            self.runs(|column| column.delay.is_some() && loss_colour(column.mean_loss) == colour);
        let mut data = String::new();
        for (start, run) in runs {
            let levels = self.levels(run, |spread| spread.median);
            let previous = self.columns[start.saturating_sub(1)].delay;
            let y = previous.map_or(levels[0], |spread| self.y(spread.median.as_millis_f64()));
            // Writing to a string cannot fail.
            let _ = write!(data, "M{start} {y}{}", steps(&levels, "h"));
        }
        data
    }

    /// Returns path data for triangles above the samples that exceed the scale.
    fn clip_marks(&self) -> String {
        let mut data = String::new();
        let mut free = 0;
        for (x, column) in self.columns.iter().enumerate() {
            if x >= free
                && column
                    .delay
                    .is_some_and(|spread| self.is_clipped(spread.high))
            {
                // Writing to a string cannot fail.
                let _ = write!(data, "M{x} -6l{} 6h-{CLIP_MARK}z", CLIP_MARK / 2);
                free = x + CLIP_MARK;
            }
        }
        data
    }
}

/// Returns path data with one pixel at each level. `advance` is `h` (right) or `h-` (left).
fn steps(levels: &[f64], advance: &str) -> String {
    let mut data = String::new();
    for run in levels.chunk_by(|a, b| a.total_cmp(b).is_eq()) {
        // Writing to a string cannot fail.
        let _ = write!(data, "V{}{advance}{}", run[0], run.len());
    }
    data
}

fn fill(svg: &mut SvgWriter, class: &str, colour: Rgb, data: &str) {
    if !data.is_empty() {
        svg.raw(format_args!(
            "<path class=\"{class}\" d=\"{data}\" fill=\"{colour}\"/>"
        ));
    }
}
