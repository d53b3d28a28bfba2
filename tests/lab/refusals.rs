//! Tests on systems that deny namespaces: every command must report the cause, and the suggested
//! fix must work.
//!
//! All restrictions apply to child processes of an ordinary user only.
#![allow(unsafe_code)] // `pre_exec` installs a seccomp filter.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output};

use longhaul_harness::skip_without_namespaces;

use super::user::{User, describe};

const MATRIX: &str = ",a,b,c\na,0,1,1\nb,1,0,1\nc,1,1,0\n";

const PLAN: &str = "apiVersion: longhaul/v1\nname: tiny\nquestion: Does it run?\ntestbed: lab
topologies: [{name: three, matrix: net.csv}]\nstrategies: [{name: one}]
programs:\n  duration: 1s\n  load: [{on: a, run: 'true'}]
  metrics: [{name: any, what: a number}]\n";

const LAB_UP: &str = "./longhaul lab up net.csv --detach";

/// A shell command that succeeds if a lab can start.
const UP_AND_DOWN: &str = "./longhaul lab up net.csv --detach && ./longhaul lab down";

/// A command prefix that drops `CAP_SYS_ADMIN`. Without it, root needs a user namespace, as an
/// ordinary user does.
const UNPRIVILEGED: &str = "setpriv --bounding-set -sys_admin";

/// Shell functions that stub the tools that error messages suggest, as the tests have no privileges
/// on the machine.
const TOOLS: &str = r#"sudo() { "$@"; }
sysctl() {
    case $2 in
        kernel.apparmor_restrict_unprivileged_userns=*) echo "${2#*=}" > "$RESTRICTION" ;;
        user.*) name=${2%=*}; echo "${2#*=}" > "/proc/sys/user/${name#user.}" ;;
        *) return 1 ;;
    esac
}"#;

fn ordinary_user() -> User {
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.write("plan.yaml", PLAN);
    user
}

fn shell(user: &User, script: &str) -> Command {
    let mut command = user.command_for("sh");
    command.args(["-c", &format!("{TOOLS}\n{script}")]);
    command
}

/// Runs a script as root of new user, mount and PID namespaces.
fn in_namespaces(user: &User, script: &str) -> Output {
    user.command_for("unshare")
        .args(["--map-root-user", "--mount-proc", "--pid", "--fork"])
        .args(["sh", "-c", &format!("{TOOLS}\n{script}")])
        .output()
        .unwrap()
}

/// Returns the message of a command that must have ended with exit code 2.
#[track_caller]
fn refusal(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(2), "{}", describe(output));
    let stderr = String::from_utf8_lossy(&output.stderr);
    let (_, message) = stderr.split_once("error: ").unwrap();
    message.to_owned()
}

#[track_caller]
fn assert_success(output: &Output) {
    assert!(output.status.success(), "{}", describe(output));
}

#[track_caller]
fn assert_doctor_says(output: &Output, message: &str) {
    assert_eq!(output.status.code(), Some(1), "{}", describe(output));
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(
        stdout.ends_with(&format!("FAIL: labs do not work here: {message}")),
        "{stdout}"
    );
}

fn first_command(message: &str) -> &str {
    let mut lines = message.lines();
    lines.find_map(|line| line.strip_prefix("    ")).unwrap()
}

/// Builds `apparmor.c`, which mimics Ubuntu's namespace restriction, and returns the shell lines
/// that load it.
fn restrict_like_ubuntu(user: &User) -> &'static str {
    let source = user.write("apparmor.c", include_str!("apparmor.c"));
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o"]);
    compiler.arg(source.with_extension("so")).arg(source);
    assert_success(&compiler.output().unwrap());
    "export LD_PRELOAD=$PWD/apparmor.so RESTRICTION=$PWD/restriction"
}

#[test]
fn all_commands_explain_the_apparmor_restriction() {
    skip_without_namespaces!();
    let user = ordinary_user();
    let ubuntu = restrict_like_ubuntu(&user);
    let script = format!("{ubuntu}; echo 1 > restriction; {LAB_UP}");
    let message = refusal(&shell(&user, &script).output().unwrap());
    assert!(message.contains("): AppArmor restricts"), "{message}");
    let program = user.folder().join("longhaul");
    let attachment = format!("\"{}\" flags=(unconfined)", program.display());
    assert!(message.contains(&attachment), "{message}");

    for arguments in [
        "verify --example",
        "replay --lab --every 1s net.csv net.csv",
        "run plan.yaml",
        "bench lab --quick",
        "bench inject --quick",
    ] {
        let script = format!("{ubuntu}; ./longhaul {arguments}");
        let output = shell(&user, &script).output().unwrap();
        assert!(
            refusal(&output).ends_with(&message),
            "{}",
            describe(&output)
        );
    }
    let script = format!("{ubuntu}; ./longhaul doctor");
    assert_doctor_says(&shell(&user, &script).output().unwrap(), &message);
    let output = shell(&user, &format!("{script} --json")).output().unwrap();
    let document: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(document["labError"], message.trim_end());

    let fix = first_command(&message);
    let script = format!("{ubuntu}; {fix} && {UP_AND_DOWN} && ./longhaul doctor");
    assert_success(&shell(&user, &script).output().unwrap());
}

#[test]
fn apparmor_is_suggested_when_sysctl_is_missing() {
    skip_without_namespaces!();
    let user = ordinary_user();
    let script = format!("{}; {LAB_UP}", restrict_like_ubuntu(&user));
    let message = refusal(&shell(&user, &script).output().unwrap());
    assert!(
        message.contains("likely cause is that AppArmor"),
        "{message}"
    );
    assert_eq!(
        first_command(&message),
        "sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0"
    );
}

#[test]
fn reports_namespace_limits_and_how_to_raise_them() {
    skip_without_namespaces!();
    let user = ordinary_user();
    for (kind, limit) in [("user", 0), ("mnt", 0), ("pid", 0), ("net", 0), ("net", 3)] {
        let close = format!("sysctl -w user.max_{kind}_namespaces={limit}");
        let script = format!("{close}; {UNPRIVILEGED} {LAB_UP}");
        let message = refusal(&in_namespaces(&user, &script));
        let cause = format!("user.max_{kind}_namespaces is {limit}");
        assert!(message.contains(&cause), "{message}");
        if limit == 0 {
            let script = format!("{close}; {UNPRIVILEGED} ./longhaul doctor");
            assert_doctor_says(&in_namespaces(&user, &script), &message);
        }
        let fix = first_command(&message);
        let script = format!("{close}; {fix} && {UNPRIVILEGED} sh -c '{UP_AND_DOWN}'");
        assert_success(&in_namespaces(&user, &script));
    }
}

#[test]
fn reports_namespace_limits_for_programs() {
    skip_without_namespaces!();
    let user = ordinary_user();
    let script = "sysctl -w user.max_ipc_namespaces=0; ./longhaul run plan.yaml";
    let message = refusal(&in_namespaces(&user, script));
    let fix = "`sudo sysctl -w user.max_ipc_namespaces=10000`";
    assert!(message.contains(fix), "{message}");

    let plan = PLAN.replace("run: 'true'", "run: 'true', user: '4711'");
    user.write("other.yaml", &plan);
    let script = "sysctl -w user.max_user_namespaces=0; ./longhaul run other.yaml";
    let message = refusal(&in_namespaces(&user, script));
    assert!(message.contains("max_user_namespaces is 0"), "{message}");

    let script = format!(
        "sysctl -w user.max_uts_namespaces=0; {LAB_UP} && ./longhaul lab exec a -- true && \
         ./longhaul lab down"
    );
    let output = in_namespaces(&user, &script);
    assert_success(&output);
    let note = String::from_utf8_lossy(&output.stderr);
    assert!(note.contains("user.max_uts_namespaces is 0"), "{note}");
}

#[test]
fn reports_missing_root_capabilities() {
    skip_without_namespaces!();
    let user = ordinary_user();
    for (dropped, named) in [("-all", "CAP_SYS_ADMIN"), ("-net_admin", "CAP_NET_ADMIN")] {
        let script = format!("setpriv --bounding-set {dropped} {LAB_UP}");
        let message = refusal(&in_namespaces(&user, &script));
        assert!(message.contains(&format!("lacks {named}")), "{message}");
    }
}

#[test]
fn reports_chroot_but_works_after_pivot_root() {
    skip_without_namespaces!();
    let user = ordinary_user();
    let folder = user.folder().display();
    let prepare = "mkdir -p jail && mount --rbind / jail";
    let script = format!("{prepare} && chroot jail {UNPRIVILEGED} sh -c 'cd {folder}; {LAB_UP}'");
    let message = refusal(&in_namespaces(&user, &script));
    assert!(message.contains("runs in a chroot"), "{message}");

    let fix = first_command(&message).replace("DIR", "jail");
    let inside = format!("cd {folder}; {UNPRIVILEGED} sh -c '{UP_AND_DOWN}'");
    let script = format!("{prepare} && echo \"{inside}\" | {fix}");
    assert_success(&in_namespaces(&user, &script));
}

#[test]
fn reports_missing_proc() {
    skip_without_namespaces!();
    let user = ordinary_user();
    let script = format!("mount -t tmpfs tmpfs /proc; {LAB_UP}");
    let message = refusal(&in_namespaces(&user, &script));
    assert!(message.contains("/proc is not mounted"), "{message}");
    let fix = first_command(&message);
    let script = format!("mount -t tmpfs tmpfs /proc; {fix} && {UP_AND_DOWN}");
    assert_success(&in_namespaces(&user, &script));
}

/// Runs the program under a seccomp filter that answers one system call with `action`.
fn filtered(user: &User, arguments: &[&str], call: libc::c_long, action: u32) -> Output {
    filtered_if(user, arguments, call, None, action)
}

/// Like [`filtered`], but only for calls with this `second` argument, if it is given.
fn filtered_if(
    user: &User,
    arguments: &[&str],
    call: libc::c_long,
    second: Option<u32>,
    action: u32,
) -> Output {
    let call = u32::try_from(call).unwrap();
    // The system call number is at offset 0, and its second argument at 24.
    let (offset, value) = second.map_or((0, call), |second| (24, second));
    let mut filter = [
        (libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        (libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, 3, call),
        (libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, offset),
        (libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, 1, value),
        (libc::BPF_RET | libc::BPF_K, 0, action),
        (libc::BPF_RET | libc::BPF_K, 0, libc::SECCOMP_RET_ALLOW),
    ]
    .map(|(code, jf, k)| libc::sock_filter {
        code: u16::try_from(code).unwrap(),
        jt: 0,
        jf,
        k,
    });
    let mut command = user.command(arguments);
    // SAFETY: the closure only makes two system calls. It owns the filter, which the kernel copies.
    unsafe {
        command.pre_exec(move || {
            let program = libc::sock_fprog {
                len: 6,
                filter: filter.as_mut_ptr(),
            };
            nix::sys::prctl::set_no_new_privs()?;
            let mode = libc::c_ulong::from(libc::SECCOMP_MODE_FILTER);
            match libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program) {
                0 => Ok(()),
                _ => Err(io::Error::last_os_error()),
            }
        });
    }
    command.output().unwrap()
}

#[test]
fn reports_seccomp_filters() {
    skip_without_namespaces!();
    let user = ordinary_user();
    let denial = libc::SECCOMP_RET_ERRNO | libc::EPERM.unsigned_abs();
    for (call, action) in [
        (libc::SYS_unshare, denial),
        (libc::SYS_mount, denial),
        (libc::SYS_mount, libc::SECCOMP_RET_KILL_PROCESS),
    ] {
        let message = refusal(&filtered(&user, &["verify", "--example"], call, action));
        assert!(message.contains("a seccomp filter"), "{message}");
        assert_doctor_says(&filtered(&user, &["doctor"], call, action), &message);
    }
}

/// The filter makes `kill` succeed without sending the signal, as AppArmor does for a group.
#[test]
fn event_fails_if_its_signal_is_dropped() {
    skip_without_namespaces!();
    let user = ordinary_user();
    let events = "  start: [{name: idle, on: b, run: sleep 600}]
timeline: [{at: 100ms, do: {pause: idle}}, {at: 200ms, do: {continue: idle}}]\n";
    user.write("plan.yaml", &format!("{PLAN}{events}"));
    for (verb, name, signal) in [
        ("stop", "SIGSTOP", libc::SIGSTOP),
        ("continue", "SIGCONT", libc::SIGCONT),
    ] {
        let run = ["run", "plan.yaml", "--output", verb];
        let signal = Some(signal.unsigned_abs());
        let message = refusal(&filtered_if(
            &user,
            &run,
            libc::SYS_kill,
            signal,
            libc::SECCOMP_RET_ERRNO,
        ));
        let expected = format!("{verb} idle on b: {name} had no effect on `sleep`");
        assert!(message.contains(&expected), "{message}");
    }
}
