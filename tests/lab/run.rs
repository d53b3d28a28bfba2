//! `longhaul run` with `testbed: lab`. The result files are checked independently of the run.

use std::fmt::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

use longhaul_harness::namespaces::run_on_private_host;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::host::{Host, pause, processes_of};
use crate::results::{Line, lines, number, unchanged};
use crate::user::{User, describe};

const MATRIX: &str = ",a,b,c,d\na,0,10,20,30\nb,10,0,15,25\nc,20,15,0,12\nd,30,25,12,0\n";

fn plan(duration: &str, lines: &str) -> String {
    format!(
        "apiVersion: longhaul/v1\nname: tiny\nquestion: Does it run?\ntestbed: lab\nseed: 3\n\
         topologies: [{{name: four, matrix: net.csv}}]\nstrategies: [{{policy: round-robin}}]\n\
         balancing:\n  duration: {duration}\n  service: {{time: {{fixed: 5ms}}}}\n  instances: {{on: [a, d]}}\n\
         \x20 clients: {{each: 2, rate: 10/s, arrivals: fixed}}\n  qos: {{within: 80ms, atLeast: 90%, window: 2s}}\n\
         \x20 localRtt: 0.1ms\n{lines}"
    )
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn is_ok(request: &Line) -> bool {
    request["outcome"] == "ok"
}

/// Returns the latency of a request from the time it was actually sent.
fn duration_ms(request: &Line) -> f64 {
    number(request, "latency_ms") - number(request, "lateness_ms")
}

/// Counts the entries in `cmdlines` that run the longhaul `subcommand`.
fn count_running(cmdlines: &[Vec<u8>], subcommand: &str) -> usize {
    cmdlines
        .iter()
        .filter(|cmdline| cmdline.split(|byte| *byte == 0).nth(1) == Some(subcommand.as_bytes()))
        .count()
}

#[test]
fn request_latencies_reflect_path_delays() {
    run_on_private_host(|| {
        for user in User::all() {
            let host = Host::look();
            user.write("net.csv", MATRIX);
            // Time is stretched twofold; all results are in plan time.
            let bounds = "crossCheck: {requestsOk: 100%, p50: 1s}\ntimeScale: 0.5\n";
            user.write("plan.yaml", &plan("2s", bounds));
            let printed = user.succeed(&["run", "plan.yaml", "--output", "out"]);
            assert!(
                printed.contains("2 of 2 means agree within their bounds"),
                "as {}: {printed}",
                user.name()
            );
            let out = user.folder().join("out");
            let requests = lines(&out.join("trials/p0-t0-r0-s0/requests.csv"));
            // 4 nodes × 2 clients × 10/s × 2 s.
            assert_eq!(requests.len(), 160, "as {}", user.name());
            assert!(
                requests.iter().all(|line| line["outcome"] == "ok"),
                "as {}: {requests:?}",
                user.name()
            );
            for (from, to, rtt) in [
                ("a", "d", 60.0),
                ("b", "a", 20.0),
                ("b", "d", 50.0),
                ("c", "d", 24.0),
            ] {
                let latencies: Vec<f64> = requests
                    .iter()
                    .filter(|line| {
                        line["node"] == from
                            && (if line["instance"] == "i1" { "a" } else { "d" }) == to
                    })
                    .map(|line| number(line, "latency_ms"))
                    .collect();
                assert!(latencies.len() >= 15, "{from} to {to}: {}", latencies.len());
                let fastest = latencies.iter().copied().fold(f64::INFINITY, f64::min);
                // No request is faster than the round trip plus the service time; most are not much
                // slower.
                assert!(
                    fastest >= rtt + 5.0 - 0.01,
                    "as {}: {from} to {to}: {fastest}",
                    user.name()
                );
                let middle = median(latencies);
                assert!(
                    middle < rtt + 5.0 + 500.0,
                    "as {}: {from} to {to}: {middle}",
                    user.name()
                );
            }
            let counted: f64 = lines(&out.join("trials/p0-t0-r0-s0/clients.csv"))
                .iter()
                .map(|line| number(line, "requests"))
                .sum();
            assert!((counted - 160.0).abs() < 0.5);
            let measured =
                std::fs::read_to_string(out.join("matrices/measured-p0-t0.csv")).unwrap();
            let from_a: Vec<f64> = measured
                .lines()
                .find(|line| line.starts_with("a,"))
                .unwrap()
                .split(',')
                .skip(1)
                .map(|cell| cell.parse().unwrap())
                .collect();
            for (actual, intended) in from_a.iter().zip([0.0, 10.0, 20.0, 30.0]) {
                assert!(
                    (actual - intended).abs() < 20.0,
                    "as {}: {measured}",
                    user.name()
                );
            }
            assert!(out.join("simulated/p0-t0-r0-s0/trial.json").exists());
            let page = std::fs::read_to_string(out.join("report.html")).unwrap();
            assert!(page.contains("Lab versus simulation"));
            assert!(!out.join("work").exists(), "the programs' files are gone");
            // A finished run has nothing left to do.
            let again = user.succeed(&["run", "plan.yaml", "--output", "out", "--resume"]);
            assert!(again.contains("0 trials run"), "{again}");
            unchanged(&user, &host);
        }
    });
}

/// Requests are checked against the actual times of the events, which may be a second late on a
/// busy machine.
#[test]
fn timeline_events_take_effect() {
    run_on_private_host(|| {
        for user in User::all() {
            let host = Host::look();
            user.write("net.csv", MATRIX);
            let events = "timeline:\n  - {at: 1s, do: {fail: i2}}\n  - {at: 1500ms, do: {add: c}}\n  - {at: 1600ms, do: {cut: b}}\n\
                      \x20 - {at: 1700ms, do: {join: {on: [a], each: 1}}}\n";
            user.write(
                "plan.yaml",
                &plan("8s", &format!("{}{events}", "  timeout: 400ms\n")),
            );
            user.succeed(&["run", "plan.yaml", "--output", "out"]);
            let trial = user.folder().join("out/trials/p0-t0-r0-s0");
            let (requests, records) = (
                lines(&trial.join("requests.csv")),
                lines(&trial.join("events.csv")),
            );
            assert_eq!(records.len(), 4);
            let begun = |event: usize| {
                number(&records[event], "at_s") * 1e3 + number(&records[event], "late_ms")
            };
            let over = |event: usize| begun(event) + number(&records[event], "took_ms");
            assert!(over(3) < 5_000.0, "as {}: {records:?}", user.name());
            let sent_from = |node: &str, from: f64, to: f64| -> Vec<_> {
                requests
                    .iter()
                    .filter(|line| {
                        line["node"] == node && (from..to).contains(&number(line, "intended_ms"))
                    })
                    .collect()
            };
            let (failed, added, cut) = (0, 1, 2);
            assert!(
                sent_from("a", 0.0, begun(failed))
                    .iter()
                    .any(|line| line["instance"] == "i2"),
                "as {}",
                user.name()
            );
            let on_failed = sent_from("a", over(failed), f64::INFINITY)
                .into_iter()
                .filter(|line| line["instance"] == "i2");
            assert!(
                on_failed.clone().all(|line| !is_ok(line)),
                "as {}: it has failed",
                user.name()
            );
            // Balancers have one second to learn of failed and added instances.
            let grace_ms = 1_000.0;
            assert!(
                on_failed
                    .clone()
                    .all(|line| number(line, "intended_ms") < over(failed) + grace_ms),
                "as {}",
                user.name()
            );
            assert!(
                requests
                    .iter()
                    .filter(|line| line["instance"] == "i3")
                    .all(
                        |line| number(line, "intended_ms") + number(line, "latency_ms")
                            > begun(added)
                    ),
                "as {}",
                user.name()
            );
            assert!(
                sent_from("a", over(added) + grace_ms, f64::INFINITY)
                    .into_iter()
                    .any(|line| line["instance"] == "i3" && is_ok(line)),
                "as {}",
                user.name()
            );
            // Node `b` is cut off and has no local instance.
            let lost = sent_from("b", over(cut), f64::INFINITY);
            assert!(
                lost.len() >= 10 && lost.into_iter().all(|line| !is_ok(line)),
                "as {}",
                user.name()
            );
            assert_eq!(
                requests
                    .iter()
                    .map(|line| &line["client"])
                    .collect::<std::collections::BTreeSet<_>>()
                    .len(),
                9
            );
            unchanged(&user, &host);
        }
    });
}

/// After any signal no process is left, and the output folder can be resumed.
#[test]
fn stopped_run_cleans_up_and_is_resumable() {
    run_on_private_host(|| {
        for user in User::all() {
            for signal in [Signal::SIGINT, Signal::SIGKILL] {
                let host = Host::look();
                user.write("net.csv", MATRIX);
                user.write("plan.yaml", &plan("60s", ""));
                let out = format!("out-{signal}");
                let mut command = user.command(&["run", "plan.yaml", "--output", &out]);
                let run = command
                    .stdout(Stdio::piped())
                    .stderr(Stdio::piped())
                    .spawn()
                    .unwrap();
                let folder = user.folder().join(&out);
                // Requests start once the service is listed for the proxies.
                let begun = Instant::now();
                while !std::fs::read_to_string(folder.join("work/instances.yaml"))
                    .is_ok_and(|text| text.contains(r#""service":"service""#))
                {
                    assert!(
                        begun.elapsed() < Duration::from_secs(60),
                        "it does not begin"
                    );
                    pause();
                }
                kill(Pid::from_raw(i32::try_from(run.id()).unwrap()), signal).unwrap();
                let ended = run.wait_with_output().unwrap();
                if signal == Signal::SIGINT {
                    assert_eq!(
                        ended.status.code(),
                        Some(1),
                        "as {}: {}",
                        user.name(),
                        describe(&ended)
                    );
                    let printed = String::from_utf8_lossy(&ended.stdout);
                    assert!(printed.contains("1 trial left"), "{printed}");
                    assert!(!folder.join("work").exists());
                } else {
                    assert_eq!(ended.status.signal(), Some(9));
                }
                unchanged(&user, &host);
                assert!(!folder.join("trials/p0-t0-r0-s0/trial.json").exists());
                let other = user.fail(&["run", "plan.yaml", "--output", &out], 2);
                assert!(other.contains("add --resume"), "{other}");
            }
        }
    });
}

/// Ten instances are replaced in turn while requests travel on paths of 8 and 51 ms. Each instance
/// exits, and no request is lost.
#[test]
fn removed_instances_exit_without_losing_requests() {
    run_on_private_host(|| {
        let Some(user) = User::all().pop() else {
            panic!("there is a user")
        };
        let host = Host::look();
        user.write("net.csv", ",a,b,c\na,0,8,51\nb,8,0,51\nc,51,51,0\n");
        let mut events = String::new();
        for number in 0..10 {
            let at = 200 * number + 300;
            let node = ["b", "c"][number % 2];
            let old = number + 1;
            writeln!(events, "  - {{at: {at}ms, do: {{add: {node}}}}}").unwrap();
            writeln!(events, "  - {{at: {at}ms, do: {{remove: i{old}}}}}").unwrap();
        }
        let text = plan("4s", &format!("timeline:\n{events}")).replace("on: [a, d]", "on: [b, c]");
        // A long timeout, so that slow requests on a busy machine do not count as lost.
        let text = text.replace("  qos:", "  timeout: 20s\n  qos:");
        user.write(
            "plan.yaml",
            &text.replace("each: 2, rate: 10/s", "each: 2, rate: 35/s"),
        );
        let mut run = user
            .command(&["run", "plan.yaml", "--output", "out"])
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let (mut max_services, mut have_ended) = (0, false);
        while run.try_wait().unwrap().is_none() {
            let running: Vec<Vec<u8>> = processes_of(user.folder())
                .into_iter()
                .map(|pid| std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default())
                .collect();
            let services = count_running(&running, "service");
            max_services = max_services.max(services);
            // While load generators are running, services only exit because they were removed.
            have_ended |= max_services > 4 && services == 2 && count_running(&running, "load") > 0;
            pause();
        }
        assert!(run.wait().unwrap().success());
        assert!(have_ended, "{max_services} services at most");
        let requests = lines(&user.folder().join("out/trials/p0-t0-r0-s0/requests.csv"));
        let lost: Vec<&Line> = requests
            .iter()
            .filter(|line| line["outcome"] != "ok")
            .collect();
        assert!(
            requests.len() == 840 && lost.is_empty(),
            "{} of {}: {lost:?}",
            lost.len(),
            requests.len()
        );
        // No request takes longer than a second or five times the median, whichever is more.
        let bound = (5.0 * median(requests.iter().map(duration_ms).collect())).max(1_000.0);
        let held_up: Vec<&Line> = requests
            .iter()
            .filter(|line| duration_ms(line) > bound)
            .collect();
        assert!(held_up.is_empty(), "longer than {bound} ms: {held_up:?}");
        unchanged(&user, &host);
    });
}
