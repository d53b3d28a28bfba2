//! Output helpers that several commands share: tables, JSON and names.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;

use comfy_table::{ContentArrangement, Row, Table, presets};
use serde_json::Value;

use super::json_option::JsonOutputArgs;
use super::terminal::hanging;
use longhaul_core::formats::WithFormat;
use longhaul_formats::cloud_selection;
use longhaul_policies::parameters::Definition;
use longhaul_shaping::Backend;

/// Creates a table without borders.
pub(super) fn table(header: impl Into<Row>) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header);
    table
}

/// Formats a table, and breaks its long cells if it is wider than the terminal.
pub(super) fn fitted(mut table: Table) -> String {
    if let Some(columns) = super::terminal::columns(std::io::stdout()) {
        table
            .set_content_arrangement(ContentArrangement::Dynamic)
            .set_width(u16::try_from(columns).unwrap_or(u16::MAX));
    }
    table.trim_fmt()
}

/// Writes a JSON document if `--json` is given. Returns `true` if it replaces the text output.
pub(super) fn json_instead(
    json: &JsonOutputArgs,
    out: &mut dyn Write,
    format: &'static str,
    document: impl FnOnce() -> Value,
) -> anyhow::Result<bool> {
    json.write_instead_of_text(out, || to_json(format, document()))
}

pub(super) fn to_json(format: &'static str, document: Value) -> String {
    WithFormat { format, document }.to_json()
}

/// Joins the distinct backend names with `+`, as in `netem+userspace`.
pub(super) fn backends(all: impl Iterator<Item = Backend>) -> String {
    let names: BTreeSet<String> = all.map(|backend| backend.to_string()).collect();
    Vec::from_iter(names).join("+")
}

/// Prints a policy with its parameters.
pub(super) fn policy(
    name: &str,
    what: &str,
    parameters: &[Definition],
    out: &mut dyn Write,
) -> std::io::Result<()> {
    let columns = super::terminal::columns(std::io::stdout()).unwrap_or(100);
    writeln!(out, "{}", hanging(&format!("{name}: "), what, 2, columns))?;
    for parameter in parameters {
        let name = format!("    {}: ", parameter.name);
        let description = format!(
            "{}; {}, default {}",
            parameter.what,
            parameter.wanted(),
            parameter.default
        );
        writeln!(out, "{}", hanging(&name, &description, 8, columns))?;
    }
    Ok(())
}

/// Derives a valid lab or run name from a file's stem, or returns `default` if the stem has no
/// usable characters.
pub(super) fn stem(file: &Path, default: &str) -> String {
    if let Some((provider, _)) = cloud_selection(file) {
        return provider.name.to_owned();
    }
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let name: String = stem
        .replace(
            |c: char| !(c.is_ascii_alphanumeric() || "._-".contains(c)),
            "-",
        )
        .chars()
        .take(48)
        .collect();
    match name.trim_start_matches(['.', '-']) {
        "" => default.to_owned(),
        trimmed => trimmed.to_owned(),
    }
}
