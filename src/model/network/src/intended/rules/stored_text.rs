//! Reads the rules that are stored as JSON text: in a `PodDelays` object, and in the `NodeDelays`
//! objects and the agents of 0.8.0. Nothing else knows their earlier forms.

use serde_json::{Value, json};

use super::Rules;

impl Rules {
    pub fn from_stored(text: &str) -> serde_json::Result<Self> {
        // Up to three strings kept earlier versions from reading some rules.
        let mut rules = match longhaul_core::json::from_str(text)? {
            Value::Array(mut parts) => parts.pop().unwrap_or_default(),
            rules => rules,
        };

        for list in ["/settings", "/journal/checkpoint/settings"] {
            if let Some(Value::Array(settings)) = rules.pointer_mut(list) {
                *settings = without_resets(std::mem::take(settings));
            }
        }
        if let Some(Value::Array(entries)) = rules.pointer_mut("/journal/entries") {
            for entry in entries {
                let setting = &entry["operation"]["set"];
                if setting["effect"] == "reset" {
                    entry["operation"] = json!({ "clear": { "paths": setting["paths"] } });
                }
            }
        }
        longhaul_core::json::from_value(rules)
    }
}

/// Replaces each rule that has reset some paths with an exception in the rules before it.
fn without_resets(stored: Vec<Value>) -> Vec<Value> {
    let mut settings: Vec<Value> = Vec::new();
    for setting in stored {
        if setting["effect"] != "reset" {
            settings.push(setting);
            continue;
        }
        for earlier in &mut settings {
            if let Some(Value::Object(paths)) = earlier.get_mut("paths")
                && let Value::Array(spared) = paths.entry("spared").or_insert_with(|| json!([]))
            {
                spared.push(setting["paths"].clone());
            }
        }
    }
    settings
}
