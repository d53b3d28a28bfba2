//! Creates executable files that can be run at once.
//!
//! Linux refuses to execute a file that is open for writing (`ETXTBSY`). If one test writes a
//! program while another forks, the child inherits the descriptor and holds it until it calls
//! `exec`. These functions leave the writing to a child process, so the test process never opens
//! the file.

use std::path::Path;
use std::process::Command;

/// Writes a script with mode 755, replacing any file at `path`.
pub fn write(path: impl AsRef<Path>, text: &str) {
    let script = r#"rm -f "$1" && printf %s "$2" > "$1" && chmod 755 "$1""#;
    let mut shell = Command::new("sh");
    run(shell
        .args(["-c", script, "sh"])
        .arg(path.as_ref())
        .arg(text));
}

/// Copies a program and gives it mode 755, replacing any file at `to`.
pub fn copy(from: impl AsRef<Path>, to: impl AsRef<Path>) {
    let mut install = Command::new("install");
    run(install
        .args(["-m", "755"])
        .arg(from.as_ref())
        .arg(to.as_ref()));
}

fn run(command: &mut Command) {
    let status = command.status();
    assert!(
        status.as_ref().is_ok_and(std::process::ExitStatus::success),
        "{command:?}: {status:?}"
    );
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn files_are_executable_while_other_threads_fork() {
        let folder = tempfile::tempdir().expect("a folder");
        thread::scope(|scope| {
            for index in 0..8 {
                let original = folder.path().join(format!("original{index}"));
                let duplicate = folder.path().join(format!("copy{index}"));
                scope.spawn(move || {
                    for code in 0..25 {
                        write(&original, &format!("#!/bin/sh\nexit {code}\n"));
                        copy(&original, &duplicate);
                        for program in [&original, &duplicate] {
                            let status = Command::new(program).status().expect("it starts");
                            assert_eq!(status.code(), Some(code));
                        }
                    }
                });
            }
        });
    }
}
