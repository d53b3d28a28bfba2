//! Dynamic shell completion: the shell calls longhaul, which lists current labs, nodes and
//! policies.

use std::path::Path;

use clap_complete::engine::{
    ArgValueCandidates, ArgValueCompleter, CompletionCandidate, PathCompleter,
};
use clap_complete::{CompleteEnv, Shell};

use longhaul_netns::{Lab, living};
use longhaul_policies::placement;
use longhaul_testbed::Testbed;

/// Environment variable that a shell sets to request completions.
const VARIABLE: &str = "LONGHAUL_COMPLETE";

/// Prints completions and exits, if a shell started the program for that purpose.
pub(super) fn answer_shell() {
    CompleteEnv::with_factory(super::help::command)
        .var(VARIABLE)
        .bin("longhaul")
        .completer("longhaul")
        .complete();
}

/// Returns a script that makes `shell` get its completions from the installed longhaul, of any
/// version.
pub(super) fn script(shell: Shell) -> String {
    let ask = format!("{VARIABLE}={shell} longhaul");
    match shell {
        Shell::Zsh => format!(
            "#compdef longhaul\nsource <({ask})\n\
             # The first completion loads this file and still waits for its answer.\n\
             if [ \"$funcstack[1]\" = _longhaul ]; then _clap_dynamic_completer_longhaul \"$@\"; fi\n"
        ),
        Shell::Fish => format!("{ask} | source\n"),
        Shell::Elvish => format!("eval (env {ask} | slurp)\n"),
        Shell::PowerShell => format!(
            "$env:{VARIABLE} = \"{shell}\"\nlonghaul | Out-String | Invoke-Expression\nRemove-Item Env:\\{VARIABLE}\n"
        ),
        _ => format!("source <({ask})\n"),
    }
}

/// Completes the names of running labs.
pub(super) fn labs() -> ArgValueCandidates {
    ArgValueCandidates::new(|| candidates(living()))
}

/// Completes the node names of all running labs.
pub(super) fn nodes() -> ArgValueCandidates {
    ArgValueCandidates::new(|| {
        let labs = living()
            .into_iter()
            .filter_map(|lab| Lab::connect(&lab).ok());
        let mut names: Vec<String> = labs
            .flat_map(|lab| {
                lab.nodes()
                    .iter()
                    .map(|node| node.name.as_host_name())
                    .collect::<Vec<_>>()
            })
            .collect();
        names.sort_unstable();
        names.dedup();
        candidates(names)
    })
}

/// Completes the names of all policies.
pub(super) fn policies() -> ArgValueCandidates {
    ArgValueCandidates::new(|| {
        longhaul_experiment_kinds::policies()
            .into_iter()
            .map(|policy| CompletionCandidate::new(policy.name).help(Some(policy.what.into())))
            .collect()
    })
}

/// Completes the names of placement policies.
pub(super) fn placers() -> ArgValueCandidates {
    ArgValueCandidates::new(|| {
        candidates(
            placement::policies()
                .map(|policy| policy.name.to_owned())
                .collect(),
        )
    })
}

/// Completes YAML files and folders.
pub(super) fn plans() -> ArgValueCompleter {
    ArgValueCompleter::new(PathCompleter::any().filter(|path: &Path| {
        path.extension()
            .is_some_and(|extension| extension == "yaml" || extension == "yml")
    }))
}

fn candidates(names: Vec<String>) -> Vec<CompletionCandidate> {
    names.into_iter().map(CompletionCandidate::new).collect()
}
