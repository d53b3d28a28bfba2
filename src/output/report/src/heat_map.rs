//! [`HeatMap`]: validated heat map data, with colour scales and block averaging.

use super::number_format::number;
use super::palette::{Rgb, diverging, sequential};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Span;
use longhaul_matrix::{DelayMatrix, MAX_NODES};
use longhaul_measure::{DelayComparison, PathResult};

/// The type of colour scale.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeatMapKind {
    /// A scale that rises from zero, or over a given range. Used for delays.
    Sequential,
    /// A scale that is symmetric around zero. Used for errors.
    Diverging,
}

const DELAYS: (&str, HeatMapKind) = ("ms", HeatMapKind::Sequential);

/// An error from building a heat map.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HeatMapError {
    /// Too few or too many nodes.
    #[error("a heat map needs 2 to {MAX_NODES} nodes, but this one has {0}")]
    Nodes(usize),
    /// The number of values is not the square of the number of names.
    #[error("a heat map for {nodes} nodes needs {} values, but {values} were given", nodes * nodes)]
    NotSquare { nodes: usize, values: usize },
}

/// A heat map with one value per path; rows are senders and columns are receivers.
#[derive(Debug, Clone, PartialEq)]
pub struct HeatMap {
    pub(super) title: String,
    pub(super) subtitle: String,
    pub(super) names: Vec<NodeName>,
    /// Row-major values; `None` if unmeasured. The diagonal is ignored.
    values: Vec<Option<f64>>,
    pub(super) unit: String,
    pub(super) kind: HeatMapKind,
    range: Option<(f64, f64)>,
}

/// The content of a heat map cell, which covers one path or a square block of paths.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Cell {
    /// The path from a node to itself.
    Diagonal,
    /// None of the cell's paths was measured.
    Missing,
    /// The path's value, or the mean if the cell covers several paths.
    Value(f64),
}

/// A mapping from values to colours.
#[derive(Debug, Clone, Copy)]
pub(super) struct ColourScale {
    pub(super) low: f64,
    pub(super) high: f64,
    kind: HeatMapKind,
}

impl ColourScale {
    /// Returns the position of `value` in the range, from 0 to 1. The result is not clamped.
    pub(super) fn share(self, value: f64) -> f64 {
        (value - self.low) / (self.high - self.low)
    }

    pub(super) fn colour(self, value: f64) -> Rgb {
        self.at(self.share(value))
    }

    /// Returns the colour at a fraction of the range.
    pub(super) fn at(self, share: f64) -> Rgb {
        match self.kind {
            HeatMapKind::Sequential => sequential(share),
            HeatMapKind::Diverging => diverging(share),
        }
    }
}

impl HeatMap {
    /// Checks and builds a heat map of `values` (row-major, in `unit`). A value that is not finite
    /// counts as not measured.
    ///
    /// `subtitle` describes the data and its source; the node count and value range are appended to
    /// it.
    pub fn new(
        (title, subtitle): (&str, &str),
        names: &[NodeName],
        values: Vec<Option<f64>>,
        unit: &str,
        kind: HeatMapKind,
    ) -> Result<Self, HeatMapError> {
        let nodes = names.len();
        if !(2..=MAX_NODES).contains(&nodes) {
            return Err(HeatMapError::Nodes(nodes));
        }
        if values.len() != nodes * nodes {
            return Err(HeatMapError::NotSquare {
                nodes,
                values: values.len(),
            });
        }
        let heading = (title, subtitle);
        Ok(Self::unchecked(heading, names, values, (unit, kind)))
    }

    /// Creates a heat map of the delays in `matrix`, in milliseconds.
    pub fn from_matrix(title: &str, subtitle: &str, matrix: &DelayMatrix) -> Self {
        let values = matrix
            .delays()
            .iter()
            .map(|delay| Some(delay.as_millis_f64()))
            .collect();
        Self::unchecked((title, subtitle), matrix.names(), values, DELAYS)
    }

    /// Creates a heat map of the round-trip times in `matrix`, in milliseconds.
    pub fn from_round_trips(title: &str, subtitle: &str, matrix: &DelayMatrix) -> Self {
        let n = matrix.len();
        let values = (0..n * n)
            .map(|index| Some(matrix.round_trip(index / n, index % n).as_millis_f64()))
            .collect();
        Self::unchecked((title, subtitle), matrix.names(), values, DELAYS)
    }

    /// Creates a heat map of the measured median delays in milliseconds, one-way or round-trip
    /// depending on which `comparison` uses. `names` are the nodes of the comparison's matrix.
    pub fn from_measured(
        title: &str,
        subtitle: &str,
        names: &[NodeName],
        comparison: &DelayComparison,
    ) -> Self {
        let values = scatter(names.len(), comparison, |path| comparison.judged_ms(path).1);
        Self::unchecked((title, subtitle), names, values, DELAYS)
    }

    /// Creates a heat map of the median errors (measured minus intended), in microseconds if all
    /// are below 1 ms.
    pub fn from_errors(
        title: &str,
        subtitle: &str,
        names: &[NodeName],
        comparison: &DelayComparison,
    ) -> Self {
        let mut errors = comparison.paths.iter().filter_map(|path| path.error);
        let is_small = errors.all(|error| error.magnitude() < Span::from_millis(1));
        let (unit, scale) = if is_small {
            ("µs", 1_000.0)
        } else {
            ("ms", 1.0)
        };
        let values = scatter(names.len(), comparison, |path| {
            Some(path.error?.as_millis_f64() * scale)
        });
        let kind = HeatMapKind::Diverging;
        Self::unchecked((title, subtitle), names, values, (unit, kind))
    }

    fn unchecked(
        (title, subtitle): (&str, &str),
        names: &[NodeName],
        values: Vec<Option<f64>>,
        (unit, kind): (&str, HeatMapKind),
    ) -> Self {
        Self {
            title: title.to_owned(),
            subtitle: subtitle.to_owned(),
            names: names.to_vec(),
            values: values
                .into_iter()
                .map(|value| value.filter(|value| value.is_finite()))
                .collect(),
            unit: unit.to_owned(),
            kind,
            range: None,
        }
    }

    /// Fixes the ends of the colour range, so that two pictures can be compared. Ignored unless
    /// `low < high`, both finite.
    #[must_use]
    pub fn with_range(mut self, low: f64, high: f64) -> Self {
        self.range = (low.is_finite() && high.is_finite() && low < high).then_some((low, high));
        self
    }

    /// Gives two heat maps a common colour range, so that they can be compared visually.
    #[must_use]
    pub fn on_one_scale(self, other: Self) -> (Self, Self) {
        let ((low, high), (other_low, other_high)) = (self.range(), other.range());
        let low = low.min(other_low);
        let high = high.max(other_high);
        (self.with_range(low, high), other.with_range(low, high))
    }

    /// Returns the colour range: the fixed one if set, else 0 to the maximum (sequential) or
    /// symmetric about 0 (diverging).
    pub fn range(&self) -> (f64, f64) {
        if let Some(range) = self.range {
            return range;
        }
        let (low, high) = self.extremes().unwrap_or((0.0, 1.0));
        match self.kind {
            HeatMapKind::Sequential => {
                let low = low.min(0.0);
                (low, if high > low { high } else { low + 1.0 })
            }
            HeatMapKind::Diverging => {
                let reach = low.abs().max(high.abs());
                if reach > 0.0 {
                    (-reach, reach)
                } else {
                    (-1.0, 1.0)
                }
            }
        }
    }

    /// Returns the off-diagonal values.
    fn off_diagonal(&self) -> impl Iterator<Item = Option<f64>> {
        let n = self.names.len();
        self.values
            .iter()
            .enumerate()
            .filter(move |(index, _)| index / n != index % n)
            .map(|(_, value)| *value)
    }

    /// Returns the minimum and maximum off-diagonal value, if any.
    pub(super) fn extremes(&self) -> Option<(f64, f64)> {
        let ends = self.off_diagonal().flatten().map(|value| (value, value));
        ends.reduce(|(low, high), (value, _)| (value.min(low), value.max(high)))
    }

    /// Returns the number of paths without a value.
    pub(super) fn missing(&self) -> usize {
        self.off_diagonal().filter(Option::is_none).count()
    }

    /// Returns the colour scale. This scans every value, so call it once per picture.
    pub(super) fn scale(&self) -> ColourScale {
        let (low, high) = self.range();
        ColourScale {
            low,
            high,
            kind: self.kind,
        }
    }

    /// Returns `true` if any cell contains only diagonal entries when each cell covers `block` ×
    /// `block` entries.
    pub(super) fn shows_diagonal(&self, block: usize) -> bool {
        block == 1 || self.names.len() % block == 1
    }

    /// Returns the mean of the `block` × `block` values at block position (`row`, `column`).
    pub(super) fn cell(&self, row: usize, column: usize, block: usize) -> Cell {
        let n = self.names.len();
        let [rows, columns] =
            [row, column].map(|start| start * block..((start + 1) * block).min(n));
        let mut sum = 0.0;
        let mut count = 0u32;
        let mut off_diagonal = false;
        for from in rows {
            for to in columns.clone().filter(|to| *to != from) {
                off_diagonal = true;
                if let Some(value) = self.values[from * n + to] {
                    sum += value;
                    count += 1;
                }
            }
        }
        match (off_diagonal, count) {
            (false, _) => Cell::Diagonal,
            (true, 0) => Cell::Missing,
            (true, _) => Cell::Value(sum / f64::from(count)),
        }
    }

    /// Returns a formatter that uses the same number of decimals for all values, or two for a value
    /// that would otherwise print as zero.
    pub(super) fn printer(&self) -> impl Fn(f64) -> String + use<> {
        let largest = self
            .extremes()
            .map_or(0.0, |(low, high)| low.abs().max(high.abs()));
        let whole = self
            .values
            .iter()
            .flatten()
            .all(|value| value.fract() == 0.0);
        let decimals = match largest {
            _ if whole => 0,
            largest if largest < 9.995 => 2,
            largest if largest < 99.95 => 1,
            _ => 0,
        };
        let signed = self.kind == HeatMapKind::Diverging;
        let places = usize::try_from(decimals).unwrap_or(0);
        move |value| {
            let rounds_to_zero = value != 0.0 && (value * 10f64.powi(decimals)).abs() < 0.5;
            number(value, if rounds_to_zero { 2 } else { places }, signed)
        }
    }

    /// Returns the length of the longest formatted value, in characters.
    pub(super) fn widest(&self) -> usize {
        let print = self.printer();
        self.values
            .iter()
            .flatten()
            .map(|value| print(*value).chars().count())
            .max()
            .unwrap_or(1)
    }
}

/// Collects `value` of each path into a row-major n×n array.
fn scatter(
    n: usize,
    comparison: &DelayComparison,
    value: impl Fn(&PathResult) -> Option<f64>,
) -> Vec<Option<f64>> {
    let mut values = vec![None; n * n];
    for path in comparison
        .paths
        .iter()
        .filter(|path| path.from < n && path.to < n)
    {
        values[path.from * n + path.to] = value(path);
    }
    values
}

/// Returns a node's name, or `#index` if it is out of range.
pub(super) fn node_name(names: &[NodeName], node: NodeIndex) -> String {
    names
        .get(node)
        .map_or_else(|| format!("#{node}"), ToString::to_string)
}

/// Returns a node's name, or an empty string if it is out of range.
pub(super) fn name_or_empty(names: &[NodeName], node: NodeIndex) -> &str {
    names.get(node).map_or("", NodeName::as_str)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn names(n: usize) -> Vec<NodeName> {
        (1..=n).map(NodeName::numbered).collect()
    }

    fn map(n: usize, values: Vec<Option<f64>>) -> HeatMap {
        HeatMap::new(("t", "s"), &names(n), values, "ms", HeatMapKind::Sequential).unwrap()
    }

    fn shape_error(n: usize, values: usize) -> HeatMapError {
        let values = vec![None; values];
        let kind = HeatMapKind::Sequential;
        HeatMap::new(("t", "s"), &names(n), values, "ms", kind).unwrap_err()
    }

    #[test]
    fn rejects_invalid_shapes() {
        assert_eq!(shape_error(1, 1), HeatMapError::Nodes(1));
        assert_eq!(
            shape_error(3, 8).to_string(),
            "a heat map for 3 nodes needs 9 values, but 8 were given"
        );
    }

    #[test]
    fn ignores_diagonal_and_nan() {
        let map = map(2, vec![Some(99.0), Some(3.0), Some(f64::NAN), None]);
        assert_eq!(map.extremes(), Some((3.0, 3.0)));
        assert_eq!(map.missing(), 1);
        assert_eq!(
            [map.cell(0, 0, 1), map.cell(0, 1, 1), map.cell(1, 0, 1)],
            [Cell::Diagonal, Cell::Value(3.0), Cell::Missing]
        );
    }

    #[test]
    fn diverging_scale_is_symmetric_around_zero() {
        let values = vec![None, Some(-3.0), Some(1.0), None];
        let map =
            HeatMap::new(("t", "s"), &names(2), values, "ms", HeatMapKind::Diverging).unwrap();
        assert_eq!(map.range(), (-3.0, 3.0));
        assert_eq!(map.scale().colour(0.0), diverging(0.5));
    }

    #[test]
    fn two_heat_maps_share_one_scale() {
        let five = map(2, vec![Some(5.0); 4]);
        assert_eq!(five.clone().with_range(3.0, 3.0).range(), (0.0, 5.0));
        let (first, second) = five.on_one_scale(map(2, vec![Some(20.0); 4]));
        assert_eq!((first.range(), second.range()), ((0.0, 20.0), (0.0, 20.0)));
    }

    #[test]
    fn small_values_keep_decimals() {
        let map = map(2, vec![None, Some(0.04), Some(130.25), None]);
        let print = map.printer();
        assert_eq!([0.04, 0.0, 130.25].map(print), ["0.04", "0", "130"]);
        assert_eq!(map.widest(), 4);
    }

    fn scrambled(seed: u32, index: usize) -> f64 {
        f64::from((u32::try_from(index).unwrap() * 7919 + seed) % 101)
    }

    proptest! {
        #[test]
        fn cell_covering_several_paths_shows_their_mean(n in 2usize..12, block in 1usize..5, seed in 0u32..1000) {
            let map = map(n, (0..n * n).map(|index| Some(scrambled(seed, index))).collect());
            for row in 0..n.div_ceil(block) {
                for column in 0..n.div_ceil(block) {
                    let inside: Vec<f64> = (0..n * n)
                        .filter(|index| index / n / block == row && index % n / block == column && index / n != index % n)
                        .map(|index| scrambled(seed, index))
                        .collect();
                    let expected = if inside.is_empty() {
                        Cell::Diagonal
                    } else {
                        Cell::Value(inside.iter().sum::<f64>() / inside.len() as f64)
                    };
                    prop_assert_eq!(map.cell(row, column, block), expected);
                }
            }
        }
    }
}
