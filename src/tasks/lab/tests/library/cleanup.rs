//! Tests that a lab leaves nothing behind, regardless of how its owner exits.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Instant;
use std::{env, fs, io, thread};

use longhaul_harness::skip_without_namespaces;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tempfile::TempDir;

use crate::{TIMEOUT, ms, two_nodes};

/// Environment variable that is set in the test process that owns the lab. All its descendants
/// inherit it.
const MARKER: &str = "LONGHAUL_TEST_OWNER";

/// Starts a lab with a daemon in it, then exits in the way that a line on standard input requests.
fn own_a_lab() {
    let lab = two_nodes(ms(5));
    let daemon = "setsid sh -c 'trap \"\" TERM HUP; sleep 600 & sleep 600' > /dev/null 2>&1 &";
    assert!(
        lab.node("tokyo")
            .command("sh")
            .args(["-c", daemon])
            .status()
            .unwrap()
            .success()
    );
    let _socket = lab.node("paris").udp_socket(0).unwrap();
    println!("\nready");
    assert_eq!(io::stdin().lines().next().unwrap().unwrap(), "drop");
}

struct Owner {
    process: Child,
    /// The runtime directory of the process that owns the lab. Its path is also the value of
    /// [`MARKER`].
    folder: TempDir,
}

impl Owner {
    /// Reruns the calling test in a child process that owns the lab. Returns `None` in that child.
    fn start() -> Option<Self> {
        if env::var_os(MARKER).is_some() {
            own_a_lab();
            return None;
        }
        let folder = tempfile::tempdir().unwrap();
        let mut process = Command::new("/proc/self/exe")
            .args(["--exact", thread::current().name().unwrap(), "--nocapture"])
            .env(MARKER, folder.path())
            .env("LONGHAUL_RUNTIME_DIR", folder.path().join("labs"))
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(process.stdout.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap() == "ready"));
        let owner = Self { process, folder };
        owner.wait_until(|commands| {
            commands
                .iter()
                .filter(|line| line.starts_with("sleep"))
                .count()
                == 2
        });
        assert_eq!(
            owner.folder.path().join("labs").read_dir().unwrap().count(),
            1
        );
        Some(owner)
    }

    /// Returns the command lines of all processes that inherited the owner's [`MARKER`] variable.
    fn descendants(&self) -> Vec<String> {
        let marker = format!("{MARKER}={}\0", self.folder.path().display());
        let mut commands = Vec::new();
        for process in fs::read_dir("/proc").unwrap().flatten() {
            let [environment, command] = ["environ", "cmdline"].map(|file| {
                let bytes = fs::read(process.path().join(file)).unwrap_or_default();
                String::from_utf8_lossy(&bytes).into_owned()
            });
            if environment.contains(&marker) {
                commands.push(command);
            }
        }
        commands
    }

    #[track_caller]
    fn wait_until(&self, condition: impl Fn(&[String]) -> bool) {
        let start = Instant::now();
        while !condition(&self.descendants()) {
            assert!(start.elapsed() < TIMEOUT, "{:?}", self.descendants());
            thread::sleep(ms(10));
        }
    }

    /// Sends `line` to the process that owns the lab, and returns `true` if that process's test
    /// passed.
    fn finish(&mut self, line: &str) -> bool {
        writeln!(self.process.stdin.as_ref().unwrap(), "{line}").unwrap();
        self.process.wait().unwrap().success()
    }

    #[track_caller]
    fn assert_nothing_is_left(&self) {
        assert_eq!(self.descendants(), [""; 0]);
        let labs = self.folder.path().join("labs").read_dir();
        assert_eq!(labs.into_iter().flatten().count(), 0);
    }
}

#[test]
fn dropping_lab_leaves_nothing_behind() {
    skip_without_namespaces!();
    if let Some(mut owner) = Owner::start() {
        assert!(owner.finish("drop"));
        owner.assert_nothing_is_left();
    }
}

#[test]
fn panic_in_owner_leaves_nothing_behind() {
    skip_without_namespaces!();
    if let Some(mut owner) = Owner::start() {
        assert!(!owner.finish("panic"));
        owner.assert_nothing_is_left();
    }
}

#[test]
fn sigkill_of_owner_leaves_nothing_behind() {
    skip_without_namespaces!();
    if let Some(mut owner) = Owner::start() {
        // Kill the whole process group, as nextest does after a timeout.
        killpg(
            Pid::from_raw(owner.process.id().cast_signed()),
            Signal::SIGKILL,
        )
        .unwrap();
        owner.process.wait().unwrap();
        owner.wait_until(<[String]>::is_empty);
        owner.assert_nothing_is_left();
    }
}
