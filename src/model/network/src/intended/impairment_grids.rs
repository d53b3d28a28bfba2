//! The quantities that accompany the delays: those of the same file, and separate tables.

use super::impairment_builder::{FieldSourceLocation, ImpairmentBuilder};
use super::resolved_rule::NodePair;
use super::rule_fields::Rule;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Probability, Rate, Span};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::{Grid, NonDelayImpairments, Quantity};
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
    pub(super) impairments: NonDelayImpairments,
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
        let Self { file, impairments } = self;
        [
            (
                "jitter",
                impairments.jitter.is_some() && defaults.jitter.is_some(),
            ),
            (
                "loss",
                impairments.loss.is_some() && defaults.loss.is_some(),
            ),
            (
                "corrupt",
                impairments.corrupt.is_some() && defaults.corrupt.is_some(),
            ),
            (
                "rate",
                impairments.rate.is_some() && defaults.rate.is_some(),
            ),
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
        builder: &mut ImpairmentBuilder<'a>,
    ) {
        let imported = &self.imported;
        let impairments = &imported.impairments;
        let from_table = cell(self.jitter.as_ref(), path);
        if let Some((span, location)) =
            from_table.or(imported.cell(impairments.jitter.as_ref(), in_file))
        {
            let is_deviation = from_table.is_none() && impairments.is_jitter_deviation;
            if span == Span::ZERO {
                builder.impairment.jitter = Jitter::default();
            } else if is_deviation && defaults.distribution.is_none() {
                builder.impairment.jitter.distribution = Distribution::Normal;
            }
            builder.impairment.jitter.span = span;
            if from_table.is_none() && impairments.is_jitter_independent {
                builder.impairment.keep_order.get_or_insert(false);
            }
            builder.note(ImpairmentField::Jitter, location);
        }
        if let Some((loss, location)) =
            cell(self.loss.as_ref(), path).or(imported.cell(impairments.loss.as_ref(), in_file))
        {
            builder.impairment.loss = loss.into();
            builder.note(ImpairmentField::Loss, location);
        }
        if let Some((corrupt, location)) = imported.cell(impairments.corrupt.as_ref(), in_file) {
            builder.impairment.corrupt.probability = corrupt;
            builder.note(ImpairmentField::Corrupt, location);
        }
        if let Some((rate, location)) =
            cell(self.rate.as_ref(), path).or(imported.cell(impairments.rate.as_ref(), in_file))
        {
            builder.impairment.rate = Some(rate);
            builder.note(ImpairmentField::Rate, location);
        }
    }
}

fn cell<T: Quantity>(
    impairment_grid: Option<&ImpairmentGrid<T>>,
    (from, to): NodePair,
) -> Option<(T, FieldSourceLocation<'_>)> {
    let ImpairmentGrid { file, order, grid } = impairment_grid?;
    Some((grid.get(order[from], order[to])?, origin(file)))
}

fn origin(file: &str) -> FieldSourceLocation<'_> {
    FieldSourceLocation {
        file,
        location: YamlLocation::File,
    }
}
