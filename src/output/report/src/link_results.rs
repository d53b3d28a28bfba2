//! Presents the links of a network, and the verdicts on them, as text, JSON and pictures.

use std::collections::HashMap;

use serde_json::{Value, json};

use crate::number_format::counted;
use crate::plot::{LinkDirection, LinkMap};
use crate::rate_check_results::rounded;
use longhaul_core::sanitize::OneLine;
use longhaul_core::units::Span;
use longhaul_measure::LinkVerdict;
use longhaul_shaping::{Hop, Topology};

/// Maximum number of directions that get a line without being wrong.
const MAX_LINES: usize = 24;

/// Describes the verdict on each direction of each link, as in
/// `link atlantic (eu → us): PASS: 2 senders share 99.8mbit of 100mbit; probes wait 99ms of 100ms`.
pub fn link_lines(verdicts: &[LinkVerdict]) -> Vec<String> {
    lines(verdicts, verdicts.len() > MAX_LINES)
}

/// Like [`link_lines`], but only counts the directions that are not wrong if `is_brief` is set.
pub(crate) fn lines(verdicts: &[LinkVerdict], is_brief: bool) -> Vec<String> {
    let shown = verdicts
        .iter()
        .filter(|verdict| !is_brief || verdict.is_wrong());
    let mut lines: Vec<String> = shown
        .map(|verdict| {
            let LinkVerdict { link, from, to, .. } = verdict;
            OneLine(format!("link {link} ({from} → {to}): {}", outcome(verdict))).to_string()
        })
        .collect();
    if is_brief {
        let mut counts = std::collections::BTreeMap::new();
        for verdict in verdicts.iter().filter(|verdict| !verdict.is_wrong()) {
            *counts.entry(verdict.found.as_ref().err()).or_insert(0usize) += 1;
        }
        lines.extend(counts.into_iter().map(|(reason, count)| {
            let outcome = reason.map_or("PASS".to_owned(), |why| format!("not judged: {why}"));
            format!("links, {}: {outcome}", counted(count, "direction"))
        }));
    }
    lines
}

fn outcome(verdict: &LinkVerdict) -> String {
    let rate = match &verdict.found {
        Ok(rate) => rounded(*rate),
        Err(why) => return format!("not judged: {why}"),
    };
    let senders = match verdict.senders() {
        1 => "its only sender gets".to_owned(),
        count => format!("{count} senders get"),
    };
    let wait = verdict.wait.as_ref().map_or(String::new(), |wait| {
        let [measured, intended] = [wait.measured, wait.intended].map(milliseconds);
        format!("; queue delay is {measured} (intended {intended})")
    });
    let word = if verdict.is_wrong() { "FAIL" } else { "PASS" };
    format!("{word}: {senders} {rate} of {}{wait}", verdict.intended)
}

fn milliseconds(span: Span) -> Span {
    Span::from_millis((span.as_nanos() + 500_000) / 1_000_000)
}

/// Returns the verdicts as a JSON list.
pub fn links_json(verdicts: &[LinkVerdict]) -> Value {
    let entries = verdicts.iter().map(|verdict| {
        let found = verdict.found.as_ref();
        let wait = verdict.wait.as_ref();
        json!({
            "link": verdict.link,
            "from": verdict.from,
            "to": verdict.to,
            "senders": verdict.senders(),
            "intended_bits_per_second": verdict.intended.bits_per_second(),
            "measured_bits_per_second": found.ok().map(|rate| rate.bits_per_second()),
            "intended_wait_ms": wait.map(|wait| wait.intended.as_millis_f64()),
            "measured_wait_ms": wait.map(|wait| wait.measured.as_millis_f64()),
            "not_judged": found.err(),
            "wrong": verdict.is_wrong(),
        })
    });
    entries.collect()
}

impl LinkMap {
    /// Shows how many paths cross each direction of each link.
    pub fn from_routes(title: &str, subtitle: &str, topology: &Topology) -> Self {
        let router = topology.router();
        let mut counts: HashMap<(String, String), usize> = HashMap::new();
        for from in 0..topology.nodes.len() {
            for hop in router
                .routes(from)
                .iter()
                .flatten()
                .flat_map(|route| route.hops.iter())
            {
                *counts
                    .entry((hop.link.clone(), hop.from.clone()))
                    .or_default() += 1;
            }
        }
        let busiest = counts.values().copied().max().unwrap_or(1);
        let directions = topology.hops.iter().map(|hop| {
            let paths = counts
                .get(&(hop.link.clone(), hop.from.clone()))
                .copied()
                .unwrap_or(0);
            let rate = hop
                .impairment
                .rate
                .map_or(String::new(), |rate| format!(" {rate}"));
            let label = format!("{}{rate}, {}", hop.impairment.delay, counted(paths, "path"));
            direction(hop, Some(paths as f64 / busiest as f64), label)
        });
        Self {
            title: title.to_owned(),
            subtitle: subtitle.to_owned(),
            quantity: "number of paths, relative to the busiest link".to_owned(),
            directions: directions.collect(),
        }
    }

    /// Shows the rate that each direction of each link carried while it was filled.
    pub fn from_verdicts(subtitle: &str, topology: &Topology, verdicts: &[LinkVerdict]) -> Self {
        let verdicts: HashMap<_, _> = verdicts
            .iter()
            .map(|one| ((&one.link, &one.from), one))
            .collect();
        let directions =
            topology
                .hops
                .iter()
                .map(|hop| match verdicts.get(&(&hop.link, &hop.from)) {
                    Some(
                        verdict @ LinkVerdict {
                            found: Ok(rate),
                            intended,
                            ..
                        },
                    ) => {
                        let share =
                            rate.bits_per_second() as f64 / intended.bits_per_second() as f64;
                        LinkDirection {
                            is_alarming: verdict.is_wrong(),
                            ..direction(
                                hop,
                                Some(share),
                                format!("{} of {intended}", rounded(*rate)),
                            )
                        }
                    }
                    Some(verdict) => {
                        direction(hop, None, format!("{}, not judged", verdict.intended))
                    }
                    None => direction(hop, None, "no rate limit".to_owned()),
                });
        Self {
            title: "Measured rates of saturated links".to_owned(),
            subtitle: subtitle.to_owned(),
            quantity: "measured / intended rate".to_owned(),
            directions: directions.collect(),
        }
    }
}

fn direction(hop: &Hop, share: Option<f64>, label: String) -> LinkDirection {
    LinkDirection {
        link: hop.link.clone(),
        from: hop.from.clone(),
        to: hop.to.clone(),
        share,
        label,
        is_alarming: hop.is_failed,
    }
}
