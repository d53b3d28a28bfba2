//! Single runs of `apply --refresh`, and `verify` on delayed hosts. `refresh_loop` has the loop.

use std::fs::{self, File};
use std::time::{Duration, Instant, SystemTime};

use longhaul_harness::wait_until;
use serde_json::Value;

use crate::fixture::in_own_namespaces;
use crate::site::{APPLIED_MS, Layout, Site, assert_line};
use crate::traffic::CUT;

const REFRESH: &str = "apply net.csv --for 10m --refresh --hosts h1,h2,h3";

#[test]
fn plain_apply_names_the_option_for_a_dead_host() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        site.fixture.go_offline(2);

        let printed = site.run("apply net.csv --for 10m --hosts h1,h2,h3", 2);
        assert!(printed.contains("--refresh"), "{printed}");
        site.assert_pairs(&[(0, 1, 0.0)]);

        site.run(&format!("{REFRESH} --json=result.json"), 1);
        let result = fs::read_to_string(site.fixture.path("result.json")).unwrap();
        let result: Value = result.parse().unwrap();
        let missed = result["not_served"].as_object().unwrap();
        assert_eq!(missed.keys().collect::<Vec<_>>(), ["h3"]);
        site.assert_pairs(&[(0, 1, APPLIED_MS)]);
    });
}

#[test]
fn silent_hosts_cost_one_login_timeout_together() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 4);
        let refresh = format!("{REFRESH},h4");
        site.run(&refresh, 0);

        for host in [0, 2] {
            let drop = "nft 'table inet dead {
                chain input { type filter hook input priority 0; tcp dport 22 drop; }
            }'";
            site.shell_on(host, drop);
        }
        let start = Instant::now();
        let printed = site.run(&refresh, 1);
        let elapsed = start.elapsed();

        assert_line(&printed, &["lost: `h1`", "timed out"]);
        assert_line(&printed, &["lost: `h3`", "timed out"]);
        // A login has 10 seconds.
        assert!(elapsed < Duration::from_secs(20), "{elapsed:?}");
        site.assert_pairs(&[(1, 3, APPLIED_MS)]);
    });
}

#[test]
fn rebooted_host_gets_its_faults_back_with_their_ends() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        site.run(REFRESH, 0);
        site.run("partition h3 h1 --one-way --for 20s --hosts h1,h2,h3", 0);
        let end = Instant::now() + Duration::from_secs(20);
        site.run("set h3 h2 --delay +50ms --hosts h1,h2,h3", 0);
        site.fixture.shut_down(2);
        site.fixture.boot(2);

        assert_line(
            &site.run(REFRESH, 0),
            &["back: `h3`", "had lost its delays"],
        );
        let is_cut = site.round_trip_ms(2, 0) == CUT;
        assert!(is_cut || Instant::now() + Duration::from_secs(2) > end);

        site.wait_for_round_trip(2, 0, APPLIED_MS);
        site.assert_triangle([APPLIED_MS, APPLIED_MS, APPLIED_MS + 50.0]);
        site.run("status --hosts h1,h2,h3", 0);
    });
}

#[test]
fn host_that_missed_a_new_matrix_fails_status_and_verify() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        site.run(REFRESH, 0);
        site.fixture.go_offline(2);
        site.fixture
            .write("net.csv", ",h1,h2,h3\nh1,0,5,5\nh2,5,0,5\nh3,5,5,0\n");
        site.run(REFRESH, 1);
        site.fixture.come_online(2);

        let status = site.run("status --hosts h1,h2,h3", 1);
        assert_line(&status, &["h3", "missed a matrix"]);
        let verify = "verify net.csv --probes 3 --tolerance 15ms --hosts h1,h2,h3";
        assert_line(&site.run(verify, 1), &["FAIL", "on testbed `hosts`"]);

        site.run(REFRESH, 0);
        site.run("status --hosts h1,h2,h3", 0);
        site.assert_triangle([10.0; 3]);
    });
}

#[test]
fn hosts_without_delays_do_not_pass() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 2);
        // The delays are within this tolerance of none.
        let options = "--probes 3 --tolerance 1s --hosts h1,h2";

        for option in ["", " --require-delays"] {
            let printed = site.run(&format!("verify net.csv {options}{option}"), 1);
            assert_line(&printed, &["has no delays", "longhaul apply"]);
        }
        for command in [&format!("measure {options}"), "status --hosts h1,h2"] {
            let printed = site.run(command, 0);
            assert!(!printed.contains("PASS"), "{printed}");
        }
        site.wait_until_clean();
    });
}

#[test]
fn last_end_counts() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        site.run("apply net.csv --for 3w --hosts h1,h2,h3", 0);

        let latest = SystemTime::now() + Duration::from_mins(20);
        for command in [
            "apply net.csv --for 10m --hosts h1,h2,h3",
            &format!("{REFRESH} -v"),
            "status --hosts h1,h2,h3",
        ] {
            let printed = site.run(command, 0);
            let mut words = printed.split([' ', ',', '\n']);
            let first = words.find_map(|word| humantime::parse_rfc3339(word).ok());
            assert!(first.unwrap() < latest, "{printed}");
        }
    });
}

#[test]
fn simultaneous_operators_never_fail_each_other() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        for round in 0..4 {
            let lists = ["h1,h2,h3", "h3,h2,h1", "h2,h3,h1"];
            let runs = lists.map(|list| {
                site.is_second_operator ^= true;
                let line = REFRESH.replace("h1,h2,h3", list);
                let log = site.fixture.path(&format!("{round}-{list}.log"));
                let arguments: Vec<_> = line.split(' ').collect();
                (site.spawn(&arguments, File::create(&log).unwrap()), log)
            });

            for (mut run, log) in runs {
                let is_success = run.wait().unwrap().success();
                assert_eq!((is_success, &*fs::read_to_string(log).unwrap()), (true, ""));
            }
        }
        site.assert_triangle([APPLIED_MS; 3]);
    });
}

#[test]
fn addresses_that_bypass_the_delays_fail_status_and_measure() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 2);
        let inventory = "apiVersion: longhaul/v1\ntestbed: edge\nhosts:
  - {name: h1, addresses: [10.10.1.1]}
  - {name: h2, addresses: [10.10.1.2]}\n";
        site.fixture.write("edge.yaml", inventory);
        let added = "ip address add 10.10.1.32/24 dev eth1";
        let replaced = "ip address flush dev eth1; ip address add 10.10.1.42/24 dev eth1";

        for (hosts, script, address) in [
            ("edge.yaml", replaced, "10.10.1.42"),
            ("h1,h2", added, "10.10.1.32"),
        ] {
            let run = |command: &str, code| site.run(&format!("{command} --hosts {hosts}"), code);
            run("apply net.csv --for 10m --refresh", 0);
            site.shell_on(1, script);

            assert_line(&run("status", 1), &["h1", "addresses of `h2`"]);
            let measured = run("measure --probes 2", 1);
            assert_line(&measured, &["drift on `h1`", "addresses of `h2`"]);
            assert_line(
                &run("apply net.csv --for 10m --refresh", 0),
                &["back: `h2`"],
            );
            run("status", 0);
            site.assert_destination(0, address, APPLIED_MS);
            run("clear", 0);
        }
    });
}

#[test]
fn host_that_missed_clear_does_not_bring_faults_back() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        site.run(REFRESH, 0);
        site.run("partition h1 h2 --hosts h1,h2,h3", 0);
        site.fixture.go_offline(2);
        site.run("clear --hosts h1,h2,h3", 2);
        site.run(REFRESH, 1);
        site.fixture.come_online(2);

        site.run(REFRESH, 0);
        site.assert_triangle([APPLIED_MS; 3]);
        let status = site.run("status --hosts h1,h2,h3", 0);
        assert!(!status.contains("between"), "{status}");
    });
}

#[test]
fn fault_outlasts_a_reboot_of_both_ends_with_a_note() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        site.run(REFRESH, 0);
        site.run("partition h1 h2 --hosts h1,h2,h3", 0);
        for host in [0, 1] {
            site.fixture.shut_down(host);
            site.fixture.boot(host);
        }

        assert_line(&site.run(REFRESH, 0), &["between h1 and h2", "restored"]);
        site.assert_triangle([CUT, APPLIED_MS, APPLIED_MS]);
        assert_eq!(site.run(REFRESH, 0), "");
    });
}

#[test]
fn hosts_leave_and_join() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        let without_h3 = REFRESH.replace(",h3", "");
        site.run(&without_h3, 0);
        site.run("partition h1 --hosts h1,h2", 0);
        site.run(REFRESH, 0);
        site.assert_triangle([CUT, CUT, APPLIED_MS]);
        site.run("status --hosts h1,h2,h3", 0);
        site.run("heal --hosts h1,h2,h3", 0);

        // This command has left h3 out on purpose.
        site.run("partition h1 --hosts h1,h2", 0);
        assert_line(&site.run(REFRESH, 0), &["applies only among h1,h2"]);
        site.assert_triangle([CUT, APPLIED_MS, APPLIED_MS]);
        site.run("heal --hosts h1,h2,h3", 0);

        // A host that returns takes the `heal` that has not named it.
        site.run("partition h2 h3 --hosts h1,h2,h3", 0);
        site.run(&without_h3, 0);
        site.run("heal --hosts h1,h2", 1);
        site.run(REFRESH, 0);
        site.assert_triangle([APPLIED_MS; 3]);
        site.run("heal --hosts h1,h2,h3", 0);

        site.write_matrix("net.csv", 2);
        assert_line(&site.run(REFRESH, 1), &["does not list the node `h3`"]);
    });
}

#[test]
fn host_that_joins_a_region_shares_its_fault() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        site.fixture
            .write("regions.csv", "# kind: one-way\n,eu,us\neu,5,50\nus,50,5\n");
        let inventory = "apiVersion: longhaul/v1\ntestbed: edge\nhosts:\n\
                         - {name: h1, region: eu}\n- {name: h2, region: us}\n";
        let refresh = "apply --hosts edge.yaml regions.csv --for 10m --refresh";
        site.fixture.write("edge.yaml", inventory);
        site.run(refresh, 0);
        site.run("partition us --hosts edge.yaml --for 10m", 0);

        let grown = format!("{inventory}- {{name: h3, region: us}}\n");
        site.fixture.write("edge.yaml", &grown);
        site.run(refresh, 0);
        site.assert_triangle([CUT, CUT, 10.0]);

        site.fixture.write(
            "edge.yaml",
            &grown.replace("h2, region: us", "h2, region: eu"),
        );
        site.run(refresh, 0);
        site.assert_triangle([10.0, CUT, CUT]);

        // The last `--for` wins.
        site.run("partition us --hosts edge.yaml --for 3s", 0);
        site.wait_for_round_trip(0, 2, 100.0);
        site.wait_for_round_trip(1, 2, 100.0);
        site.run("status --hosts edge.yaml", 0);
    });
}

#[test]
fn retired_host_is_forgotten_after_its_delays() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        let without_h3 = REFRESH.replace(",h3", "");
        site.run(&REFRESH.replace("10m", "15s"), 0);
        site.run(&without_h3, 0);

        wait_until("h3 is forgotten", || {
            site.run(&without_h3, 0);
            site.try_run("heal --hosts h1,h2").0 == Some(0)
        });
        site.wait_for_round_trip(2, 0, 0.0);
        site.run("clear --hosts h1,h2", 0);
    });
}
