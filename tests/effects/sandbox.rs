//! Runs a form in a folder of its own, and records what it did.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use longhaul_harness::programs;
use regex::Regex;
use tempfile::TempDir;

use crate::cases::{self, Form, Subject};
use crate::settings::{Settings, Syntax};

type Files = BTreeMap<PathBuf, Vec<u8>>;

pub(crate) struct Observation {
    pub(crate) printed: String,
    /// The run ended with an error before it called a tool.
    pub(crate) is_refusal: bool,
    /// The inputs that a warning names as having no effect.
    pub(crate) unused: Vec<String>,
    /// The text that is compared, without those warnings.
    results: String,
}

impl Observation {
    /// Returns the first line that differs.
    pub(crate) fn difference(&self, other: &Self) -> Option<String> {
        let mut pairs = self.results.lines().zip(other.results.lines());
        let lines = pairs.find(|(own, other)| own != other);
        (self.results != other.results).then(|| format!("{lines:?}"))
    }
}

/// The labs and input files of a form. Other machines are replaced by `tools/recorder`.
pub(crate) struct Sandbox {
    root: TempDir,
    inputs: Files,
    keep: Option<Regex>,
}

impl Sandbox {
    pub(crate) fn new(form: &Form) -> Self {
        let mut sandbox = Self {
            root: tempfile::tempdir().unwrap(),
            inputs: read_files(&cases::folder().join("files")),
            keep: form
                .keep
                .as_ref()
                .map(|pattern| Regex::new(&format!("(?m){pattern}")).unwrap()),
        };
        sandbox.restore_inputs();
        let setup = form.setup.as_deref().unwrap_or_default();
        let output = sandbox.run(&format!("set -e; longhaul example .\n{setup}"));
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{setup}: {errors}");
        sandbox.inputs = read_files(&sandbox.work());
        sandbox
    }

    fn work(&self) -> PathBuf {
        self.root.path().join("work")
    }

    fn restore_inputs(&self) {
        let _ = fs::remove_dir_all(self.work());
        for (name, content) in &self.inputs {
            let path = self.work().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
    }

    fn run(&self, script: &str) -> Output {
        let program = Path::new(env!("CARGO_BIN_EXE_longhaul"));
        let tools = cases::folder().join("tools");
        let mut path = vec![program.parent().unwrap().to_owned(), tools.clone()];
        path.extend(std::env::split_paths(&programs::search_path()));
        let recorder = tools.join("recorder");
        Command::new("sh")
            .args(["-c", script])
            .current_dir(self.work())
            .env("PATH", std::env::join_paths(path).unwrap())
            .envs(
                ["LONGHAUL_KUBECTL", "LONGHAUL_SSH", "LONGHAUL_COMPOSE"]
                    .map(|name| (name, &recorder)),
            )
            .env(
                "DOCKER_HOST",
                format!("unix://{}/none", self.root.path().display()),
            )
            .env("LONGHAUL_RUNTIME_DIR", self.root.path().join("run"))
            .env("XDG_CACHE_HOME", self.root.path().join("cache"))
            .env("XDG_STATE_HOME", self.root.path().join("state"))
            .env("CALLS", self.work().join("calls"))
            .envs(longhaul_harness::ENVIRONMENT)
            .env_remove("LONGHAUL_LAB")
            .env_remove("LONGHAUL_KERNEL")
            .stdin(Stdio::null())
            .output()
            .unwrap()
    }

    pub(crate) fn observe(
        &self,
        subject: &Subject,
        form: &Form,
        settings: &Settings,
    ) -> Observation {
        let written = settings.write(subject.syntax);
        let script = form.run.as_deref().unwrap_or("@");
        let case = match subject.syntax {
            Syntax::Options => None,
            Syntax::Yaml => Some("case.yaml"),
            Syntax::Csv => Some("case.csv"),
        };
        let output = if let Some(case) = case {
            let text = form.file.as_ref().unwrap().replace('@', &written);
            fs::write(self.work().join(case), text).unwrap();
            self.run(script)
        } else {
            self.run(&script.replace('@', &format!("longhaul {} {written}", subject.name)))
        };
        let printed = [&output.stdout[..], &output.stderr].concat();
        let printed = String::from_utf8_lossy(&printed).into_owned();
        // A script may hide the exit code, and a thread may panic without ending its process.
        assert!(
            matches!(output.status.code(), Some(0..=2)) && !printed.contains("panicked at"),
            "{} crashed with {written}: {}\n{printed}",
            subject.name,
            output.status
        );

        let mut files = read_files(&self.work());
        if let Some(case) = case {
            // The next run replaces it.
            files.remove(Path::new(case));
        }
        if files != self.inputs {
            self.restore_inputs();
        }
        files.retain(|name, content| self.inputs.get(name) != Some(content));

        let mut results = String::new();
        let mut unused = Vec::new();
        for line in printed.split_inclusive('\n') {
            match unused_input(line) {
                Some(input) => unused.push(input.to_owned()),
                None => results.push_str(line),
            }
        }
        for (name, content) in &files {
            let content = String::from_utf8_lossy(content);
            results.extend(["\nfile ", &name.to_string_lossy(), "\n", &content]);
        }
        let has_failed = output.status.code() == Some(2)
            && printed.lines().any(|line| line.starts_with("error"));
        if let Some(pattern) = &self.keep {
            let matches: Vec<&str> = pattern.find_iter(&results).map(|it| it.as_str()).collect();
            let calls = files
                .get(Path::new("calls"))
                .map(|calls| String::from_utf8_lossy(calls));
            results = matches.join("\n") + &calls.unwrap_or_default();
        } else {
            results = format!("{}\n{results}", output.status);
        }
        Observation {
            printed,
            is_refusal: has_failed && !files.contains_key(Path::new("calls")),
            unused,
            results,
        }
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        if self.root.path().join("run").exists() {
            self.run("longhaul lab down --all");
        }
    }
}

/// Returns the option or the quoted field that `line` names, if it warns that this has no effect.
fn unused_input(line: &str) -> Option<&str> {
    let (subject, _) = line
        .strip_prefix("warning: ")?
        .split_once(" has no effect")?;
    Some(subject.split('`').nth(1).unwrap_or(subject))
}

/// Returns the files below `folder` by their relative names.
fn read_files(folder: &Path) -> Files {
    let mut files = Files::new();
    let mut pending = vec![folder.to_owned()];
    while let Some(path) = pending.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            pending.extend(entries.map(|entry| entry.unwrap().path()));
        } else if let Ok(content) = fs::read(&path) {
            files.insert(path.strip_prefix(folder).unwrap().to_owned(), content);
        }
    }
    files
}
