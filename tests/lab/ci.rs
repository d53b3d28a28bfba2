//! Tests of `longhaul ci --lab`, and of the findings of `lab run`.

use std::fs;

use longhaul_harness::skip_without_namespaces;
use serde_json::{Value, json};

use super::host::assert_no_process;
use super::until_eof::write_lab;
use super::user::{User, describe};

/// Makes the server on `b` exit with 3, and waits until it has.
const CRASH: &str = "./longhaul lab exec a -- bash ask b 3 || true
until ./longhaul lab programs | grep -q 'code 3'; do sleep 0.05; done";

struct Job {
    stdout: String,
    stderr: String,
    summary: Value,
    junit: String,
}

/// Runs a job that must exit with `code`. The tolerance allows for a busy machine.
fn ci(user: &User, options: &str, script: &str, code: i32) -> Job {
    let options =
        format!("ci --output out --probes 5 --tolerance 0%,19ms --lab {options} -- sh -ec");
    let arguments: Vec<&str> = options.split(' ').chain([script]).collect();
    let output = user.run(&arguments);
    assert_eq!(output.status.code(), Some(code), "{}", describe(&output));
    assert_no_process(user.folder());
    let read = |name| fs::read_to_string(user.folder().join("out").join(name)).unwrap();
    Job {
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
        summary: read("ci.json").parse().unwrap(),
        junit: read("junit.xml"),
    }
}

#[test]
fn job_on_a_node_passes_with_planned_faults() {
    skip_without_namespaces!();
    for user in User::all() {
        write_lab(&user);
        let script = "hostname; ./longhaul lab restart db --on b >&2; bash ask b count";
        let job = ci(&user, "lab.yaml --on a", script, 0);
        assert_eq!(job.stdout, "a\n2\n");
        assert_eq!(job.summary["proved"], true);
        assert!(
            job.junit
                .contains(r#"tests="6" failures="0" errors="0" skipped="0""#)
        );
        let log = fs::read_to_string(user.folder().join("out/lab-logs/db-b.log"));
        assert_eq!(log.unwrap(), "listening\nlistening\n");
        assert!(!user.folder().join("runs").exists());
    }
}

#[test]
fn gaps_and_crashes_fail_a_passing_test() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    let gap = "./longhaul clear; ./longhaul apply net.csv";
    let job = ci(&user, "net.csv", gap, 2);
    for node in ["a", "b"] {
        assert!(
            job.junit.contains(&format!("`{node}` has lost its delays")),
            "{}",
            job.junit
        );
    }

    // Ping watches for the end, as each longhaul command would ask the agents.
    let expiry = "./longhaul apply net.csv --for 1s
        until ping -4 -c 1 b | grep 'time=0'; do :; done";
    let job = ci(&user, "net.csv --on a", expiry, 2);
    assert!(job.stderr.contains("`apply --for`"), "{}", job.stderr);

    let job = ci(&user, "lab.yaml", CRASH, 2);
    assert_eq!(job.summary["gaps"], json!([]));
    assert!(
        job.junit
            .contains(r#"keep running"><failure message="program `db` on `b`"#),
        "{}",
        job.junit
    );

    let errors = user.fail(
        &[
            "lab",
            "run",
            "lab.yaml",
            "--",
            "sh",
            "-ec",
            &format!("{gap}; {CRASH}"),
        ],
        2,
    );
    for finding in ["` has lost its delays", "program `db` on `b`"] {
        assert!(errors.contains(finding), "{errors}");
    }
}

#[test]
fn failure_and_timeout_keep_their_codes() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    ci(&user, "net.csv", "./longhaul clear; exit 7", 7);
    let job = ci(&user, "net.csv --on b --timeout 1s", "sleep 100", 124);
    assert_eq!(job.summary["test"]["timed_out"], true);
    let job = ci(&user, "net.csv --on c", "true", 2);
    assert!(job.stderr.contains("no node `c`"), "{}", job.stderr);
}

#[test]
fn report_of_the_test_is_not_replaced() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    let job = "ci --lab net.csv --tolerance 1s --require-traffic=no --output out -- sh -c";
    let arguments: Vec<_> = job
        .split(' ')
        .chain(["echo mine > out/junit.xml"])
        .collect();
    let error = user.fail(&arguments, 2);
    assert!(error.contains("junit.xml was not written by"), "{error}");
    let report = fs::read_to_string(user.folder().join("out/junit.xml"));
    assert_eq!(report.unwrap(), "mine\n");
}

#[test]
fn timeline_is_played_and_recorded() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    user.write(
        "loss.csv",
        "time,from,to,loss\n0,a,b,100%\n2,a,b,0%\n900,a,b,1%\n",
    );
    let script = "until ping -4 -c 1 -W 1 b; do :; done";
    let job = ci(
        &user,
        "net.csv --on a --timeline loss.csv --timeout 1m",
        script,
        0,
    );
    let (_, round_trip) = job.stdout.split_once("time=").unwrap();
    let round_trip: f64 = round_trip.split(' ').next().unwrap().parse().unwrap();
    assert!(round_trip >= 40.0, "{}", job.stdout);
    assert!(job.summary["test"]["seconds"].as_f64().unwrap() >= 2.0);
    let steps = &job.summary["timeline"]["steps"];
    assert!(steps[1]["applied_seconds"].as_f64().unwrap() >= 2.0);
    assert_eq!(
        steps[2],
        json!({"step": 3, "due_seconds": 900.0, "applied_seconds": null})
    );
    assert!(
        job.stderr.contains("ended before step 3 of 3"),
        "{}",
        job.stderr
    );

    user.write("late.csv", "time,from,to,delay\n0,a,b,20\n900,a,b,90\n");
    let job = ci(&user, "net.csv --on a --timeline late.csv", script, 2);
    let finding = "`timeline changes` met no traffic";
    assert!(job.stderr.contains(finding), "{}", job.stderr);
}

#[test]
fn faults_report_their_packets_and_may_require_some() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    let script = "./longhaul set a b --delay +1ms --loss 0%; ping -c 2 -i 0.2 b; ./longhaul partition a; ./longhaul heal";
    for (option, code, element) in [
        (" --require-traffic=no", 0, "skipped"),
        (" --require-traffic", 2, "failure"),
    ] {
        let job = ci(&user, &format!("net.csv --on a{option}"), script, code);
        let packets: Vec<_> = job.summary["faults"]
            .as_array()
            .unwrap()
            .iter()
            .map(|fault| &fault["packets"])
            .collect();
        assert_eq!(packets, [2, 0], "{}", job.stderr);
        assert!(
            job.stderr
                .contains("`partition between a and all others` met no traffic")
        );
        assert!(
            job.junit.contains("affected 2 packets")
                && job.junit.contains(&format!("all others\"><{element}")),
            "{}",
            job.junit
        );
    }
}

#[test]
fn every_kind_of_fault_reports_its_effect() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    user.write(
        "outages.csv",
        "time,from,to,loss\n0,b,a,100%\n800,b,a,0%\n900,a,b,100%\n",
    );
    // A reset needs a way back, so the outage has a job of its own.
    let commands = "./longhaul reject b:1; ./longhaul reject b:2
bash -c ': < /dev/tcp/10.77.0.2/2' || true; ./longhaul reject b:2 --clear
for action in pause kill kill; do ./longhaul lab $action db --on b; done";
    for (options, script, expected) in [
        (
            "lab.yaml --on a",
            commands,
            &[
                "`reject connections to b:1` met no traffic",
                "`reject connections to b:2` affected ",
                "`pause db on b` affected 1 program",
                "`kill db on b` affected 1 program",
                "`kill db on b` met no running program",
            ][..],
        ),
        (
            "net.csv --on b --timeline outages.csv",
            "ping -4 -c 1 -W 1 a || true",
            &[
                "`timeline outage of step 1` affected 1 packet",
                "`timeline outage of step 3` met no traffic",
            ][..],
        ),
    ] {
        let job = ci(&user, options, script, 2);
        let faults = job.summary["faults"].as_array().unwrap();
        assert_eq!(faults.len(), expected.len(), "{}", job.stderr);
        assert!(faults.iter().all(|fault| fault["command"] != "set"));
        for part in expected {
            assert!(job.stderr.contains(part), "{part}: {}", job.stderr);
        }
    }
}

#[test]
fn replaced_fault_meets_no_traffic_and_a_broadcast_counts_once() {
    skip_without_namespaces!();
    for user in User::all() {
        write_lab(&user);
        user.write(
            "send.py",
            "from socket import *
udp = socket(type=SOCK_DGRAM)
udp.setsockopt(SOL_SOCKET, SO_BROADCAST, 1)
udp.sendto(b'', ('10.77.255.255', 9))",
        );
        let script =
            "for change in '--rate 1kbit' '--rate none' '--delay 500ms' '--delay 9ms --for 9m'
do ./longhaul set a b $change; done; python3 send.py
./longhaul set a b --loss 100%; ./longhaul set a b --jitter 2ms; python3 send.py";
        let job = ci(&user, "net.csv --on a", script, 2);
        for part in [
            "1kbit` met no traffic",
            "500ms` met no traffic",
            "9ms` affected 1 packet",
            "100%` affected 1 packet",
            "2ms` met no traffic",
        ] {
            assert!(job.junit.contains(part), "{part}: {}", job.junit);
        }
    }
}

#[test]
fn counts_take_the_loss_in_the_file_into_account() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    for (service, changes, code, expected) in [
        ("", "--delay=9ms", 2, "9ms` met no traffic"),
        ("", "--loss=0% --delay=9ms", 0, "0%` affected 1 packet"),
        (", service: icmp", "--delay=9ms", 2, "9ms` met no traffic"),
        (
            ", service: 'udp:9'",
            "--delay=9ms",
            0,
            "9ms` affected 1 packet",
        ),
        (", service: 'udp:9'", "--loss=0%", 2, "0%` met no traffic"),
    ] {
        user.write(
            "lossy.yaml",
            &format!("apiVersion: longhaul/v1\nmatrix: net.csv\npaths: [{{from: a, to: b, loss: 100%{service}}}]\n"),
        );
        let script = format!(
            "for change in {changes}; do ./longhaul set a b $change; done; ping -c 1 -W 1 b || true"
        );
        let job = ci(&user, "lossy.yaml --on a", &script, code);
        assert!(job.junit.contains(expected), "{expected}: {}", job.junit);
    }
}

#[test]
fn node_is_recognised_without_the_environment() {
    skip_without_namespaces!();
    for user in User::all() {
        write_lab(&user);
        let script = "env -i ./longhaul partition b; env -i ./longhaul lab run net.csv -- true";
        let job = ci(&user, "net.csv --on a", script, 2);
        assert!(
            job.stdout.contains("paths are cut") && job.stderr.contains("second lab"),
            "{}",
            job.stderr
        );
    }
}

#[test]
fn job_is_recognised_without_the_environment() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    let script = "env -u LONGHAUL_LAB ./longhaul lab list --json";
    let list: Value = ci(&user, "net.csv --require-traffic=no", script, 0)
        .stdout
        .parse()
        .unwrap();
    assert!(list["job"]["lab"].as_str().unwrap().starts_with("run-"));
}

#[test]
fn lab_run_names_a_socket_whose_connections_it_may_miss() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    // The server outlasts many scans.
    let server = "import socket, time; s = socket.socket(socket.AF_UNIX); s.bind('s.sock'); \
                  s.listen(); time.sleep(3)";
    let command = "lab run net.csv -- ./longhaul lab exec b -- /usr/bin/python3 -c";
    let arguments: Vec<&str> = command.split(' ').chain([server]).collect();
    let output = describe(&user.run(&arguments));
    assert!(output.contains("`b` serves s.sock"), "{output}");
}

#[test]
fn gap_does_not_hide_a_crash() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    write_lab(&user);
    let job = ci(&user, "lab.yaml", &format!("{CRASH}; ./longhaul clear"), 2);
    for text in [
        "warning: a server exited during the test",
        "logs are in out/lab-logs\nerror: delays were missing",
    ] {
        assert!(job.stderr.contains(text), "{}", job.stderr);
    }
    // The temporary folder of the logs is gone.
    assert!(!job.stderr.contains("/tmp/"), "{}", job.stderr);
}
