//! Tells what a replay removes or replaces, and where links change the meaning of its values.

use serde_json::{Value, json};

use longhaul_agent::intent::NodeIntent;
use longhaul_console::output;
use longhaul_core::formats::WithFormat;
use longhaul_core::message::Message;
use longhaul_network::intended::{NetworkChanges, Rules, link_notes};
use longhaul_network::timeline::Timeline;
use longhaul_testbed::port::ConnectedTestbed;

/// Prints and returns what the first step of a timeline changes, if `rules` apply on top of it.
pub(super) fn report_first_changes(
    testbed: &mut ConnectedTestbed,
    timeline: &Timeline,
    rules: &Rules,
    is_dry_run: bool,
) -> anyhow::Result<NetworkChanges> {
    let scope = testbed.scope();
    let first = timeline.intent(0);
    let rows = (0..scope.nodes.len()).map(|from| first.row(&scope.nodes, from));
    let intents = NodeIntent::for_all(rows.collect(), rules, &scope);
    let changes = testbed.changes_to_network(&NodeIntent::network(&scope, &intents))?;
    output::eprint(changes.notes(is_dry_run));
    if !rules.is_empty() {
        let note = "partitions and manual overrides from `set` still apply on top of the \
                    timeline; `longhaul status` lists them";
        output::eprint([Message::warning(note)]);
    }
    Ok(changes)
}

/// Adds `changes` to a JSON document of this `format`.
pub(super) fn with_changes(format: &'static str, json: String, changes: &NetworkChanges) -> String {
    let Ok(Value::Object(mut document)) = longhaul_core::json::from_str(&json) else {
        return json;
    };
    document.remove("format");
    document.insert("changes".to_owned(), json!(changes));
    WithFormat { format, document }.to_json()
}

/// Prints the notes of the first step whose paths differ from their values because of links.
pub(super) fn print_link_notes(timeline: &Timeline) {
    let mut notes = timeline.steps().iter().map(|step| {
        let paths: Vec<_> = step.paths.iter().collect();
        link_notes(
            timeline.names(),
            paths.iter().map(|(ends, path)| (*ends, path)),
        )
    });
    output::eprint(notes.find(|notes| !notes.is_empty()).unwrap_or_default());
}
