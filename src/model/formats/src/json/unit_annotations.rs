//! Reads the JSON entries that declare the unit of the delays and whether they are one-way or
//! round-trip.

use std::borrow::Cow;

use super::error::JsonProblem;
use super::ordered_value::OrderedJson;
use crate::csv::delay_cell::excerpt;
use crate::error::Problem;
use crate::graph::{EdgeAttributeKind, LatencyKey, LatencyParser};
use longhaul_core::units::{DeclaredUnit, DelayUnit, UnknownUnit};
use longhaul_sheet::{ColumnHeader, DelayKind, DirectiveKey, SheetNote, stated_unit, way_of};

/// Keys whose string values are free-text descriptions, which are interpreted like a table's title.
const TITLES: [&str; 7] = [
    "title",
    "name",
    "description",
    "caption",
    "measurement",
    "metric",
    "quantity",
];

/// The unit and kind (one-way or round-trip) that a JSON object declares for its values, if any.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct ValueAnnotations {
    pub(super) unit: Option<DelayUnit>,
    pub(super) round_trip: Option<bool>,
}

impl ValueAnnotations {
    /// Reads the annotations among an object's entries, such as `"delay_unit": "us"` or `"kind":
    /// "rtt"`.
    pub(super) fn from_object(object: &OrderedJson) -> Result<Self, Problem> {
        let mut annotations = Self::default();
        for (key, value) in object.entries() {
            let OrderedJson::Text(value) = value else {
                continue;
            };
            let note = SheetNote::comment(0, &format!("{key}: {value}"));
            match note.stated() {
                Some((DirectiveKey::Unit, _)) if annotations.unit.is_none() => {
                    annotations.unit = Some(delay_unit(value)?);
                }
                Some((DirectiveKey::Kind, _)) if annotations.round_trip.is_none() => {
                    annotations.round_trip = way_of(value).map(|way| way == DelayKind::RoundTrip);
                }
                _ => {}
            }
        }
        Ok(annotations)
    }

    /// Reads the annotations of a whole document, including its title and metadata. Fails on an
    /// unknown `kind`.
    pub(super) fn from_document(json: &OrderedJson) -> Result<Self, Problem> {
        let about = ["metadata", "meta", "info", "about"].map(|key| json.get(key));
        let mut all = Self::default();
        for object in [Some(json)].into_iter().chain(about).flatten() {
            if let Some(OrderedJson::Text(kind)) = object.get("kind")
                && way_of(kind).is_none()
            {
                return Err(JsonProblem::Kind(excerpt(kind)).into());
            }
            let stated = Self::from_object(object)?;
            let titled = Self::from_title(object)?;
            all.unit = all.unit.or(stated.unit).or(titled.unit);
            all.round_trip = all.round_trip.or(stated.round_trip).or(titled.round_trip);
        }
        Ok(all)
    }

    fn from_title(object: &OrderedJson) -> Result<Self, Problem> {
        for (key, value) in object.entries() {
            if let OrderedJson::Text(text) = value
                && TITLES.contains(&key.to_lowercase().as_str())
            {
                return Self::from_column(&SheetNote::comment(0, text).title());
            }
        }
        Ok(Self::default())
    }

    /// Takes the unit and kind (one-way or round-trip) from a parsed title, key or top-left cell.
    pub(super) fn from_column(column: &ColumnHeader) -> Result<Self, Problem> {
        let round_trip = column.way.map(|way| way == DelayKind::RoundTrip);
        Ok(Self {
            unit: column.delay_unit()?,
            round_trip,
        })
    }
}

fn delay_unit(name: &str) -> Result<DelayUnit, UnknownUnit> {
    stated_unit(name)
        .and_then(DeclaredUnit::time)
        .ok_or_else(|| UnknownUnit(excerpt(name)))
}

/// Returns the latency among an edge's attributes, rejecting or dropping its impairments.
pub(super) fn latency<'a>(
    attributes: &'a OrderedJson,
    latencies: &mut LatencyParser,
) -> Result<Option<(LatencyKey, &'a OrderedJson)>, Problem> {
    let known = attributes
        .entries()
        .iter()
        .filter(|(_, value)| *value != OrderedJson::Null)
        .filter_map(|(key, value)| Some((&key[..], EdgeAttributeKind::from_key(key)?, value)));
    let Some((mut latency_key, value)) =
        latencies.choose(known, |value| value.scalar().map(Cow::Owned))?
    else {
        return Ok(None);
    };
    let annotations = ValueAnnotations::from_object(attributes)?;
    latency_key.unit = latency_key.unit.or(annotations.unit);
    latency_key.round_trip |= annotations.round_trip == Some(true);
    Ok(Some((latency_key, value)))
}
