//! Tests of labs in unusual environments set up by a parent process, a script or another user.
#![allow(unsafe_code)] // `pre_exec` runs between fork and exec.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::Stdio;

use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::Pid;

use super::host::{eventually, processes_of};
use super::user::User;

const MATRIX: &str = "0,20,40\n10,0,30\n50,60,0\n";

/// Many servers ignore `SIGCHLD`. Children inherit that, and then cannot wait for their own
/// children.
#[test]
fn works_with_sigchld_ignored() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        for arguments in [
            &["lab", "up", "net.csv", "--detach"][..],
            &["lab", "exec", "n1", "--", "true"],
            &["lab", "down"],
        ] {
            let mut command = user.command(arguments);
            // SAFETY: ignoring a signal is allowed between fork and exec.
            unsafe {
                command.pre_exec(|| Ok(signal(Signal::SIGCHLD, SigHandler::SigIgn).map(|_| ())?))
            };
            let status = command.stdout(Stdio::null()).status().unwrap();
            assert!(
                status.success(),
                "as {}: {arguments:?}: {status}",
                user.name()
            );
        }
        eventually("no process", || processes_of(user.folder()).is_empty());
    }
}

/// A detached lab must not keep the pipes of the calling script open.
#[test]
fn detached_lab_closes_inherited_files() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        let (mut read, write) = std::io::pipe().unwrap();
        let fd = write.as_raw_fd();
        let mut command = user.command(&["lab", "up", "net.csv", "--detach"]);
        // SAFETY: `dup` makes system calls only, which is allowed between fork and exec.
        unsafe {
            command.pre_exec(move || {
                // A duplicate, unlike the original, is not closed by exec.
                if libc::dup(fd) < 0 {
                    Err(std::io::Error::last_os_error())
                } else {
                    Ok(())
                }
            });
        }
        assert!(command.stdout(Stdio::null()).status().unwrap().success());
        drop((command, write));
        read.read_to_end(&mut Vec::new()).unwrap();
        user.succeed(&["lab", "down"]);
    }
}

/// The runtime directory is cleared at logout. A lab that has become unreachable must exit.
#[test]
fn lab_exits_when_runtime_directory_is_removed() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        std::fs::remove_dir_all(user.folder().join("run")).unwrap();
        eventually("no process", || processes_of(user.folder()).is_empty());
    }
}

#[test]
fn killing_lab_exec_kills_the_program_it_runs() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        for end in [Signal::SIGTERM, Signal::SIGKILL] {
            let mut command = user.command(&[
                "lab",
                "exec",
                "n1",
                "--",
                "sh",
                "-c",
                "echo on; exec sleep 1000",
            ]);
            let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
            let mut stdout = child.stdout.take().unwrap();
            stdout.read_exact(&mut [0; 3]).unwrap();
            kill(Pid::from_raw(i32::try_from(child.id()).unwrap()), end).unwrap();
            child.wait().unwrap();
            // The program holds the pipe open until it exits.
            stdout.read_to_end(&mut Vec::new()).unwrap();
        }
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn world_writable_runtime_folder_is_rejected() {
    let user = User::all().pop().unwrap();
    let run = user.folder().join("run");
    std::fs::create_dir_all(run.join("trap")).unwrap();
    std::fs::set_permissions(&run, std::os::unix::fs::PermissionsExt::from_mode(0o777)).unwrap();
    let _socket = std::os::unix::net::UnixListener::bind(run.join("trap/control")).unwrap();
    let message = user.fail(&["lab", "exec", "--name", "trap", "n1", "--", "true"], 2);
    assert!(
        message.contains("the folder belongs to another user, or is writable by others"),
        "{message}"
    );
    assert_eq!(user.succeed(&["lab", "list"]), "no lab is running\n");
    assert!(run.join("trap").exists());
}

/// Result files are written even if standard output is closed.
#[test]
fn verify_writes_files_despite_broken_pipe() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        let mut command = user.command(&[
            "verify", "net.csv", "--output", "out", "--probes", "2", "--json", "r.json",
        ]);
        let (read, write) = std::io::pipe().unwrap();
        let mut child = command.stdout(write).spawn().unwrap();
        drop((command, read));
        child.wait().unwrap();
        assert!(
            user.folder().join("out/run.json").exists() && user.folder().join("r.json").exists()
        );
    }
}

/// Nesting must work although an ordinary user appears as root inside a lab, and PIDs are not
/// unique across labs.
#[test]
fn labs_can_be_nested() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        let program = user.folder().join("longhaul");
        let inner = [
            "env",
            "-u",
            "LONGHAUL_RUNTIME_DIR",
            program.to_str().unwrap(),
            "verify",
            "net.csv",
        ];
        let outer = ["lab", "exec", "n1", "--"];
        let options = ["--probes", "2", "--tolerance", "0%,50ms", "--output", "out"];
        let printed = user.succeed(&[&outer[..], &inner, &options].concat());
        assert!(printed.contains("PASS"), "{printed}");
        user.succeed(&["lab", "down", "net"]);
    }
}

/// The lab keeps running whatever is sent to its control socket.
#[test]
fn control_socket_rejects_malformed_requests() {
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.succeed(&["lab", "up", "net.csv", "--detach"]);
    let mut stream = UnixStream::connect(user.folder().join("run/net/control")).unwrap();
    let deep = format!(
        r#"{{"id":1,"ask":{{"relay":{{"node":0,"request":{}{}}}}}}}"#,
        "[".repeat(9_999),
        "]".repeat(9_999)
    );
    for line in [
        r"garbage",
        r#"{"id":1,"ask":{"relay":{"node":99999999,"request":{}}}}"#,
        r#"{"id":1,"ask":{"relay":{"node":18446744073709551615,"request":{}}}}"#,
        r#"{"id":1,"ask":{"enter":{"node":18446744073709551615}}}"#,
        r#"{"id":1,"ask":{"relay":{"node":0,"request":{"apply":1}}}}"#,
        &deep,
    ] {
        stream.write_all(format!("{line}\n").as_bytes()).unwrap();
        let mut answer = String::new();
        BufReader::new(&stream).read_line(&mut answer).unwrap();
        assert!(answer.contains("failed"), "{line:.80}: {answer}");
    }
    user.succeed(&["status"]);
    user.succeed(&["lab", "down"]);
}

#[test]
fn reports_overlong_socket_path() {
    for user in User::all() {
        user.write("net.csv", "0,1\n1,0\n");
        let deep = user.folder().join("d".repeat(90));
        let mut command = user.command(&["lab", "up", "net.csv"]);
        let output = command.env("LONGHAUL_RUNTIME_DIR", &deep).output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{message}");
        assert!(
            message.contains("set LONGHAUL_RUNTIME_DIR to a shorter path"),
            "{message}"
        );
        assert!(!deep.exists(), "the folder of the refused lab is left");
    }
}
