//! Interprets latency keys such as `latency`, `delay_ms` or `rtt` in graphs and JSON, and parses
//! their values.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::{GraphProblem, is_zero, short_unit};
use crate::csv::delay_cell;
use crate::error::{Kind, Problem};
use crate::imported_network::ImportScope;
use crate::interpretation_notes::counted;
use crate::path_value_table::Quantity;
use crate::read_options::ReadOptions;
use longhaul_core::units::{DeclaredUnit, Delay, DelayUnit, Probability};
use longhaul_matrix::Metadata;
use longhaul_sheet::{ColumnHeader, ColumnMeaning, NumberFormatDetector};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LatencyKey {
    /// Priority of this key if an edge has several latency keys; lower is preferred.
    pub(crate) rank: u8,
    pub(crate) round_trip: bool,
    pub(crate) unit: Option<DelayUnit>,
}

/// Classification of an edge attribute by its key, such as `latency`, `delay_us`, `rttMs` or
/// `packet_loss`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EdgeAttributeKind {
    /// A delay or a round trip.
    Latency(LatencyKey),
    /// A latency with an unknown unit, such as `delay_ticks`.
    OddLatency,
    /// Loss or jitter, which a delay matrix cannot represent.
    Impairment,
}

/// Exclusive upper bound on the ranks of `latency` and `delay` keys. If an edge has several such
/// keys, their values must agree.
const PLAIN_RANK_LIMIT: u8 = 4;

impl EdgeAttributeKind {
    /// Classifies an attribute key. Returns `None` if it names neither a latency nor an impairment.
    pub(crate) fn from_key(key: &str) -> Option<Self> {
        // Fast path for the most common keys in large files.
        match key {
            "id" | "source" | "target" | "from" | "to" | "label" => return None,
            "latency" => return Some(Self::Latency(LatencyKey::default())),
            "packet_loss" => return Some(Self::Impairment),
            _ => {}
        }
        let column = ColumnHeader::from_header(key, 0);
        let round_trip = column.field == Some(ColumnMeaning::Rtt);
        match column.field? {
            ColumnMeaning::Loss | ColumnMeaning::Jitter => Some(Self::Impairment),
            ColumnMeaning::Delay | ColumnMeaning::Rtt => {
                if column.odd_unit.is_some() || column.strange.is_some() {
                    return Some(Self::OddLatency);
                }
                let lower = key.to_lowercase();
                // Words such as `value` or `mean` denote a latency only in table headers, not in
                // edge keys.
                let rank = STEMS.iter().position(|stem| lower.contains(stem))?;
                let exact = usize::from(!lower.starts_with(STEMS[rank]));
                let unit = column.unit.and_then(DeclaredUnit::time);
                let rank = u8::try_from(2 * rank + exact).unwrap_or(u8::MAX);
                Some(Self::Latency(LatencyKey {
                    rank,
                    round_trip,
                    unit,
                }))
            }
            _ => None,
        }
    }
}

/// Substrings that identify a key as a latency, in order of preference.
const STEMS: [&str; 12] = [
    "latency", "delay", "rtt", "round", "owd", "one", "ping", "latenz", "latenc", "icmp", "two",
    "lag",
];

/// A parser of latency values, which also tracks the options and keys that were not used.
pub(crate) struct LatencyParser {
    options: ReadOptions,
    /// Fallback unit for numbers without one.
    default: Option<DelayUnit>,
    unit_used: bool,
    /// For each loss or jitter key, the number of values that were ignored.
    dropped: BTreeMap<String, usize>,
    /// Latency keys that were ignored because of an unknown unit, or in favour of another key.
    unused: BTreeSet<String>,
    /// True if the caller takes the loss of edges, with [`take_loss`](Self::take_loss).
    reads_loss: bool,
    loss: Probability,
}

impl LatencyParser {
    pub(crate) fn new(options: ReadOptions) -> Self {
        Self {
            options,
            default: None,
            unit_used: false,
            dropped: BTreeMap::new(),
            unused: BTreeSet::new(),
            reads_loss: false,
            loss: Probability::ZERO,
        }
    }

    /// Creates a parser for the edges of a graph.
    pub(crate) fn for_graph(options: ReadOptions, scope: ImportScope) -> Self {
        Self {
            reads_loss: scope == ImportScope::All,
            ..Self::new(options)
        }
    }

    /// Returns the loss among the attributes that were last given to [`choose`](Self::choose).
    pub(super) fn take_loss(&mut self) -> Probability {
        std::mem::take(&mut self.loss)
    }

    /// Creates a parser for tables, where bare numbers are milliseconds as in CSV.
    pub(crate) fn for_table(options: ReadOptions) -> Self {
        Self {
            default: Some(DelayUnit::Ms),
            ..Self::new(options)
        }
    }

    /// Returns `true` if round trips are to be halved into one-way delays.
    pub(crate) fn splits(&self) -> bool {
        self.options.split_rtt.is_some()
    }

    /// Returns the preferred latency among an edge's attributes, and rejects or drops its
    /// impairments. Round trips are preferred with `--split-rtt`, one-way delays otherwise.
    pub(crate) fn choose<'k, T>(
        &mut self,
        attributes: impl Iterator<Item = (&'k str, EdgeAttributeKind, T)>,
        text: impl Fn(&T) -> Option<Cow<'_, str>>,
    ) -> Result<Option<(LatencyKey, T)>, Problem> {
        let mut best: Option<(LatencyKey, T)> = None;
        let mut best_key = "";
        let mut odd = None;
        for (key, attribute, value) in attributes {
            match attribute {
                EdgeAttributeKind::Impairment => {
                    self.drop_impairment(key, &text(&value).unwrap_or_default())?;
                }
                EdgeAttributeKind::OddLatency => {
                    odd = Some(key);
                    self.skip(key);
                }
                EdgeAttributeKind::Latency(latency_key) => {
                    let Some((known, first)) = &best else {
                        best = Some((latency_key, value));
                        best_key = key;
                        continue;
                    };
                    if known.round_trip == latency_key.round_trip
                        && known.rank.max(latency_key.rank) < PLAIN_RANK_LIMIT
                        && text(first) != text(&value)
                    {
                        return Err(GraphProblem::Twice(delay_cell::excerpt(key)).into());
                    }
                    if self.priority(latency_key) < self.priority(*known) {
                        best = Some((latency_key, value));
                        self.skip(std::mem::replace(&mut best_key, key));
                    } else {
                        self.skip(key);
                    }
                }
            }
        }
        match odd {
            Some(key) if best.is_none() => {
                Err(GraphProblem::OddUnit(delay_cell::excerpt(key)).into())
            }
            _ => Ok(best),
        }
    }

    /// Returns a sort key for choosing between latency attributes; lower is preferred.
    fn priority(&self, latency_key: LatencyKey) -> (bool, u8) {
        (latency_key.round_trip != self.splits(), latency_key.rank)
    }

    fn skip(&mut self, key: &str) {
        if !self.unused.contains(key) {
            self.unused.insert(key.to_owned());
        }
    }

    pub(super) const fn ignores_unsupported(&self) -> bool {
        self.options.ignore_unsupported
    }

    pub(crate) fn unused(&self) -> &BTreeSet<String> {
        &self.unused
    }

    fn drop_impairment(&mut self, key: &str, value: &str) -> Result<(), Problem> {
        if is_zero(value) {
            return Ok(());
        }
        let column = ColumnHeader::from_header(key, 0);
        if self.reads_loss && column.field == Some(ColumnMeaning::Loss) {
            self.loss = parse_loss(&column, value).ok_or_else(|| GraphProblem::Loss {
                key: delay_cell::excerpt(key),
                value: delay_cell::excerpt(value),
            })?;
            return Ok(());
        }
        let key = delay_cell::excerpt(key);
        if !self.options.ignore_unsupported {
            let value = delay_cell::excerpt(value);
            return Err(GraphProblem::Unsupported { key, value }.into());
        }
        *self.dropped.entry(key).or_default() += 1;
        Ok(())
    }

    /// Parses a latency value. Round trips are returned unhalved; [`parse`](crate::parse) halves
    /// the whole matrix.
    pub(crate) fn read(&mut self, text: &str, latency_key: LatencyKey) -> Result<Delay, Problem> {
        let plain = plain(text);
        let number = plain.parse::<f64>();
        let is_bare = number.is_ok_and(|number| number.is_finite() && number >= 0.0);
        let unit = match (latency_key.unit, self.options.latency_unit) {
            _ if !is_bare => DelayUnit::Ms,
            (Some(unit), _) => unit,
            (None, Some(unit)) => {
                self.unit_used = true;
                unit
            }
            (None, None) => self
                .default
                .ok_or_else(|| GraphProblem::NoUnit(delay_cell::excerpt(&plain)))?,
        };
        if latency_key.round_trip && !self.splits() {
            return Err(Problem::SplitNeeded);
        }
        // On failure, parse the original text so that the error quotes the file.
        let ns = delay_cell::parse(&plain, Kind::OneWay, unit)
            .or_else(|_| delay_cell::parse(text, Kind::OneWay, unit))?;
        Ok(Delay::from_nanos(ns))
    }

    /// Fails if `--latency-unit` had no effect; otherwise records in `metadata` how the values were
    /// read.
    pub(crate) fn finish(&self, metadata: &mut Metadata) -> Result<(), Problem> {
        if self.options.latency_unit.is_some() && !self.unit_used {
            return Err(GraphProblem::UnitUnused.into());
        }
        let comments = &mut metadata.comments;
        for (key, count) in &self.dropped {
            let edges = counted(*count, "edge");
            comments.push(format!("dropped: attribute `{key}` of {edges}"));
        }
        if self.splits() {
            comments.push("round trips, halved to get one-way delays".to_owned());
        }
        Ok(())
    }
}

/// Parses a loss. A bare number needs a key that gives its unit: `loss_percent`, or Shadow's
/// `packet_loss`, which is a fraction.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The range is checked.
fn parse_loss(column: &ColumnHeader, value: &str) -> Option<Probability> {
    let value = plain(value);
    match value.parse::<f64>() {
        Ok(fraction) if column.text == "packet_loss" => (0.0..=1.0)
            .contains(&fraction)
            .then(|| Probability::from_billionths((fraction * 1e9).round() as u32))?,
        Ok(_) => Probability::plain(&value, column.unit),
        Err(_) => value.parse().ok(),
    }
}

/// Normalizes a number's unit and exponent: `5.0E-2 msec` becomes `0.050ms`. Other text is
/// unchanged.
fn plain(text: &str) -> String {
    let number = NumberFormatDetector::default().plain(text);
    short_unit(number.ok().flatten().as_deref().unwrap_or(text))
}
