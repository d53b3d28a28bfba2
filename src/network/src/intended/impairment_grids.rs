//! The quantities that accompany the delays: those of the same file, and separate tables.

use super::impairment_builder::{FieldSourceLocation, ImpairmentBuilder};
use super::resolved_rule::NodePair;
use super::rule_fields::Rule;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Probability, Rate, Span};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::internal::NonDelayImpairments;
use longhaul_formats::{Grid, Quantity};
use longhaul_shaping::{Distribution, ImpairmentField, Jitter};

/// A jitter, loss or rate table, with its file name and node order.
#[derive(Debug)]
pub(super) struct ImpairmentGrid<T> {
    pub(super) file: String,
    /// Position of each matrix node in the table.
    pub(super) order: Vec<NodeIndex>,
    pub(super) grid: Grid<T>,
}

/// The other quantities in the file of delays.
#[derive(Debug, Default)]
pub(super) struct ImportedQuantities {
    pub(super) file: String,
    pub(super) quantities: NonDelayImpairments,
}

/// All values per path besides the delays. A table overrides the file of delays, cell by cell.
#[derive(Debug)]
pub(super) struct ImpairmentGrids {
    pub(super) imported: ImportedQuantities,
    pub(super) jitter: Option<ImpairmentGrid<Span>>,
    pub(super) loss: Option<ImpairmentGrid<Probability>>,
    pub(super) rate: Option<ImpairmentGrid<Rate>>,
}

impl ImportedQuantities {
    fn cell<T: Quantity>(
        &self,
        grid: Option<&Grid<T>>,
        (from, to): NodePair,
    ) -> Option<(T, FieldSourceLocation<'_>)> {
        Some((grid?.get(from, to)?, origin(&self.file)))
    }

    /// Returns a note for each field of `defaults` that the file overrides.
    pub(super) fn overridden(&self, defaults: &Rule) -> Vec<String> {
        let Self { file, quantities } = self;
        [
            (
                "jitter",
                quantities.jitter.is_some() && defaults.jitter.is_some(),
            ),
            ("loss", quantities.loss.is_some() && defaults.loss.is_some()),
            (
                "corrupt",
                quantities.corrupt.is_some() && defaults.corrupt.is_some(),
            ),
            ("rate", quantities.rate.is_some() && defaults.rate.is_some()),
        ]
        .into_iter()
        .filter(|(_, is_overridden)| *is_overridden)
        .map(|(field, _)| {
            format!(
                "`{field}` under `defaults` applies only where {file} has no value; to override \
                 that file, use a rule under `paths`"
            )
        })
        .collect()
    }
}

impl ImpairmentGrids {
    /// Returns a note for each value of the command line that one of `rules` overrides.
    pub(super) fn overridden(&self, rules: &[Rule]) -> Vec<String> {
        let has_rule = |sets: fn(&Rule) -> bool| rules.iter().any(sets);
        [
            (
                self.jitter.as_ref().map(|grid| &grid.file),
                has_rule(|rule| rule.jitter.is_some()),
            ),
            (
                self.loss.as_ref().map(|grid| &grid.file),
                has_rule(|rule| rule.loss.is_some()),
            ),
            (
                self.rate.as_ref().map(|grid| &grid.file),
                has_rule(|rule| rule.rate.is_some()),
            ),
        ]
        .into_iter()
        .filter_map(|(source, is_overridden)| {
            source.filter(|source| is_overridden && source.starts_with("--"))
        })
        .map(|option| {
            format!("{option} does not apply where a rule under `paths` sets another value")
        })
        .collect()
    }

    /// Applies the values of `path`, which is `in_file` in the file of delays, over `defaults`.
    pub(super) fn apply<'a>(
        &'a self,
        path: NodePair,
        in_file: NodePair,
        defaults: &Rule,
        layer: &mut ImpairmentBuilder<'a>,
    ) {
        let imported = &self.imported;
        let quantities = &imported.quantities;
        let from_table = cell(self.jitter.as_ref(), path);
        if let Some((span, origin)) =
            from_table.or(imported.cell(quantities.jitter.as_ref(), in_file))
        {
            let is_deviation = from_table.is_none() && quantities.is_jitter_deviation;
            if span == Span::ZERO {
                layer.impairment.jitter = Jitter::default();
            } else if is_deviation && defaults.distribution.is_none() {
                layer.impairment.jitter.distribution = Distribution::Normal;
            }
            layer.impairment.jitter.span = span;
            layer.note(ImpairmentField::Jitter, origin);
        }
        if let Some((loss, origin)) =
            cell(self.loss.as_ref(), path).or(imported.cell(quantities.loss.as_ref(), in_file))
        {
            layer.impairment.loss = loss.into();
            layer.note(ImpairmentField::Loss, origin);
        }
        if let Some((corrupt, origin)) = imported.cell(quantities.corrupt.as_ref(), in_file) {
            layer.impairment.corrupt.probability = corrupt;
            layer.note(ImpairmentField::Corrupt, origin);
        }
        if let Some((rate, origin)) =
            cell(self.rate.as_ref(), path).or(imported.cell(quantities.rate.as_ref(), in_file))
        {
            layer.impairment.rate = Some(rate);
            layer.note(ImpairmentField::Rate, origin);
        }
    }
}

fn cell<T: Quantity>(
    side: Option<&ImpairmentGrid<T>>,
    (from, to): NodePair,
) -> Option<(T, FieldSourceLocation<'_>)> {
    let ImpairmentGrid { file, order, grid } = side?;
    Some((grid.get(order[from], order[to])?, origin(file)))
}

fn origin(file: &str) -> FieldSourceLocation<'_> {
    FieldSourceLocation {
        file,
        spot: YamlLocation::File,
    }
}
