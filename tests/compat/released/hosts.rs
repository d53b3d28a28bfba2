//! Checks that each version reads, changes and clears the delays that the other left on hosts.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::bridged_nodes::v4;
use crate::fixture::{Fixture, by_v4, in_own_namespaces};
use crate::program;

/// The binary under test.
const CURRENT: &str = env!("CARGO_BIN_EXE_longhaul");

/// Installs `program` as the agent on both hosts.
fn install(fixture: &Fixture, program: &Path) {
    for host in 0..2 {
        let agent = fixture.path(&format!("h{host}/bin/longhaul-agent"));
        fs::remove_file(&agent).unwrap();
        symlink(program, agent).unwrap();
    }
}

/// Runs `program` with `--hosts`, asserts that it succeeds, and returns its output.
fn succeed(fixture: &Fixture, program: &Path, args: &str) -> String {
    let mut arguments: Vec<&str> = args.split(' ').collect();
    arguments.splice(1..1, ["--hosts", "edge.yaml"]);
    let output = fixture.run_program(program, 2, &arguments);
    let printed = [output.stdout, output.stderr]
        .map(|bytes| String::from_utf8(bytes).unwrap())
        .concat();
    assert!(
        output.status.success(),
        "{} {args}\n{printed}",
        program.display()
    );
    printed
}

/// Asserts that `ping` measures a round trip of about `ms` milliseconds between the hosts.
fn assert_round_trip(fixture: &Fixture, ms: f64) {
    let found = fixture.ping_ms(0, 1);
    assert!(
        (ms..ms + 35.0).contains(&found),
        "{found} ms in place of {ms}"
    );
}

#[test]
fn old_and_new_versions_manage_each_others_delays() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(2);
        fixture.inventory("edge.yaml", by_v4, |host| {
            format!("addresses: [{}]", v4(host))
        });
        fixture.write("near.csv", "0,10\n10,0\n");
        fixture.write("far.csv", "0,30\n30,0\n");
        let (current, released) = (Path::new(CURRENT).to_owned(), program::released());
        let before = fixture.network_state(0);
        for (agent, first, second) in [
            (&released, &released, &current),
            (&current, &current, &released),
        ] {
            install(&fixture, agent);
            succeed(&fixture, first, "apply near.csv --detach --for 1h");
            let status = succeed(&fixture, second, "status");
            assert!(program::reports_no_drift(&status), "{status}");
            assert_round_trip(&fixture, 20.0);
            succeed(&fixture, second, "measure --tolerance 5%,5ms");
            succeed(&fixture, second, "apply far.csv --detach --for 1h");
            assert_round_trip(&fixture, 60.0);
            succeed(&fixture, second, "clear");
            assert_eq!(fixture.network_state(0), before);
        }
    });
}

#[test]
fn pushing_new_agent_keeps_existing_delays() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(2);
        fixture.inventory("edge.yaml", by_v4, |host| {
            format!("addresses: [{}]", v4(host))
        });
        fixture.write("near.csv", "0,10\n10,0\n");
        let released = program::released();
        install(&fixture, Path::new("/nowhere"));
        // The released program installs its agent in a folder for its own version.
        succeed(
            &fixture,
            &released,
            "apply near.csv --detach --for 1h --push",
        );
        succeed(&fixture, Path::new(CURRENT), "status");
        let keepers = fixture.processes(0);
        succeed(&fixture, Path::new(CURRENT), "status --push");
        assert_round_trip(&fixture, 20.0);
        assert_eq!(fixture.processes(0), keepers);
        succeed(&fixture, Path::new(CURRENT), "clear --push");
        assert_eq!(fixture.processes(0), []);
    });
}

#[test]
fn agent_daemon_upgrade_does_not_disturb_traffic() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(2);
        fixture.inventory("edge.yaml", by_v4, |host| {
            format!("addresses: [{}]", v4(host))
        });
        // The delay outlasts each step of the upgrade, so packets are queued during all of them.
        fixture.write("far.csv", "0,100\n100,0\n");
        let (released, before) = (program::released(), fixture.network_state(0));
        install(&fixture, &released);
        succeed(&fixture, &released, "apply far.csv --detach --for 1h");
        let keepers = fixture.processes(0);
        let pings = fixture.begin_on(1, &format!("ping -n -i 0.004 -w 6 {}", v4(0)));
        // Replace the agent, as a command does when a host's keeper does not understand its
        // request.
        install(&fixture, Path::new(CURRENT));
        let session = [
            "session",
            "--interface",
            "eth0",
            "--testbed",
            "edge",
            "--lease",
            "10s",
            "--renew",
        ];
        let renewed = fixture.run_program(&fixture.path("h0/bin/longhaul-agent"), 0, &session);
        let printed = pings();
        assert!(
            renewed.status.success(),
            "{}",
            String::from_utf8_lossy(&renewed.stderr)
        );
        assert!(
            fixture
                .processes(0)
                .iter()
                .all(|process| !keepers.contains(process)),
            "the keeper was not replaced"
        );
        let times: Vec<f64> = printed
            .lines()
            .filter_map(|line| line.split_once("time=")?.1.split(' ').next()?.parse().ok())
            .collect();
        let early = times.iter().filter(|ms| **ms < 200.0).count();
        // Count up to the last reply, as later pings are still in flight when `ping` exits.
        let sent = printed
            .lines()
            .filter_map(|line| {
                line.split_once("icmp_seq=")?
                    .1
                    .split(' ')
                    .next()?
                    .parse()
                    .ok()
            })
            .max();
        assert!(
            times.len() > 300 && early == 0 && Some(times.len()) == sent,
            "{early} early, of {sent:?}\n{printed}"
        );
        let status = succeed(&fixture, Path::new(CURRENT), "status");
        assert!(program::reports_no_drift(&status), "{status}");
        succeed(&fixture, Path::new(CURRENT), "clear");
        assert_eq!(fixture.network_state(0), before);
    });
}

/// Waits until the current program finds exactly one rule on the hosts, and returns it.
fn wait_for_single_rule(fixture: &Fixture) -> String {
    let deadline = Instant::now() + Duration::from_secs(100);
    loop {
        let output = fixture.run(&["status", "--hosts", "edge.yaml", "--json"]);
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        if output.status.success()
            && let Some([rule]) = status["rules"].as_array().map(Vec::as_slice)
        {
            return rule.to_string();
        }
        assert!(Instant::now() < deadline, "{output:?}");
        std::thread::sleep(Duration::from_millis(500));
    }
}

#[test]
fn timed_changes_survive_an_upgrade_and_end() {
    // The build may need the network, which the namespaces lack.
    let released = program::v0_5();
    in_own_namespaces(|| {
        let fixture = Fixture::new(2);
        fixture.inventory("edge.yaml", by_v4, |host| {
            format!("addresses: [{}]", v4(host))
        });
        let before = fixture.network_state(0);
        install(&fixture, &released);
        succeed(&fixture, &released, "set n1 n2 --delay 50ms --for 5m");
        succeed(&fixture, &released, "set n2 n1 --delay 200ms --for 20s");
        let status = succeed(&fixture, Path::new(CURRENT), "status --json");
        assert!(status.contains("delay 50ms (until "), "{status}");
        install(&fixture, Path::new(CURRENT));
        // Only one keeper is replaced, so the released timer meets both versions.
        let session = "session --interface eth0 --testbed edge --lease 10s --renew";
        let arguments: Vec<&str> = session.split(' ').collect();
        let renewed = fixture.run_program(&fixture.path("h0/bin/longhaul-agent"), 0, &arguments);
        assert!(renewed.status.success(), "{renewed:?}");
        let rule = wait_for_single_rule(&fixture);
        assert!(rule.contains("delay 50ms (until "), "{rule}");
        fixture.assert_round_trip(0, 1, 50.0);
        succeed(&fixture, Path::new(CURRENT), "clear");
        assert_eq!(fixture.network_state(0), before);
        stop_timers(&released);
    });
}

fn assert_cut(fixture: &Fixture) {
    let mut ping = fixture.command_on(0, "ping");
    ping.args(["-c", "1", "-W", "1", &by_v4(1)]);
    assert_eq!(ping.output().unwrap().status.code(), Some(1));
}

#[test]
fn refresh_keeps_the_changes_of_release_0_7() {
    // The build may need the network, which the namespaces lack.
    let released = program::v0_7();
    in_own_namespaces(|| {
        let mut fixture = Fixture::with_separate_kernels(2);
        fixture.inventory("edge.yaml", by_v4, |host| {
            format!("addresses: [{}]", v4(host))
        });
        fixture.write("near.csv", "0,10\n10,0\n");
        fixture.write("far.csv", "0,50\n50,0\n");
        let current = Path::new(CURRENT);
        install(&fixture, &released);
        succeed(&fixture, &released, "apply near.csv --for 1h");
        succeed(
            &fixture,
            &released,
            "set n2 n1 --delay +100ms --per-packet true",
        );
        succeed(&fixture, &released, "partition n2 n1 --one-way --for 1h");

        succeed(&fixture, current, "apply far.csv --for 1h --refresh");
        assert_cut(&fixture);

        // The host that holds both changes comes back with a new agent.
        fixture.shut_down(1);
        install(&fixture, current);
        fixture.boot(1);
        succeed(&fixture, current, "apply far.csv --for 1h --refresh");
        assert_cut(&fixture);

        succeed(&fixture, &released, "heal");
        assert_round_trip(&fixture, 200.0);
        for program in [current, &released] {
            let status = succeed(&fixture, program, "status");
            assert!(status.contains("per packet"), "{status}");
        }
        succeed(&fixture, current, "clear");
    });
}

/// Ends the processes of `program` in this test's namespace. A timer of 0.5.0 outlives `clear`.
fn stop_timers(program: &Path) {
    let program = program.canonicalize().unwrap();
    let namespace = std::fs::read_link("/proc/self/ns/mnt").unwrap();
    for entry in std::fs::read_dir("/proc").unwrap().flatten() {
        if let Ok(pid) = entry.file_name().to_string_lossy().parse()
            && entry
                .path()
                .join("exe")
                .read_link()
                .is_ok_and(|exe| exe == program)
            && entry
                .path()
                .join("ns/mnt")
                .read_link()
                .is_ok_and(|own| own == namespace)
        {
            // It may have just ended.
            let _ =
                nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), nix::sys::signal::SIGTERM);
        }
    }
}
