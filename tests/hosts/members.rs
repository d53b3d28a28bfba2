//! Tests that the hosts keep the state: with other lists, other operators, outages and reboots.

use std::time::{Duration, Instant};

use longhaul_harness::wait_until;
use nix::sys::signal::{Signal, kill};

use crate::fixture::in_own_namespaces;
use crate::site::{APPLIED_MS, FORWARD, Layout, Site, assert_line};
use crate::traffic::CUT;

/// Time in which a running `apply` would have restored a host.
const RESTORE_WINDOW: Duration = Duration::from_secs(5);

#[test]
fn overlapping_lists_neither_extend_nor_revive_rules() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        site.run("partition h2 --hosts h1,h2", 0);
        site.is_second_operator = true;
        site.run("set h1 h3 --delay 50ms --hosts h1,h2,h3", 0);
        site.assert_triangle([CUT, 50.0, 0.0]);
        site.run("set h3 h2 --delay 100ms --hosts h3,h2", 0);
        site.run("heal --hosts h2,h1", 0);
        site.run("set h1 h2 --delay 150ms --hosts h1,h2", 0);
        site.assert_triangle([150.0, 50.0, 100.0]);
        site.run("set --clear --hosts h1,h3", 0);
        site.assert_triangle([150.0, 0.0, 100.0]);

        assert_line(&site.run("clear --hosts h1,h2", 1), &["h3"]);
        site.run("set h3 h1 --delay 50ms --hosts h1,h2,h3", 0);
        site.assert_triangle([0.0, 50.0, 100.0]);
        site.run("clear --hosts h3,h2,h1", 0);
        site.wait_until_clean();
    });
}

#[test]
fn subsets_of_an_applied_network_work_under_any_name() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        site.run("apply net.csv --for 10m --hosts h1,h2,h3", 0);
        site.is_second_operator = true;
        site.run("status --hosts h3,h1", 0);
        site.run("set alias-h1 h3 --delay 100ms --hosts h3,alias-h1", 0);
        site.run("partition alias-h2 --hosts alias-h2,alias-h1", 0);
        site.assert_triangle([CUT, 150.0, APPLIED_MS]);
        site.run("measure --probes 5 --tolerance 0%,45ms --hosts h3,h1", 0);

        site.is_second_operator = false;
        site.run("status --hosts h1,h2,h3", 0);
        site.run("heal --hosts h1,h2,h3", 0);
        site.run("set --clear --hosts h1,h2,h3", 0);
        site.assert_triangle([APPLIED_MS; 3]);
        assert_line(&site.run("clear --hosts h2,h1", 1), &["h3"]);
        site.assert_pairs(&[(0, 1, 0.0)]);
    });
}

#[test]
fn undoing_works_with_nothing_applied_and_after_a_reboot() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        for command in ["heal", "set --clear", "clear"] {
            site.run(&format!("{command} --hosts h1,h2,h3"), 0);
        }
        site.run("apply net.csv --for 10m --hosts h1,h2,h3", 0);
        site.run("set h1 h2 --delay 100ms --hosts h1,h2,h3", 0);
        site.run("partition h1 h2 --hosts h1,h2,h3", 0);
        site.fixture.shut_down(2);
        site.fixture.boot(2);
        site.run("set h2 h1 --delay 200ms --hosts h1,h2,h3", 2);
        site.run("partition h3 --hosts h1,h2,h3", 2);
        site.run("heal --hosts h1,h2,h3", 0);
        site.assert_pairs(&[(0, 1, 150.0)]);
        site.run("set --clear --hosts h1,h2,h3", 0);
        site.assert_pairs(&[(0, 1, APPLIED_MS)]);
        site.run("clear --hosts h1,h2,h3", 0);
        site.wait_until_clean();
    });
}

#[test]
fn heal_names_an_unreachable_host_that_may_hold_a_cut() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        site.run("apply net.csv --for 10m --hosts h1,h2,h3", 0);
        site.run("partition h1 --hosts h1,h2,h3", 0);
        site.fixture.go_offline(2);
        assert_line(&site.run("heal --hosts h1,h2,h3", 1), &["may still", "h3"]);
        site.assert_triangle([APPLIED_MS, CUT, APPLIED_MS]);
        site.fixture.come_online(2);
        site.run("heal --hosts h1,h2,h3", 0);
        site.assert_triangle([APPLIED_MS; 3]);

        // h3 has no part in this cut.
        site.run("partition h1 h2 --hosts h1,h2,h3", 0);
        site.fixture.go_offline(2);
        site.run("heal --hosts h1,h2,h3", 0);
        site.assert_triangle([APPLIED_MS; 3]);
        assert_line(
            &site.run("heal h1 hh2 --hosts h1,h2,h3", 1),
            &["there is no partition", "hh2"],
        );
        assert_line(&site.run("clear --hosts h1,h2,h3", 2), &["h3"]);
        site.assert_pairs(&[(0, 1, 0.0)]);
    });
}

#[test]
fn heal_names_an_unnamed_host_that_may_hold_a_cut() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        site.run("partition h1 --hosts h1,h2,h3", 0);
        assert_line(&site.run("heal --hosts h1,h2", 1), &["may still", "h3"]);
        site.assert_triangle([0.0, CUT, 0.0]);
        site.run("heal --hosts h3,h2,h1", 0);
        site.assert_triangle([0.0; 3]);

        site.run("apply net.csv --for 10m --hosts h1,h2,h3", 0);
        site.run("partition h1 --hosts h1,h2,h3", 0);
        for _ in 0..2 {
            assert_line(&site.run("heal --hosts h1,h2", 1), &["h3 may still"]);
        }
        site.run("heal --hosts h1,h2,h3", 0);
        site.run("heal --hosts h1,h2", 0);
    });
}

#[test]
fn clear_names_a_host_that_holds_a_part_of_the_rule() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        site.run("set h1 --rtt 100ms --hosts h1,h2,h3", 0);
        assert_line(
            &site.run("set h1 --clear --hosts h1,h2", 1),
            &["h3 may still"],
        );
        site.run("set h1 --clear --hosts h1,h2,h3", 0);
        site.assert_triangle([0.0; 3]);

        let refresh = "apply net.csv --for 10m --refresh --hosts h1,h2,h3";
        site.run(refresh, 0);
        site.run("set h1 h3 --rtt 200ms --hosts h1,h2,h3", 0);
        site.fixture.go_offline(2);
        for _ in 0..2 {
            assert_line(
                &site.run("set --clear --hosts h1,h2,h3", 1),
                &["h3 may still"],
            );
        }
        site.fixture.come_online(2);
        site.run("set --clear --hosts h1,h2,h3", 0);
        site.assert_triangle([APPLIED_MS; 3]);

        // The rule of a host that has left does not return with it.
        site.run("set h1 h3 --rtt 200ms --hosts h1,h2,h3", 0);
        site.run(&refresh.replace(",h3", ""), 0);
        site.run("set --clear --hosts h1,h2", 0);
        site.run(refresh, 0);
        site.assert_triangle([APPLIED_MS; 3]);
    });
}

#[test]
fn real_latency_is_subtracted_for_every_operator() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 4);
        // The real latency from h1 to h2 comes from the router h3, which is in another testbed.
        site.shell_on(2, FORWARD);
        site.fixture.on(0, "ip route add 10.9.0.2 via 10.9.0.3");
        site.fixture.write(
            "router.yaml",
            "apiVersion: longhaul/v1
testbed: router
hosts:
  - {name: h3, addresses: [10.9.0.3]}
  - {name: h4, addresses: [10.9.0.4], networks: [10.9.0.2/32]}
",
        );
        site.fixture.write("router.csv", "0,150\n0,0\n");
        site.run("apply router.csv --for 10m --hosts router.yaml", 0);
        site.write_matrix("pair.csv", 2);
        site.run("apply pair.csv --for 10m --hosts h1,h2", 0);
        site.assert_destination(0, "h2", APPLIED_MS + 150.0);
        site.is_second_operator = true;
        let options = "--probes 5 --tolerance 0%,45ms --hosts h2,h1";
        for command in ["measure", "verify pair.csv"] {
            let printed = site.run(&format!("{command} {options}"), 0);
            assert!(printed.contains("added delay only"), "{printed}");
        }

        // The real latency vanishes, and the failure names the cure.
        site.run("clear --hosts router.yaml", 0);
        let printed = site.run(&format!("measure {options}"), 1);
        assert_line(&printed, &["own latency has changed", "longhaul clear"]);
        site.run("clear --hosts h1,h2", 0);
        site.run("apply pair.csv --for 10m --refresh --hosts h1,h2", 0);
        site.run(&format!("measure {options}"), 0);
    });
}

#[test]
fn apply_outlasts_an_outage_of_all_hosts() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::TwoNetworks, 3);
        let mut holder = site.hold("h1,h2,h3");
        site.run("set h1 h2 --delay 100ms --hosts h1,h2,h3", 0);
        site.run("partition h2 h3 --hosts h1,h2,h3", 0);
        site.assert_triangle([150.0, APPLIED_MS, CUT]);
        site.fixture.shut_down(0);
        site.fixture.go_offline(1);
        site.fixture.go_offline(2);
        site.wait_until_clean();
        site.fixture.boot(0);
        site.fixture.come_online(1);
        site.fixture.come_online(2);
        site.wait_for_round_trip(0, 1, 150.0);
        site.wait_for_round_trip(0, 2, APPLIED_MS);
        wait_until("all hosts are restored", || {
            site.try_run("status --hosts h1,h2,h3").0 == Some(0)
        });
        site.assert_triangle([150.0, APPLIED_MS, CUT]);
        assert_eq!(holder.0.try_wait().unwrap(), None);
        holder.signal(Signal::SIGINT);
        holder.end();
        site.wait_until_clean();
    });
}

#[test]
fn apply_restores_a_killed_agent_but_respects_panic() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 2);
        let _holder = site.hold("h1,h2");
        let killed = site.fixture.processes(1);
        for process in &killed {
            let _ = kill(*process, Signal::SIGKILL);
        }
        wait_until("a new agent runs", || {
            let processes = site.fixture.processes(1);
            processes.iter().any(|process| !killed.contains(process))
        });
        wait_until("h2 is restored", || {
            site.try_run("status --hosts h1,h2").0 == Some(0)
        });
        site.assert_pairs(&[(0, 1, APPLIED_MS)]);

        assert!(site.fixture.run_from(1, &["panic"]).status.success());
        let start = Instant::now();
        while start.elapsed() < RESTORE_WINDOW {
            site.assert_destination(0, "h2", APPLIED_MS / 2.0);
        }
        site.fixture.shut_down(1);
        site.fixture.boot(1);
        site.wait_for_round_trip(0, 1, APPLIED_MS);
    });
}

#[test]
fn member_that_an_apply_leaves_out_is_reported() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 3);
        site.write_matrix("two.csv", 2);
        site.run("apply net.csv --for 10m --hosts h1,h2,h3", 0);
        site.run("apply two.csv --for 10m --hosts h1,h2", 0);
        assert_line(
            &site.run("status --hosts h1,h2,h3", 1),
            &["h3", "an earlier network"],
        );
        for command in ["heal", "clear"] {
            assert_line(
                &site.run(&format!("{command} --hosts h1,h2"), 1),
                &["h3 may still"],
            );
        }
    });
}

#[test]
fn reused_label_leaves_rules_with_their_machine() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 3);
        site.run("partition a b --hosts a=h1,b=h2 --one-way", 0);
        site.run("set a b --delay 50ms --hosts a=h1,b=h3", 0);
        site.assert_pairs(&[(0, 1, CUT), (0, 2, 50.0)]);
        assert_line(
            &site.run("clear --hosts h1,10.9.0.1", 2),
            &["the same host"],
        );
    });
}

#[test]
fn heal_keeps_failing_while_a_cut_host_is_unreachable() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::TwoNetworks, 3);
        site.run("partition h3 --hosts h1,h2,h3", 0);
        site.fixture.end_server(2);
        site.run("heal --hosts h1,h2,h3", 1);
        site.run("set h1 h2 --delay 5ms --hosts h1,h2,h3", 0);
        assert_line(&site.run("heal --hosts h1,h2,h3", 1), &["h3 may still"]);
        site.write_matrix("two.csv", 2);
        site.run("apply two.csv --for 10m --hosts h1,h2", 0);
        assert_line(&site.run("heal --hosts h1,h2,h3", 1), &["h3 may still"]);
    });
}
