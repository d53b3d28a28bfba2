//! Tests of hosts that are given by their ssh names, without an inventory or a matrix.

use std::fmt::Write;
use std::fs;
use std::time::Duration;

use crate::bridged_nodes::v4;
use crate::fixture::{Fixture, in_own_namespaces};

const NAMES: [&str; 3] = ["web1", "db1", "db2"];

fn named_hosts() -> Fixture {
    let fixture = Fixture::with_separate_kernels(3);
    let mut config = String::new();
    for (host, name) in NAMES.iter().enumerate() {
        writeln!(config, "Host {name}\n HostName {}", v4(host)).unwrap();
    }
    fixture.write(
        "ssh_config",
        &(config + &fixture.ssh_config("user_key", "known_hosts")),
    );
    fixture
}

fn run(fixture: &Fixture, line: &str, code: i32) -> String {
    let mut arguments = vec![
        "LONGHAUL_SSH=ssh -F ssh_config",
        env!("CARGO_BIN_EXE_longhaul"),
    ];
    arguments.extend(line.split(' '));
    let output = fixture.run_program("env".as_ref(), NAMES.len(), &arguments);
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {printed}");
    printed
}

#[test]
fn verbose_shows_ssh_the_interface_and_the_lines_of_agents() {
    in_own_namespaces(|| {
        let fixture = named_hosts();
        let set = "set --hosts web1,db1 web1 db1 --delay 50ms";
        assert!(!run(&fixture, set, 0).contains("netlink"));
        // The keepers were started without the option.
        let printed = run(&fixture, "-vv clear --hosts web1,db1", 0);
        for expected in [
            "(exit status: 0): ssh -F ssh_config -T -- web1 ",
            "[db1] using interface eth0",
            "[web1] netlink: ",
        ] {
            assert!(printed.contains(expected), "{expected} in {printed}");
        }
    });
}

#[test]
fn set_and_partition_need_no_matrix() {
    in_own_namespaces(|| {
        let fixture = named_hosts();
        let before = fixture.network_state(0);
        let printed = run(
            &fixture,
            "set -v --hosts web1,db1 web1 db1 --delay 50ms --for 10m",
            0,
        );
        assert!(
            printed.contains(&v4(1).to_string()) && printed.contains("eth0"),
            "{printed}"
        );
        fixture.assert_round_trip(0, 1, 50.0);
        fixture.assert_round_trip(0, 2, 0.0);
        run(&fixture, "partition --hosts db1,web1 db1", 0);
        let ping = fixture.begin_on(0, &format!("ping -c 1 -W 0.5 {}", v4(1)));
        assert!(ping().contains(" 0 received"));
        run(&fixture, "heal --hosts web1,db1", 0);
        fixture.assert_round_trip(0, 1, 50.0);
        run(&fixture, "clear --hosts web1,db1", 0);
        assert_eq!(fixture.network_state(0), before);
        run(&fixture, "partition --hosts web1,db1,db2 web1 --for 2s", 0);
        assert!(fixture.is_clear_within(0, Duration::from_secs(60)));
        fixture.assert_round_trip(0, 1, 0.0);
    });
}

#[test]
fn only_paths_of_running_hosts_change_without_a_network() {
    in_own_namespaces(|| {
        let mut fixture = named_hosts();
        fixture.shut_down(2);
        let printed = run(
            &fixture,
            "set --hosts web1,db1,db2 web1 db1 --delay 30ms",
            0,
        );
        assert!(printed.contains("`db2` is down"), "{printed}");
        run(
            &fixture,
            "set --hosts web1,db1,db2 web1 db2 --delay 40ms",
            2,
        );
        let printed = run(&fixture, "measure --hosts web1,db1,db2", 1);
        assert!(!printed.contains("as intended"), "{printed}");
        fixture.boot(2);
        run(&fixture, "set --hosts web1,db1,db2 db1 web1 --delay 1ms", 0);
        fixture.assert_round_trip(0, 1, 31.0);
        fixture.assert_round_trip(0, 2, 0.0);
    });
}

#[test]
fn only_paths_without_any_agent_are_gaps() {
    in_own_namespaces(|| {
        let mut fixture = named_hosts();
        let measure = "measure --hosts web1,db1,db2 --append day.csv";
        run(&fixture, measure, 0);
        fixture.shut_down(2);
        run(&fixture, measure, 1);
        fixture.shut_down(1);
        run(&fixture, measure, 1);
        fixture.shut_down(0);
        run(&fixture, measure, 2);
        let trace = fs::read_to_string(fixture.path("day.csv")).unwrap();
        let lines: Vec<&str> = trace
            .lines()
            .filter(|line| !line.starts_with('#'))
            .skip(1)
            .collect();
        let gaps: Vec<usize> = (lines.chunks(6))
            .map(|round| {
                round
                    .iter()
                    .filter(|line| line.ends_with("NaN,NaN,NaN,NaN,0"))
                    .count()
            })
            .collect();
        assert_eq!(gaps, [0, 0, 2, 6], "{trace}");
        run(&fixture, "replay day.csv --dry-run", 0);
    });
}
