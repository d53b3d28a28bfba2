//! Metrics that programs print as lines of JSON. Performs no I/O.

use longhaul_core::sanitize::excerpt;
use serde_json::Value;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum OutputError {
    #[error("no program has printed a line such as {{\"metric\": \"{0}\", \"value\": 1.5}}")]
    Missing(String),
    #[error("the value in the line `{}` is not a finite number; print a number, such as the timeout", excerpt(.0))]
    NoNumber(String),
}

/// Returns the values of a metric in the output of all programs. An unreadable value is an error,
/// since it often stands for the worst case.
pub(super) fn values<'a>(
    name: &str,
    logs: impl Iterator<Item = &'a str>,
) -> Result<Vec<f64>, OutputError> {
    let key = format!("\"metric\":{}", Value::from(name));
    let mut values = Vec::new();
    for line in logs.flat_map(str::lines).map(str::trim) {
        // A program that is killed may leave an incomplete line.
        if !(line.starts_with('{') && line.ends_with('}')) {
            continue;
        }
        let value = match longhaul_core::json::from_str::<Value>(line) {
            Ok(object) if object["metric"] == name => object["value"].as_f64(),
            // Python prints `Infinity` and `NaN`, which are not JSON.
            Err(_) if line.replace(' ', "").contains(&key) => None,
            _ => continue,
        };
        values.push(value.ok_or_else(|| OutputError::NoNumber(line.to_owned()))?);
    }
    if values.is_empty() {
        return Err(OutputError::Missing(name.to_owned()));
    }
    Ok(values)
}

/// Returns the first printed metric that is not among the `declared` ones.
pub(super) fn undeclared<'a>(
    declared: &[&str],
    logs: impl Iterator<Item = &'a str>,
) -> Option<String> {
    logs.flat_map(str::lines)
        .filter(|line| line.contains("\"metric\""))
        .filter_map(|line| longhaul_core::json::from_str::<Value>(line).ok())
        .filter(|object| object["value"].is_number())
        .filter_map(|object| object["metric"].as_str().map(str::to_owned))
        .find(|name| !declared.contains(&name.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOGS: [&str; 2] = [
        "hello\n{\"metric\": \"p99\", \"value\": 12}\n{\"metric\": \"other\", \"value\": NaN}\n",
        "{\"metric\": \"p99\", \"value\": 14, \"more\": true}\n{broken\n{\"metric\": \"p99\", \"va",
    ];

    #[test]
    fn output_lines_become_values() {
        assert_eq!(values("p99", LOGS.into_iter()), Ok(vec![12.0, 14.0]));
        assert_eq!(
            values("p50", LOGS.into_iter()),
            Err(OutputError::Missing("p50".to_owned()))
        );
    }

    #[test]
    fn unreadable_values_are_errors() {
        for value in ["Infinity", "NaN", "null", "\"timeout\"", "1e999", ""] {
            let line = format!("{{\"metric\": \"p99\", \"value\": {value}}}");
            let found = values("p99", LOGS.into_iter().chain([line.as_str()]));
            assert_eq!(found, Err(OutputError::NoNumber(line)));
        }
    }
}
