//! Converts `plan.json`.

use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};

use super::report_parameters;
use crate::plan::{NodeDraw, NodeDraws};
use crate::run::description::RunDescription;
use crate::run::error::DirectoryError;
use crate::run::file_operations::read_json;
use crate::run::rules::Rules;
use crate::run::stored_plan;
use crate::trials::Plan;
use longhaul_core::formats;

const V1: &str = "longhaul/experiment/v1";

/// The rules of 0.8.0. Up to that release, the rules of 0.N.0 have the number N.
const LAST_V1_RULES: u32 = 8;

/// Reads the `plan.json` of `run`, in any format up to the current one.
pub(in crate::run) fn description(run: &Path) -> Result<RunDescription, DirectoryError> {
    let file = run.join("plan.json");
    let mut document: Value = read_json(&file)?;
    let converted = match document["format"].as_str() {
        Some(formats::EXPERIMENT) => Ok(()),
        None | Some(V1) => convert_v1(&mut document, run),
        Some(format) if format.starts_with("longhaul/experiment/v") => {
            return Err(DirectoryError::Newer(run.to_path_buf()));
        }
        Some(format) => Err(serde::de::Error::custom(format!("its format is {format}"))),
    };
    converted
        .and_then(|()| longhaul_core::json::from_value(document))
        .map_err(|error| DirectoryError::Content {
            path: file,
            what: error.to_string(),
        })
}

/// The fields of a `plan.json` of version 1 that show its rules.
#[derive(Deserialize)]
struct DescriptionV1 {
    version: String,
    #[serde(default)]
    settings: Vec<(String, String)>,
    points: Vec<PointV1>,
    draws: Option<DrawsV1>,
}

#[derive(Deserialize)]
struct PointV1 {
    setting: Vec<(String, String)>,
}

/// A flag is set only if it matters to the plan, except for `per_packet`.
#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
#[allow(clippy::struct_excessive_bools)] // Independent fields of stored runs.
struct DrawsV1 {
    drawn: Vec<NodeDraw>,
    redraw: bool,
    per_packet: bool,
    order: bool,
    victims: Option<String>,
    revised_moves: bool,
    revised_placers: bool,
}

fn convert_v1(document: &mut Value, run: &Path) -> serde_json::Result<()> {
    let stored: DescriptionV1 = longhaul_core::json::from_value(document.clone())?;
    let points = stored_plan::points(run, &stored.settings).unwrap_or_default();
    // A repeat kept the rules of its original, so they can be older than the version.
    let rules = rules_of_version(&stored.version).min(rules_of_flags(
        stored.draws.as_ref(),
        points.first().unwrap_or(&Value::Null),
    ));
    if let Some(fields) = document.as_object_mut() {
        fields.insert("rules".to_owned(), json!(rules));
        fields.insert("draws".to_owned(), json!(stored.node_draws()));
    }
    report_parameters::convert_v1(document);
    Ok(())
}

fn rules_of_version(version: &str) -> Rules {
    let minor = version
        .strip_prefix("0.")
        .and_then(|rest| rest.split('.').next()?.parse().ok());
    Rules(minor.unwrap_or(LAST_V1_RULES).min(LAST_V1_RULES))
}

/// Returns the latest rules that give `plan` these flags.
fn rules_of_flags(draws: Option<&DrawsV1>, plan: &Value) -> Rules {
    let Some(draws) = draws else {
        return Rules(4);
    };
    let places = plan["placement"].is_object();
    let reschedules = plan["rescheduling"].is_object();
    let in_cluster = !plan["rescheduling"]["application"]["manifests"].is_null();
    let moves = reschedules && !in_cluster;
    let has_order = places || moves || plan["rescheduling"]["start"] == "spread";
    let lacks_victims = !plan["faults"].is_null() && draws.victims.is_none();

    if !draws.per_packet || (has_order && !draws.order) || lacks_victims {
        Rules(5)
    } else if (moves || plan["domains"].is_object()) && !draws.revised_moves {
        Rules(6)
    } else if (places || reschedules) && !draws.revised_placers {
        Rules(7)
    } else {
        Rules(LAST_V1_RULES)
    }
}

impl DescriptionV1 {
    fn node_draws(&self) -> NodeDraws {
        if let Some(draws) = &self.draws {
            let order = draws.order.then_some(NodeDraw::Order);
            return NodeDraws {
                drawn: draws.drawn.iter().copied().chain(order).collect(),
                redraw: draws.redraw,
            };
        }
        // Up to 0.4.0, nodes were drawn once, and only the settings' texts say so.
        let phrases = [
            ("from a random node", NodeDraw::Instances),
            ("random nodes join", NodeDraw::Clients),
            ("random nodes leave", NodeDraw::Clients),
        ];
        let drawn = phrases.into_iter().filter(|(phrase, _)| {
            let mut settings = self.points.iter().flat_map(|point| &point.setting);
            settings.any(|(_, text)| text.contains(phrase))
        });
        NodeDraws {
            drawn: drawn.map(|(_, draw)| draw).collect(),
            redraw: false,
        }
    }
}

/// Prepares a run that no known error affects for the comparison with the `plan` that resumes it.
///
/// Up to 0.7.0, the default of `anew` was `false`. If all services are new, today's default does
/// the same.
pub(in crate::run) fn comparable(mut stored: RunDescription, plan: &Plan) -> RunDescription {
    if stored.rules >= Rules(LAST_V1_RULES) {
        return stored;
    }
    let planned = RunDescription::new(plan, "");
    for strategy in stored
        .points
        .iter_mut()
        .flat_map(|point| &mut point.strategies)
    {
        let mut strategies = planned.points.iter().flat_map(|point| &point.strategies);
        let has_default = strategies.any(|own| {
            own.name == strategy.name && own.parameters.get("anew") == Some(&json!("auto"))
        });
        if has_default && strategy.parameters.get("anew") == Some(&json!(false)) {
            strategy.parameters.remove("anew");
        }
    }
    stored
}

/// Returns `true` if a topology of a run of version 1 loses, duplicates or corrupts packets.
pub(in crate::run) fn has_damage(run: &RunDescription) -> bool {
    has_impairment(run, &["loss on ", "duplicates on ", "corruption on "])
}

pub(in crate::run) fn has_jitter(run: &RunDescription) -> bool {
    has_impairment(run, &["jitter on "])
}

pub(in crate::run) fn has_rates(run: &RunDescription) -> bool {
    has_impairment(run, &["a rate on ", "an uplink on ", "a downlink on "])
}

/// Version 1 lists the impairments of a topology only in words.
fn has_impairment(run: &RunDescription, phrases: &[&str]) -> bool {
    let topologies = run.points.iter().flat_map(|point| &point.topologies);
    topologies
        .filter_map(|topology| topology.beyond.as_deref())
        .any(|text| phrases.iter().any(|phrase| text.contains(phrase)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_count_only_where_they_matter_to_the_plan() {
        let moves = json!({"rescheduling": {"application": "shop.yaml"}});
        let cluster = json!({"rescheduling": {"application": {"manifests": "shop"}}});
        let search = json!({"programs": {}, "faults": ["kill"]});
        for (flags, plan, expected) in [
            (json!({}), &json!({"balancing": {}}), 5),
            (json!({"perPacket": true}), &json!({"balancing": {}}), 8),
            (json!({"perPacket": true}), &json!({"domains": {}}), 6),
            (json!({"perPacket": true}), &moves, 5),
            (json!({"perPacket": true, "order": true}), &moves, 6),
            (json!({"perPacket": true}), &cluster, 7),
            (
                json!({"perPacket": true, "revisedPlacers": true}),
                &cluster,
                8,
            ),
            (json!({"perPacket": true}), &search, 5),
            (json!({"perPacket": true, "victims": "running"}), &search, 8),
        ] {
            let draws = DrawsV1::deserialize(&flags).expect("flags");
            assert_eq!(
                rules_of_flags(Some(&draws), plan),
                Rules(expected),
                "{flags} {plan}"
            );
        }
        assert_eq!(rules_of_flags(None, &moves), Rules(4));
    }
}
