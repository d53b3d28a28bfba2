//! Holds back the progress of a tool such as Compose, and shows it if the tool fails.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek};
use std::process::Command;

use crate::output;
use crate::progress::Progress;
use longhaul_core::log::OrLog;
use longhaul_core::message::{Message, Role};

/// The output of a running tool.
pub struct ToolOutput {
    /// `None` if the tool writes to standard error.
    file: Option<File>,
    progress: Progress,
}

impl ToolOutput {
    /// Redirects the output of `command`, and shows `step` in its place. `-v` shows all at once.
    pub fn capture(command: &mut Command, step: &str) -> Self {
        let progress = Progress::new();
        progress.set_step(step);

        command.stdout(io::stderr());
        let file = if output::is_verbose() {
            None
        } else {
            redirect(command).or_log("cannot hold back the tool's output")
        };
        Self { file, progress }
    }

    /// Prints the warnings of a tool that has succeeded, or else all of its output.
    pub fn finish(self, is_success: bool) {
        self.progress.finish();
        if let Some(file) = self.file
            && let Err(error) = print(file, is_success)
        {
            output::eprint([Message::warning(format!(
                "cannot read the tool's output: {error}"
            ))]);
        }
    }
}

fn redirect(command: &mut Command) -> io::Result<File> {
    let file = tempfile::tempfile()?;
    let [stdout, stderr] = [file.try_clone()?, file.try_clone()?];
    command.stdout(stdout).stderr(stderr);
    Ok(file)
}

fn print(mut file: File, is_success: bool) -> io::Result<()> {
    file.rewind()?;
    for line in BufReader::new(file).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).trim_end().to_owned();
        if !is_success {
            output::eprint([Message::failure(line)]);
        } else if let Some(warning) = warning(&line) {
            output::eprint([warning]);
        }
    }
    Ok(())
}

/// Recognises the warnings of Compose, Podman and podman-compose.
fn warning(line: &str) -> Option<Message> {
    if let Some((_, text)) = line.split_once(" level=warning msg=") {
        // Without its time, a warning that each call repeats is printed once.
        return Some(Message::warning(
            text.trim_matches('"').replace("\\\"", "\""),
        ));
    }
    line.starts_with("WARN")
        .then(|| Message::new(Role::Warning, line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_warnings_from_progress() {
        let unset =
            r#"time="2027-01-02T10:00:00Z" level=warning msg="The \"TAG\" variable is not set.""#;
        assert_eq!(
            warning(unset),
            Some(Message::warning("The \"TAG\" variable is not set."))
        );
        assert!(warning("WARNING: no logs are available").is_some());
        assert_eq!(warning(" Container warning-1  Started"), None);
    }
}
