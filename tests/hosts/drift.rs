//! Hosts that differ from their desired state. `tests/rule_stores` has the long sequences.

use std::time::{Duration, SystemTime};

use nix::sys::signal::Signal;

use crate::fixture::in_own_namespaces;
use crate::site::{APPLIED_MS, Layout, Site, assert_line};
use longhaul_harness::wait_until;

const NEW_ADDRESS: &str =
    "ip address del 10.10.1.2/24 dev eth1; ip address add 10.10.1.22/24 dev eth1";

#[test]
fn missed_change_is_reported_and_outlasts_an_overlapping_list() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::TwoNetworks, 3);
        site.run("apply net.csv --for 10m --hosts h1,h2,h3", 0);
        site.fixture.go_offline(2);
        site.run("set h3 h1 --delay 100ms --hosts h1,h3", 0);
        site.fixture.come_online(2);
        site.run("set h3 h2 --delay 150ms --hosts h2,h3", 0);

        assert_line(
            &site.run("status --hosts h1,h2,h3", 1),
            &["h3", "missed a change"],
        );
        site.run("heal --hosts h1,h2,h3", 0);
        site.run("status --hosts h1,h2,h3", 0);
        site.assert_triangle([APPLIED_MS, 150.0, 200.0]);
    });
}

#[test]
fn changed_address_is_reported_until_the_next_change() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 2);
        site.run("apply net.csv --for 10m --hosts h1,h2", 0);
        site.shell_on(1, NEW_ADDRESS);

        assert_line(
            &site.run("status --hosts h1,h2", 1),
            &["h1", "outdated addresses of `h2`"],
        );
        std::fs::write("/run/hosts", "10.10.1.1 h1\n10.10.1.22 h2\n").unwrap();
        site.run("heal --hosts h1,h2", 0);
        site.run("status --hosts h1,h2", 0);
        site.assert_destination(0, "10.10.1.22", APPLIED_MS);
        let status = site.run("status --json --hosts h1,h2", 0);
        assert!(
            status.contains("10.10.1.22/") && !status.contains("10.10.1.2/"),
            "{status}"
        );
    });
}

#[test]
fn holder_follows_a_changed_address() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 2);
        let _holder = site.hold("h1,h2");
        site.shell_on(1, NEW_ADDRESS);

        wait_until("h1 is repaired", || {
            site.try_run("status --hosts h1,h2").0 == Some(0)
        });
        site.assert_destination(0, "10.10.1.22", APPLIED_MS);
    });
}

#[test]
fn deleted_filters_return() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 2);
        // Beside another program's filter, longhaul uses filters too.
        site.shell_on(0, "tc qdisc add dev eth0 clsact");
        site.shell_on(
            0,
            "tc filter add dev eth0 egress protocol ip u32 match ip dst 192.0.2.9 classid 1:1",
        );
        site.run("apply net.csv --for 10m --hosts h1,h2", 0);

        site.shell_on(0, "tc filter del dev eth0 egress pref 19528");
        site.wait_for_round_trip(0, 1, APPLIED_MS);
        site.shell_on(0, "tc qdisc del dev eth0 clsact");
        site.wait_for_round_trip(0, 1, APPLIED_MS);
        assert_line(
            &site.run("status --hosts h1,h2", 0),
            &["another program changed"],
        );
    });
}

#[test]
fn unrelated_change_does_not_hide_lost_rules() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::TwoNetworks, 3);
        site.run("partition h3 h1 --one-way --hosts h1,h2,h3", 0);
        site.fixture.shut_down(2);
        site.fixture.boot(2);
        site.run("set h1 h2 --delay 50ms --hosts h1,h2,h3", 0);

        assert_line(
            &site.run("status --hosts h1,h2,h3", 1),
            &["h3", "other rules"],
        );
        site.run("partition h3 h1 --one-way --hosts h1,h2,h3", 0);
        site.run("status --hosts h1,h2,h3", 0);
    });
}

#[test]
fn missed_heal_is_kept_by_peers_without_rules() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::TwoNetworks, 3);
        site.run("partition h3 --hosts h1,h2,h3", 0);
        site.fixture.go_offline(2);
        site.run("heal --hosts h1,h2,h3", 1);
        site.fixture.come_online(2);

        assert_line(
            &site.run("status --hosts h1,h2,h3", 1),
            &["h3", "missed a change"],
        );
        site.run("set h1 h2 --delay 100ms --hosts h1,h2,h3", 0);
        site.run("status --hosts h1,h2,h3", 0);
        site.assert_triangle([100.0, 0.0, 0.0]);
    });
}

#[test]
fn gap_of_a_paused_holder_begins_with_the_last_answer() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 2);
        let mut holder = site.hold("h1,h2");
        holder.signal(Signal::SIGSTOP);
        site.wait_until_clean();
        let undelayed = SystemTime::now();
        // A gap that is dated when it is noticed would begin after this pause.
        std::thread::sleep(Duration::from_secs(2));
        holder.signal(Signal::SIGCONT);

        let log = holder.wait_for_output(&site.fixture.path("apply.log"), "restored");
        let words = log.split(|c: char| c.is_whitespace() || ",;()".contains(c));
        let times =
            words.filter_map(|word| humantime::parse_rfc3339(word.trim_end_matches(':')).ok());
        assert!(times.min().unwrap() < undelayed, "{log}");
    });
}
