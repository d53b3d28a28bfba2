//! The report section on shared links: their use, and their queues over time.

use std::collections::BTreeMap;

use super::page_blocks::{figure, picture, section as titled, table, tops};
use crate::kind_traits::{PointDescription, TrialTables};
use crate::lab::{EventTimingRow, LinkTrafficRow};
use longhaul_report::number;
use longhaul_report::page::{Block, Cell, CellStyle, Section};
use longhaul_report::plot::{Axis, Line, LinePoint, LinkDirection, LinkMap, Picture};

/// Maximum number of trials that are shown, of directions in each table, and of those plotted.
const MAX_TRIALS: usize = 8;
const MAX_LISTED: usize = 24;
const MAX_PLOTTED: usize = 3;

/// A quantity that is plotted: its file name, its axis title, and its value in an interval.
type LinkQuantity = (&'static str, &'static str, fn(&LinkTrafficRow) -> f64);

const QUANTITIES: [LinkQuantity; 4] = [
    ("rate", "rate (Mbit/s)", |row| {
        row.bytes as f64 * 8e-6 / row.length_s
    }),
    ("wait", "mean queue delay (ms)", |row| row.mean_wait_ms),
    ("drops", "drops (1/s)", |row| {
        (row.queue_drops + row.lost + row.failure_drops) as f64 / row.length_s
    }),
    ("marks", "ECN marks (1/s)", |row| {
        row.marks as f64 / row.length_s
    }),
];

/// The first trial of a strategy on a topology.
struct FirstTrialLinkTraffic<'a> {
    trial: &'a TrialTables,
    name: String,
    /// The rows of each direction, the busiest direction first.
    directions: Vec<LinkDirectionRows>,
}

/// The rows of one direction of a link; there is at least one.
struct LinkDirectionRows(Vec<LinkTrafficRow>);

impl LinkDirectionRows {
    fn name(&self) -> String {
        let LinkTrafficRow { link, from, to, .. } = &self.0[0];
        format!("{link} ({from} → {to})")
    }

    fn sum(&self, count: fn(&LinkTrafficRow) -> u64) -> u64 {
        self.0.iter().map(count).sum()
    }

    /// Returns the time from the start of the load until the end of the record.
    fn seconds(&self) -> f64 {
        self.0
            .iter()
            .map(|row| row.at_s + row.length_s)
            .fold(f64::MIN_POSITIVE, f64::max)
    }

    fn megabits(&self) -> f64 {
        self.sum(|row| row.bytes) as f64 * 8e-6 / self.seconds()
    }

    /// Returns the share of the time in which the link transmitted, unless it has no rate.
    fn utilization(&self) -> Option<f64> {
        let busy: f64 = self.0.iter().map(|row| row.busy_s).sum();
        (busy > 0.0 || self.sum(|row| row.packets) == 0).then(|| busy / self.seconds())
    }

    fn total_wait_ms(&self) -> f64 {
        self.0
            .iter()
            .map(|row| row.mean_wait_ms * row.packets as f64)
            .sum()
    }

    /// Returns the points of a quantity, with zeros around intervals that have no row.
    fn points(&self, value: fn(&LinkTrafficRow) -> f64) -> Vec<LinePoint> {
        let mut points = Vec::new();
        let mut end = 0.0;
        for row in self
            .0
            .iter()
            .filter(|row| row.at_s + row.length_s / 2.0 >= 0.0)
        {
            let half = row.length_s / 2.0;
            if row.at_s > end + half {
                points.extend([(end + half, 0.0), (row.at_s - half, 0.0)]);
            }
            points.push((row.at_s + half, value(row)));
            end = row.at_s + row.length_s;
        }
        // The last interval is incomplete.
        points.pop();
        points
            .into_iter()
            .map(|(x, y)| LinePoint::upright(x, y, (y, y)))
            .collect()
    }
}

fn shown<'a>(
    trials: &'a [TrialTables],
    point: &PointDescription,
) -> Vec<FirstTrialLinkTraffic<'a>> {
    let mut first = BTreeMap::new();
    for trial in trials
        .iter()
        .filter(|trial| trial.tables.contains_key("links"))
    {
        first
            .entry((trial.record.topology, trial.record.strategy))
            .or_insert(trial);
    }
    let all = first
        .into_iter()
        .take(MAX_TRIALS)
        .filter_map(|((topology, strategy), trial)| {
            let mut name = point.strategies.get(strategy)?.name.clone();
            if point.topologies.len() > 1 {
                name = format!("{name} on {}", point.topologies.get(topology)?.name);
            }
            let rows: Vec<LinkTrafficRow> = trial.rows();
            let groups = rows.chunk_by(|a, b| a.link == b.link && a.from == b.from);
            let mut directions: Vec<LinkDirectionRows> = groups
                .map(|rows| LinkDirectionRows(rows.to_vec()))
                .collect();
            directions.sort_by(|a, b| {
                let waits = b.total_wait_ms().total_cmp(&a.total_wait_ms());
                waits.then(b.megabits().total_cmp(&a.megabits()))
            });
            Some(FirstTrialLinkTraffic {
                trial,
                name,
                directions,
            })
        });
    all.collect()
}

/// Returns the pictures of the links' use, each with its file name.
pub(super) fn maps(trials: &[TrialTables], point: &PointDescription) -> Vec<(String, Picture)> {
    let maps = shown(trials, point).into_iter().map(|traffic| {
        let mut directions: Vec<LinkDirection> = traffic
            .directions
            .iter()
            .map(|direction| {
                let row = &direction.0[0];
                LinkDirection {
                    link: row.link.clone(),
                    from: row.from.clone(),
                    to: row.to.clone(),
                    share: direction.utilization(),
                    label: format!("{} Mbit/s", number(direction.megabits(), 1, false)),
                    is_alarming: direction.sum(|row| row.failure_drops) > 0,
                }
            })
            .collect();
        // The same order gives all trials the same layout.
        directions.sort_by(|a, b| (&a.link, &a.from).cmp(&(&b.link, &b.from)));
        let map = LinkMap {
            title: "Link utilization".to_owned(),
            subtitle: format!("{}, mean over the first trial", traffic.name),
            quantity: "utilization".to_owned(),
            directions,
        };
        (map_name(&traffic), Picture::Links(map))
    });
    maps.collect()
}

fn map_name(traffic: &FirstTrialLinkTraffic) -> String {
    let record = &traffic.trial.record;
    format!("links-t{}-s{}", record.topology, record.strategy)
}

/// Builds the section, or returns `None` if no trial had shared links.
pub(super) fn section(trials: &[TrialTables], point: &PointDescription) -> Option<Section> {
    let traffic = shown(trials, point);
    let first = traffic.first()?;
    let text = format!(
        "These link counters come from the first trial of each strategy; each trial's folder has \
         all counters in `links.csv`. Maps of the topology with each link's utilization are in \
         files such as figures/{}.svg.",
        map_name(first)
    );
    let mut blocks = vec![Block::Text(text)];
    blocks.extend(traffic.iter().map(totals));
    let mut plotted: Vec<String> = Vec::new();
    for direction in (0..MAX_PLOTTED).flat_map(|rank| {
        traffic
            .iter()
            .filter_map(move |one| one.directions.get(rank))
    }) {
        let is_notable = plotted.is_empty()
            || direction.0.iter().any(|row| {
                row.longest_wait_ms >= 1.0 || row.queue_drops + row.failure_drops + row.marks > 0
            });
        if is_notable && plotted.len() < MAX_PLOTTED && !plotted.contains(&direction.name()) {
            plotted.push(direction.name());
        }
    }
    for (index, name) in plotted.iter().enumerate() {
        blocks.extend(
            QUANTITIES
                .iter()
                .filter_map(|quantity| over_time(&traffic, (index, name), quantity)),
        );
    }
    Some(titled("Links", blocks))
}

fn totals(traffic: &FirstTrialLinkTraffic) -> Block {
    let head = [
        "link",
        "rate (Mbit/s)",
        "utilization (%)",
        "mean queue delay (ms)",
        "max queue delay (ms)",
        "queue drops",
        "ECN marks",
        "lost",
        "dropped by link failures",
    ];
    let rows = traffic.directions.iter().take(MAX_LISTED).map(|direction| {
        let packets = direction.sum(|row| row.packets).max(1);
        let figures = [
            Some(direction.megabits()),
            direction.utilization().map(|share| 100.0 * share),
            Some(direction.total_wait_ms() / packets as f64),
            direction
                .0
                .iter()
                .map(|row| row.longest_wait_ms)
                .reduce(f64::max),
        ];
        let counts = [
            direction.sum(|row| row.queue_drops),
            direction.sum(|row| row.marks),
            direction.sum(|row| row.lost),
            direction.sum(|row| row.failure_drops),
        ];
        let figures =
            figures.map(|value| value.map_or("–".to_owned(), |value| number(value, 1, false)));
        let texts = figures
            .into_iter()
            .chain(counts.map(|count| number(count as f64, 0, false)));
        let cells = texts.map(|text| Cell::new(text, CellStyle::Number));
        [Cell::plain(direction.name())]
            .into_iter()
            .chain(cells)
            .collect()
    });
    Block::Table(table(
        format!("The busiest links: {}", traffic.name),
        &head,
        rows.collect(),
    ))
}

/// Plots a quantity of the direction `name`, unless it is zero throughout.
fn over_time(
    traffic: &[FirstTrialLinkTraffic],
    (index, name): (usize, &str),
    quantity: &LinkQuantity,
) -> Option<Block> {
    let (file, axis, value) = quantity;
    let lines = traffic.iter().enumerate().filter_map(|(category, one)| {
        let direction = one
            .directions
            .iter()
            .find(|direction| direction.name() == name)?;
        Some(Line::new(&one.name, category, direction.points(*value)))
    });
    let lines: Vec<Line> = lines.collect();
    let heights = tops(&lines);
    if heights.iter().all(|height| *height <= 0.0) {
        return None;
    }
    let times = lines
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.at.0);
    let x = Axis::over("time since the start of the load (s)", times.chain([0.0]));
    let y = Axis::from_zero(axis, heights, false);
    let title = format!("Link {name}: {axis}");
    let mut picture = picture(&title, vec!["the first trial".to_owned()], (x, y), lines);
    let events = traffic[0].trial.rows::<EventTimingRow>().into_iter();
    picture.events = events.map(|event| (event.at_s, event.what)).collect();
    let caption = "The link's counters over time, with the plan's events marked.".to_owned();
    Some(figure(
        &format!("link-{}-{file}", index + 1),
        caption,
        picture,
    ))
}
