//! Builds a plan's metrics: their sources, units and names.

use std::borrow::Cow;
use std::path::Component;

use super::super::metric_definition::{
    MetricDefinition, MetricSource, ResultFileColumn, Statistic,
};
use super::super::plan_schema::MetricDocument;
use super::invalid;
use crate::shared_plan_fields::{unknown, word};
use longhaul_core::sanitize::excerpt;
use longhaul_core::yaml::Located;
use longhaul_experiment::plan::{
    LocatedPlanError, PlanBuildError, PlanErrorKind, all, folder_name,
};
use longhaul_experiment::trial_outcome::{MetricDirection, MetricSpec, MetricUnit};

pub(crate) const DIRECTIONS: [(&str, MetricDirection); 2] = [
    ("more", MetricDirection::More),
    ("less", MetricDirection::Less),
];

/// The units that a plan may name.
const UNITS: [MetricUnit; 13] = [
    MetricUnit::Count,
    MetricUnit::Milliseconds,
    MetricUnit::Seconds,
    MetricUnit::Share,
    MetricUnit::PerSecond,
    MetricUnit::Factor,
    MetricUnit::Bytes,
    MetricUnit::Kilobytes,
    MetricUnit::Megabytes,
    MetricUnit::BitsPerSecond,
    MetricUnit::KilobitsPerSecond,
    MetricUnit::MegabitsPerSecond,
    MetricUnit::GigabitsPerSecond,
];

pub(super) fn measures(
    at: Option<&Located<Vec<Located<MetricDocument>>>>,
) -> Result<(Vec<MetricDefinition>, Vec<MetricSpec>), PlanBuildError> {
    let Some(at) = at else {
        return Ok((Vec::new(), Vec::new()));
    };
    let definitions = all(at.value.iter().map(|metric| measure(&metric.value)))?;
    let metrics = metrics(&definitions, at)?;
    Ok((definitions, metrics))
}

/// Returns all metrics and checks that their names are unique.
fn metrics(
    definitions: &[MetricDefinition],
    at: &Located<Vec<Located<MetricDocument>>>,
) -> Result<Vec<MetricSpec>, LocatedPlanError> {
    let mut all: Vec<MetricSpec> = Vec::new();
    for (measure, document) in definitions.iter().zip(&at.value) {
        for (metric, _) in &measure.metrics {
            if all.iter().any(|other| other.name == metric.name) {
                let name = metric.name.to_string();
                let what = "metrics";
                return Err((document.spot, PlanErrorKind::Twice { what, name }));
            }
            all.push(metric.clone());
        }
    }
    Ok(all)
}

fn measure(document: &MetricDocument) -> Result<MetricDefinition, LocatedPlanError> {
    let name = &document.name;
    folder_name(name)?;
    let takes = takes(document)?;
    let given = document.unit.as_ref().map(unit_of).transpose()?;
    let several = takes.len() > 1;
    let mut metrics = Vec::new();
    for (word, take) in takes {
        let unit = given
            .filter(|_| !(several && take.is_of_rows()))
            .unwrap_or_else(|| take.unit());
        let (name, what) = if several {
            (
                format!("{}.{word}", name.value),
                format!("{}, {word}", document.what),
            )
        } else {
            (name.value.clone(), document.what.clone())
        };
        let metric = MetricSpec {
            name: Cow::Owned(name),
            what: Cow::Owned(what),
            unit,
            better: better(document, unit)?,
        };
        metrics.push((metric, take));
    }
    let unit = given.map_or_else(String::new, |_| {
        let written = document.unit.as_ref().map_or("", |unit| &unit.value);
        format!(" ({written})")
    });
    Ok(MetricDefinition {
        name: name.value.clone(),
        axis: format!("{}{unit}", document.what),
        source: source(document)?,
        factor: factor(document, given, &metrics)?,
        metrics,
    })
}

/// Returns the factor from `sourceUnit` to `unit`.
fn factor(
    document: &MetricDocument,
    unit: Option<MetricUnit>,
    metrics: &[(MetricSpec, Statistic)],
) -> Result<f64, LocatedPlanError> {
    let Some(source) = &document.source_unit else {
        return Ok(1.0);
    };
    if metrics
        .iter()
        .any(|(_, take)| *take == Statistic::LongestGap)
    {
        return Err(invalid(
            source.spot,
            "longestGap reads times in the metric's `unit`; remove `sourceUnit`",
        ));
    }
    unit.and_then(|unit| unit.factor_from(&source.value))
        .ok_or_else(|| {
            let message = "sourceUnit needs a `unit` of the same kind: time (ns, us, ms, s), size \
                (bytes, kB, MB), rate (bit/s, kbit/s, Mbit/s, Gbit/s, bytes/s) or share (%)";
            invalid(source.spot, message)
        })
}

fn unit_of(at: &Located<String>) -> Result<MetricUnit, LocatedPlanError> {
    UNITS
        .into_iter()
        .find(|unit| unit.name() == at.value)
        .ok_or_else(|| {
            let known = UNITS.map(MetricUnit::name);
            let known = format!("; expected one of {}", known.join(", "));
            unknown(at.spot, "unit", &at.value, known)
        })
}

/// Parses a metric's statistics, and returns each with its keyword.
fn takes(document: &MetricDocument) -> Result<Vec<(String, Statistic)>, LocatedPlanError> {
    let of = document.of.as_ref();
    let Some(Located { value, spot }) = &document.take else {
        if let Some(of) = of {
            return Err(misplaced(of));
        }
        return Ok(vec![("mean".to_owned(), Statistic::Mean)]);
    };
    if value.0.is_empty() {
        return Err((*spot, PlanErrorKind::NoneOf("statistic")));
    }
    let mut takes = Vec::new();
    for word in &value.0 {
        let take = Statistic::parse(word, of.map(|of| of.value.as_str())).ok_or_else(|| {
            let word = excerpt(word);
            let message = format!(
                "unknown statistic `{word}`; expected mean, median, p0 to p100, min, max, sum, count, share or longestGap"
            );
            invalid(*spot, message)
        })?;
        takes.push((word.clone(), take));
    }
    let has_share = takes
        .iter()
        .any(|(_, take)| matches!(take, Statistic::Share(_)));
    match (of, &document.from) {
        (Some(of), _) if !has_share => Err(misplaced(of)),
        (_, None)
            if takes.iter().any(|(_, take)| {
                matches!(
                    take,
                    Statistic::Share(_) | Statistic::Count | Statistic::LongestGap
                )
            }) =>
        {
            let message = "share, count and longestGap are computed from a column of a file; add `from` and `column`";
            Err(invalid(*spot, message))
        }
        _ => Ok(takes),
    }
}

fn misplaced(of: &Located<String>) -> LocatedPlanError {
    let field = "of";
    let to = "take: share";
    (of.spot, PlanErrorKind::Belongs { field, to })
}

fn better(
    document: &MetricDocument,
    unit: MetricUnit,
) -> Result<MetricDirection, LocatedPlanError> {
    let usual = match unit {
        MetricUnit::Share | MetricUnit::PerSecond | MetricUnit::Count => MetricDirection::More,
        _ if unit.is_bit_rate() => MetricDirection::More,
        _ => MetricDirection::Less,
    };
    match document.better.as_ref() {
        None => Ok(usual),
        better => word(better, "`better` value", &DIRECTIONS),
    }
}

fn source(document: &MetricDocument) -> Result<MetricSource, LocatedPlanError> {
    if let (Some(_), Some(path)) = (&document.column, &document.path) {
        return Err(invalid(
            path.spot,
            "set either `column` for a CSV file or `path` for a JSON file, not both",
        ));
    }
    match (
        &document.from,
        document.column.as_ref().or(document.path.as_ref()),
    ) {
        (None, None) => {
            let only = document
                .only
                .0
                .first()
                .map(|(name, _)| ("where", name.spot));
            let over = document.over.as_ref().map(|over| ("over", over.spot));
            if let Some((field, location)) = only.or(over) {
                let to = "metrics with `from`";
                return Err((location, PlanErrorKind::Belongs { field, to }));
            }
            Ok(MetricSource::Output(document.name.value.clone()))
        }
        (Some(file), Some(column)) => {
            if !file
                .value
                .components()
                .all(|part| matches!(part, Component::Normal(_)))
            {
                let message = "`from` must be the path of a file that a program writes into \
                    {results}, relative to that folder";
                return Err(invalid(file.spot, message));
            }
            let only = document.only.0.iter();
            Ok(MetricSource::Column(ResultFileColumn {
                file: file.value.display().to_string(),
                name: column.value.clone(),
                is_json: document.path.is_some(),
                over: document.over.as_ref().map(|over| over.value.clone()),
                only: only
                    .map(|(name, value)| (name.value.clone(), value.value.clone()))
                    .collect(),
            }))
        }
        (Some(file), None) => Err(invalid(
            file.spot,
            "a metric with `from` needs `column` for a CSV file, or `path` for a JSON file",
        )),
        (None, Some(column)) => Err(invalid(
            column.spot,
            "`column` and `path` need `from`, the CSV or JSON file to read",
        )),
    }
}
