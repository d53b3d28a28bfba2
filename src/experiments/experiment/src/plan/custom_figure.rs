//! Custom figures that a plan defines. Each plots a metric over one dimension, such as the
//! strategy, and shows other dimensions as series or panels.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::claim_bounds::axis_range;
use super::document::{AxisScaleDocument, FigureDimensions, FigureDocument};
use super::error::{LocatedPlanError, PlanBuildError, PlanErrorKind, all, out_of_range};
use super::known_names::{ReferenceableNames, known};
use super::name_validation::folder_name;
use super::value_conversion::plain_text;
use longhaul_core::yaml::Located;

/// Name of a figure dimension that every plan has, in addition to the labels of its sweep axes.
pub(crate) const STRATEGY: &str = "strategy";
pub(crate) const TOPOLOGY: &str = "topology";
/// Name of the dimension of experiments with several kinds of request.
pub(crate) const REQUEST: &str = "request";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CustomFigure {
    /// Base name of the figure's files.
    pub(crate) name: String,
    pub(crate) x: String,
    /// The metric on the y axis.
    pub(crate) y: String,
    /// The dimensions that distinguish lines. The first selects the colour, and the others the dash
    /// pattern.
    pub(crate) series: Vec<String>,
    pub(crate) panels: Option<String>,
    /// Filters that restrict a dimension to the listed values.
    pub(crate) at: Vec<(String, Vec<String>)>,
    pub(crate) x_scale: Option<AxisScaleDocument>,
    pub(crate) y_scale: Option<AxisScaleDocument>,
    /// The limits of the y axis, in the metric's unit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) y_range: Option<(f64, f64)>,
    /// True if 95 % intervals of the means are drawn instead of the trials.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) intervals: bool,
    pub(crate) x_label: Option<String>,
    pub(crate) y_label: Option<String>,
    pub(crate) title: Option<String>,
}

impl CustomFigure {
    /// Returns `true` if the figure names this dimension.
    pub(crate) fn names(&self, dimension: &str) -> bool {
        [&self.x]
            .into_iter()
            .chain(&self.series)
            .chain(&self.panels)
            .chain(self.at.iter().map(|(name, _)| name))
            .any(|name| name == dimension)
    }
}

impl FigureDocument {
    fn figure(&self) -> CustomFigure {
        let series = self
            .series
            .as_ref()
            .map_or_else(Vec::new, |series| match &series.value {
                FigureDimensions::One(name) => vec![name.clone()],
                FigureDimensions::Many(names) => names.clone(),
            });
        CustomFigure {
            name: self.name.as_ref().unwrap_or(&self.y).value.clone(),
            x: self.x.value.clone(),
            y: self.y.value.clone(),
            series,
            panels: self.panels.as_ref().map(|panels| panels.value.clone()),
            at: self
                .at
                .0
                .iter()
                .map(|(name, values)| (name.value.clone(), texts(values)))
                .collect(),
            x_scale: self.x_scale,
            y_scale: self.y_scale,
            y_range: None,
            intervals: self.intervals,
            x_label: self.x_label.clone(),
            y_label: self.y_label.clone(),
            title: self.title.clone(),
        }
    }

    fn checked(&self, names: &ReferenceableNames) -> Result<CustomFigure, LocatedPlanError> {
        names.metric(&self.y)?;
        self.name.as_ref().map(folder_name).transpose()?;
        let mut dimensions = [&[STRATEGY, TOPOLOGY][..], &names.labels()].concat();
        let by_request = names
            .by_request
            .filter(|by_request| by_request.metrics.contains(&self.y.value.as_str()))
            .filter(|_| !dimensions.contains(&REQUEST));
        let requests = by_request.map(|by_request| by_request.kinds.to_vec());
        // Without a valid scenario, the kinds of request are unknown.
        if requests.is_some() || !names.has_scenario {
            dimensions.push(REQUEST);
        }
        let mut used = vec![self.x.clone()];
        if let Some(Located { spot, .. }) = self.series {
            used.extend(
                self.figure()
                    .series
                    .into_iter()
                    .map(|value| Located { value, spot }),
            );
        }
        used.extend(self.panels.clone());
        for (index, name) in used.iter().enumerate() {
            known(name, "dimension", &dimensions)?;
            if used[..index].iter().any(|other| other.value == name.value) {
                return Err(twice("dimensions of a figure", name));
            }
        }
        for (name, values) in &self.at.0 {
            let possible = match known(name, "dimension", &dimensions)?.as_str() {
                STRATEGY => names.strategies.as_ref(),
                TOPOLOGY => names.topologies.as_ref(),
                REQUEST if requests.is_some() => requests.as_ref(),
                label => names
                    .axes
                    .iter()
                    .find(|varied| varied.label == label)
                    .map(|varied| &varied.values),
            };
            let Some(possible) = possible else {
                continue;
            };
            let possible: Vec<&str> = possible.iter().map(String::as_str).collect();
            for value in texts(values) {
                known(
                    &Located {
                        value,
                        spot: name.spot,
                    },
                    "value",
                    &possible,
                )?;
            }
        }
        let metric =
            (names.metrics.unwrap_or_default().iter()).find(|metric| metric.name == self.y.value);
        let range = self.y_range.as_ref().filter(|_| metric.is_some());
        let y_range = range.map(|range| axis_range(range, metric)).transpose()?;
        if let Some((range, (low, _))) = range.zip(y_range)
            && low <= 0.0
            && self.y_scale == Some(AxisScaleDocument::Log)
        {
            return Err(out_of_range(
                range.spot,
                "the start of yRange",
                &low,
                "above 0 for `yScale: log`",
            ));
        }
        Ok(CustomFigure {
            y_range,
            ..self.figure()
        })
    }
}

fn texts(values: &Value) -> Vec<String> {
    match values {
        Value::Array(values) => values.iter().map(plain_text).collect(),
        value => vec![plain_text(value)],
    }
}

fn twice(what: &'static str, name: &Located<String>) -> LocatedPlanError {
    (
        name.spot,
        PlanErrorKind::Twice {
            what,
            name: name.value.clone(),
        },
    )
}

/// Builds the figures. They must refer only to names defined in the plan, and have unique file
/// names.
pub(crate) fn figures(
    documents: &[FigureDocument],
    names: &ReferenceableNames,
) -> Result<Vec<CustomFigure>, PlanBuildError> {
    let figures = all(documents.iter().map(|document| document.checked(names)))?;
    let files: Vec<_> = documents
        .iter()
        .map(|document| document.name.as_ref().unwrap_or(&document.y))
        .collect();
    for (index, name) in files.iter().enumerate() {
        if files[..index].iter().any(|other| other.value == name.value) {
            return Err(twice("figures", name).into());
        }
    }
    Ok(figures)
}
