//! The fields `scale`, `add` and `profile`, which apply to a topology's delays and to those of
//! `matrix` events.

use std::collections::BTreeMap;

use longhaul_core::topology::{NodeIndex, NodeName, lookup};
use longhaul_core::units::Delay;
use longhaul_matrix::DelayMatrix;
use longhaul_network::intended::{AccessProfile, IntendedNetwork};
use serde_json::Value;

use super::document::TopologyDocument;
use super::error::{LocatedPlanError, PlanErrorKind, out_of_range};
use super::value_conversion::plain_text;

/// Returns the delays that `matrix` leads to in this topology.
pub(super) fn adjusted(
    document: &TopologyDocument,
    matrix: DelayMatrix,
) -> Result<DelayMatrix, LocatedPlanError> {
    let network = IntendedNetwork::plain(scaled(document, matrix)?);
    Ok(with_profiles(document, network)?.matrix().clone())
}

pub(super) fn scaled(
    document: &TopologyDocument,
    matrix: DelayMatrix,
) -> Result<DelayMatrix, LocatedPlanError> {
    let scale_location = document.scale.as_ref().map(|at| at.spot);
    let Some(location) = scale_location.or(document.add.as_ref().map(|at| at.spot)) else {
        return Ok(matrix);
    };
    let scale = document.scale.as_ref().map_or(1.0, |at| at.value);
    if !(0.0..=1_000.0).contains(&scale) {
        return Err(out_of_range(location, "scale", &scale, "from 0 to 1000"));
    }
    let add = document.add.as_ref().map_or(Delay::ZERO, |at| at.value.0);
    let nodes = matrix.len();
    let delays = matrix.delays().iter().enumerate().map(|(index, delay)| {
        if index / nodes == index % nodes {
            return *delay;
        }
        let ms = delay.as_millis_f64() * scale + add.as_millis_f64();
        Delay::from_millis_f64(ms).unwrap_or(Delay::from_nanos(u64::MAX))
    });
    let mut changed = DelayMatrix::new(matrix.names().to_vec(), delays.collect())
        .map_err(|error| (location, error.into()))?;
    changed.keep_origin_of(&matrix);
    Ok(changed)
}

pub(super) fn with_profiles(
    document: &TopologyDocument,
    network: IntendedNetwork,
) -> Result<IntendedNetwork, LocatedPlanError> {
    let Some(at) = &document.profile else {
        return Ok(network);
    };
    let profiles =
        profiles(&at.value, network.matrix().names()).map_err(|problem| (at.spot, problem))?;
    network
        .with_access_profiles(&profiles)
        .map_err(|problem| (at.spot, problem.into()))
}

fn profiles(
    value: &Value,
    nodes: &[NodeName],
) -> Result<BTreeMap<NodeIndex, AccessProfile>, PlanErrorKind> {
    let Value::Object(by_node) = value else {
        let profile = profile(value)?;
        return Ok((0..nodes.len()).map(|node| (node, profile)).collect());
    };
    let names: Vec<&str> = nodes.iter().map(NodeName::as_str).collect();
    let mut profiles = BTreeMap::new();
    for (name, value) in by_node {
        let Some(node) = names.iter().position(|known| *known == name.as_str()) else {
            return Err(PlanErrorKind::Unknown {
                what: "node",
                name: name.clone(),
                known: format!("; {}", lookup::suggest_or_list(name, &names)),
            });
        };
        profiles.insert(node, profile(value)?);
    }
    Ok(profiles)
}

fn profile(name: &Value) -> Result<AccessProfile, PlanErrorKind> {
    plain_text(name)
        .parse::<AccessProfile>()
        .map_err(|error| PlanErrorKind::Form(error.to_string()))
}

impl TopologyDocument {
    /// Returns a note if one profile applies to all nodes, unlike that of `wrap`.
    pub(crate) fn profile_note(&self) -> Option<String> {
        let name = self.profile.as_ref()?.value.as_str()?;
        Some(format!(
            "`profile: {name}` applies to every node, so each path has it at both ends; for one \
             end, write `profile: {{NODE: {name}}}`"
        ))
    }
}
