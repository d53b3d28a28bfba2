//! Tests that every input has an effect, is refused, or gets a warning.
//!
//! The inputs are the options of all commands, and the fields and columns of users' files. For each
//! input and each form of its command or file, two runs that differ only in this input must give
//! different results, or the second must be refused. It may instead warn that the input has no
//! effect, and the results must then be equal. The forms and sample values are in `cases/`, whose
//! format [`cases`] describes. A crash is never an effect or a refusal.
#![allow(clippy::unwrap_used)]

mod cases;
mod sandbox;
mod settings;

use std::collections::{BTreeMap, BTreeSet};

use clap::CommandFactory;
use longhaul_harness::namespaces;

use cases::{Form, Subject};
use sandbox::{Observation, Sandbox};
use settings::{Settings, Syntax};

/// An input, with its sample if it needs no value.
struct Input {
    name: String,
    default_sample: Option<String>,
}

/// Returns the inputs of each visible command that has no subcommands.
fn commands() -> BTreeMap<String, Vec<Input>> {
    let mut root = longhaul::Cli::command();
    root.build();
    let mut found = BTreeMap::new();
    let mut pending = vec![(String::new(), &root)];
    while let Some((path, command)) = pending.pop() {
        let visible = |command: &&clap::Command| !command.is_hide_set();
        for inner in command.get_subcommands().filter(visible) {
            if inner.get_name() != "help" {
                pending.push((format!("{path} {}", inner.get_name()), inner));
            }
        }
        if command.has_subcommands() {
            continue;
        }
        assert!(
            command
                .get_arguments()
                .any(|argument| argument.get_id() == "verbose"),
            "{path}"
        );
        let arguments = command.get_arguments();
        let inputs = arguments
            .filter(|argument| !argument.is_hide_set() && argument.get_id() != "help")
            // `-q` and `-v` are global; tests/lab/output.rs shows their effects.
            .filter(|argument| !argument.is_global_set())
            .map(|argument| {
                let name = argument.get_long().map_or_else(
                    || argument.get_id().as_str().to_uppercase(),
                    |long| format!("--{long}"),
                );
                let default_sample = (!argument.get_action().takes_values()).then(|| name.clone());
                Input {
                    name,
                    default_sample,
                }
            });
        found.insert(path.trim().to_owned(), inputs.collect());
    }
    found
}

/// Returns the fields or columns of a file, as the error about an unknown one lists them.
fn fields(subject: &Subject) -> Vec<Input> {
    let form = subject.forms.values().next().unwrap();
    let settings = Settings::parse(&form.settings).with(&Settings::parse("unheardOf=1"));
    let message = Sandbox::new(form).observe(subject, form, &settings).printed;
    let lists = ["expected one of ", "known columns: ", "expected "];
    let (_, list) = (lists.iter().find_map(|start| message.split_once(start)))
        .unwrap_or_else(|| panic!("{} accepts an unknown field: {message}", subject.name));
    let list = list.split(['\n', ';']).next().unwrap().replace(" or ", ",");
    let names = list
        .split(',')
        .map(|name| name.trim_matches([' ', '`', ')']));
    names
        .map(|name| Input {
            name: name.to_owned(),
            default_sample: None,
        })
        .collect()
}

/// The results of one form.
#[derive(Default)]
struct Findings {
    /// The inputs that have an effect.
    covered: BTreeSet<String>,
    /// The inputs that are exempt, or whose form cannot run on this machine.
    exempt: BTreeSet<String>,
    /// The message for each input that is refused or gets a warning.
    refusals: BTreeMap<String, String>,
    problems: Vec<String>,
}

fn try_form(subject: &Subject, name: &str, inputs: &[Input]) -> Findings {
    let form: &Form = &subject.forms[name];
    let mut findings = Findings::default();
    if form.needs_namespaces && !namespaces::available_or_skip() {
        let names = inputs.iter().map(|input| input.name.clone());
        findings.exempt = names.filter(|name| form.tries(name)).collect();
        return findings;
    }

    let sandbox = Sandbox::new(form);
    let observe = |settings: &Settings| sandbox.observe(subject, form, settings);
    let base = Settings::parse(&form.settings);
    let mut problem = |text: String| {
        let problem = format!("{} ({name}): {text}", subject.name);
        findings.problems.push(problem);
    };
    let plain = observe(&base);
    if plain.is_refusal {
        let last = plain.printed.lines().rfind(|line| line.contains("error"));
        problem(format!("the form is refused: {}", last.unwrap_or_default()));
        return findings;
    }
    // Otherwise noise would pass for an effect.
    if let Some(difference) = plain.difference(&observe(&base)) {
        problem(format!("two equal runs differ: {difference}"));
        return findings;
    }
    let mut firsts: BTreeMap<Settings, Observation> = BTreeMap::from([(base.clone(), plain)]);
    for Input {
        name: input,
        default_sample,
    } in inputs
    {
        if !form.tries(input) {
            continue;
        }
        if let Some(reason) = subject.exemption(form, input) {
            if let Err(error) = cases::check_reason(input, reason) {
                problem(error);
            }
            findings.exempt.insert(input.clone());
            continue;
        }
        let Some(sample) = subject.sample(form, input).or(default_sample.as_deref()) else {
            problem(format!("{input} has no sample"));
            continue;
        };
        let sample = Settings::parse(sample);
        let first = (firsts.entry(base.with(&sample.without_last()))).or_insert_with_key(observe);
        let second = observe(&base.with(&sample));
        if second.is_refusal {
            findings.refusals.insert(input.clone(), second.printed);
        } else if second.unused.contains(input) {
            if let Some(difference) = first.difference(&second) {
                problem(format!(
                    "{input} has an effect despite its warning: {difference}"
                ));
            }
            findings.refusals.insert(input.clone(), second.printed);
        } else if first.difference(&second).is_some() {
            findings.covered.insert(input.clone());
        } else {
            problem(format!("{input} is ignored"));
        }
    }
    findings
}

/// Tries all forms of a subject, and returns their problems.
fn try_subject(subject: &Subject, inputs: &[Input]) -> Vec<String> {
    let mut all = Findings::default();
    for name in subject.forms.keys() {
        let findings = try_form(subject, name, inputs);
        all.covered.extend(findings.covered);
        all.exempt.extend(findings.exempt);
        all.refusals.extend(findings.refusals);
        all.problems.extend(findings.problems);
    }

    // A sample that is always refused may simply be wrong.
    let settled = &all.covered | &all.exempt;
    for input in inputs.iter().filter(|input| !settled.contains(&input.name)) {
        let input = &input.name;
        let message = all.refusals.get(input).map_or("", |message| message.trim());
        let error = match subject.excuse(input) {
            Some(reason) => cases::check_reason(input, reason).err(),
            None => Some(format!("{input} has an effect in no form; {message}")),
        };
        all.problems
            .extend(error.map(|error| format!("{}: {error}", subject.name)));
    }
    all.problems
}

/// Tries the subjects in `file` whose first match among `prefixes` is `own`. The empty prefix gets
/// those without a match.
fn try_group(file: &str, own: &str, prefixes: &[&str]) {
    let mut subjects = cases::load(file);
    subjects.retain(|subject| {
        let first = prefixes
            .iter()
            .find(|prefix| subject.name.starts_with(**prefix));
        first.copied().unwrap_or_default() == own
    });
    assert!(!subjects.is_empty(), "no subject starts with `{own}`");

    let commands = commands();
    let mut problems = Vec::new();
    for subject in &subjects {
        problems.extend(match subject.syntax {
            Syntax::Options => try_subject(subject, &commands[&subject.name]),
            Syntax::Yaml | Syntax::Csv => try_subject(subject, &fields(subject)),
        });
    }
    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}

/// Defines a test for each prefix of the subjects in a file of `cases/`, and one for all others.
macro_rules! groups {
    ($file:ident { $($test:ident: $prefix:literal,)* }) => {
        mod $file {
            const PREFIXES: &[&str] = &[$($prefix),*];

            $(#[test]
            fn $test() {
                super::try_group(stringify!($file), $prefix, PREFIXES);
            })*

            #[test]
            fn others() {
                super::try_group(stringify!($file), "", PREFIXES);
            }
        }
    };
}

groups!(options {
    apply: "apply",
    ci: "ci",
    heal: "heal",
    lab_up: "lab up",
    lab_run: "lab run",
    lab: "lab",
    manifests: "manifests",
    matrix: "matrix",
    measure: "measure",
    partition: "partition",
    place: "place",
    replay: "replay",
    run: "run",
    set: "set",
    verify: "verify",
    watch: "watch",
    wrap: "wrap",
});

groups!(fields {
    impairment_files: "impairment file",
    rescheduling_plans: "plan, rescheduling",
    plans: "plan",
});

#[test]
fn every_command_has_a_case() {
    let subjects = cases::load("options").into_iter();
    let named: BTreeSet<String> = subjects.map(|subject| subject.name).collect();
    let known: BTreeSet<String> = commands().into_keys().collect();

    let odd = &named ^ &known;
    assert!(odd.is_empty(), "only a command, or only a case: {odd:?}");
}

/// Tries `--flag`, and `--value` without a sample, on a form with this script.
fn try_script(run: &str) -> Findings {
    let text = format!("{{name: x, forms: {{plain: {{run: '{run}'}}}}}}");
    let subject: Subject = longhaul_core::yaml::parse(text.as_bytes()).unwrap();
    let inputs = [("--flag", true), ("--value", false)].map(|(name, is_flag)| Input {
        name: name.to_owned(),
        default_sample: is_flag.then(|| name.to_owned()),
    });
    try_form(&subject, "plain", &inputs)
}

#[test]
fn crash_or_late_error_is_no_effect() {
    let with_flag =
        |action: &str| try_script(&format!(r#"set -- @; test -z "$3" || {{ {action}; }}"#));
    assert!(with_flag("exit 1").covered.contains("--flag"));
    assert!(
        with_flag("touch out; echo error: no; exit 2")
            .covered
            .is_empty()
    );

    for crash in ["exit 101", "kill -KILL $$", "echo thread panicked at a.rs"] {
        let panic = std::panic::catch_unwind(|| with_flag(crash))
            .err()
            .expect(crash);
        assert!(panic.downcast_ref::<String>().unwrap().contains("crashed"));
    }
}

#[test]
fn ignored_inputs_and_noise_are_found() {
    let problems = |run: &str| try_script(run).problems.join("\n");
    assert_eq!(problems("echo @"), "x (plain): --value has no sample");
    assert!(problems("true @").contains("--flag is ignored"));
    let warn = r#"set -- @; test -z "$3" || echo "warning: $3 has no effect" >&2"#;
    assert_eq!(problems(warn), "x (plain): --value has no sample");
    assert!(problems(&format!("{warn}; echo $3")).contains("despite its warning"));
    assert!(problems("echo $$ @").contains("two equal runs differ"));
}
