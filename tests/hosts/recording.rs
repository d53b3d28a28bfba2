//! Tests that a recording has what was measured, whatever happens to its hosts and its operator.

use std::fs;
use std::time::{Duration, SystemTime};

use longhaul_core::random::{RandomStreams, below};
use longhaul_harness::wait_until;
use nix::sys::signal::{Signal, kill};

use crate::fixture::{Running, in_own_namespaces};
use crate::site::{FORWARD, Layout, Site, assert_line};

const SEED: u64 = 7;

/// Two intervals, plus the time that a busy machine may need for a login.
const RESUME_TIME: Duration = Duration::from_secs(2 + 5);

/// The delay that a busy machine may add.
const NOISE_MS: f64 = 45.0;

#[derive(Debug)]
struct Row {
    at: SystemTime,
    path: String,
    delay_ms: f64,
    loss: String,
    probes: u32,
}

fn rows(site: &Site, file: &str) -> Vec<Row> {
    let text = fs::read_to_string(site.fixture.path(file)).unwrap_or_default();
    text.split_inclusive('\n')
        .filter(|line| line.ends_with('\n') && !line.starts_with('#'))
        .skip(1)
        .map(|line| {
            let fields: Vec<&str> = line.trim_end().split(',').collect();
            Row {
                at: humantime::parse_rfc3339(fields[0]).unwrap(),
                path: fields[1..3].join(","),
                delay_ms: fields[3].parse().unwrap(),
                loss: fields[4].to_owned(),
                probes: fields[7].parse().unwrap(),
            }
        })
        .collect()
}

/// Asserts that a new round soon measures exactly this number of the six paths. Those of a host
/// without a login count if its peers get replies.
#[track_caller]
fn expect_round(site: &Site, paths: usize) {
    let since = SystemTime::now();
    let mut found = None;
    wait_until(&format!("a round has {paths} paths"), || {
        found = rows(site, "day.csv")
            .chunk_by(|a, b| a.at == b.at)
            .filter(|round| {
                round.len() == 6 && round.iter().filter(|row| row.loss == "0%").count() == paths
            })
            .find_map(|round| round[0].at.duration_since(since).ok());
        found.is_some()
    });
    assert!(found.unwrap() < RESUME_TIME, "{found:?}");
}

#[derive(Debug, Clone, Copy)]
enum Interruption {
    Reboot,
    AllOffline,
    HungAgent,
    Suspension,
    UnwritableFile,
}

impl Interruption {
    fn inflict(self, site: &mut Site, watch: &mut Running, host: usize) {
        match self {
            Self::Reboot => {
                site.fixture.shut_down(host);
                (0..2).for_each(|_| expect_round(site, 6));
                site.fixture.boot(host);
            }
            Self::AllOffline => {
                (0..3).for_each(|host| site.fixture.go_offline(host));
                expect_round(site, 0);
                (0..3).for_each(|host| site.fixture.come_online(host));
            }
            Self::HungAgent => {
                let processes = site.fixture.processes(host);
                for process in &processes {
                    let _ = kill(*process, Signal::SIGSTOP);
                }
                // During the last round, a new login waits for the agent.
                (0..4).for_each(|_| expect_round(site, 6));
                for process in processes {
                    let _ = kill(process, Signal::SIGCONT);
                }
            }
            Self::Suspension => {
                watch.signal(Signal::SIGSTOP);
                // The sessions end, as they do when their leases expire.
                for host in 0..3 {
                    site.fixture.go_offline(host);
                    site.fixture.come_online(host);
                }
                std::thread::sleep(Duration::from_secs(5));
                let resumed = SystemTime::now();
                watch.signal(Signal::SIGCONT);
                expect_round(site, 6);
                let written = rows(site, "day.csv")
                    .iter()
                    .filter(|row| row.at > resumed)
                    .count();
                let intervals = resumed.elapsed().unwrap().as_secs();
                assert!(written as u64 / 6 <= intervals + 3, "{written} rows");
            }
            Self::UnwritableFile => {
                let file = site.fixture.path("day.csv");
                let link = site.fixture.path("link");
                fs::hard_link(&file, site.fixture.path("rotated.csv")).unwrap();
                std::os::unix::fs::symlink("missing/day.csv", &link).unwrap();
                fs::rename(link, &file).unwrap();
                watch.wait_for_output(&site.fixture.path("watch.log"), "was not recorded");
                fs::remove_file(file).unwrap();
            }
        }
    }
}

#[test]
fn interruptions_leave_only_gaps() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        site.fixture.go_offline(1);
        site.fixture.go_offline(2);
        let mut watch = site.start(
            "watch --every 1s --append day.csv --hosts h1,h2,h3",
            "missing",
        );
        site.fixture.come_online(1);
        site.fixture.come_online(2);
        expect_round(&site, 6);

        let mut random = RandomStreams::new(SEED).stream("interruptions", 0);
        let mut left = vec![
            Interruption::Reboot,
            Interruption::AllOffline,
            Interruption::HungAgent,
            Interruption::Suspension,
            Interruption::UnwritableFile,
        ];
        while !left.is_empty() {
            let interruption = left.swap_remove(below(&mut random, left.len()));
            let host = below(&mut random, 3);
            let phase = Duration::from_millis(below(&mut random, 1_000) as u64);
            println!("{interruption:?} of host {host}, {phase:?} after a round");
            std::thread::sleep(phase);
            interruption.inflict(&mut site, &mut watch, host);
            expect_round(&site, 6);
        }
        wait_until("one ssh per host is left", || {
            watch.ssh_processes().len() == 3
        });

        let mut all = rows(&site, "rotated.csv");
        all.extend(rows(&site, "day.csv"));
        assert!(all.is_sorted_by_key(|row| row.at));
        for row in all {
            if row.probes == 0 {
                assert!(row.loss == "NaN" && row.delay_ms.is_nan(), "{row:?}");
            } else {
                assert!(row.loss == "0%" && row.delay_ms < NOISE_MS, "{row:?}");
            }
        }
    });
}

#[test]
fn link_lost_in_mid_round_delays_no_other_path() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        let _watch = site.start(
            "watch --every 1s --append day.csv --json --hosts h1,h2,h3",
            "verdict",
        );
        let mut pauses: Vec<Duration> = Vec::new();
        // A stall of the machine may spoil an attempt.
        let is_on_time = (0..5).any(|_| {
            // A new session gets extra time at first.
            (0..3).for_each(|_| expect_round(&site, 6));
            let since = rows(&site, "day.csv").last().unwrap().at;
            let mid_round = since + Duration::from_millis(1_350);
            std::thread::sleep(
                mid_round
                    .duration_since(SystemTime::now())
                    .unwrap_or_default(),
            );
            site.shell_on(
                2,
                "ip route add blackhole 10.9.0.0/25; ip route add blackhole 10.9.0.128/25",
            );
            (0..2).for_each(|_| expect_round(&site, 2));
            let mut healthy = rows(&site, "day.csv");
            site.shell_on(2, "ip route flush type blackhole");
            healthy.retain(|row| row.at >= since && row.path == "h1,h2" && row.loss == "0%");
            pauses = healthy
                .windows(2)
                .map(|pair| pair[1].at.duration_since(pair[0].at).unwrap())
                .collect();
            pauses.len() >= 3 && pauses.iter().all(|pause| *pause < Duration::from_secs(2))
        });
        assert!(is_on_time, "{pauses:?}");
        expect_round(&site, 6);
    });
}

#[test]
fn real_latency_and_outages_are_recorded_as_measured() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 4);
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
        site.run("set h1 h2 --delay 50ms --hosts h1,h2", 0);
        let measure = "measure --probes 5 --tolerance 0%,45ms --append day.csv --csv now.csv \
                       --force --hosts h1,h2";
        site.run(measure, 0);
        let matrix = fs::read_to_string(site.fixture.path("now.csv")).unwrap();
        let line = matrix.lines().find(|line| line.starts_with("h1,")).unwrap();
        let cell: f64 = line.rsplit(',').next().unwrap().parse().unwrap();
        let first = rows(&site, "day.csv");
        // The hosts share no clock, so each direction has half of the round trip.
        for delay_ms in [cell, first[0].delay_ms, first[1].delay_ms] {
            assert!((99.0..100.0 + NOISE_MS).contains(&delay_ms), "{delay_ms}");
        }

        site.run("partition h1 h2 --hosts h1,h2", 0);
        site.try_run(measure);
        let cut = rows(&site, "day.csv").remove(2);
        assert_eq!([cut.path, cut.loss], ["h1,h2", "100%"]);
        let matrix = fs::read_to_string(site.fixture.path("now.csv")).unwrap();
        assert!(matrix.contains("\nh2,NA,"), "{matrix}");
    });
}

#[test]
fn host_without_a_login_is_an_outage_only_if_it_is_silent() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        let measure = "measure --probes 3 --append day.csv --hosts h1,h2,h3";
        site.run(measure, 0);
        site.fixture.go_offline(2);
        site.run(measure, 1);
        assert!(rows(&site, "day.csv").iter().all(|row| row.loss == "0%"));

        site.shell_on(2, "echo 1 > /proc/sys/net/ipv4/icmp_echo_ignore_all");
        site.run(measure, 1);
        let losses: Vec<String> = rows(&site, "day.csv")
            .drain(12..)
            .map(|row| format!("{} {}", row.path, row.loss))
            .collect();
        assert_eq!(
            losses,
            [
                "h1,h2 0%",
                "h1,h3 100%",
                "h2,h1 0%",
                "h2,h3 100%",
                "h3,h1 100%",
                "h3,h2 100%"
            ]
        );
        assert_line(
            &site.run("report day.csv --check", 1),
            &["Node h3", "outage"],
        );

        site.run("measure --probes 3 --append two.csv --hosts h1,h3", 1);
        assert!(rows(&site, "two.csv").iter().all(|row| row.loss == "100%"));
    });
}
