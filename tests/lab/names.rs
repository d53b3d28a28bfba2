//! Tests that programs in a lab reach nodes by name, however the machine resolves names and
//! whatever proxy it uses.
//!
//! Each test changes `/etc` in a mount namespace of its own.

use std::process::Output;

use longhaul_harness::skip_without_namespaces;

use super::user::{User, describe};

const LAB: &str = "apiVersion: longhaul/v1\nmatrix: net.csv\nprograms:\n  start:
    - {name: web, on: b, ready: {port: 80}, run: 'python3 -m http.server 80 --bind 0.0.0.0'}\n";

/// A plan whose program on `a` runs the file `check`.
const PLAN: &str = "apiVersion: longhaul/v1\nname: names\nquestion: Do names work?\ntestbed: lab
topologies: [{name: two, matrix: net.csv}]\nstrategies: [{name: one}]\nrepetitions: 1
programs:\n  duration: 1s\n  prepare: [{on: a, run: 'sh check', files: [check]}]
  load: [{on: a, run: 'cat metric', files: [metric]}]\n  metrics: [{name: any, what: a number}]\n";

#[test]
fn plan_refuses_a_node_whose_name_resolves_to_another() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", ",a,db,DB\na,0,1,1\ndb,1,0,1\nDB,1,1,0\n");
    user.write("plan.yaml", PLAN);
    user.write("check", "");
    user.write("metric", "");

    for command in [
        &["run", "plan.yaml"][..],
        &["lab", "up", "net.csv", "--detach"],
    ] {
        let message = user.fail(command, 2);
        assert!(message.contains("could not reach node `DB`"), "{message}");
    }
}

/// Replaces `/etc` by a copy of its readable files, which the test can change.
const COPY_ETC: &str = "mkdir etc; cp -a /etc/. etc 2> /dev/null; set -e; mount --bind etc /etc";

/// A script that succeeds if `b` resolves to its IPv4 address first.
const IPV4_FIRST: &str = r"getent ahosts b | head -n 1 | grep '^10\.77\.0\.2 '";

fn prepared_user() -> User {
    let user = User::all().pop().unwrap();
    user.write("net.csv", ",a,b\na,0,1\nb,1,0\n");
    user.write("lab.yaml", LAB);
    user.write("plan.yaml", PLAN);
    user.write("metric", "{\"metric\": \"any\", \"value\": 1}\n");
    user
}

/// Runs `script` after `change` has changed the machine.
fn on_machine(user: &User, change: &str, script: &str) -> Output {
    user.command_for("unshare")
        .args(["--map-root-user", "--mount", "sh", "-c"])
        .arg(format!("{COPY_ETC}\n{change}\n{script}"))
        .output()
        .unwrap()
}

/// Asserts that `check` passes on node `a`, under `lab exec` and as a program of a plan, and that
/// `doctor` agrees.
#[track_caller]
fn assert_passes_on_node(change: &str, check: &str) {
    let user = prepared_user();
    user.write("check", check);
    let script =
        "./longhaul lab run net.csv --require-traffic=no -- ./longhaul lab exec a -- sh check
        ./longhaul run plan.yaml --output out\n./longhaul doctor -v";
    let output = on_machine(&user, change, script);
    assert!(output.status.success(), "{}", describe(&output));
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("to another by name"), "{printed}");
}

#[test]
fn hosts_file_is_read_before_other_sources() {
    skip_without_namespaces!();
    let change = "echo 'hosts: dns [UNAVAIL=return NOTFOUND=return TRYAGAIN=return] files' \
                  > /etc/nsswitch.conf";
    assert_passes_on_node(change, IPV4_FIRST);
}

#[test]
fn running_programs_keep_names_when_the_hosts_file_is_replaced() {
    skip_without_namespaces!();
    let user = prepared_user();
    let folder = user.folder().display();
    // The program asks the machine for each replacement, and then waits for the name.
    let check = format!(
        "set -e; for round in 1 2; do
            echo > {folder}/ask; cat {folder}/replaced
            timeout 30 sh -c 'until grep -q 10.77.0.2 /etc/hosts; do sleep 0.05; done'
        done; {IPV4_FIRST}"
    );
    user.write("check", &check);
    let script = "mkfifo ask replaced
        for command in 'lab run net.csv --require-traffic=no -- ./longhaul lab exec a -- sh check' 'run plan.yaml'; do
            timeout 100 sh -c 'cat ask; sed -i 1p /etc/hosts; echo > replaced
                cat ask; cp /etc/hosts old; rm /etc/hosts; echo > replaced; cp old /etc/hosts' &
            ./longhaul $command; wait $!
        done; ! grep 10.77.0.2 /etc/hosts";
    let output = on_machine(&user, "", script);
    assert!(output.status.success(), "{}", describe(&output));
}

#[test]
fn socket_of_nscd_is_hidden() {
    skip_without_namespaces!();
    let change = "mount -t tmpfs none /var/run; mkdir /var/run/nscd; touch /var/run/nscd/socket";
    assert_passes_on_node(change, "test ! -e /var/run/nscd/socket");
}

#[test]
fn ipv4_comes_first_with_and_without_gai_conf() {
    skip_without_namespaces!();
    let both_families = format!("getent ahosts b | grep '^fd4c:48::2 ' && {IPV4_FIRST}");
    for change in ["rm -f /etc/gai.conf", ": > /etc/gai.conf"] {
        let change = format!(": > /etc/host.conf; {change}");
        assert_passes_on_node(&change, &both_families);
    }
}

#[test]
fn doctor_fails_if_names_do_not_resolve() {
    skip_without_namespaces!();
    let user = prepared_user();
    let output = on_machine(&user, "rm /etc/hosts", "./longhaul doctor");
    assert_eq!(output.status.code(), Some(1), "{}", describe(&output));
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("needs a file /etc/hosts"), "{printed}");

    let script = "./longhaul lab run net.csv --require-traffic=no -- true 2>&1";
    let output = on_machine(&prepared_user(), "rm /etc/hosts", script);
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("names do not resolve"), "{printed}");
}

#[test]
fn nodes_are_exempt_from_an_inherited_proxy() {
    skip_without_namespaces!();
    // The proxy is an unused port of the node.
    let change = "unset NO_PROXY; export http_proxy=http://127.0.0.1:3128 no_proxy=.corp";
    let check = "echo $no_proxy | grep '^.corp,.*,b,' && echo $NO_PROXY | grep 10.77.0.2";
    assert_passes_on_node(change, check);

    let script = "./longhaul lab run lab.yaml --require-traffic=no -- ./longhaul lab exec a -- \
                  curl --fail --max-time 20 http://b/ http://n2/ http://10.77.0.2/";
    let output = on_machine(&prepared_user(), change, script);
    assert!(output.status.success(), "{}", describe(&output));
}
