//! The rule that gives the imports of the crate `experiment` one direction.

use crate::rules::{Finding, finding};
use crate::source::Source;

const EXPERIMENT: &str = "src/experiments/experiment/src/";

/// The top-level modules of the crate. Each may use only those before it.
const LAYERS: &[&str] = &[
    "plural",
    "folder_listing",
    "program_failure",
    "result_table",
    "metric_validity",
    "trial_outcome",
    "traces_fit",
    "plan",
    "traces_file",
    "time_scale",
    "link_change_event",
    "lab",
    "kind_traits",
    "kind_registry",
    "trials",
    "run",
    "execute",
    "report",
    "claims_page",
    "campaign",
    "search",
    "session",
];

/// Forbids a module to use a later one, or anything that the crate's root might re-export.
pub(crate) fn experiment_layers(source: &Source) -> Vec<Finding> {
    let path = source.path.strip_prefix(EXPERIMENT);
    let module = path.and_then(|path| path.split(['/', '.']).next());
    let Some(module) = module.filter(|module| *module != "lib") else {
        return vec![];
    };
    let Some(position) = LAYERS.iter().position(|layer| *layer == module) else {
        let message = format!("add `{module}` to the list in tests/tidy/src/layers.rs");
        return vec![finding(source, 1, &message)];
    };
    let mut findings = vec![];
    for mention in source.mentions() {
        if let [root, used, ..] = &mention.parts[..]
            && root == "crate"
            && !LAYERS[..=position].contains(&used.as_str())
        {
            let message = format!("`{used}` is not a layer before `{module}`; move the item");
            findings.push(finding(source, mention.line, &message));
        }
    }
    findings
}
