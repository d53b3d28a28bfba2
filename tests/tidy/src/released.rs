//! Rules that keep the released Rust API apart from the engine.

use std::path::Path;
use std::sync::LazyLock;

use crate::layout::{self, Crate};
use crate::rules::{Finding, finding};
use crate::source::Source;

fn is_facade(source: &Source) -> bool {
    source.path == "src/lib.rs" || source.path.starts_with("src/facade/")
}

/// Allows only the facade and `compat` modules to use a `compat` module. The commands must not
/// reach one through the facade either.
pub(crate) fn compat_imports(source: &Source) -> Vec<Finding> {
    if is_facade(source) || source.path.split(['/', '.']).any(|part| part == "compat") {
        return vec![];
    }
    let is_command = source.path.starts_with("src/cli/");
    let mut findings = vec![];
    for mention in source.mentions() {
        let uses_facade =
            matches!(&mention.parts[..], [root, module, ..] if root == "crate" && module != "cli");
        if mention.parts.iter().any(|part| part == "compat") || (is_command && uses_facade) {
            let message = format!(
                "{} is the released API; import the engine's item",
                mention.parts.join("::")
            );
            findings.push(finding(source, mention.line, &message));
        }
    }
    findings
}

/// Forbids globs, whole crates and whole modules in the exports of the facade.
pub(crate) fn named_exports(source: &Source) -> Vec<Finding> {
    if !is_facade(source) {
        return vec![];
    }
    let words = source.words();
    let globs_and_crates = words.windows(2).filter(|pair| {
        let [word, next] = [&pair[0].text, &pair[1].text];
        word == "*" || word == "self" || (word.starts_with("longhaul_") && next != "::")
    });
    let modules = source
        .mentions()
        .into_iter()
        .filter(|mention| is_public_module(&mention.parts));
    let mut lines: Vec<usize> = globs_and_crates
        .map(|pair| pair[0].line)
        .chain(modules.map(|mention| mention.line))
        .collect();
    lines.dedup();
    lines
        .into_iter()
        .map(|line| finding(source, line, "export each item by name"))
        .collect()
}

/// Returns `true` if the path leads to a `pub mod` of another crate of the workspace.
fn is_public_module(path: &[String]) -> bool {
    static CRATES: LazyLock<Vec<Crate>> = LazyLock::new(layout::crates);

    let [package, parents @ .., name] = path else {
        return false;
    };
    let Some(package) = layout::find(&CRATES, package) else {
        return false;
    };
    let mut parent = Path::new(crate::ROOT).join(package.folder()).join("src");
    parent.extend(parents);
    let declarations = [format!("pub mod {name};"), format!("pub mod {name} {{")];
    [
        parent.join("lib.rs"),
        parent.join("mod.rs"),
        parent.with_extension("rs"),
    ]
    .iter()
    .filter_map(|file| std::fs::read_to_string(file).ok())
    .any(|text| declarations.iter().any(|line| text.contains(line)))
}
