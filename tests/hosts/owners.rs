//! Hosts know who keeps their matrix, and keep it through errors in its file.

use std::fs;
use std::time::{Duration, SystemTime};

use serde_json::Value;

use crate::fixture::in_own_namespaces;
use crate::site::{APPLIED_MS, Layout, Site, assert_line};

const CRON: &str = "apply net.csv --for 10m --refresh --hosts h1,h2";
const TRIAL_MS: f64 = 20.0;

fn site() -> Site {
    let site = Site::new(Layout::Flat, 2);
    site.fixture
        .write("trial.csv", ",h1,h2\nh1,0,10\nh2,10,0\n");
    site
}

fn node_status(site: &Site, hosts: &str) -> Value {
    let printed = site.run(&format!("status --json --hosts {hosts}"), 0);
    printed.parse::<Value>().unwrap()["nodes"]["h1"].take()
}

#[test]
fn kept_matrix_is_not_replaced() {
    in_own_namespaces(|| {
        let mut site = site();
        site.run(CRON, 0);
        let file = site.fixture.path("net.csv").display().to_string();
        let owner = node_status(&site, "h1,h2")["owner"].take();
        assert_eq!(owner["file"], file);
        assert_line(
            &site.run("status --hosts h1,h2", 0),
            &[&file, "of user", "is refreshed"],
        );

        site.is_second_operator = true;
        for (command, code) in [
            ("apply trial.csv --for 2h", 2),
            ("apply trial.csv", 2),
            ("replay --every 1s trial.csv net.csv", 2),
            ("apply trial.csv --for 2h --refresh", 1),
        ] {
            let printed = site.run(&format!("{command} --hosts h2,h1"), code);
            assert_line(&printed, &["a refresh keeps", &file, "longhaul clear"]);
        }
        site.assert_pairs(&[(0, 1, APPLIED_MS)]);

        site.is_second_operator = false;
        assert_eq!(site.run(CRON, 0), "");
        assert_eq!(node_status(&site, "h1,h2")["owner"], owner);

        site.fixture
            .write("copy.csv", &fs::read_to_string(&file).unwrap());
        site.run("apply copy.csv --for 10m --hosts h1,h2", 0);
        assert_eq!(node_status(&site, "h1,h2")["owner"], owner);

        // The same matrix may move to another file, which can then be edited.
        fs::rename(file, site.fixture.path("moved.csv")).unwrap();
        let moved = CRON.replace("net.csv", "moved.csv");
        assert_eq!(site.run(&moved, 0), "");
        fs::copy(
            site.fixture.path("trial.csv"),
            site.fixture.path("moved.csv"),
        )
        .unwrap();
        assert_eq!(site.run(&moved, 0), "");
        site.assert_pairs(&[(0, 1, TRIAL_MS)]);
    });
}

#[test]
fn refresh_waits_for_the_last_end_of_another_matrix() {
    in_own_namespaces(|| {
        let site = site();
        site.run("apply trial.csv --for 2h --hosts h1,h2", 0);
        assert_line(
            &site.run(CRON, 1),
            &["not refreshed", "waiting", "trial.csv"],
        );
        assert_eq!(site.run(CRON, 1), "");
        site.assert_pairs(&[(0, 1, TRIAL_MS)]);

        site.run("apply trial.csv --for 1s --hosts h1,h2", 0);
        site.wait_until_clean();
        assert_line(&site.run(CRON, 0), &["is refreshed again"]);
        site.assert_pairs(&[(0, 1, APPLIED_MS)]);
    });
}

#[test]
fn invalid_file_renews_the_last_good_matrix() {
    in_own_namespaces(|| {
        let site = site();
        let inventory = "apiVersion: longhaul/v1\ntestbed: edge\nhosts: [{name: h1}, {name: h2}]\n";
        site.fixture.write("edge.yaml", inventory);
        let cron = |hours| format!("apply net.csv --for {hours}h --refresh --hosts edge.yaml");
        // Without a good matrix, there is nothing to renew.
        site.fixture.write("net.csv", ",h1,h2\nh1,0,2O\nh2,20,0\n");
        site.run(&cron(1), 2);

        let errors = [
            ("net.csv", Some(",h1,h2\nh1,0,2O\nh2,20,0\n")),
            ("net.csv", Some(",h1,h9\nh1,0,20\nh9,20,0\n")),
            ("net.csv", None),
            ("edge.yaml", Some("apiVersion: longhaul/v1\nhosts: [")),
        ];
        for (file, text) in errors {
            site.write_matrix("net.csv", 2);
            site.run(&cron(1), 0);
            match text {
                Some(text) => site.fixture.write(file, text),
                None => fs::remove_file(site.fixture.path(file)).unwrap(),
            }
            assert_line(
                &site.run(&cron(2), 1),
                &["not refreshed", file, "last good matrix"],
            );
            assert_eq!(site.run(&cron(3), 1), "");

            site.fixture.write("edge.yaml", inventory);
            let end = node_status(&site, "edge.yaml")["until"].take();
            let end = humantime::parse_rfc3339(end.as_str().unwrap()).unwrap();
            assert!(end > SystemTime::now() + Duration::from_mins(150));
        }
        site.assert_pairs(&[(0, 1, APPLIED_MS)]);
    });
}
