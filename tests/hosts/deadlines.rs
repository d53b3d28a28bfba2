//! Tests that changes end at their announced time, whatever their operator does.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use longhaul_harness::{wait_until, wait_within};

use crate::fixture::{by_v4, in_own_namespaces};
use crate::site::{APPLIED_MS, Layout, Site, assert_line};

/// Time that a busy machine may need to end a change, and a test to notice it.
const LATENESS: Duration = Duration::from_secs(5);

/// The period in which a change must end.
struct Deadline {
    earliest: Instant,
    latest: Instant,
}

impl Deadline {
    /// Runs a command with `--for`.
    #[track_caller]
    fn start(site: &Site, line: &str, seconds: u64) -> Self {
        let stay = Duration::from_secs(seconds);
        let earliest = Instant::now() + stay;
        site.run(&format!("{line} --for {seconds}s"), 0);
        Self {
            earliest,
            latest: Instant::now() + stay + LATENESS,
        }
    }

    /// Asserts that `has_ended` first holds within the period.
    #[track_caller]
    fn assert_met(&self, has_ended: impl FnMut() -> bool) {
        let timeout = self.latest.saturating_duration_since(Instant::now());
        wait_within(timeout, "the change has ended", has_ended);
        let left = self.earliest.saturating_duration_since(Instant::now());
        assert!(left.is_zero(), "the change has ended {left:?} early");
    }
}

fn operator_has_processes(site: &Site) -> bool {
    let thread = site.fixture.node(site.operator).pid;
    let namespace = fs::read_link(format!("/proc/{thread}/ns/net")).unwrap();
    let mut processes = fs::read_dir("/proc").unwrap().flatten();
    processes
        .any(|entry| fs::read_link(entry.path().join("ns/net")).is_ok_and(|link| link == namespace))
}

/// Returns the minutes from now until each time that follows `words`, in ascending order.
fn minutes_left(printed: &str, words: &str) -> Vec<u64> {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_secs();
    let ends = printed.split(words).skip(1).filter_map(leading_time);
    let mut minutes: Vec<u64> = ends.map(|end| (end + 50 - now) / 60).collect();
    minutes.sort_unstable();
    minutes.dedup();
    minutes
}

/// Parses the date and time at the start of `text`, as seconds since the epoch.
fn leading_time(text: &str) -> Option<u64> {
    let time = text.trim_start().get(.."2000-01-01T00:00:00".len())?;
    let output = Command::new("date")
        .args(["-u", "+%s", "-d", time])
        .output()
        .unwrap();
    String::from_utf8_lossy(&output.stdout).trim().parse().ok()
}

#[test]
fn partition_ends_while_operator_is_offline_and_a_host_is_down() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::TwoNetworks, 3);
        site.run("apply net.csv --for 10m --hosts h1,h2,h3", 0);
        let deadline = Deadline::start(&site, "partition h2 --hosts h1,h2,h3", 10);
        site.fixture.on(site.operator, "ip link set eth0 down");
        site.fixture.shut_down(2);
        deadline.assert_met(|| site.round_trip_ms(0, 1).is_finite());
        site.assert_pairs(&[(0, 1, APPLIED_MS)]);
    });
}

/// Returns `true` if `host` can connect to the ssh server of h2, which stands in for a database.
fn connects_from(site: &Site, host: usize) -> bool {
    let mut bash = site.fixture.command_on(host, "bash");
    bash.args(["-c", &format!(": < /dev/tcp/{}/22", by_v4(1))]);
    bash.output().unwrap().status.success()
}

#[test]
fn rejection_spares_other_hosts_and_ends_by_itself() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        assert!(connects_from(&site, 0));

        let deadline = Deadline::start(&site, "reject h2:22 --hosts h1,h2", 6);
        assert!(!connects_from(&site, 0) && connects_from(&site, 2));
        assert_line(
            &site.run("status --hosts h1,h2", 0),
            &["rejecting connections to h2:22", "until"],
        );
        deadline.assert_met(|| connects_from(&site, 0));
        site.wait_until_clean();

        site.run("reject h2:22 --hosts h1,h2,h3", 0);
        assert!(!connects_from(&site, 0) && !connects_from(&site, 2));
        site.run("heal --hosts h1,h2,h3", 0);
        assert!(connects_from(&site, 0));
    });
}

#[test]
fn each_rule_has_its_own_end() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 2);
        let long = Deadline::start(&site, "set h1 h2 --delay 50ms --hosts h1,h2", 12);
        let short = Deadline::start(&site, "set h2 h1 --delay 100ms --hosts h2,h1", 3);
        short.assert_met(|| site.round_trip_ms(0, 1) < 100.0);
        long.assert_met(|| site.round_trip_ms(0, 1) < 50.0);
        site.wait_until_clean();
    });
}

#[test]
fn timed_rule_outlasts_the_applied_delays() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        let applied = Deadline::start(&site, "apply net.csv --hosts h1,h2,h3", 8);
        let cut = Deadline::start(&site, "partition h1 h2 --hosts h1,h2,h3", 15);
        applied.assert_met(|| site.round_trip_ms(0, 2) < APPLIED_MS / 2.0);
        cut.assert_met(|| site.round_trip_ms(0, 1).is_finite());
        site.wait_until_clean();
    });
}

#[test]
fn only_timed_rule_outlasts_a_killed_apply_that_is_watched() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        let holder = site.hold("h1,h2,h3");
        let _watch = site.start("watch --every 1s --json --hosts h1,h2,h3", "verdict");
        // This is longer than the holder's lease.
        let cut = Deadline::start(&site, "partition h1 h2 --hosts h1,h2,h3", 22);
        drop(holder);
        wait_within(Duration::from_secs(10) + LATENESS, "the lease ends", || {
            site.round_trip_ms(0, 2) < APPLIED_MS / 2.0
        });
        cut.assert_met(|| site.round_trip_ms(0, 1).is_finite());
        site.wait_until_clean();
    });
}

#[test]
fn observers_prolong_nothing() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 2);
        let deadline = Deadline::start(&site, "apply net.csv --hosts h1,h2", 8);
        let _watch = site.start("watch --every 1s --json --hosts h1,h2", "verdict");
        deadline.assert_met(|| {
            site.try_run("status --hosts h1,h2");
            site.try_run("measure --probes 2 --hosts h1,h2");
            (0..3).any(|_| site.round_trip_ms(0, 1) < APPLIED_MS / 2.0)
        });
        site.wait_until_clean();
    });
}

#[test]
fn any_operator_sees_every_end() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 2);
        site.run("apply net.csv --for 30m --hosts h1,h2", 0);
        site.run("set h1 h2 --delay 100ms --for 10m --hosts h1,h2", 0);
        site.run("partition h2 --for 20m --hosts h1,h2", 0);
        wait_until("no process is left", || !operator_has_processes(&site));
        site.is_second_operator = true;
        let status = site.run("status --hosts h2,h1", 0);
        assert_eq!(minutes_left(&status, "until"), [10, 20]);
        assert_eq!(minutes_left(&status, "the applied delays end at"), [30]);

        site.run("clear --hosts h2,h1", 0);
        site.run("set h1 h2 --delay 100ms --hosts h1,h2", 0);
        let status = site.run("status --hosts h1,h2", 0);
        assert_line(&status, &["h1", "h2", "until"]);
        assert_eq!(minutes_left(&status, "until"), [60]);
    });
}
