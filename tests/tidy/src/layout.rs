//! Checks the layout of `src/`: its layers, their dependencies and the names of their crates.

use std::fs;
use std::path::Path;

use crate::rules::Finding;

/// The folders of `src/` that hold crates. A crate may depend only on its own and earlier layers.
const LAYERS: [&str; 8] = [
    "model",
    "node",
    "output",
    "systems",
    "testbeds",
    "cluster",
    "tasks",
    "experiments",
];

/// The folders of `src/` that hold modules of the package `longhaul`.
const MODULES: [&str; 1] = ["cli"];

/// A crate in `src/LAYER/`.
pub(crate) struct Crate {
    /// The index in `LAYERS`.
    layer: usize,
    name: String,
    manifest: String,
}

impl Crate {
    fn package(&self) -> String {
        format!("longhaul-{}", self.name)
    }

    pub(crate) fn folder(&self) -> String {
        format!("src/{}/{}", LAYERS[self.layer], self.name)
    }

    /// Returns the key of each line in the tables of dependencies, including those for tests.
    fn dependencies(&self) -> Vec<&str> {
        let mut keys = Vec::new();
        let mut is_inside = false;
        for line in self.manifest.lines() {
            if line.starts_with('[') {
                is_inside = line.ends_with("dependencies]");
                keys.extend(line.split_once("dependencies.").map(|(_, key)| key));
            } else if is_inside {
                keys.push(line);
            }
        }
        keys.iter()
            .filter_map(|key| key.split(['.', ' ', '=', ']']).next())
            .collect()
    }
}

fn subfolders(folder: &str) -> Vec<String> {
    let entries = fs::read_dir(Path::new(crate::ROOT).join(folder)).expect(folder);
    entries
        .map(|entry| entry.expect("an entry"))
        .filter(|entry| entry.path().is_dir())
        .map(|entry| entry.file_name().into_string().expect("a readable name"))
        .collect()
}

/// Reads the crates of all layers.
pub(crate) fn crates() -> Vec<Crate> {
    let mut crates = Vec::new();
    for (layer, folder) in LAYERS.iter().enumerate() {
        for name in subfolders(&format!("src/{folder}")) {
            let file = format!("src/{folder}/{name}/Cargo.toml");
            let manifest = fs::read_to_string(Path::new(crate::ROOT).join(&file)).expect(&file);
            crates.push(Crate {
                layer,
                name,
                manifest,
            });
        }
    }
    crates
}

/// Finds a crate by the name that code imports, such as `longhaul_agent_client`.
pub(crate) fn find<'a>(crates: &'a [Crate], import: &str) -> Option<&'a Crate> {
    let package = import.replace('_', "-");
    crates.iter().find(|each| each.package() == package)
}

fn unknown_folders(folders: &[String]) -> Vec<Finding> {
    folders
        .iter()
        .filter(|name| !LAYERS.contains(&name.as_str()) && !MODULES.contains(&name.as_str()))
        .map(|name| format!("src/{name}: not a layer; move it into one"))
        .collect()
}

fn misnamed_packages(crates: &[Crate]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for each in crates {
        let expected = format!("name = \"{}\"", each.package());
        let mut package = each
            .manifest
            .lines()
            .skip_while(|line| *line != "[package]");
        if package.find(|line| line.starts_with("name")) != Some(&expected) {
            findings.push(format!("{}: the package needs `{expected}`", each.folder()));
        }
    }
    findings
}

fn dependencies_on_later_layers(crates: &[Crate]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for user in crates {
        for package in user.dependencies() {
            let is_later = find(crates, package).is_some_and(|used| used.layer > user.layer);
            if is_later || package == "longhaul" {
                let folder = user.folder();
                findings.push(format!("{folder}: `{package}` is in a later layer"));
            }
        }
    }
    findings
}

#[test]
fn crates_follow_the_layers() {
    let crates = crates();
    assert!(crates.iter().any(|each| each.dependencies().len() > 10));

    let mut findings = unknown_folders(&subfolders("src"));
    findings.extend(misnamed_packages(&crates));
    findings.extend(dependencies_on_later_layers(&crates));
    assert!(findings.is_empty(), "\n{}\n", findings.join("\n"));
}

fn sample(layer: usize, name: &str, manifest: &str) -> Crate {
    Crate {
        layer,
        name: name.to_owned(),
        manifest: manifest.to_owned(),
    }
}

#[test]
fn rejects_a_folder_that_is_no_layer() {
    assert_eq!(
        unknown_folders(&["cli", "node", "tea"].map(str::to_owned)),
        ["src/tea: not a layer; move it into one"]
    );
}

#[test]
fn package_is_named_after_its_folder() {
    let manifest = "[package]\nname = \"longhaul-green-tea\"\n[[test]]\nname = \"longhaul-tea\"";
    assert_eq!(
        misnamed_packages(&[sample(0, "green-tea", manifest), sample(0, "tea", manifest)]),
        ["src/model/tea: the package needs `name = \"longhaul-tea\"`"]
    );
}

#[test]
fn rejects_a_dependency_on_a_later_layer() {
    let check = |manifest: &str| {
        dependencies_on_later_layers(&[
            sample(0, "water", ""),
            sample(1, "pot", manifest),
            sample(1, "leaf", ""),
            sample(2, "green-tea", ""),
        ])
    };
    let allowed = "[dependencies]\nlonghaul-water.workspace = true\nlonghaul-leaf.workspace = true";
    assert_eq!(check(allowed), [""; 0]);

    for manifest in [
        "[dependencies]\nlonghaul-green-tea.workspace = true",
        "[build-dependencies]\nlonghaul-green-tea = { workspace = true }",
        "[target.'cfg(unix)'.dev-dependencies]\nlonghaul-green-tea.workspace = true",
        "[dependencies.longhaul-green-tea]\nworkspace = true",
    ] {
        let expected = ["src/node/pot: `longhaul-green-tea` is in a later layer"];
        assert_eq!(check(manifest), expected, "{manifest}");
    }
    assert_eq!(check("[dev-dependencies]\nlonghaul = \"1\"").len(), 1);
}
