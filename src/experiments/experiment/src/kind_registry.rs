//! The kinds of experiment that are linked into the program.
//!
//! Kinds are registered instead of being passed as an argument, because a stored run names its
//! kind, and [`Deserialize`] takes no arguments.

use serde::de::{Deserialize, Deserializer, Error};
use serde_json::{Map, Value};

use crate::kind_traits::{ExperimentKind, ReportParameters};

/// The kinds that one crate provides. Register them with `inventory::submit!`.
pub struct KindRegistration(pub &'static [&'static dyn ExperimentKind]);

inventory::collect!(KindRegistration);

/// Returns all registered kinds. Those of one crate keep their order.
pub(crate) fn kinds() -> impl Iterator<Item = &'static dyn ExperimentKind> {
    inventory::iter::<KindRegistration>()
        .flat_map(|kinds| kinds.0)
        .copied()
}

pub(crate) fn kind_names() -> Vec<&'static str> {
    kinds().map(ExperimentKind::name).collect()
}

impl<'de> Deserialize<'de> for ReportParameters {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        for (name, written) in Map::<String, Value>::deserialize(deserializer)? {
            if let Some(kind) = kinds().find(|kind| kind.name() == name) {
                return kind
                    .read_report_parameters(written)
                    .map_err(D::Error::custom);
            }
        }
        Err(D::Error::custom(
            "this version of longhaul does not know this kind of experiment",
        ))
    }
}
