//! Checks that the repository has every path that a document or a comment names.
//!
//! A word is a path if it begins with a top-level folder, contains `/src/` or names a Rust file.
//! The first kind is relative to the root or another folder above the file that names it. The other
//! kinds may be the end of any path. A path is checked up to its first placeholder, such as `*` or
//! `NAME`. Write a path of the user as `./tests/a.yaml`, which is not checked.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::rules::Finding;

/// Folders that tools write. Their files are neither read nor listed.
const GENERATED: [&str; 4] = [".git", "__pycache__", "runs", "target"];

/// Characters that make a part of a path a pattern.
const WILDCARDS: [char; 5] = ['*', '{', '$', '<', '…'];

/// The paths of all files and folders, relative to the root.
#[derive(Default)]
struct Tree {
    files: BTreeSet<String>,
    folders: BTreeSet<String>,
}

impl Tree {
    /// Adds the entries below `prefix`, which is empty or ends with a slash.
    fn read(&mut self, root: &Path, prefix: &str) {
        for entry in fs::read_dir(root.join(prefix)).expect(prefix) {
            let entry = entry.expect("an entry");
            let name = entry.file_name().into_string().expect("a readable name");
            let path = format!("{prefix}{name}");
            if !entry.file_type().expect("a type").is_dir() {
                self.files.insert(path);
            } else if !GENERATED.contains(&name.as_str()) {
                self.read(root, &format!("{path}/"));
                self.folders.insert(path);
            }
        }
    }

    fn has_path_ending_with(&self, path: &str) -> bool {
        let mut all = self.files.iter().chain(&self.folders);
        all.any(|each| {
            let start = each.strip_suffix(path);
            start.is_some_and(|start| start.is_empty() || start.ends_with('/'))
        })
    }

    fn has_path_near(&self, file: &str, path: &str) -> bool {
        Path::new(file).ancestors().skip(1).any(|folder| {
            let path = folder.join(path).to_string_lossy().into_owned();
            self.files.contains(&path) || self.folders.contains(&path)
        })
    }

    /// Returns `true` if a word in `file` is a path that does not exist.
    fn lacks(&self, file: &str, word: &str) -> bool {
        let word = word.trim_start_matches("../");
        // Other projects reach a checkout by its name.
        let word = word.trim_start_matches("longhaul/");
        let parts: Vec<&str> = word
            .split('/')
            .take_while(|part| is_literal(part))
            .collect();
        let path = parts.join("/");
        if path.is_empty() || path.starts_with("./") {
            return false;
        }

        if extension(&path) == "rs" || path.contains("/src/") {
            return !self.has_path_ending_with(&path);
        }
        parts.len() > 1 && self.folders.contains(parts[0]) && !self.has_path_near(file, &path)
    }
}

fn extension(path: &str) -> &str {
    let extension = Path::new(path).extension();
    extension.and_then(|end| end.to_str()).unwrap_or_default()
}

fn is_literal(part: &str) -> bool {
    let is_placeholder = part.chars().all(|c| c.is_ascii_uppercase());
    !is_placeholder && !part.contains(WILDCARDS)
}

/// Returns the text of each line that is written for readers: all of a document, and the comments
/// of other files.
fn prose<'a>(file: &str, text: &'a str) -> Vec<&'a str> {
    let marker = match extension(file) {
        // Past releases describe the tree of their time.
        "md" if file == "CHANGELOG.md" => {
            let is_release = |line: &str| line.starts_with("## ") && line != "## Unreleased";
            return text.lines().take_while(|line| !is_release(line)).collect();
        }
        "md" => return text.lines().collect(),
        "rs" => "//",
        "py" | "sh" | "toml" | "yaml" | "yml" => "#",
        _ if text.starts_with("#!") => "#",
        _ => return Vec::new(),
    };

    let trailing = format!(" {marker} ");
    let comment = |line: &'a str| match line.trim_start().strip_prefix(marker) {
        Some(comment) => comment,
        None => line.split_once(&trailing).map_or("", |(_, end)| end),
    };
    text.lines().map(comment).collect()
}

fn missing_paths(tree: &Tree, file: &str, text: &str) -> Vec<Finding> {
    let is_in_word = |c: char| c.is_alphanumeric() || "/._-+".contains(c) || WILDCARDS.contains(&c);
    let mut findings = Vec::new();
    for (line, number) in prose(file, text).into_iter().zip(1..) {
        for word in line.split(|c| !is_in_word(c)) {
            let word = word.trim_end_matches('.');
            if word.contains(['/', '.']) && tree.lacks(file, word) {
                findings.push(format!("{file}:{number}: `{word}` does not exist"));
            }
        }
    }
    findings
}

#[test]
fn named_paths_exist() {
    let root = Path::new(crate::ROOT);
    let mut tree = Tree::default();
    tree.read(root, "");
    assert!(tree.files.contains("docs/SUMMARY.md"));

    let mut findings = Vec::new();
    for file in &tree.files {
        let path = root.join(file);
        // The target of a link is checked in its own place, and binary files have no comments.
        if !path.is_symlink()
            && let Ok(text) = fs::read_to_string(path)
        {
            findings.extend(missing_paths(&tree, file, &text));
        }
    }
    assert!(findings.is_empty(), "\n{}\n", findings.join("\n"));
}

fn sample_findings(file: &str, text: &str) -> Vec<Finding> {
    let folders = ["docs", "src", "src/pot", "src/pot/docs", "src/pot/src"];
    let files = ["docs/tea.md", "src/pot/docs/lid.md", "src/pot/src/green.rs"];
    let tree = Tree {
        files: files.map(str::to_owned).into(),
        folders: folders.map(str::to_owned).into(),
    };
    missing_paths(&tree, file, text)
}

#[test]
fn rejects_missing_paths() {
    for path in [
        "docs/coffee.md",
        "../docs/coffee.md",
        "../longhaul/src/cup",
        "docs/lid.md",
        "src/cup/*.rs",
        "cup/src/lid",
        "black.rs",
        "een.rs",
        "cup/green.rs",
    ] {
        let expected = [format!("a.md:2: `{path}` does not exist")];
        assert_eq!(sample_findings("a.md", &format!("\nSee {path}.")), expected);
    }
}

#[test]
fn accepts_existing_paths_patterns_and_other_words() {
    let text = "`docs/tea.md`, [it](../../docs/tea.md#top), docs/lid.md, src/pot/, green.rs:7, \
                pot/src/green.rs, src/NAME/a.rs, src/*/a, a_*.rs, .rs, ./docs/a, /usr/src/linux, \
                https://example.org/src/a.rs";
    assert_eq!(sample_findings("src/pot/a.md", text), [""; 0]);
}

#[test]
fn reads_only_documents_and_comments() {
    for (file, text) in [
        ("a.rs", "open(\"docs/a\");\n//! docs/b"),
        ("a.rs", concat!("open(\"docs/a\");\nf(); //", " docs/b")),
        ("a.yaml", "file: docs/a\n  # docs/b"),
        ("a.toml", "file = 'docs/a'\nb = 1 # docs/b"),
        ("run", "#!/bin/sh\ncat docs/a # docs/b"),
        ("CHANGELOG.md", "## Unreleased\ndocs/b\n## 0.1.0\ndocs/a"),
    ] {
        let expected = [format!("{file}:2: `docs/b` does not exist")];
        assert_eq!(sample_findings(file, text), expected);
    }
}
