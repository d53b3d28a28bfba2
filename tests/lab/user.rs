//! Runs `longhaul` as the current user and, if that is root, as an unprivileged user too.

use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use longhaul_harness::namespaces::{self, NOBODY};
use longhaul_harness::{executable, programs};
use tempfile::{TempDir, TempPath};

/// A user with a temporary folder that contains the `longhaul` binary.
pub(crate) struct User {
    ordinary: bool,
    has_all_pictures: bool,
    folder: TempDir,
    /// The shared copy of the binary, deleted when the last `User` is dropped.
    _program: Arc<TempPath>,
}

/// Returns a world-readable copy of the binary. All users share one, as it is large and temporary
/// files may be held in memory.
fn program() -> Arc<TempPath> {
    static PROGRAM: Mutex<Weak<TempPath>> = Mutex::new(Weak::new());
    let mut program = PROGRAM.lock().unwrap_or_else(PoisonError::into_inner);
    program.upgrade().unwrap_or_else(|| {
        let copy = tempfile::Builder::new()
            .prefix("lh")
            .tempfile()
            .unwrap()
            .into_temp_path();
        executable::copy(env!("CARGO_BIN_EXE_longhaul"), &copy);
        let copy = Arc::new(copy);
        *program = Arc::downgrade(&copy);
        copy
    })
}

impl User {
    /// Returns every user that this process can run the binary as.
    pub(crate) fn all() -> Vec<Self> {
        namespaces::require();
        let mut users = vec![Self::new(false)];
        if nix::unistd::Uid::effective().is_root() {
            users.push(Self::new(true));
        }
        users
    }

    fn new(ordinary: bool) -> Self {
        let folder = tempfile::Builder::new().prefix("lh").tempdir().unwrap();
        // World-readable, so that a test can run the binary under yet another identity.
        std::fs::set_permissions(folder.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
        let program = program();
        std::fs::hard_link(&**program, folder.path().join("longhaul")).unwrap();
        std::os::unix::fs::chown(
            folder.path(),
            ordinary.then_some(NOBODY),
            ordinary.then_some(NOBODY),
        )
        .unwrap();
        Self {
            ordinary,
            has_all_pictures: false,
            folder,
            _program: program,
        }
    }

    /// Makes commands write PNG and PDF files too, as they do outside the tests.
    pub(crate) fn with_all_pictures(mut self) -> Self {
        self.has_all_pictures = true;
        self
    }

    /// Returns `true` if this user differs from the one that runs the tests.
    pub(crate) fn is_other(&self) -> bool {
        self.ordinary
    }

    /// Returns a description for assertion messages.
    pub(crate) fn name(&self) -> &'static str {
        if self.ordinary {
            "an ordinary user"
        } else {
            "the user of the tests"
        }
    }

    /// Returns the working directory of the user's commands.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Writes a file into the user's working directory, and returns its path.
    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.folder().join(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Returns a command that runs `longhaul` with these arguments.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.command_for(self.folder().join("longhaul"));
        command.args(arguments);
        command
    }

    /// Returns a command that runs `program` in the same folder and environment as `longhaul`.
    pub(crate) fn command_for(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(self.folder())
            .envs(longhaul_harness::ENVIRONMENT)
            .env_remove("XDG_RUNTIME_DIR")
            .env("PATH", programs::search_path())
            .env("HOME", self.folder());
        if self.has_all_pictures {
            command.env_remove(longhaul_harness::SVG_ONLY);
        }
        // Labs of tests that run at the same time must not see each other.
        command.env("LONGHAUL_RUNTIME_DIR", self.folder().join("run"));
        if self.ordinary {
            // The inherited `PATH` may be inaccessible to this user, which would change error
            // messages.
            command.env(
                "PATH",
                "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            );
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    /// Returns a command that runs `program` as this user, in the test's own environment.
    pub(crate) fn tool(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        if self.ordinary {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    /// Runs `longhaul` and waits for it to exit.
    pub(crate) fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().unwrap()
    }

    /// Runs `longhaul`, asserts that it succeeds, and returns its standard output.
    pub(crate) fn succeed(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        assert!(
            output.status.success(),
            "as {}: longhaul {arguments:?}: {}",
            self.name(),
            describe(&output)
        );
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs `longhaul`, asserts that it exits with `code`, and returns its standard error.
    pub(crate) fn fail(&self, arguments: &[&str], code: i32) -> String {
        let output = self.run(arguments);
        assert_eq!(
            output.status.code(),
            Some(code),
            "as {}: longhaul {arguments:?}: {}",
            self.name(),
            describe(&output)
        );
        String::from_utf8(output.stderr).unwrap()
    }
}

/// Formats the exit status and output of a process for an assertion message.
pub(crate) fn describe(output: &Output) -> String {
    format!(
        "{}\n--- stdout\n{}\n--- stderr\n{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}
