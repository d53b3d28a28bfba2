//! Runs tests in new namespaces.
//!
//! A process with several threads cannot enter a user namespace. So a test starts its executable
//! again under `unshare`, and that copy runs the test's body. Without user namespaces, the test is
//! skipped.

use std::env;
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use crate::{is_root, programs, skip};

/// Environment variable that is set in the re-executed test process. Its value is the variant of
/// the test to run.
const INSIDE: &str = "LONGHAUL_TEST_INSIDE";

/// The user and group `nobody`, which every system has.
pub const NOBODY: u32 = 65_534;

/// Arguments of `unshare` for a network namespace that needs no privileges.
pub const UNPRIVILEGED: &[&str] = &["--user", "--map-root-user", "--net"];

/// Returns `true` if this is the re-executed test process inside the namespaces.
pub fn is_inside() -> bool {
    variant().is_some()
}

/// Returns the `variant` that was passed to [`rerun`], or `None` outside the namespaces.
pub fn variant() -> Option<String> {
    env::var(INSIDE).ok()
}

/// Reports a skip and returns from the calling test, unless it can create namespaces.
#[macro_export]
macro_rules! skip_without_namespaces {
    () => {
        if !$crate::namespaces::available_or_skip() {
            return;
        }
    };
}

/// Returns `true` if an ordinary user can create and configure network namespaces, and otherwise
/// reports a skip.
#[must_use]
pub fn available_or_skip() -> bool {
    let Some(reason) = obstacle() else {
        return true;
    };
    skip(reason);
    false
}

/// Panics unless namespaces are available. This is for fixtures, which cannot end their test.
pub fn require() {
    if let Some(reason) = obstacle() {
        panic!("{reason}; a test of the default tier must begin with `skip_without_namespaces!()`");
    }
}

fn obstacle() -> Option<&'static str> {
    static OBSTACLE: OnceLock<Option<String>> = OnceLock::new();
    if is_inside() {
        return None;
    }

    let obstacle = OBSTACLE.get_or_init(|| {
        for program in ["unshare", "nsenter", "setpriv", "ip", "tc", "ping"] {
            if programs::find(program).is_none() {
                return Some(programs::missing(program));
            }
        }
        // `tests/run` recognises this reason, and adds the cure.
        probe().map(|error| format!("needs user namespaces ({error})"))
    });
    obstacle.as_deref()
}

/// Tries to create and configure a network namespace, and returns the error message if that fails.
fn probe() -> Option<String> {
    let mut command = programs::command("unshare");
    command.args(UNPRIVILEGED).arg(programs::require("ip"));
    command.args(["link", "set", "lo", "up"]).current_dir("/");
    if is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    match command.output() {
        Ok(output) if output.status.success() => None,
        Ok(output) => Some(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Err(error) => Some(format!("cannot run `unshare` as an ordinary user: {error}")),
    }
}

/// Runs `body` of the calling test under `unshare` with these arguments.
pub fn run(arguments: &[&str], body: impl FnOnce()) {
    if is_inside() {
        body();
    } else {
        rerun(arguments, &crate::test_name(), "1");
    }
}

/// The variant of a test under [`run_on_private_host`].
pub const PRIVATE_HOST: &str = "private host";

/// Runs `body` of the calling test with its usual user and rights, but with links and mounts to
/// which no other program can add.
pub fn run_on_private_host(body: impl FnOnce()) {
    // As under systemd, the mounts are shared with those of later namespaces, so a leak shows.
    const SETUP: &str = r#"ip link set lo up && mount --make-rshared / && exec "$@""#;
    if is_inside() {
        return body();
    }

    let mut arguments = vec!["--net", "--mount", "sh", "-c", SETUP, "sh"];
    if !is_root() {
        arguments.splice(..0, ["--user", "--map-current-user", "--keep-caps"]);
        arguments.extend(["setpriv", "--inh-caps=-all", "--ambient-caps=-all"]);
    }
    rerun(&arguments, &crate::test_name(), PRIVATE_HOST);
}

/// Runs `body` of the calling test in an unprivileged network namespace, as `nobody` if the test
/// was started by root.
pub fn run_as_ordinary_user(body: impl FnOnce()) {
    if is_inside() || !is_root() {
        return run(UNPRIVILEGED, body);
    }
    skip_without_namespaces!();
    // The executable is passed as an open file, because `nobody` may not be able to reach its path.
    let executable = File::open(env::current_exe().expect("a path")).expect("a readable file");
    let mut command = programs::command("unshare");
    command.args(UNPRIVILEGED).arg("/proc/self/fd/0");
    command.uid(NOBODY).gid(NOBODY);
    command.current_dir("/").stdin(executable);
    assert_passes(&mut command, &crate::test_name(), "1");
}

/// Runs the test called `test` again under `unshare` with these arguments, and asserts that it
/// passes. The child process can read `variant` with [`variant`].
pub fn rerun(arguments: &[&str], test: &str, variant: &str) {
    skip_without_namespaces!();
    rerun_under(programs::command("unshare").args(arguments), test, variant);
}

pub(crate) fn rerun_under(wrapper: &mut Command, test: &str, variant: &str) {
    wrapper.arg(env::current_exe().expect("a path"));
    assert_passes(wrapper.stdin(Stdio::null()), test, variant);
}

fn assert_passes(command: &mut Command, test: &str, variant: &str) {
    let output = command
        .args(["--exact", test, "--nocapture", "--test-threads=1"])
        .env(INSIDE, variant)
        .envs(crate::ENVIRONMENT)
        .output()
        .unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    skip::forward(&stderr);
    // `tests/run` adds up the closing lines, and would count this test twice.
    print!("{}{stderr}", stdout.replace("\ntest result:", "\nresult:"));
    // With a wrong name, the child would run no test and still succeed.
    assert!(
        output.status.success() && stdout.contains(" 1 passed"),
        "`{test}` ({variant}) failed in its namespaces: {}",
        output.status
    );
}
