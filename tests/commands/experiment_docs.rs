//! Validates the plans in `experiments/` and those shown in the documentation.

use std::path::{Path, PathBuf};
use std::process::Command;

use longhaul_experiment::trials::Plan;
use longhaul_experiment_kinds::KINDS;
use longhaul_formats::{ReadError, read_bytes};

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// Asserts that an experiment's page lists the claims that its plan takes from a paper.
fn check_page_of_claims(plan: &Plan, page: &str) {
    for claim in plan.claims.iter().filter(|claim| claim.source.is_some()) {
        let Some(id) = &claim.id else {
            continue;
        };
        let says = longhaul_experiment::claims_page::cell(&claim.says);
        assert!(
            page.contains(&format!("\n| {id}: {says} |")),
            "{}: its page lacks `{id}: {says}`; run experiments/update",
            plan.name
        );
    }
}

#[test]
fn guide_to_the_search_shows_the_shipped_plan() {
    let [guide, plan] = [
        "docs/guides/find-bugs.md",
        "experiments/fault-search/plan.yaml",
    ]
    .map(|file| std::fs::read_to_string(root().join(file)).unwrap());
    assert!(guide.contains(&plan));
}

#[test]
fn shipped_plans_are_valid() {
    let folders = std::fs::read_dir(root().join("experiments"))
        .unwrap()
        .flatten()
        .filter(|entry| entry.path().is_dir());
    let mut count = 0;
    for folder in folders {
        let folder_name = folder.file_name().into_string().unwrap();
        let readme = std::fs::read_to_string(folder.path().join("README.md"));
        let readme = readme.unwrap_or_else(|_| panic!("{folder_name}: without a README"));
        let planned = folder.path().join("plan.yaml").exists();
        assert!(
            planned || readme.contains("\nlonghaul bench "),
            "{folder_name}: neither a plan nor a command"
        );
        let files = std::fs::read_dir(folder.path())
            .unwrap()
            .flatten()
            .map(|entry| entry.path());
        for path in files.filter(|path| path.extension().is_some_and(|ending| ending == "yaml")) {
            let plan = Plan::load(&path, read_bytes).unwrap_or_else(|error| panic!("{error}"));
            let expected_name = match path.file_stem().and_then(|stem| stem.to_str()).unwrap() {
                "plan" => folder_name.clone(),
                other => format!("{folder_name}-{other}"),
            };
            assert_eq!(
                plan.name, expected_name,
                "a plan is called as its folder, and a further one with its file's name"
            );
            assert!(
                !plan.claims.is_empty() || plan.points.len() > 1 || plan.has_faults,
                "{}: says nothing that could be wrong",
                plan.name
            );
            check_page_of_claims(&plan, &readme);
            count += 1;
        }
    }
    assert!(count >= 4, "{count}");
}

/// Loads the first YAML block of a documentation page as if it were a plan in `experiments/NAME/`.
fn shown_plan(page: &Path) -> Plan {
    let text = std::fs::read_to_string(page).unwrap();
    let (_, rest) = text.split_once("```yaml\n").unwrap();
    let (plan, _) = rest.split_once("```").unwrap();
    let read = |path: &Path| -> Result<Vec<u8>, ReadError> {
        if path == Path::new("experiments/shown/plan.yaml") {
            return Ok(plan.as_bytes().to_vec());
        }
        // The folder `shown` does not exist.
        read_bytes(&root().join(path.strip_prefix("experiments/shown/../../").unwrap()))
    };
    Plan::load(Path::new("experiments/shown/plan.yaml"), read)
        .unwrap_or_else(|error| panic!("{}: {error}", page.display()))
}

#[test]
fn documented_plan_is_valid() {
    let plan = shown_plan(&root().join("docs/experiments/plans.md"));
    assert_eq!(
        (plan.points.len(), plan.trials().count()),
        (5, 5 * 2 * 5 * 2)
    );
}

/// The example in the documentation shows only the `programs:` section, without the fields common
/// to all plans.
#[test]
fn documented_program_fields_are_valid() {
    let page = std::fs::read_to_string(root().join("docs/experiments/programs.md")).unwrap();
    let (fields, _) = page
        .split("```yaml\n")
        .nth(1)
        .unwrap()
        .split_once("```")
        .unwrap();
    let head = "apiVersion: longhaul/v1\nname: shown\nquestion: is it valid?\ntestbed: lab\n\
        topologies: [{name: three, matrix: m.csv}]\nstrategies: [{name: one}]\n";
    let text = format!("{head}{fields}");
    let read = |path: &Path| -> Result<Vec<u8>, ReadError> {
        let is_matrix = path.ends_with("m.csv");
        let matrix = ",a,b,c\na,0,1,2\nb,1,0,3\nc,2,3,0\n";
        Ok((if is_matrix { matrix } else { text.as_str() }).into())
    };
    let plan = Plan::load(Path::new("plan.yaml"), read).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(plan.points.len(), 1);
}

/// The page of each published system shows the fields of its kind, which must be valid below the
/// common fields of the starter plan.
#[test]
fn documented_fields_of_systems_are_valid() {
    for kind in KINDS {
        let name = kind.name();
        if name == "programs" {
            continue;
        }
        let file = format!("docs/systems/{name}.md");
        let page = std::fs::read_to_string(root().join(&file)).unwrap();
        let section = format!("\n{name}:\n");
        let (head, _) = kind.template().split_once(&section).unwrap();
        let (_, rest) = page.split_once(&section).unwrap();
        let (fields, _) = rest.split_once("```").unwrap();
        let fields = fields.replace("../../", &format!("{}/", root().display()));
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("plan.yaml");
        std::fs::write(&path, format!("{head}{section}{fields}")).unwrap();
        let plan = Plan::load(&path, read_bytes).unwrap_or_else(|error| panic!("{file}: {error}"));
        assert_eq!(plan.name, name);
    }
}

/// The page of each experiment kind names the command for its starter plan, which runs unchanged.
#[test]
fn every_experiment_kind_has_starter_plan() {
    for kind in KINDS {
        let name = kind.name();
        let part = if name == "programs" {
            "experiments"
        } else {
            "systems"
        };
        let file = format!("docs/{part}/{name}.md");
        let page = std::fs::read_to_string(root().join(&file)).unwrap();
        assert!(
            page.contains(&format!("longhaul plan new {name}")),
            "{file} does not mention `longhaul plan new {name}`"
        );
        let folder = tempfile::tempdir().unwrap();
        let longhaul = |command: &str| {
            let mut longhaul = Command::new(env!("CARGO_BIN_EXE_longhaul"));
            let output = longhaul
                .envs(longhaul_harness::ENVIRONMENT)
                .args(command.split(' '))
                .current_dir(&folder)
                .output();
            let output = output.unwrap();
            let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(output.status.success(), "{command}: {printed}");
            printed
        };
        assert_eq!(longhaul(&format!("plan new {name}")), kind.template());
        let printed = longhaul(&format!("plan new {name} --output -"));
        assert_eq!(printed, kind.template());
        longhaul(&format!("plan new {name} --output plan.yaml"));
        let plan = Plan::load(&folder.path().join("plan.yaml"), read_bytes).unwrap();
        assert_eq!(plan.name, name);
        if plan.testbed.is_simulated() {
            let printed = longhaul("run plan.yaml --output run");
            let last = printed.lines().last().unwrap();
            assert!(
                last.starts_with("answer: ") && last.contains("; claims: "),
                "{printed}"
            );
        }
    }
}
