//! The checks of a trial's network and events. Virtual time makes their outcome certain.

use super::user::User;
use super::{read, run, users};

const HEAD: &str = "apiVersion: longhaul/v1
name: checked
question: Is the trial what its plan says?
testbed: virtual
repetitions: 1
topologies: [{name: net, impairments: net.yaml}]
";

const PROGRAMS: &str = "strategies: [{name: default}]
programs:
  duration: 1s
  load: [{on: a, run: sh load.sh}]
  metrics: [{name: done, what: loads that ended}]
";

/// Writes a plan with a network, a load script, and further lines at its end.
fn with_plan(network: &str, load: &str, lines: &str) -> User {
    let user = users().pop().unwrap();
    user.write("plan.yaml", &format!("{HEAD}{PROGRAMS}{lines}\n"));
    user.write(
        "net.yaml",
        &format!("apiVersion: longhaul/v1\nmatrix: net.csv\n{network}\n"),
    );
    user.write(
        "load.sh",
        &format!("{load}\necho '{{\"metric\": \"done\", \"value\": 1}}'\n"),
    );
    user
}

#[track_caller]
fn output(user: &User, options: &[&str], code: i32) -> String {
    run(
        user,
        &[&["run", "plan.yaml", "--output", "out"], options].concat(),
        code,
    )
    .concat()
}

fn trial_file(user: &User, name: &str) -> String {
    String::from_utf8(read(user, &format!("out/trials/p0-t0-r0-s0/{name}"))).unwrap()
}

#[test]
fn intended_impairments_give_no_caveat() {
    for impairment in ["jitter: 8ms", "loss: 60%", "loss: 100%", "rate: 50kbit"] {
        let user = with_plan(&format!("paths: [{{from: a, {impairment}}}]"), "", "");
        let output = output(&user, &[], 0);
        assert!(
            !output.contains("Before the trials"),
            "{impairment}: {output}"
        );
    }
}

#[test]
fn wrong_delay_gives_a_caveat_beside_other_impairments() {
    // The queue needs the user-space line, which slow system calls make late.
    let user = with_plan("defaults: {rate: 1gbit, queue: fq_codel}", "", "");
    let output = output(&user, &["--syscall-cost", "1ms"], 0);
    assert!(output.contains("Before the trials the delays"), "{output}");
}

#[test]
fn healed_partition_counts_no_drops() {
    let partition = "timeline: [{at: 250ms, for: 300ms, do: {link: {loss: 100%}}}]";
    let user = with_plan("", "ping -4 -c 10 -i 0.1 b", partition);
    let output = output(&user, &[], 0);
    assert!(!output.contains("the plan did not ask"), "{output}");
    assert!(trial_file(&user, "logs/load-1-a.log").contains(" 7 received"));
    let conduct = trial_file(&user, "conduct.csv");
    assert!(conduct.contains("packets_dropped,0"), "{conduct}");
}

#[test]
fn event_does_not_hide_changes_by_other_commands() {
    let event = "timeline: [{at: 900ms, do: {link: {delay: 5ms}}}]";
    let name = "--name $(longhaul lab list | grep -o 'run-[0-9a-f-]*')";
    // On a node, the command selects that node's lab.
    let user = with_plan("", "longhaul set a b --delay 1ms", event);
    let changed = output(&user, &[], 0);
    let log = trial_file(&user, "logs/load-1-a.log");
    assert!(log.contains("set on lab `run-"), "{log}");
    assert!(
        changed.contains("`longhaul set` changed paths"),
        "{changed}"
    );

    let cleared = output(
        &with_plan("", &format!("longhaul clear {name}"), event),
        &[],
        2,
    );
    assert!(cleared.contains("`a` has lost its delays"), "{cleared}");
}

#[test]
fn event_on_an_ended_program_fails_the_trial() {
    for (verb, label) in [("pause", "stop"), ("kill", "kill")] {
        let lines = format!(
            "  start: [{{name: brief, on: b, run: sleep 1}}]\ntimeline: [{{at: 900ms, do: {{{verb}: brief}}}}]"
        );
        let output = output(&with_plan("", "", &lines), &[], 1);
        assert!(
            output.contains(&format!("{label} brief on b had no effect")),
            "{output}"
        );
    }
}

#[test]
fn restart_of_a_missing_program_is_an_error() {
    let lines = "  prepare: [{on: b, run: 'cp /bin/sleep {scratch}'}]
  start: [{name: idle, on: b, run: '{scratch}/sleep 60'}]
timeline:
  - {at: 100ms, do: {kill: idle}}
  - {at: 200ms, do: {run: 'rm {scratch}/sleep', on: b}}
  - {at: 900ms, do: {start: idle}}";
    let output = output(&with_plan("", "", lines), &[], 2);
    assert!(
        output.contains("idle on b has ended with exit code 127"),
        "{output}"
    );
}

#[test]
fn node_can_be_cut_off_from_an_uplink() {
    let user = with_plan("nodes: {a: {up: 100mbit}}", "", "");
    user.write("net.csv", "a,b,c\n0,5,5\n5,0,5\n5,5,0\n");
    let balancing = "strategies: [{policy: round-robin}]
balancing:
  duration: 1s
  timeout: 200ms
  service: {time: {fixed: 1ms}}
  instances: {on: [a]}
  clients: {each: 1, rate: 5/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 1s}
timeline: [{at: 500ms, do: {cut: b}}]\n";
    user.write("plan.yaml", &format!("{HEAD}{balancing}"));
    output(&user, &[], 0);
    assert!(trial_file(&user, "events.csv").contains("b is cut off"));
}

#[test]
fn failure_of_a_missing_leader_fails_the_trial() {
    let user = users().pop().unwrap();
    user.write("net.csv", include_str!("../../matrices/gcp-dreams.csv"));
    user.write("ten.yaml", include_str!("../../graphs/dreams-10.yaml"));
    let head = HEAD.replace("impairments: net.yaml", "matrix: net.csv");
    let domains = "strategies: [{policy: dreams}]
domains: {application: {file: ten.yaml}, duration: 2s, propose: {every: 1s, timeout: 1s}}
timeline: [{at: 1ms, do: {fail: leader}}]\n";
    user.write("plan.yaml", &format!("{head}{domains}"));
    let output = output(&user, &[], 1);
    assert!(output.contains("at 1ms had no effect"), "{output}");
}
