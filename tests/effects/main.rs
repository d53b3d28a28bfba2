//! Tests that every input has an effect, is refused, or gets a warning.
//!
//! The inputs are the options of all commands, and the fields and columns of users' files. For each
//! input and each form of its command or file, two runs that differ only in this input must give
//! different results, or the second must be refused. It may instead warn that the input has no
//! effect, and the results must then be equal. The forms and sample values are in `cases/`, whose
//! format [`cases`] describes. `LONGHAUL_EFFECTS=NAME` tests only the subjects that start with
//! `NAME`.
#![allow(clippy::unwrap_used)]

mod cases;
mod sandbox;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::thread;

use clap::CommandFactory;

use cases::{Form, Subject};
use sandbox::{Observation, Sandbox};
use settings::{Settings, Syntax};

/// Forms that run at once. Many wait for packets.
const THREADS: usize = 4;

/// An input, with its sample if it needs no value.
struct Input {
    name: String,
    default_sample: Option<String>,
}

/// Returns the inputs of each visible command that has no subcommands.
fn commands() -> BTreeMap<String, Vec<Input>> {
    let mut root = longhaul::cli::Cli::command();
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
            // `-v` is read once for all commands, and tests/lab/verbose.rs shows its effect.
            .filter(|argument| argument.get_id() != "verbose")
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
    exempt: BTreeSet<String>,
    /// The message for each input that is refused or gets a warning.
    refusals: BTreeMap<String, String>,
    problems: Vec<String>,
}

fn try_form(subject: &Subject, name: &str, inputs: &[Input]) -> Findings {
    let form: &Form = &subject.forms[name];
    let sandbox = Sandbox::new(form);
    let observe = |settings: &Settings| sandbox.observe(subject, form, settings);
    let base = Settings::parse(&form.settings);
    let mut findings = Findings::default();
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

/// Tries all forms of the subjects, and fails with a list of all problems.
fn try_subjects(subjects: &[Subject], inputs_of: impl Fn(&Subject) -> Vec<Input>) {
    let filter = std::env::var("LONGHAUL_EFFECTS").unwrap_or_default();
    let is_selected = |subject: &&Subject| {
        filter
            .split(',')
            .any(|start| subject.name.starts_with(start))
    };
    let subjects: Vec<(&Subject, Vec<Input>)> = (subjects.iter().filter(is_selected))
        .map(|subject| (subject, inputs_of(subject)))
        .collect();
    let forms = subjects.iter().flat_map(|(subject, inputs)| {
        subject
            .forms
            .keys()
            .map(move |name| (*subject, name, inputs))
    });
    let pending = Mutex::new(forms);
    let results: Mutex<BTreeMap<&str, Findings>> = Mutex::default();
    let next = || pending.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while let Some((subject, name, inputs)) = next() {
                    let started = std::time::Instant::now();
                    let findings = try_form(subject, name, inputs);
                    println!("{:6.1?} {} ({name})", started.elapsed(), subject.name);
                    let mut results = results.lock().unwrap();
                    let all = results.entry(&subject.name).or_default();
                    all.covered.extend(findings.covered);
                    all.exempt.extend(findings.exempt);
                    all.refusals.extend(findings.refusals);
                    all.problems.extend(findings.problems);
                }
            });
        }
    });
    let mut results = results.into_inner().unwrap();
    let mut problems = Vec::new();
    for (subject, inputs) in &subjects {
        let mut findings = results.remove(subject.name.as_str()).unwrap_or_default();
        problems.append(&mut findings.problems);
        // A sample that is always refused may simply be wrong.
        let settled = &findings.covered | &findings.exempt;
        for input in inputs.iter().filter(|input| !settled.contains(&input.name)) {
            let (name, input) = (&subject.name, &input.name);
            let message = findings.refusals.get(input).map_or("", String::as_str);
            let error = match subject.excuse(input) {
                Some(reason) => cases::check_reason(input, reason).err(),
                None => Some(format!(
                    "{input} has an effect in no form; {}",
                    message.trim()
                )),
            };
            problems.extend(error.map(|error| format!("{name}: {error}")));
        }
        let shown = findings.covered.len();
        println!(
            "{}: {shown} of {} inputs have an effect",
            subject.name,
            inputs.len()
        );
    }
    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}

#[test]
fn every_option_has_an_effect_or_is_refused() {
    let subjects = cases::load("options");
    let commands = Mutex::new(commands());
    let named: BTreeSet<String> = subjects
        .iter()
        .map(|subject| subject.name.clone())
        .collect();
    let known: BTreeSet<String> = commands.lock().unwrap().keys().cloned().collect();
    let odd: Vec<_> = named.symmetric_difference(&known).collect();
    assert!(odd.is_empty(), "only a command, or only a case: {odd:?}");
    try_subjects(&subjects, |subject| {
        assert_eq!(subject.syntax, Syntax::Options);
        commands.lock().unwrap().remove(&subject.name).unwrap()
    });
}

#[test]
fn every_field_has_an_effect_or_is_refused() {
    try_subjects(&cases::load("fields"), fields);
}

#[test]
fn ignored_inputs_and_noise_are_found() {
    let problems = |run: &str| {
        let text = format!("{{name: x, forms: {{plain: {{run: '{run}'}}}}}}");
        let subject: Subject = longhaul_core::yaml::parse(text.as_bytes()).unwrap();
        let inputs = [("--flag", true), ("--value", false)].map(|(name, is_flag)| Input {
            name: name.to_owned(),
            default_sample: is_flag.then(|| name.to_owned()),
        });
        try_form(&subject, "plain", &inputs).problems.join("\n")
    };
    assert_eq!(problems("echo @"), "x (plain): --value has no sample");
    assert!(problems("true @").contains("--flag is ignored"));
    let warn = r#"set -- @; test -z "$3" || echo "warning: $3 has no effect" >&2"#;
    assert_eq!(problems(warn), "x (plain): --value has no sample");
    assert!(problems(&format!("{warn}; echo $3")).contains("despite its warning"));
    assert!(problems("echo $$ @").contains("two equal runs differ"));
}
