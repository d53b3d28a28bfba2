//! Finds the files of a strategy's external program.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use anyhow::ensure;

use super::layout::STARTING;
use super::plan_file_copies::PlanFileCopies;
use longhaul_core::sanitize::shown_path;

/// Maximum folder depth searched for a script's modules.
const MAX_DEPTH: u32 = 2;

/// Files that mark a folder as not containing a script's modules. They identify run directories,
/// virtual environments, caches and other projects.
const FOREIGN: [&str; 6] = [
    "plan.json",
    STARTING,
    "pyvenv.cfg",
    "conda-meta",
    "CACHEDIR.TAG",
    ".git",
];

/// Interpreters, each with the extensions of the code that it loads.
const LANGUAGES: [(&str, &[&str]); 15] = [
    ("python", &["py", "so"]),
    ("node", &["js", "mjs", "cjs", "ts", "wasm"]),
    ("ruby", &["rb"]),
    ("perl", &["pl", "pm"]),
    ("lua", &["lua"]),
    ("php", &["php"]),
    ("Rscript", &["R", "r"]),
    ("julia", &["jl"]),
    ("java", &["java", "class", "jar"]),
    ("go", &["go"]),
    ("elixir", &["exs", "ex"]),
    ("tclsh", &["tcl"]),
    ("awk", &["awk"]),
    ("sh", &["sh", "bash"]),
    ("bash", &["sh", "bash"]),
];

/// Returns the program's code and the files that it or the command names, relative to the plan's
/// folder.
///
/// In the inputs of a run, a program keeps all that the run has stored in its subfolder.
pub(crate) fn needed(folder: &Path, command: &[String]) -> anyhow::Result<BTreeSet<PathBuf>> {
    for file in named(folder, command) {
        ensure!(
            is_below(&file),
            "{} is outside the plan's folder, so it cannot be sent to other nodes; copy it into that folder",
            shown_path(&file)
        );
    }
    let mut files = modules(folder, command);
    let data: Vec<PathBuf> = files
        .iter()
        .flat_map(|file| named_data(folder, file))
        .collect();
    files.extend(data);

    let run = folder.parent().unwrap_or(folder);
    if PlanFileCopies::folder(run) == folder && run.join("plan.json").is_file() {
        for file in named(folder, command) {
            if let Some(parent) = file.parent().filter(|own| !own.as_os_str().is_empty()) {
                collect(folder, parent, u32::MAX, &|_| true, &mut files);
            }
        }
    }
    Ok(files)
}

/// Returns the files that a command names, and the code that its scripts may import: files of the
/// same language in a script's folder and up to [`MAX_DEPTH`] levels below, if the code
/// refers to them.
pub(crate) fn modules(folder: &Path, command: &[String]) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    for file in named(folder, command).filter(|file| is_below(file)) {
        if let Some(extensions) = language(&folder.join(&file)) {
            let parent = file.parent().unwrap_or(Path::new(""));
            let is_code = |path: &Path| path.is_dir() || has_extension(path, extensions);
            let mut candidates = BTreeSet::new();
            collect(folder, parent, MAX_DEPTH, &is_code, &mut candidates);
            found.extend(referenced(folder, command, &file, candidates));
        }
        found.insert(file);
    }
    found
}

/// Returns `script` and the candidates that it refers to, also indirectly. In any language, an
/// import names a file beside the script without its extension, or a folder there.
fn referenced(
    folder: &Path,
    command: &[String],
    script: &Path,
    candidates: BTreeSet<PathBuf>,
) -> Vec<PathBuf> {
    let depth = script.components().count() - 1;
    let mut known: BTreeSet<String> = words(&command.join(" ")).collect();
    let mut unused = Vec::from_iter(candidates);
    let mut unread = vec![script.to_path_buf()];
    let mut found = Vec::new();
    while !unread.is_empty() {
        for bytes in unread.iter().flat_map(|file| fs::read(folder.join(file))) {
            known.extend(words(&String::from_utf8_lossy(&bytes)));
        }
        found.append(&mut unread);
        (unread, unused) = unused.into_iter().partition(|file| {
            let name = file.iter().nth(depth).unwrap_or_default().to_string_lossy();
            words(name.split('.').next().unwrap_or_default()).all(|word| known.contains(&word))
        });
    }
    found
}

/// Returns the readable files whose paths occur in a script. A path counts from the script's folder,
/// also after a variable as in `$here/a.csv`, or from the plan's.
fn named_data(folder: &Path, script: &Path) -> BTreeSet<PathBuf> {
    let path = folder.join(script);
    let text = language(&path)
        .and_then(|_| fs::read_to_string(path).ok())
        .unwrap_or_default();

    let mut files = BTreeSet::new();
    for word in text.split(|c: char| !c.is_alphanumeric() && !"_-./".contains(c)) {
        let word = word.trim_start_matches("./");
        let tails = word.match_indices('/').map(|(index, _)| &word[index + 1..]);
        let names = tails.chain([word]).filter(|name| is_visible(name));
        files.extend(names.map(|name| script.with_file_name(name)));
        if word.contains('/') && is_visible(word) {
            files.insert(PathBuf::from(word));
        }
    }
    files.retain(|file| folder.join(file).is_file() && fs::File::open(folder.join(file)).is_ok());
    files
}

/// Returns `true` for a relative path without hidden parts or `..`.
fn is_visible(path: &str) -> bool {
    path.split('/')
        .all(|part| !part.is_empty() && !part.starts_with('.'))
}

fn words(text: &str) -> impl Iterator<Item = String> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_')
        .map(str::to_owned)
}

/// Returns `true` if a readable file is executable or a script.
pub(super) fn is_program(file: &Path) -> bool {
    fs::File::open(file)
        .and_then(|file| file.metadata())
        .is_ok_and(|found| found.mode() & 0o111 != 0 || language(file).is_some())
}

/// Returns the relative paths of existing files in a command, also in `--table=a.csv`.
fn named(folder: &Path, command: &[String]) -> impl Iterator<Item = PathBuf> {
    let values = command
        .iter()
        .filter_map(|word| Some(word.split_once('=')?.1));
    command
        .iter()
        .map(String::as_str)
        .chain(values)
        .map(Path::new)
        .filter(move |path| path.is_relative() && folder.join(path).is_file())
        .map(|path| {
            path.components()
                .filter(|part| *part != Component::CurDir)
                .collect()
        })
}

fn is_below(file: &Path) -> bool {
    file.components()
        .all(|part| matches!(part, Component::Normal(_)))
}

fn has_extension(file: &Path, extensions: &[&str]) -> bool {
    file.extension()
        .is_some_and(|own| extensions.iter().any(|other| own == *other))
}

/// Returns the extensions of a script's language, by its own extension or its `#!` line.
fn language(script: &Path) -> Option<&'static [&'static str]> {
    if let Some((_, extensions)) = LANGUAGES.iter().find(|(_, all)| has_extension(script, all)) {
        return Some(extensions);
    }
    let mut line = String::new();
    BufReader::new(fs::File::open(script).ok()?.take(256))
        .read_line(&mut line)
        .ok()?;
    line.strip_prefix("#!")?
        .split(|c: char| !c.is_ascii_alphabetic())
        .rev()
        .find_map(|word| {
            LANGUAGES
                .iter()
                .find(|(name, _)| *name == word)
                .map(|(_, extensions)| *extensions)
        })
}

/// Adds the visible files in `below` and `depth` levels of its folders. Both must pass `filter`.
fn collect(
    top: &Path,
    below: &Path,
    depth: u32,
    filter: &dyn Fn(&Path) -> bool,
    found: &mut BTreeSet<PathBuf>,
) {
    let entries = fs::read_dir(Path::new(".").join(top).join(below));
    for entry in entries.into_iter().flatten().flatten() {
        let name = entry.file_name();
        let path = entry.path();
        if name.as_encoded_bytes().starts_with(b".") || !filter(&path) {
            continue;
        }
        if path.is_file() {
            found.insert(below.join(name));
        } else if depth > 0
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && !FOREIGN.iter().any(|mark| path.join(mark).exists())
        {
            collect(top, &below.join(name), depth - 1, filter, found);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn names(folder: &Path, command: &[&str]) -> Vec<String> {
        let command: Vec<String> = command.iter().map(ToString::to_string).collect();
        let files = needed(folder, &command).unwrap();
        files
            .iter()
            .map(|file| file.display().to_string())
            .collect()
    }

    #[test]
    fn stored_program_keeps_the_files_of_its_folder() {
        let run = tempfile::tempdir().unwrap();
        let inputs = PlanFileCopies::folder(run.path());
        fs::create_dir_all(inputs.join("own")).unwrap();
        for file in ["own/mine", "own/a.csv", "../plan.json"] {
            fs::write(inputs.join(file), "x").unwrap();
        }
        assert_eq!(names(&inputs, &["own/mine"]), ["own/a.csv", "own/mine"]);
    }

    #[test]
    fn needed_files_are_named_or_imported() {
        let folder = tempfile::tempdir().unwrap();
        for file in [
            "plan.yaml",
            "mine.py",
            ".secret",
            "runs/old/trial.json",
            "runs/old/plan.json",
            "runs/old/inputs/mine.py",
            "lib/weights.py",
            "plot.py",
            "private/keys.py",
            "own/mine",
            "own/deploy.pem",
            "cloud/settings.json",
            "cloud/account.json",
            "own/tables/a.csv",
        ] {
            let path = folder.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, "x").unwrap();
        }
        fs::write(folder.path().join("mine.py"), "from lib import weights").unwrap();
        let beside = names(folder.path(), &["python3", "./mine.py", "--fast"]);
        assert_eq!(beside, ["lib/weights.py", "mine.py"]);
        let data = names(folder.path(), &["tool", "cloud/settings.json"]);
        assert_eq!(data, ["cloud/settings.json"]);
        fs::write(
            folder.path().join("script"),
            "#!/usr/bin/env python3\nimport mine",
        )
        .unwrap();
        let script = names(folder.path(), &["./script", "--in=plan.yaml"]);
        assert_eq!(script, ["lib/weights.py", "mine.py", "plan.yaml", "script"]);
        fs::write(
            folder.path().join("read.sh"),
            "cat ./plan.yaml .secret plot",
        )
        .unwrap();
        assert_eq!(
            names(folder.path(), &["sh", "read.sh"]),
            ["plan.yaml", "read.sh"]
        );
        let own = names(folder.path(), &["own/mine"]);
        assert_eq!(own, ["own/mine"]);
        for table in ["own/tables/a.csv", "$here/tables/a.csv"] {
            let text = format!("cat {table} ../mine.py /etc/passwd");
            fs::write(folder.path().join("own/read.sh"), text).unwrap();
            let read = names(folder.path(), &["sh", "own/read.sh"]);
            assert_eq!(read, ["own/read.sh", "own/tables/a.csv"]);
        }
        assert_eq!(names(folder.path(), &["/usr/bin/true", "x"]), [""; 0]);
        let outside = needed(&folder.path().join("own"), &["../mine.py".to_owned()])
            .unwrap_err()
            .to_string();
        assert!(outside.contains("copy it into that folder"), "{outside}");
    }
}
