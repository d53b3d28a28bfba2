//! Tests of labs that a test runner drives: `lab up --until-eof`, and the control of programs.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Stdio};

use longhaul_harness::skip_without_namespaces;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use serde_json::{Value, json};

use super::host::{assert_no_process, eventually, processes_of};
use super::user::{User, describe};

/// A server that is slow to start, answers with the number of its starts, and exits on request.
const SERVER: &str = r#"
import socket, sys, time
with open(sys.argv[1], "a") as starts:
    starts.write("+")
    count = starts.tell()
time.sleep(0.3)
server = socket.create_server(("", 7000))
print("listening", flush=True)
while True:
    client, _ = server.accept()
    request = client.recv(9).strip()
    if request.isdigit():
        print("giving up")
        sys.exit(int(request))
    client.send(b"%d\n" % count)
"#;

const LAB: &str = "apiVersion: longhaul/v1
matrix: net.csv
programs:
  start:
    - {name: db, run: 'python3 server.py {scratch}/starts', ready: {log: listening}}
    - {name: job, on: a, run: 'true'}
";

/// Writes `lab.yaml`, and the client `ask NODE REQUEST [SECONDS]`.
pub(super) fn write_lab(user: &User) {
    user.write("net.csv", ",a,b\na,0,20\nb,20,0\n");
    user.write("server.py", SERVER);
    user.write("lab.yaml", LAB);
    user.write(
        "ask",
        "exec 3<>/dev/tcp/$1/7000 && echo $2 >&3 && read -t ${3:-30} -u 3 n && echo $n",
    );
}

struct Session<'a> {
    user: &'a User,
    child: Child,
    output: BufReader<ChildStdout>,
    ready: Value,
}

impl<'a> Session<'a> {
    fn start(user: &'a User, file: &str) -> Self {
        let mut command = user.command(&["lab", "up", file, "--json", "--until-eof"]);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0);
        let mut child = command.spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let mut session = Self {
            user,
            child,
            output,
            ready: Value::Null,
        };
        session.ready = session.read();
        session
    }

    fn read(&mut self) -> Value {
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        line.parse().unwrap()
    }

    /// Runs a script that must exit with `code`, and returns all its output.
    fn shell(&self, script: &str, code: i32) -> String {
        let mut shell = self.user.command_for("sh");
        shell.args(["-ec", &format!("exec 2>&1; PATH=$PWD:$PATH; {script}")]);
        let output = shell
            .env("LONGHAUL_LAB", self.ready["lab"].as_str().unwrap())
            .output()
            .unwrap();
        assert_eq!(
            output.status.code(),
            Some(code),
            "{script}: {}",
            describe(&output)
        );
        String::from_utf8(output.stdout).unwrap()
    }

    fn ask(&self, arguments: &str) -> String {
        self.shell(
            &format!("longhaul lab exec a -- bash ask {arguments} || true"),
            0,
        )
    }

    fn findings(&mut self) -> Vec<String> {
        writeln!(self.child.stdin.as_ref().unwrap()).unwrap();
        serde_json::from_value(self.read()["findings"].take()).unwrap()
    }

    fn end(mut self) -> Vec<String> {
        let code = self.child.wait().unwrap().code();
        let findings: Vec<String> = serde_json::from_value(self.read()["findings"].take()).unwrap();
        assert_eq!(code, Some(i32::from(!findings.is_empty())), "{findings:?}");
        findings
    }

    /// Returns the folders that the lab has made.
    fn folders(&self) -> [PathBuf; 3] {
        let runtime = self.user.folder().join("run");
        let mount_point = runtime.join(self.ready["lab"].as_str().unwrap()).join("at");
        let logs = PathBuf::from(self.ready["logs"].as_str().unwrap());
        let folders = [
            mount_point.read_link().unwrap(),
            logs.parent().unwrap().to_owned(),
            runtime,
        ];
        assert!(folders.iter().all(|folder| folder.exists()));
        folders
    }
}

#[test]
fn planned_faults_take_effect_and_are_no_findings() {
    skip_without_namespaces!();
    for user in User::all() {
        write_lab(&user);
        let lab = Session::start(&user, "lab.yaml");
        assert_eq!(
            lab.ready["nodes"][1],
            json!({"name": "b", "addresses": ["10.77.0.2", "fd4c:48::2"]})
        );
        assert_eq!(lab.ask("b count"), "1\n");

        lab.shell("longhaul lab pause db --on b", 0);
        assert_eq!(lab.ask("b count 0.5"), "");
        assert_eq!(lab.ask("a count"), "1\n");
        lab.shell("longhaul lab resume db", 0);
        assert_eq!(lab.ask("b count"), "1\n");

        lab.shell(
            "longhaul lab exec a -- longhaul lab kill db; longhaul status",
            0,
        );
        assert!(lab.ask("b count").contains("refused"));
        let list: Value = lab
            .shell("longhaul lab programs --json", 0)
            .parse()
            .unwrap();
        let killed = ["state", "exit_code", "exitCode"].map(|key| &list["programs"][1][key]);
        assert_eq!(json!(killed), json!(["killed", 137, 137]));
        for (command, error) in [
            ("pause db", "`db` on `a` is not running"),
            ("kill web", "no program `web`; its programs are db, job"),
            ("kill job --on b", "`job` runs only on a"),
        ] {
            let output = lab.shell(&format!("longhaul lab {command}"), 2);
            assert!(output.contains(error), "{output}");
        }

        lab.shell("longhaul lab restart db", 0);
        assert_eq!(lab.ask("b count"), "2\n");
        lab.shell(
            "longhaul lab pause db; longhaul lab restart db --on b; longhaul lab restart job",
            0,
        );
        assert_eq!(lab.ask("b count"), "3\n");

        lab.shell(
            "idle=--require-traffic=no; longhaul set a b --loss 100% $idle; longhaul set --clear
            longhaul partition a $idle; longhaul heal; longhaul lab reject b $idle; longhaul apply net.csv",
            0,
        );
        lab.shell("longhaul lab exec b -- ip link set eth0 down", 0);
        let folders = lab.folders();
        assert_eq!(lab.end(), [""; 0]);
        assert!(!folders.iter().any(|folder| folder.exists()));
        assert!(!user.folder().join("runs").exists());
        assert_no_process(user.folder());
    }
}

#[test]
fn repaired_gaps_are_findings() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    let bystander = Session::start(&user, "net.csv");
    for (script, expected) in [
        (
            "longhaul clear; longhaul apply net.csv",
            "`a` has lost its delays: another command",
        ),
        (
            "longhaul lab exec b -- tc qdisc del dev eth0 clsact; longhaul apply net.csv",
            "`b` no longer matches its configured delays",
        ),
        ("longhaul lab down", "the network failed during the test"),
    ] {
        let lab = Session::start(&user, "net.csv");
        lab.shell(script, 0);
        let findings = lab.end().join("\n");
        assert!(findings.contains(expected), "{script}: {findings}");
    }
    bystander.shell("longhaul lab exec a -- ping -c 1 b", 0);
    assert_eq!(bystander.end(), [""; 0]);
}

#[test]
fn dead_agent_is_a_finding() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    let lab = Session::start(&user, "net.csv");
    let agent = processes_of(user.folder()).into_iter().find(|pid| {
        std::fs::read_to_string(format!("/proc/{pid}/cmdline"))
            .is_ok_and(|line| line.contains("agent-session"))
    });
    kill(Pid::from_raw(agent.unwrap()), Signal::SIGKILL).unwrap();
    let findings = lab.end().join("\n");
    assert!(findings.ends_with("its agent has exited"), "{findings}");
}

#[test]
fn unplanned_ends_are_findings_despite_restart() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    let mut lab = Session::start(&user, "lab.yaml");
    lab.ask("a 3");
    eventually("the crash is found", || lab.findings().len() == 1);
    lab.ask("b 0");
    eventually("the exit is found", || lab.findings().len() == 2);
    lab.shell("longhaul lab restart db", 0);
    assert_eq!(
        lab.end(),
        [
            "program `db` on `a` has ended with exit code 3; its last output: giving up",
            "program `db` on `b` has ended with exit code 0; its last output: giving up",
        ]
    );
}

#[test]
fn killed_process_group_leaves_nothing() {
    skip_without_namespaces!();
    for user in User::all() {
        write_lab(&user);
        let mut lab = Session::start(&user, "lab.yaml");
        lab.shell("longhaul lab pause db --on a", 0);
        let folders = lab.folders();
        killpg(Pid::from_raw(lab.child.id().cast_signed()), Signal::SIGKILL).unwrap();
        lab.child.wait().unwrap();
        eventually("all processes end", || {
            processes_of(user.folder()).is_empty()
        });
        assert!(!folders.iter().any(|folder| folder.exists()), "{folders:?}");
    }
}
