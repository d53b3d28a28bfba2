//! The format of the files in `cases/`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::settings::{Settings, Syntax};

/// Inputs, separated by spaces or `*` for all, with a reason.
type Reasons = BTreeMap<String, String>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CaseFile {
    /// Holds YAML anchors.
    #[serde(default, rename = "shared")]
    _shared: Option<IgnoredAny>,
    /// The samples for subjects that have none of their own.
    #[serde(default)]
    samples: Vec<String>,
    /// Added to that of each subject.
    #[serde(default)]
    elsewhere: Reasons,
    subjects: Vec<Subject>,
}

/// A command, or a mapping or table in a file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Subject {
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) syntax: Syntax,
    /// Each sample is a list of [`Settings`]. The last is the one to try, and both runs get the
    /// others.
    #[serde(default)]
    samples: Vec<String>,
    /// Inputs that are not tried.
    #[serde(default)]
    exempt: Reasons,
    /// Inputs that all forms may refuse, as their effect needs more than this test has.
    #[serde(default)]
    elsewhere: Reasons,
    #[serde(default)]
    pub(crate) forms: BTreeMap<String, Form>,
}

/// One way to use a subject. Its samples and exemptions take precedence over the subject's.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Form {
    /// Set if the form starts a lab.
    #[serde(default, rename = "namespaces")]
    pub(crate) needs_namespaces: bool,
    /// A script that runs once. It may start labs, and write files that each run gets.
    pub(crate) setup: Option<String>,
    /// The [`Settings`] of every run.
    #[serde(default)]
    pub(crate) settings: String,
    /// The text of `case.yaml` or `case.csv`, in which `@` stands for the settings.
    pub(crate) file: Option<String>,
    /// The script of a run. `@` stands for the command with its options.
    pub(crate) run: Option<String>,
    /// If set, only the matches of this regular expression and the calls of tools count. A form
    /// whose output varies needs this.
    pub(crate) keep: Option<String>,
    /// If set, only these inputs are tried, as the form cannot show the effects of others.
    only: Option<String>,
    #[serde(default)]
    samples: Vec<String>,
    #[serde(default)]
    exempt: Reasons,
}

impl Form {
    pub(crate) fn tries(&self, input: &str) -> bool {
        self.only
            .as_ref()
            .is_none_or(|names| includes(names, input))
    }
}

fn includes(names: &str, input: &str) -> bool {
    names.split(' ').any(|name| name == input || name == "*")
}

fn reason<'a>(reasons: &'a Reasons, input: &str) -> Option<&'a str> {
    let (_, reason) = reasons.iter().find(|(names, _)| includes(names, input))?;
    Some(reason)
}

impl Subject {
    pub(crate) fn sample<'a>(&'a self, form: &'a Form, input: &str) -> Option<&'a str> {
        let samples = form.samples.iter().chain(&self.samples);
        samples
            .map(String::as_str)
            .find(|sample| Settings::parse(sample).last_name() == input)
    }

    pub(crate) fn exemption<'a>(&'a self, form: &'a Form, input: &str) -> Option<&'a str> {
        reason(&form.exempt, input).or_else(|| reason(&self.exempt, input))
    }

    /// Returns why no form has to show an effect of the input.
    pub(crate) fn excuse(&self, input: &str) -> Option<&str> {
        reason(&self.exempt, input).or_else(|| reason(&self.elsewhere, input))
    }
}

pub(crate) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/effects")
}

pub(crate) fn load(name: &str) -> Vec<Subject> {
    let text = fs::read(folder().join(format!("cases/{name}.yaml"))).unwrap();
    let mut file: CaseFile =
        longhaul_core::yaml::parse(&text).unwrap_or_else(|error| panic!("{name}.yaml: {error:?}"));
    for subject in &mut file.subjects {
        subject.samples.extend(file.samples.iter().cloned());
        subject.elsewhere.extend(file.elsewhere.clone());
    }
    file.subjects
}

/// Checks that the tests which a reason cites, as in `…; see tests/lab`, use the input.
pub(crate) fn check_reason(input: &str, reason: &str) -> Result<(), String> {
    fn mentions(path: &Path, input: &str) -> bool {
        match fs::read_dir(path) {
            Ok(_) if path == folder() => false,
            Ok(mut entries) => entries.any(|entry| mentions(&entry.unwrap().path(), input)),
            Err(_) => fs::read_to_string(path).is_ok_and(|text| text.contains(input)),
        }
    }
    match reason.split_once("; see ") {
        Some((_, path)) if !mentions(&Path::new(env!("CARGO_MANIFEST_DIR")).join(path), input) => {
            Err(format!("{input} is exempt, but {path} does not use it"))
        }
        _ => Ok(()),
    }
}
