//! Tests of `lab forward` and `lab exec`, through which test code reaches the nodes.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStdout, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::user::{User, describe};

/// A child process that is killed on drop.
struct Running {
    child: Child,
    /// The child's standard output. It is kept open, as the child would exit on a broken pipe.
    output: BufReader<ChildStdout>,
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts a command and waits for its first line.
fn start(user: &User, args: &[&str]) -> (Running, String) {
    let mut child = user.command(args).stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    output.read_line(&mut line).unwrap();
    let running = Running { child, output };
    (running, line)
}

#[test]
fn forwards_port_to_node() {
    const PAGE: &str = "import http.server, socket\nclass Page(http.server.BaseHTTPRequestHandler):\n    def do_GET(self):\n\
                        \x20       self.send_response(200)\n        self.end_headers()\n\
                        \x20       self.wfile.write(socket.gethostname().encode())\n    def log_message(self, *_):\n        pass\n\
                        server = http.server.HTTPServer(('127.0.0.1', 80), Page)\nprint('ready', flush=True)\nserver.serve_forever()\n";
    for user in User::all() {
        user.write("net.csv", ",here,New York\nhere,0,20\nNew York,20,0\n");
        user.write("page.py", PAGE);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        let (_page, ready) = start(&user, &["lab", "exec", "n2", "--", "python3", "page.py"]);
        assert_eq!(ready, "ready\n", "as {}", user.name());
        // Find a free port.
        let port = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let ports = format!("{port}:n2:80");
        let refused = user.fail(&["lab", "forward", &ports], 2);
        assert!(refused.contains("--client is missing"), "{refused}");
        let (_forward, message) = start(&user, &["lab", "forward", "--client=none", &ports]);
        assert_eq!(
            message,
            format!("forwarding 127.0.0.1:{port} to port 80 of n2\n")
        );
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert!(
            answer.ends_with("\r\n\r\nnew-york"),
            "as {}: {answer}",
            user.name()
        );
        let taken = user.fail(&["lab", "forward", "--client=n1", &ports], 2);
        assert!(taken.contains("choose another port"), "{taken}");
        user.succeed(&["lab", "down"]);
    }
}

const TWO_NODES: &str = ",a,b\na,0,20\nb,20,0\n";

#[test]
fn exec_passes_signals_on_unchanged() {
    const SCRIPT: &str = "trap 'echo term; exit 5' TERM; trap 'echo hup; exit 6' HUP; echo ready; while :; do sleep 0.1; done";
    for user in User::all() {
        user.write("net.csv", TWO_NODES);
        let (_lab, _) = start(&user, &["lab", "up", "net.csv"]);
        for (signal, printed, code) in [
            (Signal::SIGTERM, "term\n", Some(5)),
            (Signal::SIGHUP, "hup\n", Some(6)),
            (Signal::SIGKILL, "", None),
        ] {
            let (mut exec, ready) = start(
                &user,
                &[
                    "lab",
                    "exec",
                    "a",
                    "--",
                    "env",
                    "--default-signal",
                    "sh",
                    "-c",
                    SCRIPT,
                ],
            );
            assert_eq!(ready, "ready\n");
            kill(Pid::from_raw(exec.child.id().cast_signed()), signal).unwrap();
            assert_eq!(std::io::read_to_string(&mut exec.output).unwrap(), printed);
            assert_eq!(exec.child.wait().unwrap().code(), code, "{signal}");
        }
    }
}

#[test]
fn exec_works_inside_node() {
    for user in User::all() {
        user.write("net.csv", TWO_NODES);
        let line = "lab run net.csv --require-traffic=no -- ./longhaul lab exec a -- ./longhaul lab exec b -- uname -n";
        let mut command = user.command(&line.split(' ').collect::<Vec<_>>());
        // The default runtime folder is the harder case, as it depends on the user ID.
        let output = command.env_remove("LONGHAUL_RUNTIME_DIR").output().unwrap();
        assert_eq!(output.stdout, b"b\n", "{}", describe(&output));
    }
}
