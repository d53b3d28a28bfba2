//! Tests of the programs that a lab file starts on its nodes.

use longhaul_harness::namespaces::run_on_private_host;
use longhaul_harness::skip_without_namespaces;
use serde_json::Value;

use super::host::{Host, eventually};
use super::results::unchanged;
use super::user::{User, describe};

const MATRIX: &str = ",a,b\na,0,20\nb,20,0\n";

/// A lab file with a server, and a client that prints its host name and how long it took to
/// connect.
const LAB: &str = r#"apiVersion: longhaul/v1
matrix: net.csv
programs:
  prepare:
    - {on: a, shell: true, run: 'cp page.html "$scratch/"'}
  start:
    - {name: web, on: a, run: "python3 -m http.server 8000 --directory {scratch}", ready: {port: 8000}, files: [page.html]}
    - name: client
      on: b
      shell: true
      run: |
        hostname
        getent hosts "$(hostname)" > /dev/null && echo known
        curl -s -w '%{time_connect}\n' http://a:8000/page.html
        getent ahosts a
    - {name: weak, on: b, shell: true, run: 'until [ -e /proc/sys/net/ipv4/conf/end ]; do sleep 0.05; done; exit 3'}
"#;

fn listed(user: &User) -> Vec<Value> {
    let list = user.succeed(&["lab", "programs", "--json"]);
    let list: Value = serde_json::from_str(&list).unwrap();
    list["programs"].as_array().unwrap().clone()
}

#[test]
fn programs_start_and_stop_with_lab() {
    run_on_private_host(|| {
        for user in User::all() {
            let host = Host::look();
            user.write("net.csv", MATRIX);
            user.write("page.html", "a page\n");
            user.write("lab.yaml", LAB);
            let message = user.succeed(&["lab", "up", "lab.yaml", "--detach"]);
            assert!(
                message.contains(
                    "the lab's programs have started; their logs are in runs/lab-programs-"
                )
            );
            assert!(
                message.contains("may have failed since: client, weak;"),
                "{message}"
            );
            eventually("the client has ended", || listed(&user)[1]["exitCode"] == 0);
            let programs = listed(&user);
            assert_eq!(programs[0]["program"], "web");
            assert_eq!(programs[0]["exitCode"], Value::Null, "{programs:?}");
            let log = std::fs::read_to_string(programs[1]["log"].as_str().unwrap()).unwrap();
            let log: Vec<&str> = log.lines().collect();
            assert_eq!(log[..3], ["b", "known", "a page"], "as {}", user.name());
            assert!(log[3].parse::<f64>().unwrap() >= 0.04, "{log:?}");
            let table = user.succeed(&["lab", "programs", "lab"]);
            assert!(table.contains("exited with code 0"), "{table}");
            assert!(log[4].starts_with("10."), "IPv4 is not first: {log:?}");
            let id = user.succeed(&["lab", "exec", "--user", "1234", "a", "--", "id", "-u"]);
            assert_eq!(id, "1234\n");
            user.succeed(&["status"]);
            user.succeed(&[
                "lab", "exec", "b", "--", "ip", "link", "add", "end", "type", "veth",
            ]);
            eventually("status reports the failed program", || {
                let status = user.run(&["status"]);
                status.status.code() == Some(1)
                    && String::from_utf8_lossy(&status.stdout)
                        .contains("`weak` on `b` has ended with exit code 3")
            });
            let status = user.run(&["status", "--json"]).stdout;
            let status: serde_json::Value = serde_json::from_slice(&status).unwrap();
            let problem = status["problems"][0].as_str().unwrap();
            assert!(problem.contains("`weak` on `b` has ended"), "{status}");
            user.succeed(&["lab", "down"]);
            unchanged(&user, &host);
        }
    });
}

#[test]
fn server_that_exits_with_zero_fails_status_and_verify() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    // The server ends once its node has received a ping or a probe.
    user.write(
        "lab.yaml",
        r#"apiVersion: longhaul/v1
matrix: net.csv
programs:
  start:
    - name: web
      on: a
      ready: {log: up}
      shell: true
      run: |
        echoes() { awk '/^Icmp: [0-9]/ { print $2 }' /proc/net/snmp; }
        before=$(echoes)
        echo up
        while [ "$(echoes)" = "$before" ]; do sleep 0.05; done
"#,
    );
    let crash = "program `web` on `a` has ended with exit code 0";
    let assert_crash = |arguments: &[&str]| {
        let output = user.run(arguments);
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.code() == Some(1) && text.contains(crash) && !text.contains("PASS"),
            "{}",
            describe(&output)
        );
    };

    assert_crash(&["verify", "lab.yaml", "--probes=100", "--interval=50ms"]);

    user.succeed(&["lab", "up", "lab.yaml", "--detach"]);
    user.succeed(&["status"]);
    user.succeed(&["lab", "exec", "b", "--", "ping", "-c1", "a"]);
    eventually("the server has ended", || {
        listed(&user)[0]["crashed"] == true
    });
    assert_crash(&["status"]);
    assert_crash(&["lab", "verify", "lab.yaml"]);
    user.succeed(&["lab", "restart", "web"]);
    user.succeed(&["status"]);
    user.succeed(&["lab", "down"]);
}

#[test]
fn failing_program_aborts_lab_up() {
    run_on_private_host(|| {
        let user = &User::all()[0];
        let host = Host::look();
        user.write("net.csv", MATRIX);
        let head = "apiVersion: longhaul/v1\nmatrix: net.csv\nprograms:\n";
        for (programs, expected) in [
            (
                "  start: [{name: web, on: a, run: sleep 60, ready: {port: 81, within: 1s}}]\n",
                "listens on port 81",
            ),
            (
                "  start: [{name: web, on: a, run: 'sh -c \"echo no luck; exit 3\"', ready: {port: 80}}]\n",
                "web on a has ended with exit code 3",
            ),
            (
                "  start: [{name: web, on: a, run: no-such-server}]\n",
                "`no-such-server` cannot be started",
            ),
            (
                "  start: [{name: web, on: c, run: 'true'}]\n",
                "lab.yaml:4:27: in the lab: there is no node and no region called `c`; known names: a, b",
            ),
            (
                "  start: [{name: web, run: 'sleep {duration}'}]\n",
                "web: {duration} has no value in a lab",
            ),
            (
                "  start: [{name: web, run: 'true'}]\n  load: []\n",
                "lab.yaml:5:3: unknown field `load`, expected one of prepare, start",
            ),
        ] {
            user.write("lab.yaml", &format!("{head}{programs}"));
            let message = user.fail(&["lab", "up", "lab.yaml", "--detach"], 2);
            assert!(message.contains(expected), "{message}");
            assert_eq!(user.succeed(&["lab", "list"]), "no lab is running\n");
        }
        unchanged(user, &host);
    });
}
