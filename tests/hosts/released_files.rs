//! Tests that the host files of release 0.6.0 work, and that its JSON fields remain.

use std::fs;

use longhaul_harness::{fixtures, programs};
use serde_json::Value;

use crate::fixture::in_own_namespaces;
use crate::json_fields::missing;
use crate::site::{Layout, Site};

fn stored(name: &str) -> String {
    fixtures::text("0.6.0", &format!("files/{name}"))
}

fn site_with(files: &[&str]) -> Site {
    let site = Site::new(Layout::Flat, 3);
    for name in files {
        site.fixture.write(name, &stored(name));
    }
    site
}

#[test]
fn labelled_hosts_keep_the_released_fields() {
    in_own_namespaces(|| {
        let site = site_with(&["hosts.txt", "net.csv"]);
        let run = |command: &str| site.run(&format!("{command} --hosts hosts.txt"), 0);

        run("apply net.csv --for 20m");
        site.fixture.assert_round_trip(0, 1, 80.0);
        run("set paris oslo --delay 60ms --only 5432 --for 10m --json=set.json");
        run("partition tokyo --for 5m");
        run("status --json=status.json");
        run("clear");

        for name in ["set.json", "status.json"] {
            let released: Value = stored(name).parse().unwrap();
            let current = fs::read_to_string(site.fixture.path(name)).unwrap();
            assert_eq!(
                missing(&released, &current.parse().unwrap()),
                None,
                "{name}"
            );
        }
    });
}

#[test]
fn ansible_inventory_keeps_its_regions() {
    programs::require("ansible-inventory");
    in_own_namespaces(|| {
        let site = site_with(&["hosts.ini"]);
        site.fixture.write(
            "regions.csv",
            ",eu-west-1,ap-northeast-1\neu-west-1,0,30\nap-northeast-1,30,0\n",
        );

        site.run("apply regions.csv --for 20m --hosts hosts.ini", 0);

        site.fixture.assert_round_trip(0, 1, 0.0);
        site.fixture.assert_round_trip(1, 2, 60.0);
        site.run("clear --hosts hosts.ini", 0);
    });
}
