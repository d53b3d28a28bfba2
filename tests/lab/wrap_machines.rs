//! Tests that real programs give the same results with and without `wrap`, on stand-ins for
//! ordinary machines.

use std::fs;
use std::path::{Path, PathBuf};

use longhaul_harness::{programs, root_or_skip, skip};

use super::user::{User, describe};

/// A task of `wrap_machines.py`, and its result.
type Task = (&'static str, &'static str);

const NAMES: Task = ("names", "203.0.113.2");
const GIT: Task = ("git", "first");
const CIPHERS: Task = ("ciphers", "aes256-ctr");
const OWN_ADDRESS: Task = ("own-address", "hello");
const SOURCE_ADDRESS: Task = ("source-address", "found");
const REFUSALS: Task = ("refusals", "2");
const BURST: Task = ("burst", "1000");
const UDP_PORTS: Task = ("udp-ports", "10000");
const LAST_DATA: Task = ("last-data", "sent\n100000 bytes arrived");

/// Asserts the results of the tasks, and returns the standard error of the stand-in.
fn compare_as(uid: &str, machine: &str, tasks: &[Task], systemd: Option<&Path>) -> String {
    for program in ["git", "iptables", "pasta", "ssh", "sshd"] {
        programs::require(program);
    }
    let root = User::all().remove(0);
    root.write("wrap_machines.py", include_str!("wrap_machines.py"));
    root.write("wrap_machines.sh", include_str!("wrap_machines.sh"));
    let output = root
        .command_for("unshare")
        .args(["--net", "--mount-proc", "--pid", "--kill-child"])
        .args(["bash", "wrap_machines.sh", machine, uid])
        .args(tasks.iter().map(|(name, _)| name))
        .envs(systemd.map(|folder| ("SYSTEMD_ROOT", folder)))
        .output()
        .unwrap();
    let context = format!("{machine}, uid {uid}: {}", describe(&output));
    assert!(output.status.success(), "{context}");
    let expected: Vec<_> = tasks
        .iter()
        .map(|(name, result)| format!("{name}: {result}\n"))
        .collect();
    for file in ["plain", "wrapped"] {
        let results = fs::read_to_string(root.folder().join(file)).unwrap();
        assert_eq!(results, expected.concat(), "{file} on {context}");
    }
    String::from_utf8(output.stderr).unwrap()
}

fn compare(machine: &str, tasks: &[Task], systemd: Option<&Path>) {
    if !root_or_skip() {
        return;
    }
    for uid in ["0", "1000"] {
        let notes = compare_as(uid, machine, tasks, systemd);
        assert!(notes.contains("works, also to other hosts"), "{notes}");
        assert!(!notes.contains("firewall"), "{notes}");
    }
}

/// Returns the root of a tree with systemd-resolved. The package is only unpacked, as installing it
/// would replace this machine's resolver.
fn systemd_root() -> Option<PathBuf> {
    const UNPACK: &str = "mkdir -p systemd && cd systemd && test ! -e complete || exit 0
        apt-get download systemd-resolved libsystemd-shared
        for package in *.deb; do dpkg -x $package .; done
        touch complete";
    if Path::new("/lib/systemd/systemd-resolved").exists() {
        return Some("/".into());
    }
    let cache = Path::new(env!("CARGO_TARGET_TMPDIR"));
    fs::create_dir_all(cache).unwrap();
    let output = programs::command("sh")
        .args(["-ec", UNPACK])
        .current_dir(cache)
        .output()
        .unwrap();
    if !output.status.success() {
        skip(format!(
            "cannot download systemd-resolved: {}",
            output.status
        ));
        return None;
    }
    Some(cache.join("systemd"))
}

#[test]
fn same_results_with_systemd_resolved() {
    if root_or_skip()
        && let Some(systemd) = systemd_root()
    {
        compare("ubuntu", &[NAMES, GIT, LAST_DATA], Some(&systemd));
    }
}

#[test]
fn same_results_with_included_ssh_files() {
    compare("fedora", &[NAMES, GIT, CIPHERS, BURST, LAST_DATA], None);
}

#[test]
fn same_results_with_docker_firewall() {
    for machine in ["docker", "docker-without-forwarding"] {
        compare(machine, &[NAMES, GIT, OWN_ADDRESS, LAST_DATA], None);
    }
}

#[test]
fn same_results_with_another_host_over_a_slow_path() {
    let tasks = [
        ("far-errors", "ECONNREFUSED EHOSTUNREACH"),
        ("far-download", "300000 bytes, few duplicates"),
        ("far-last-data", "sent\n300000 bytes arrived"),
    ];
    for machine in ["slow", "bypassed"] {
        compare(machine, &tasks, None);
    }
}

#[test]
fn ipv6_to_another_host_is_a_warning() {
    if root_or_skip() {
        let notes = compare_as("1000", "ipv6", &[("ipv6", "tried")], None);
        assert!(notes.contains("another host by IPv6"), "{notes}");
    }
}

#[test]
fn same_results_with_container_resolver() {
    compare("container", &[NAMES, GIT, UDP_PORTS, LAST_DATA], None);
}

#[test]
fn wrap_and_doctor_name_the_limits_without_pasta() {
    if !root_or_skip() {
        return;
    }
    let machine = "docker-without-pasta";
    let notes = compare_as("0", machine, &[OWN_ADDRESS], None);
    assert_eq!(notes.matches("firewall drops").count(), 2, "{notes}");
    let notes = compare_as(
        "1000",
        machine,
        &[SOURCE_ADDRESS, REFUSALS, LAST_DATA],
        None,
    );
    assert_eq!(
        notes.matches("reaches only localhost").count(),
        2,
        "{notes}"
    );
}
