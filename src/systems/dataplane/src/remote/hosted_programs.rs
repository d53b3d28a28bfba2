//! Programs that run as children of a trial's file server, so that their start needs no login.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};

use longhaul_core::child::{Child, Start, die_with_parent};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostedState {
    Starting,
    /// The program has printed its first line.
    Ready,
    /// The program has exited, with this last line of errors.
    Ended(String),
}

/// The hosted programs of a trial. Dropping this kills them.
pub(super) struct HostedPrograms<'a> {
    folder: &'a Path,
    /// Builds the command for a longhaul program from its name and arguments.
    command: &'a dyn Fn(&[String]) -> Command,
    children: BTreeMap<usize, Child>,
}

impl<'a> HostedPrograms<'a> {
    pub(super) fn new(folder: &'a Path, command: &'a dyn Fn(&[String]) -> Command) -> Self {
        Self {
            folder,
            command,
            children: BTreeMap::new(),
        }
    }

    pub(super) fn start(&mut self, id: usize, args: &[String]) -> io::Result<()> {
        self.end(id);
        let mut command = (self.command)(args);
        let child = die_with_parent(&mut command, Signal::SIGKILL)
            .current_dir(self.folder)
            .stdin(Stdio::piped())
            .stdout(File::create(log(self.folder, id, "out"))?)
            .stderr(File::create(log(self.folder, id, "err"))?)
            .start()?;
        self.children.insert(id, child);
        Ok(())
    }

    pub(super) fn states(&mut self) -> io::Result<Vec<(usize, HostedState)>> {
        let mut states = Vec::new();
        for (id, child) in &mut self.children {
            let state = if let Some(status) = child.try_wait()? {
                let errors = fs::read_to_string(log(self.folder, *id, "err"))?;
                let last_line = errors.lines().last().map(str::to_owned);
                HostedState::Ended(last_line.unwrap_or_else(|| status.to_string()))
            } else if fs::read(log(self.folder, *id, "out"))?.contains(&b'\n') {
                HostedState::Ready
            } else {
                HostedState::Starting
            };
            states.push((*id, state));
        }
        Ok(states)
    }

    pub(super) fn end(&mut self, id: usize) {
        if let Some(mut child) = self.children.remove(&id) {
            child.stop();
        }
    }
}

impl Drop for HostedPrograms<'_> {
    fn drop(&mut self) {
        self.children.values_mut().for_each(Child::stop);
    }
}

fn log(folder: &Path, id: usize, extension: &str) -> PathBuf {
    folder.join(format!("hosted-{id}.{extension}"))
}
