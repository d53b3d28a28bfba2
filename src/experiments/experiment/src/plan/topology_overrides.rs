//! The field `set` of a topology, which overrides values of its impairment file.

use std::path::Path;

use longhaul_core::yaml::{self, Located};
use longhaul_formats::ReadOptions;
use longhaul_network::intended::{IntendedNetwork, NetworkLoadError};
use serde_json::Value;

use super::document::TopologyDocument;
use super::document_tree::DocumentTree;
use super::error::{PlanError, PlanErrorKind};
use super::file_reader::PlanFileReader;

/// Reads an impairment file and applies the overrides in the topology's `set` field.
///
/// A file with settings that cannot be used comes with the reason to refuse it, as a stored run with
/// such a file must still open.
pub(super) fn impairment_file(
    document: &TopologyDocument,
    file: &Path,
    read: PlanFileReader,
) -> Result<(IntendedNetwork, Option<String>), PlanError> {
    let error = match with_overrides(document, file, ReadOptions::default(), read) {
        Ok(network) => return Ok((network, None)),
        Err(error) => error,
    };
    let lenient = ReadOptions {
        ignore_unsupported: true,
        ..ReadOptions::default()
    };
    match with_overrides(document, file, lenient, read) {
        Ok(network) => Ok((network, Some(error.to_string()))),
        Err(_) => Err(error),
    }
}

fn with_overrides(
    document: &TopologyDocument,
    file: &Path,
    options: ReadOptions,
    read: PlanFileReader,
) -> Result<IntendedNetwork, PlanError> {
    let Some(set) = &document.set else {
        return load(file, options, read);
    };
    let Ok(tree @ DocumentTree::Fields(_)) = yaml::parse::<DocumentTree>(&read(file)?) else {
        load(file, options, read)?;
        let to = "impairment files in YAML";
        return Err((set.spot, PlanErrorKind::Belongs { field: "set", to }).into());
    };
    let overrides = &set.value.0;
    let result = load_changed(file, tree.clone(), overrides, options, read);
    let Some(problem) = problem_in(file, &result) else {
        return result;
    };

    // The error's position is in a text that the user never sees. Blame the file if it has the
    // same problem by itself, and otherwise the override with which the problem appears.
    let original = load(file, options, read);
    if problem_in(file, &original).as_ref() == Some(&problem) {
        return original;
    }
    for (index, (path, _)) in overrides.iter().enumerate() {
        let partial = load_changed(file, tree.clone(), &overrides[..=index], options, read);
        if problem_in(file, &partial).as_ref() == Some(&problem) {
            return Err(cannot_set(
                path,
                format!("in {}: {problem}", file.display()),
            ));
        }
    }
    result
}

fn load(
    file: &Path,
    options: ReadOptions,
    read: PlanFileReader,
) -> Result<IntendedNetwork, PlanError> {
    Ok(IntendedNetwork::load(file, options, read)?)
}

fn load_changed(
    file: &Path,
    mut tree: DocumentTree,
    overrides: &[(Located<String>, Value)],
    options: ReadOptions,
    read: PlanFileReader,
) -> Result<IntendedNetwork, PlanError> {
    for (path, value) in overrides {
        tree.put(&path.value, value.clone())
            .ok_or_else(|| cannot_set(path, format!("no such field in {}", file.display())))?;
    }
    load(file, options, &|path| {
        if path == file {
            Ok(tree.to_string().into_bytes())
        } else {
            read(path)
        }
    })
}

/// Returns the message of an error in the file at `path`, without its position.
fn problem_in(path: &Path, result: &Result<IntendedNetwork, PlanError>) -> Option<String> {
    let Err(PlanError::Impairments(NetworkLoadError::File { file, problem, .. })) = result else {
        return None;
    };
    (Path::new(file) == path).then(|| problem.to_string())
}

fn cannot_set(path: &Located<String>, reason: String) -> PlanError {
    let problem = PlanErrorKind::NothingToSet {
        path: path.value.clone(),
        missing: reason,
    };
    (path.spot, problem).into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn error(defaults: &str, topology: &str) -> Option<String> {
        let text = format!(
            "apiVersion: longhaul/v1\nregions: {{eu: [a, b]}}\ndelays: {{eu: {{eu: 5ms}}}}\n\
             defaults: {defaults}\n"
        );
        let document: TopologyDocument = yaml::parse(topology.as_bytes()).unwrap();
        let file = Path::new("net.yaml");
        let error = impairment_file(&document, file, &|_| Ok(text.clone().into_bytes())).err()?;
        Some(error.in_file(Path::new("plan.yaml")).to_string())
    }

    #[test]
    fn a_wrong_override_is_located_in_the_plan() {
        for wrong in ["defaults.los: 1%", "defaults.loss: much"] {
            let topology = format!("set:\n  seed: 1\n  {wrong}\n  mtu: 1400\n");
            let message = error("{jitter: 1ms}", &topology).unwrap();
            assert!(
                message.starts_with("plan.yaml:3:3: cannot set `defaults.los"),
                "{message}"
            );
        }
    }

    #[test]
    fn an_error_of_the_file_keeps_its_line() {
        let message = error("{los: 1%}", "set: {seed: 1}").unwrap();
        assert!(message.starts_with("net.yaml:4:"), "{message}");
    }

    #[test]
    fn an_override_may_repair_the_file() {
        assert_eq!(error("{loss: much}", "set: {defaults.loss: 1%}"), None);
    }

    #[test]
    fn file_of_a_stored_run_loads_with_its_refusal() {
        let document: TopologyDocument = yaml::parse(b"impairments: net.yaml").unwrap();
        let text = "apiVersion: longhaul/v1\nregions: {all: [a, b]}\ndelays: {all: {all: 20ms}}\n\
                    paths: [{from: a}]\n";
        let read = |_: &Path| Ok(text.as_bytes().to_vec());
        let (_, refusal) = impairment_file(&document, Path::new("net.yaml"), &read).unwrap();
        assert!(refusal.unwrap().contains("this rule sets nothing"));
    }
}
