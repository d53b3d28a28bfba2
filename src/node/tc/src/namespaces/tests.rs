//! Tests on simulated systems that refuse namespaces. Each is described by the files in which it
//! differs from an unrestricted system.

use nix::errno::Errno::{self, EACCES, EINVAL, ENOENT, ENOSPC, ENOSYS, EPERM, EROFS};

use super::Namespace::{Mount, Network, Pid, User};
use super::SetupStep::{Create, CreateInterface, MapIds, WriteSysctl};
use super::failure_cause::NamespaceFailureCause;
use super::*;

/// A path and its text; `None` if the file is missing.
type File = (&'static str, Option<&'static str>);

const fn file(path: &'static str, text: &'static str) -> File {
    (path, Some(text))
}

const STATUS: &str = "/proc/self/status";
const MOUNTS: &str = "/proc/self/mountinfo";
const LABEL: &str = "/proc/self/attr/apparmor/current";
const RESTRICTION: &str = "/proc/sys/kernel/apparmor_restrict_unprivileged_userns";
const MAX_USER: &str = "/proc/sys/user/max_user_namespaces";

const OPEN: &[File] = &[
    file(STATUS, "Uid:\t1000\t1000\nCapEff:\t0\nSeccomp:\t0\n"),
    file("/proc/self/uid_map", "   0    0 4294967295\n"),
    file("/proc/self/ns/user", ""),
    file("/proc/self/ns/net", ""),
    file(MOUNTS, "30 1 8:1 / / rw - ext4 /dev/sda1 rw\n"),
    file(
        "/proc/1/mountinfo",
        "30 1 8:1 / / rw\n41 30 8:2 / /srv rw\n",
    ),
    file("/proc/self/cgroup", "0::/user.slice/session-3.scope\n"),
    file(MAX_USER, "63000\n"),
];

const ROOT: File = file(STATUS, "Uid:\t0\t0\nCapEff:\t000001ffffffffff\n");
const BARE_ROOT: File = file(STATUS, "Uid:\t0\t0\nCapEff:\t0\n");
const FILTERED: File = file(STATUS, "Uid:\t1000\t1000\nCapEff:\t0\nSeccomp:\t2\n");
/// Docker's default capabilities, and the same with `CAP_SYS_ADMIN`.
const DOCKER_ROOT: File = file(STATUS, "Uid:\t0\t0\nCapEff:\ta80425fb\nSeccomp:\t2\n");
const DOCKER_ADMIN: File = file(STATUS, "Uid:\t0\t0\nCapEff:\ta82425fb\nSeccomp:\t2\n");
const DOCKER: File = file("/.dockerenv", "");
const DOCKER_PROFILE: File = file(LABEL, "docker-default (enforce)\n");
const PODMAN: File = file("/run/.containerenv", "");
const SERVICE: File = file("/proc/self/cgroup", "0::/system.slice/ci.service\n");
const UBUNTU: File = file(RESTRICTION, "1\n");
const NO_CLONE: File = file("/proc/sys/kernel/unprivileged_userns_clone", "0\n");
const ENFORCING: File = file("/sys/fs/selinux/enforce", "1");
const CONFINED: File = file("/proc/self/attr/current", "user_u:user_r:user_t:s0\0");

const LIFT: &str = "\n    sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0";

fn facts(program: &str, in_pod: bool, files: &[File]) -> SystemSettings {
    SystemSettings::parse(program.into(), in_pod, &|path| {
        let (_, text) = files.iter().chain(OPEN).find(|(name, _)| *name == path)?;
        text.map(str::to_owned)
    })
}

fn diagnosis(files: &[File], step: SetupStep, errno: Errno) -> Diagnosis {
    let settings = facts("/home/me/.cargo/bin/longhaul", false, files);
    diagnose(NamespaceSetupError::new(step, errno), &settings)
}

#[track_caller]
fn check(files: &[File], step: SetupStep, errno: Errno, cause: &str, fix: &str) {
    let diagnosis = diagnosis(files, step, errno);
    assert!(diagnosis.problem().contains(cause), "{diagnosis}");
    assert!(diagnosis.to_string().contains(fix), "{diagnosis}");
    assert!(!diagnosis.one_line().contains('\n'), "{diagnosis}");
}

#[test]
fn ubuntu_message_suggests_apparmor_fixes() {
    let expected = r#"cannot map the user into a user namespace (Permission denied): AppArmor restricts the user namespaces of ordinary users, as Ubuntu 24.04 and later do by default
To lift the restriction until the next boot:
    sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
Or, to permanently exempt only this program:
    printf '%s\n' 'abi <abi/4.0>, profile home.me..cargo.bin.longhaul "/home/me/.cargo/bin/longhaul" flags=(unconfined) { userns, }' | sudo tee /etc/apparmor.d/home.me..cargo.bin.longhaul
    sudo apparmor_parser -r /etc/apparmor.d/home.me..cargo.bin.longhaul"#;
    let files = [UBUNTU, file(LABEL, "unconfined\n")];
    assert_eq!(diagnosis(&files, MapIds, EACCES).to_string(), expected);
}

#[test]
fn diagnoses_apparmor_at_every_step() {
    let transitioned = file(LABEL, "unprivileged_userns (enforce)\n");
    for (step, errno) in [
        (Create(User), EACCES),
        (MapIds, EACCES),
        (MapIds, EPERM),
        (Create(Mount), EPERM),
        (Create(Network), EPERM),
        (SetupStep::Mount, EACCES),
        (WriteSysctl, EACCES),
        (CreateInterface, EPERM),
    ] {
        for files in [&[UBUNTU][..], &[UBUNTU, FILTERED], &[transitioned]] {
            check(files, step, errno, "): AppArmor restricts", LIFT);
        }
        for files in [&[][..], &[file(RESTRICTION, "")]] {
            check(files, step, errno, "likely cause is that AppArmor", LIFT);
        }
    }
}

#[test]
fn inapplicable_apparmor_is_not_blamed() {
    for files in [&[file(RESTRICTION, "0\n")][..], &[UBUNTU, ROOT], &[ROOT]] {
        assert_eq!(
            diagnosis(files, SetupStep::Mount, EPERM).cause,
            NamespaceFailureCause::Unknown
        );
    }
}

#[test]
fn apparmor_profile_escapes_program_path() {
    let settings = facts("/opt/it's {a}*/é", false, &[UBUNTU]);
    let text = diagnose(NamespaceSetupError::new(MapIds, EPERM), &settings).to_string();
    let profile = r#"profile opt.it_s__a__.__ "/opt/it\x27s\x20\x7ba\x7d\x2a/\xc3\xa9" flags"#;
    assert!(text.contains(profile), "{text}");
}

#[test]
fn apparmor_profile_reuses_packaged_profile_name() {
    let settings = facts("/usr/bin/longhaul", false, &[UBUNTU]);
    let text = diagnose(NamespaceSetupError::new(MapIds, EPERM), &settings).to_string();
    assert!(
        text.contains(r#"profile longhaul "/usr/bin/longhaul""#),
        "{text}"
    );
}

#[test]
fn diagnoses_namespace_limits() {
    for (text, namespace, cause, fix) in [
        ("0\n", User, "user.max_user_namespaces is 0", "=10000"),
        (
            "63000\n",
            User,
            "is 63000, and this limit is reached",
            "=126000",
        ),
        ("2147483647\n", User, "is 0 on the host, or", "=1000000"),
        ("2147483646\n", User, "limit is reached", "=2147483647"),
        (
            "0\n",
            Pid,
            "max_pid_namespaces is 0 on the host",
            "=1000000",
        ),
    ] {
        let name = namespace.kernel_name();
        let fix = format!("sudo sysctl -w user.max_{name}_namespaces{fix}");
        let files = [file(MAX_USER, text), UBUNTU, FILTERED];
        check(&files, Create(namespace), ENOSPC, cause, &fix);
    }
}

#[test]
fn diagnoses_refused_user_namespace() {
    let unmounted = file(MOUNTS, "52 30 0:5 / /proc rw\n");
    let mounted = file(MOUNTS, "41 30 8:2 / / rw\n");
    let user_service = file(
        "/proc/self/cgroup",
        r"0::/user.slice/user-1000.slice/user@1000.service/app.slice/a\x2db.service",
    );
    let clone = "sudo sysctl -w kernel.unprivileged_userns_clone=1";
    for (files, cause, fix) in [
        (&[NO_CLONE][..], "userns_clone is 0", clone),
        (&[NO_CLONE, DOCKER, FILTERED], "is 0", "on the host:"),
        (&[unmounted], "chroot", "pivot_root"),
        (&[mounted, UBUNTU], "runs in a chroot", "pivot_root"),
        (&[FILTERED], "seccomp", "systemd-run --user --shell"),
        (
            &[DOCKER, DOCKER_ROOT, DOCKER_PROFILE, UBUNTU],
            "seccomp",
            "docker run --privileged",
        ),
        (&[PODMAN, FILTERED], "seccomp", "podman run --privileged"),
        (
            &[SERVICE, FILTERED],
            "seccomp",
            r"printf '[Service]\nRestrictNamespaces=no\nSystemCallFilter=\n' | sudo tee -a /etc/systemd/system/ci.service.d/longhaul.conf",
        ),
        (
            &[user_service, FILTERED],
            "seccomp",
            r"systemctl --user restart 'a\x2db.service'",
        ),
        (
            &[],
            "no visible setting",
            "sudo /home/me/.cargo/bin/longhaul …",
        ),
    ] {
        check(files, Create(User), EPERM, cause, fix);
    }
}

#[test]
fn diagnoses_sandboxes() {
    let privileged = "run --privileged";
    let files = [DOCKER, DOCKER_ADMIN, DOCKER_PROFILE];
    check(
        &files,
        SetupStep::Mount,
        EACCES,
        "`docker-default`",
        privileged,
    );
    check(&files, CreateInterface, EPERM, "CAP_NET_ADMIN", privileged);
    check(&files, WriteSysctl, EROFS, "read-only", privileged);
    check(&[SERVICE], WriteSysctl, EROFS, "read-only", "Tunables=no");
    let files = [SERVICE, BARE_ROOT];
    check(&files, MapIds, EPERM, "CAP_SETFCAP", "BoundingSet=~");
    let files = [SERVICE, FILTERED];
    check(&files, Create(Network), EPERM, "seccomp", "ci.service");
    check(&files, Create(User), ENOSYS, "seccomp", "ci.service");
    check(&[ROOT], SetupStep::Mount, EINVAL, "chroot", "pivot_root");

    let pod = facts("/longhaul", true, &[DOCKER, FILTERED]);
    let remedy = diagnose(NamespaceSetupError::new(Create(User), EPERM), &pod).remedy();
    assert!(remedy.contains("{privileged: true}"), "{remedy}");
}

#[test]
fn diagnoses_selinux() {
    let files = [ENFORCING, CONFINED];
    check(&files, Create(User), EACCES, "`user_t`", "audit2allow");
    let files = [ENFORCING, CONFINED, PODMAN];
    check(&files, SetupStep::Mount, EACCES, "SELinux", "--privileged");
    let permissive = [file(ENFORCING.0, "0"), CONFINED];
    let unconfined = [ENFORCING, file(CONFINED.0, "u:r:unconfined_t:s0\0")];
    for files in [permissive, unconfined] {
        let cause = diagnosis(&files, Create(User), EACCES).cause;
        assert!(!matches!(cause, NamespaceFailureCause::SeLinux(_)));
    }
}

#[test]
fn diagnoses_missing_kernel_features() {
    let files = [("/proc/self/ns/user", None)];
    check(&files, Create(User), EINVAL, "CONFIG_USER_NS", "sudo /home");
    let files = [("/proc/self/ns/net", None)];
    check(&files, Create(Network), EINVAL, "CONFIG_NET_NS", "kernel");
    check(&[], Create(User), EINVAL, "no visible setting", "as root");
    let files = [(STATUS, None)];
    check(
        &files,
        SetupStep::OpenProc,
        ENOENT,
        "not mounted",
        "-t proc",
    );
    // A process that has joined only a lab's mount namespace does not appear in the lab's `/proc`.
    check(
        &files,
        Create(User),
        ENOSPC,
        "max_user_namespaces",
        "sysctl",
    );
}

#[test]
fn reads_settings_of_current_process() {
    let settings = SystemSettings::read();
    assert!(settings.has_proc);
    assert_eq!(settings.is_root, nix::unistd::geteuid().is_root());
    assert!(!settings.unsupported.contains(&Mount));
    assert!(settings.limits.contains_key(&Mount));
}
