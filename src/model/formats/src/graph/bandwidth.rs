//! Reads the bandwidths of a graph's nodes and edges.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};

use super::error::GraphProblem;
use crate::csv::delay_cell::excerpt;
use crate::interpretation_notes::first_few;
use crate::path_value_table::Quantity;
use longhaul_core::units::{DeclaredUnit, Rate};
use longhaul_sheet::{ColumnHeader, ColumnMeaning, NumberFormatDetector};

/// Units of Shadow that longhaul's own files do not have, in bits per second.
const SHADOW_UNITS: [(&str, u64); 5] = [
    ("Kibit", 1 << 10),
    ("Mibit", 1 << 20),
    ("Gibit", 1 << 30),
    ("Tibit", 1 << 40),
    ("Tbit", 1_000_000_000_000),
];

/// The rates at which a node sends and receives.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct AccessRates {
    pub(super) up: Option<Rate>,
    pub(super) down: Option<Rate>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BandwidthKey {
    Up,
    Down,
    Edge,
    /// Another rate, such as `bandwidth_used`.
    Unknown,
}

/// A parser of bandwidth attributes, which tracks those that it cannot use.
#[derive(Debug, Default)]
pub(crate) struct BandwidthParser {
    /// The role and unit of each key. Cached because large files repeat a few keys.
    keys: HashMap<String, Option<(BandwidthKey, Option<DeclaredUnit>)>>,
    unread: BTreeSet<String>,
    /// The first key and value that would limit a rate, but cannot be read.
    invalid: Option<(String, String)>,
}

impl BandwidthParser {
    /// Returns the rates among the attributes of a node.
    pub(crate) fn access<'a>(
        &mut self,
        attributes: impl Iterator<Item = (&'a str, Cow<'a, str>)>,
    ) -> AccessRates {
        let [up, down] = self.read([BandwidthKey::Up, BandwidthKey::Down], attributes);
        AccessRates { up, down }
    }

    /// Returns the rate among the attributes of an edge.
    pub(crate) fn edge<'a>(
        &mut self,
        attributes: impl Iterator<Item = (&'a str, Cow<'a, str>)>,
    ) -> Option<Rate> {
        let [rate] = self.read([BandwidthKey::Edge], attributes);
        rate
    }

    /// Returns the first valid rate for each of `keys`.
    fn read<'a, const N: usize>(
        &mut self,
        keys: [BandwidthKey; N],
        attributes: impl Iterator<Item = (&'a str, Cow<'a, str>)>,
    ) -> [Option<Rate>; N] {
        let mut rates = [None; N];
        for (key, text) in attributes {
            if !self.keys.contains_key(key) {
                self.keys.insert(key.to_owned(), classify(key));
            }
            let Some((role, unit)) = self.keys[key] else {
                continue;
            };
            match (
                keys.iter().position(|wanted| *wanted == role),
                parse(&text, unit),
            ) {
                (Some(index), Some(rate)) if rates[index].is_none_or(|first| first == rate) => {
                    rates[index] = Some(rate);
                }
                (position, _) => {
                    // Tools write 0 for a link without a limit.
                    if position.is_some() && text.contains(|c| ('1'..='9').contains(&c)) {
                        self.invalid
                            .get_or_insert_with(|| (excerpt(key), excerpt(&text)));
                    }
                    self.unread.insert(excerpt(key));
                }
            }
        }
        rates
    }

    /// Fails if a rate of the graph would be missing from the network.
    pub(super) fn check(&mut self) -> Result<(), GraphProblem> {
        match self.invalid.take() {
            Some((key, value)) => Err(GraphProblem::Bandwidth { key, value }),
            None => Ok(()),
        }
    }

    pub(super) fn note(&self) -> Option<String> {
        let names = self.unread.iter().map(|key| format!("`{key}`"));
        (!self.unread.is_empty()).then(|| {
            format!(
                "ignored bandwidths: {}; write a rate above 0 with its unit, such as \"10 Mbit\", \
                 as `bandwidth` of an edge, or as `bandwidth_up` and `bandwidth_down` of a node",
                first_few(names, self.unread.len())
            )
        })
    }
}

pub(super) fn is_bandwidth(key: &str) -> bool {
    classify(key).is_some()
}

fn classify(key: &str) -> Option<(BandwidthKey, Option<DeclaredUnit>)> {
    let column = ColumnHeader::from_header(key, 0);
    let lower = key.to_lowercase().replace("bandwidth", " bandwidth ");
    let mut role = BandwidthKey::Unknown;
    let mut is_rate = matches!(column.unit, Some(DeclaredUnit::Rate(_)));
    let mut has_other_words = false;
    for word in lower.split(|c: char| !c.is_alphanumeric()) {
        match word {
            "up" | "uplink" | "upload" | "upstream" => role = BandwidthKey::Up,
            "down" | "downlink" | "download" | "downstream" => role = BandwidthKey::Down,
            "bandwidth" | "bw" | "capacity" => is_rate = true,
            "" | "host" | "rate" | "speed" => {}
            _ => {
                has_other_words |=
                    !matches!(DeclaredUnit::from_name(word), Some(DeclaredUnit::Rate(_)));
            }
        }
    }
    if role != BandwidthKey::Unknown && !has_other_words {
        return Some((role, column.unit));
    }
    if column.field == Some(ColumnMeaning::Rate) {
        return Some((BandwidthKey::Edge, column.unit));
    }
    is_rate.then_some((BandwidthKey::Unknown, None))
}

/// Parses a rate of at least one byte per second. `unit` applies to a bare number.
fn parse(text: &str, unit: Option<DeclaredUnit>) -> Option<Rate> {
    let (text, unit) = SHADOW_UNITS
        .iter()
        .find_map(|(name, scale)| {
            Some((text.strip_suffix(name)?, Some(DeclaredUnit::Rate(*scale))))
        })
        .unwrap_or((text, unit));
    let text = NumberFormatDetector::default().plain(text).ok()??;
    let rate = Rate::plain(&text, unit).or_else(|| text.parse().ok())?;
    (rate.bits_per_second() >= 8).then_some(rate)
}
