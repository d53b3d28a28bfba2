//! Reads the load-balancing settings of a `Service` from its labels. Performs no I/O.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// Label with which a Service opts in to load balancing. Its value is `true`, or `proxies` on the
/// proxies' own Service.
pub(crate) const QOS_LABEL: &str = "longhaul.dev/qos";
const PREFIX: &str = "longhaul.dev/";
/// The labels that configure load balancing, with their default values.
const DEFAULTS: [(&str, &str); 5] = [
    ("policy", "qedgeproxy"),
    ("protocol", "http1"),
    ("within", "80ms"),
    ("at-least", "0.9"),
    ("window", "10s"),
];
/// Known `longhaul.dev/` labels that are not load-balancing settings. A `Service` may share them
/// with its pods.
const OTHER_LABELS: [&str; 2] = ["qos", "group"];

/// The load-balancing settings and errors found in a Service's labels.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ParsedLabels {
    /// Effective settings; `None` if the service has not opted in.
    pub settings: Option<Value>,
    /// One message for each invalid label, naming the fallback in use.
    pub faults: Vec<String>,
}

/// Reads the settings of a service from its labels. `check` validates settings, and `last` holds
/// the previous effective ones.
///
/// An invalid label never disables a service. The last good settings are kept or, if there are
/// none, the invalid labels fall back to their defaults.
pub(crate) fn read(
    name: &str,
    labels: &BTreeMap<String, String>,
    last: Option<&Value>,
    check: impl Fn(&Value) -> Result<(), String>,
) -> ParsedLabels {
    let mut faults = unknown_labels(labels);
    let is_enabled = match labels.get(QOS_LABEL).map(String::as_str) {
        Some("true") => true,
        Some("false") | None => false,
        Some(other) => {
            let is = if last.is_some() { "stays" } else { "is not" };
            faults.push(format!(
                "label {QOS_LABEL}={other}: expected true or false; until this is fixed, the \
                 service {is} load-balanced"
            ));
            last.is_some()
        }
    };
    if !is_enabled {
        return ParsedLabels {
            settings: None,
            faults,
        };
    }
    let given: BTreeMap<&str, &str> = DEFAULTS
        .iter()
        .filter_map(|(key, _)| Some((*key, labels.get(&format!("{PREFIX}{key}"))?.as_str())))
        .collect();
    let wanted = settings(name, &given);
    let Err(reason) = check(&wanted) else {
        return ParsedLabels {
            settings: Some(wanted),
            faults,
        };
    };
    let mut valid = given.clone();
    for (key, value) in &given {
        let Err(reason) = check(&settings(name, &BTreeMap::from([(*key, *value)]))) else {
            continue;
        };
        valid.remove(key);
        faults.push(format!(
            "label {PREFIX}{key}={value}: {reason}; {}",
            describe_fallback(key, last)
        ));
    }
    if valid.len() == given.len() {
        // Each label is valid on its own, so their combination must be invalid.
        valid.clear();
        faults.push(format!(
            "the labels contradict each other: {reason}; {}",
            describe_fallback("", last)
        ));
    }
    let settings = last.cloned().unwrap_or_else(|| settings(name, &valid));
    ParsedLabels {
        settings: Some(settings),
        faults,
    }
}

/// Returns a message for each unknown `longhaul.dev/` label, such as `longhaul.dev/witin`.
fn unknown_labels(labels: &BTreeMap<String, String>) -> Vec<String> {
    let known = DEFAULTS.map(|(key, _)| key).join(", ");
    labels
        .keys()
        .filter_map(|label| label.strip_prefix(PREFIX))
        .filter(|key| !OTHER_LABELS.contains(key) && default_value(key).is_none())
        .map(|key| {
            format!("label {PREFIX}{key} is unknown and has no effect; expected one of: {known}")
        })
        .collect()
}

fn default_value(key: &str) -> Option<&'static str> {
    DEFAULTS
        .iter()
        .find(|(known, _)| *known == key)
        .map(|(_, value)| *value)
}

/// Describes the fallback for the invalid label `key`.
fn describe_fallback(key: &str, last: Option<&Value>) -> String {
    match (last, default_value(key)) {
        (Some(_), _) => "keeping the last valid settings".to_owned(),
        (None, Some(value)) => format!("using the default {value}"),
        (None, None) => "using the defaults".to_owned(),
    }
}

fn value_or_default<'a>(labels: &BTreeMap<&str, &'a str>, key: &str) -> &'a str {
    labels
        .get(key)
        .copied()
        .or_else(|| default_value(key))
        .unwrap_or_default()
}

/// Builds a service entry of the proxy's configuration.
fn settings(name: &str, labels: &BTreeMap<&str, &str>) -> Value {
    let at_least = value_or_default(labels, "at-least");
    json!({
        "name": name,
        "policy": value_or_default(labels, "policy"),
        "protocol": value_or_default(labels, "protocol"),
        "qos": {
            "within": value_or_default(labels, "within"),
            // A non-numeric value is passed on as a string, so that validation reports it.
            "atLeast": at_least.parse::<f64>().map_or(json!(at_least), |share| json!(share)),
            "window": value_or_default(labels, "window"),
        },
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_dataplane::proxy::parse;

    fn check(service: &Value) -> Result<(), String> {
        let config = json!({
            "apiVersion": "longhaul/v1", "listen": "127.0.0.1:1", "instances": "i", "services": [service],
        });
        parse("proxy.json", &config.to_string())
            .map(drop)
            .map_err(|error| error.to_string())
    }

    fn read_labels(labels: &[(&str, &str)], last: Option<&Value>) -> ParsedLabels {
        let labels = labels
            .iter()
            .map(|(key, value)| (format!("{PREFIX}{key}"), (*value).to_owned()))
            .collect();
        read("detect.default", &labels, last, check)
    }

    #[test]
    fn invalid_label_falls_back_to_last_or_default_value() {
        let good = read_labels(
            &[("qos", "true"), ("within", "50ms"), ("at-least", "0.8")],
            None,
        );
        assert_eq!(good.faults, [""; 0]);
        let last = good.settings.unwrap();
        assert_eq!(
            last["qos"],
            json!({"within": "50ms", "atLeast": 0.8, "window": "10s"})
        );
        for (key, value, default) in [
            ("within", "soon", "80ms"),
            ("within", "50", "80ms"),
            ("at-least", "90%25", "0.9"),
            ("at-least", "7", "0.9"),
            ("window", "-1s", "10s"),
            ("policy", "best", "qedgeproxy"),
            ("protocol", "h3", "http1"),
        ] {
            let labels = [("qos", "true"), (key, value)];
            let kept = read_labels(&labels, Some(&last));
            assert_eq!(kept.settings.as_ref(), Some(&last), "{key}={value}");
            let fault = &kept.faults[0];
            let is_named = fault.contains(&format!("{key}={value}"));
            assert!(
                is_named && fault.ends_with("; keeping the last valid settings"),
                "{fault}"
            );
            // Without previous settings, the valid labels still apply.
            let new = read_labels(&[&labels[..], &[("window", "3s")]].concat()[..], None);
            let fresh = new.settings.unwrap();
            assert_eq!(check(&fresh), Ok(()), "{key}={value}");
            if key != "window" {
                let end = format!("; using the default {default}");
                assert_eq!(fresh["qos"]["window"], "3s");
                assert!(new.faults[0].ends_with(&end), "{:?}", new.faults);
            }
        }
    }

    #[test]
    fn reports_unknown_labels() {
        let typo = read_labels(&[("qos", "true"), ("witin", "50ms"), ("group", "g")], None);
        assert!(
            typo.settings.is_some() && typo.faults.len() == 1,
            "{typo:?}"
        );
        assert!(
            typo.faults[0].starts_with("label longhaul.dev/witin is unknown"),
            "{:?}",
            typo.faults
        );
        let last = typo.settings;
        for (value, before, is_enabled, faults) in [
            ("false", last.as_ref(), false, 0),
            ("ture", last.as_ref(), true, 1),
            ("ture", None, false, 1),
        ] {
            let read = read_labels(&[("qos", value)], before);
            assert_eq!(
                (read.settings.is_some(), read.faults.len()),
                (is_enabled, faults),
                "{value}"
            );
        }
    }
}
