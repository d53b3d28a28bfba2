//! Runs longhaul on copies of the files that a release wrote.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use longhaul_harness::fixtures;
use serde_json::Value;
use tempfile::TempDir;

use crate::files::copy;
use crate::json_fields::missing;
use crate::v0_2::text;

/// A temporary directory with copies of the fixtures of a release.
pub(crate) struct Folder {
    directory: TempDir,
    release: &'static str,
}

impl Folder {
    pub(crate) fn with(release: &'static str, names: &[&str]) -> Self {
        let folder = Self {
            directory: tempfile::tempdir().unwrap(),
            release,
        };
        for name in names {
            copy(&folder.stored(name), &folder.join(name));
        }
        folder
    }

    pub(crate) fn stored(&self, name: &str) -> PathBuf {
        fixtures::folder(self.release).join(name)
    }

    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, content: &str) {
        fs::write(self.join(name), content).unwrap();
    }

    pub(crate) fn start_lab(&self, file: &str) -> RunningLab<'_> {
        self.run(0, &format!("lab up {file} --detach"));
        RunningLab(self)
    }

    /// Runs longhaul with this folder's stand-ins for other programs.
    pub(crate) fn output(&self, line: &str) -> Output {
        let path = format!(
            "{}:{}",
            self.directory.path().display(),
            std::env::var("PATH").unwrap()
        );
        Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .envs(longhaul_harness::ENVIRONMENT)
            .args(line.split(' '))
            .current_dir(&self.directory)
            .env("PATH", path)
            .env("NO_PROXY", "127.0.0.1")
            .env("LONGHAUL_KUBECTL", self.join("kubectl"))
            .env("LONGHAUL_RUNTIME_DIR", self.join("runtime"))
            .output()
            .unwrap()
    }

    /// Runs longhaul, asserts its exit code, and returns all that it printed.
    pub(crate) fn run(&self, code: i32, line: &str) -> String {
        let output = self.output(line);
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}\n{printed}");
        printed
    }

    pub(crate) fn resume(&self, code: i32, run: &str, options: &str) -> String {
        let line = format!("run {run}/plan.yaml --output {run} --resume {options}");
        self.run(code, line.trim_end())
    }

    /// Asserts that `run` cannot be resumed or extended because of `error`, and stays untouched.
    pub(crate) fn assert_not_resumed(&self, run: &str, error: &str) {
        symlink("/bin/true", self.join("sbatch")).unwrap();
        let before = contents(&self.join(run));
        for options in ["", "--repetitions 9", "--shard 1/2", "--engine slurm"] {
            let printed = self.resume(2, run, options);
            let remedy = format!("repeat it with `longhaul run {run}/plan.yaml --output NEW`");
            assert!(
                printed.contains(error) && printed.contains(&remedy),
                "{printed}"
            );
            assert!(
                contents(&self.join(run)) == before,
                "{run} has changed: {options}"
            );
        }
    }

    /// Asserts that `run` has every row of the `metrics.csv` of the stored run `released`.
    pub(crate) fn assert_metrics(&self, run: &str, released: &str) {
        self.assert_metrics_except(run, released, &[]);
    }

    /// Like [`Self::assert_metrics`], but skips the metrics in `skipped`.
    pub(crate) fn assert_metrics_except(&self, run: &str, released: &str, skipped: &[&str]) {
        let metrics = text(self.join(run).join("metrics.csv"));
        for line in text(self.stored(released).join("metrics.csv")).lines() {
            if line.split(',').any(|cell| skipped.contains(&cell)) {
                continue;
            }
            // New columns follow the released ones.
            let prefix = format!("{line},");
            assert!(
                metrics
                    .lines()
                    .any(|row| row == line || row.starts_with(&prefix)),
                "{run}: no {line}"
            );
        }
    }

    /// Asserts that the JSON of a command has the fields of the stored file, and returns it.
    pub(crate) fn assert_fields(&self, line: &str, released: &str) -> Value {
        self.run(0, &format!("{line} --json=new.json"));
        let current = read(&self.join("new.json"));
        assert_eq!(
            missing(&read(&self.stored(released)), &current),
            None,
            "{released}"
        );
        current
    }
}

/// Stops the lab of a folder when it is dropped.
pub(crate) struct RunningLab<'a>(&'a Folder);

impl Drop for RunningLab<'_> {
    fn drop(&mut self) {
        self.0.output("lab down");
    }
}

pub(crate) fn read(path: &Path) -> Value {
    text(path).parse().unwrap()
}

/// Returns the content of each file below `folder`, and `None` for each folder.
pub(crate) fn contents(folder: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            all.extend(contents(&path));
        }
        all.insert(path.clone(), fs::read(path).ok());
    }
    all
}
