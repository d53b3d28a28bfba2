//! Extracts values from a JSON file by path and returns them as table columns.

use serde_json::Value;

use super::metric_definition::ResultFileColumn;
use longhaul_core::sanitize::excerpt;
use longhaul_experiment::plan::plain_text;
use longhaul_experiment::result_table::ResultTable;

#[derive(Debug, thiserror::Error)]
pub(super) enum JsonError {
    #[error("invalid JSON: {0}")]
    Syntax(#[from] serde_json::Error),
    #[error("path `{}` not found: expected `{}`, but found {}", excerpt(.path), excerpt(.part), excerpt(.known))]
    Missing {
        path: String,
        part: String,
        known: String,
    },
    #[error("`{}` and `{}` have different numbers of values", excerpt(.0), excerpt(.1))]
    Uneven(String, String),
}

/// Returns a table with one column for each path that `column` names. The text may contain several
/// documents, as in JSON Lines.
pub(super) fn table(column: &ResultFileColumn, text: &str) -> Result<ResultTable, JsonError> {
    let mut columns = vec![column.name.clone()];
    columns.extend(column.over.clone());
    columns.extend(column.only.iter().map(|(path, _)| path.clone()));
    let mut rows = Vec::new();
    for document in serde_json::Deserializer::from_str(text).into_iter() {
        let document: Value = document?;
        let values = columns
            .iter()
            .map(|path| select(&document, path))
            .collect::<Result<Vec<_>, _>>()?;
        let count = values[0].len();
        if let Some(uneven) = values.iter().position(|values| values.len() != count) {
            return Err(JsonError::Uneven(
                columns[0].clone(),
                columns[uneven].clone(),
            ));
        }
        rows.extend((0..count).map(|row| {
            values
                .iter()
                .map(|values| plain_text(values[row]))
                .collect()
        }));
    }
    Ok(ResultTable {
        name: column.file.clone(),
        columns,
        rows,
    })
}

/// Returns the values at a path of keys and indices. `*` matches all entries.
fn select<'a>(document: &'a Value, path: &str) -> Result<Vec<&'a Value>, JsonError> {
    let mut values = vec![document];
    for part in path.split('.') {
        let mut next = Vec::new();
        for value in values {
            next.extend(children(value, part).ok_or_else(|| JsonError::Missing {
                path: path.to_owned(),
                part: part.to_owned(),
                known: describe(value),
            })?);
        }
        values = next;
    }
    Ok(values)
}

fn children<'a>(value: &'a Value, part: &str) -> Option<Vec<&'a Value>> {
    Some(match (value, part) {
        (Value::Array(entries), "*") => entries.iter().collect(),
        (Value::Object(fields), "*") => fields.values().collect(),
        (Value::Array(entries), index) => vec![entries.get(index.parse::<usize>().ok()?)?],
        _ => vec![value.get(part)?],
    })
}

fn describe(value: &Value) -> String {
    match value {
        Value::Array(entries) => format!("a list of {}", entries.len()),
        Value::Object(fields) if !fields.is_empty() => {
            fields.keys().cloned().collect::<Vec<_>>().join(", ")
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str =
        r#"{"steps": [{"at": 0, "rate": 1.5}, {"at": 1, "rate": 2e3}], "end": {"rate": 7}}"#;

    fn read(path: &str, over: Option<&str>, text: &str) -> Result<ResultTable, JsonError> {
        let column = ResultFileColumn {
            file: "out.json".to_owned(),
            name: path.to_owned(),
            is_json: true,
            over: over.map(str::to_owned),
            only: Vec::new(),
        };
        table(&column, text)
    }

    #[test]
    fn json_paths_become_table_columns() {
        assert_eq!(read("end.rate", None, TEXT).expect("a table").rows, [["7"]]);
        assert_eq!(
            read("steps.1.at", None, TEXT).expect("a table").rows,
            [["1"]]
        );
        let rows = read("steps.*.rate", Some("steps.*.at"), TEXT)
            .expect("a table")
            .rows;
        assert_eq!(rows, [["1.5", "0"], ["2000.0", "1"]]);
        assert_eq!(
            read("a", None, "{\"a\": 1}\n{\"a\": 2}\n")
                .expect("a table")
                .rows,
            [["1"], ["2"]]
        );
    }

    #[test]
    fn errors_include_the_json_path() {
        let error = read("end.bits", None, TEXT).expect_err("no such key");
        assert_eq!(
            error.to_string(),
            "path `end.bits` not found: expected `bits`, but found rate"
        );
        assert!(matches!(
            read("end.rate", Some("steps.*.at"), TEXT),
            Err(JsonError::Uneven(..))
        ));
        assert!(matches!(
            read("a", None, "{\"a\": "),
            Err(JsonError::Syntax(_))
        ));
    }
}
