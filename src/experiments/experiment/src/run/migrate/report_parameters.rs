//! Converts the parts of `plan.json` that belong to a kind of experiment.

use serde_json::{Value, json};

use crate::trial_outcome::MetricUnit;

pub(super) fn convert_v1(document: &mut Value) {
    if document["points"][0]["facts"]["chains"].is_object() {
        entries(document, "metrics").for_each(add_unit);
    }
    for point in entries(document, "points") {
        if let Some(Value::Object(domains)) = point.pointer_mut("/facts/domains") {
            let has_restarts = domains.get("events").is_some_and(has_restarts);
            domains.insert("hasRestarts".to_owned(), json!(has_restarts));
        }
    }
}

fn entries<'a>(document: &'a mut Value, field: &str) -> impl Iterator<Item = &'a mut Value> {
    let list = document.get_mut(field).and_then(Value::as_array_mut);
    list.into_iter().flatten()
}

/// Two metrics of `chains` had their unit only in their description.
fn add_unit(metric: &mut Value) {
    let (what, unit) = match metric["name"].as_str() {
        Some("energy") => ("energy per request", MetricUnit::Joules),
        Some("emissions") => ("carbon dioxide per request", MetricUnit::Micrograms),
        _ => return,
    };
    metric["what"] = json!(what);
    metric["unit"] = json!(unit);
}

/// The events of `domains` were stored only as times with descriptions.
fn has_restarts(events: &Value) -> bool {
    let events = events.as_array().into_iter().flatten();
    events
        .filter_map(|event| event[1].as_str())
        .any(|text| text.ends_with("starts again"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarts_are_found_at_each_point() {
        let point = |text| json!({"facts": {"domains": {"events": [[5, text]]}}});
        let mut run = json!({"points": [point("n1 fails"), point("n1 starts again")]});
        convert_v1(&mut run);
        let found = [0, 1].map(|index| &run["points"][index]["facts"]["domains"]["hasRestarts"]);
        assert_eq!(found, [false, true]);
    }

    #[test]
    fn only_the_energy_of_chains_is_in_joules() {
        for (kind, unit) in [("chains", "joules"), ("programs", "factor")] {
            let mut run = json!({
                "metrics": [{"name": "energy", "unit": "factor"}],
                "points": [{"facts": {kind: {}}}],
            });
            convert_v1(&mut run);
            assert_eq!(run["metrics"][0]["unit"], unit);
        }
    }
}
