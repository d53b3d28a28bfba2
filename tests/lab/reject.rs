//! Tests of `reject`.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Stdio};

use longhaul_harness::{skip_without_namespaces, wait_until};

use super::user::User;

/// Listens on two ports. The kernel completes the connections.
const SERVER: &str = "
import socket, sys
servers = [socket.create_server(('::', port), family=socket.AF_INET6, dualstack_ipv6=True) for port in (80, 40000)]
print('ready', flush=True)
sys.stdin.read()
";

/// Connects by IPv4 and IPv6, and blocks in `recv`.
const CLIENT: &str = "
import socket, sys, time
clients = [socket.socket(family) for family in (socket.AF_INET, socket.AF_INET6)]
for client in clients:
    client.settimeout(60)
    start = time.monotonic()
    try:
        client.connect((sys.argv[1], int(sys.argv[2])))
        print('open', flush=True)
    except ConnectionRefusedError:
        print('refused' if time.monotonic() - start >= 0.04 else 'undelayed', flush=True)
for client in clients:
    try:
        client.recv(1)
    except OSError as error:
        print(type(error).__name__, flush=True)
";

struct Program {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Program {
    fn start(user: &User, node: &str, script: &[&str]) -> Self {
        let mut command =
            user.command(&[&["lab", "exec", node, "--", "python3", "-c"], script].concat());
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines }
    }

    #[track_caller]
    fn prints(mut self, expected: &[&str]) -> Self {
        let lines: Vec<String> = self.lines.by_ref().take(expected.len()).flatten().collect();
        assert_eq!(lines, expected);
        self
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[track_caller]
fn connect(user: &User, [from, to, port]: [&str; 3], outcome: &str) -> Program {
    Program::start(user, from, &[CLIENT, to, port]).prints(&[outcome; 2])
}

#[test]
fn resets_and_refuses_only_the_selected_connections() {
    const RESET: &[&str] = &["ConnectionResetError"; 2];
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", ",a,b,db\na,0,20,20\nb,20,0,20\ndb,20,20,0\n");
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        let _servers =
            ["db", "a"].map(|node| Program::start(&user, node, &[SERVER]).prints(&["ready"]));
        let [selected, other_port, other_node, _outgoing, _local] = [
            ["a", "db", "80"],
            ["a", "db", "40000"],
            ["b", "db", "80"],
            ["db", "a", "80"],
            ["db", "db", "80"],
        ]
        .map(|path| connect(&user, path, "open"));

        let said = user.succeed(&["lab", "reject", "db:80", "--client", "a"]);
        assert_eq!(said, "rejecting connections to db:80 from a: 2 reset\n");
        selected.prints(RESET);
        connect(&user, ["a", "db", "80"], "refused");

        let said = user.succeed(&["lab", "reject", "db"]);
        assert_eq!(said, "rejecting connections to db: 4 reset\n");
        other_port.prints(RESET);
        other_node.prints(RESET);
        connect(&user, ["b", "db", "40000"], "refused");
        connect(&user, ["db", "a", "80"], "open");
        connect(&user, ["db", "db", "80"], "open");
        user.succeed(&["measure", "--probes", "5", "--tolerance", "0%,30ms"]);

        user.succeed(&["lab", "reject", "db", "--clear"]);
        let status = user.succeed(&["status"]);
        let listed: Vec<&str> = status
            .lines()
            .filter(|line| line.starts_with("reject"))
            .collect();
        assert_eq!(listed, ["rejecting connections to db:80 from a"]);
        connect(&user, ["a", "db", "80"], "refused");
        connect(&user, ["a", "db", "40000"], "open");
        connect(&user, ["b", "db", "80"], "open");
        let error = user.fail(&["reject", "db", "--clear"], 2);
        assert!(error.contains("are not being rejected"), "{error}");
        user.succeed(&["lab", "reject", "n3:80", "--client", "n1", "--clear"]);
        connect(&user, ["a", "db", "80"], "open");

        for (arguments, message) in [
            (&["db:0"][..], "invalid port"),
            (&["db", "--only", "udp:53"], "affects only TCP"),
            (&["db", "--client", "db"], "choose another node"),
        ] {
            let error = user.fail(&[&["lab", "reject"], arguments].concat(), 2);
            assert!(error.contains(message), "{error}");
        }
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn ends_like_a_partition() {
    skip_without_namespaces!();
    let user = User::all().remove(0);
    user.write("net.csv", ",a,db\na,0,20\ndb,20,0\n");
    user.succeed(&["lab", "up", "net.csv", "--detach"]);
    let _server = Program::start(&user, "db", &[SERVER]).prints(&["ready"]);

    for ending in [
        &["heal"][..],
        &["heal", "db"],
        &["apply", "net.csv"],
        &["clear"],
    ] {
        let said = user.succeed(&["reject", "db", "--except", "40000", "--json"]);
        let document: serde_json::Value = serde_json::from_str(&said).unwrap();
        assert_eq!(document["rejection"]["node"], "db");
        connect(&user, ["a", "db", "80"], "refused");
        connect(&user, ["a", "db", "40000"], "open");
        user.succeed(ending);
        connect(&user, ["a", "db", "80"], "open");
    }
    // Undoing a rejection that has already ended is no error.
    user.succeed(&["reject", "db", "--clear"]);

    user.succeed(&["apply", "net.csv", "--for", "3s"]);
    user.succeed(&["reject", "80", "--for", "2s"]);
    assert!(user.succeed(&["status"]).contains("the delays end at"));
    wait_until("the delays have ended", || {
        let status = user.succeed(&["status", "--json"]);
        let status: serde_json::Value = serde_json::from_str(&status).unwrap();
        status["nodes"]["db"]["backend"].is_null()
    });
    connect(&user, ["a", "db", "80"], "open");
    connect(&user, ["a", "db", "81"], "undelayed");
    user.succeed(&["lab", "down"]);
}
