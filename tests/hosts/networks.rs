//! Tests of the choice among several networks, and of the proofs for each.

use crate::fixture::{by_v4, in_own_namespaces};
use crate::site::{APPLIED_MS, Layout, Site, assert_line};
use crate::traffic::CUT;

/// Asserts the round-trip time between h1 and h2 on eth1, and that eth0 is not impaired.
#[track_caller]
fn assert_only_eth1(site: &Site, expected_ms: f64) {
    site.assert_destination(0, "10.10.1.2", expected_ms);
    site.assert_destination(0, "10.9.0.2", 0.0);
    site.assert_destination(1, "fd09::1", 0.0);
}

/// Writes `edge.yaml` with the addresses of eth1, and the matrix `edge.csv`.
fn write_inventory(site: &Site, interface: &str) {
    site.fixture.inventory("edge.yaml", by_v4, |host| {
        let address = Layout::TwoNetworks.named_address(host);
        format!("interface: {interface}, addresses: [{address}]")
    });
    site.fixture.write("edge.csv", "0,50\n50,0\n");
}

#[test]
fn interface_option_narrows_later_commands_too() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::TwoNetworks, 2);
        site.run("apply net.csv --for 10m --hosts h1,h2 --interface eth1", 0);
        assert_only_eth1(&site, APPLIED_MS);
        site.is_second_operator = true;
        site.run("set h1 h2 --delay 100ms --hosts h2,h1", 0);
        assert_only_eth1(&site, 150.0);
        let printed = site.run("partition h2 --hosts h1,h2", 0);
        assert_line(&printed, &["stays open", "eth0"]);
        assert_only_eth1(&site, CUT);
        site.run("clear --hosts h1,h2", 0);
        site.wait_until_clean();
        // The choice ends with the change.
        site.run("set h1 h2 --delay 50ms --hosts h1,h2", 0);
        site.assert_pairs(&[(0, 1, 50.0)]);
    });
}

#[test]
fn inventory_partition_names_the_open_network() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 2);
        write_inventory(&site, "eth1");
        site.run("apply edge.csv --for 10m --hosts edge.yaml", 0);
        assert_only_eth1(&site, APPLIED_MS);
        let printed = site.run("partition n2 --hosts edge.yaml", 0);
        assert_line(&printed, &["stays open", "eth0"]);
        assert_only_eth1(&site, CUT);
    });
}

#[test]
fn inventory_whose_route_misses_the_interface_is_refused() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 2);
        write_inventory(&site, "eth0");
        for change in ["apply edge.csv", "set n1 n2 --delay 50ms", "partition n2"] {
            let printed = site.run(&format!("{change} --for 10m --hosts edge.yaml"), 2);
            assert_line(&printed, &["eth1"]);
            site.wait_until_clean();
        }
        site.run("heal --hosts edge.yaml", 0);
        site.run("clear --hosts edge.yaml", 0);
    });
}

#[test]
fn public_addresses_serve_as_names() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Cloud, 2);
        site.run(
            "set 203.0.113.1 203.0.113.2 --delay 50ms --hosts 203.0.113.1,203.0.113.2",
            0,
        );
        site.assert_pairs(&[(0, 1, 50.0)]);
    });
}

#[test]
fn proofs_cover_every_impaired_network() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 2);
        assert_proofs(&site, 0);
        // The operator's node now answers for h2's address on eth0, without any delay.
        site.shell_on(
            0,
            "nft 'add table ip detour
             add chain ip detour out { type nat hook output priority 0; }
             add rule ip detour out ip daddr 10.9.0.2 dnat to 10.9.0.3'",
        );
        assert_proofs(&site, 1);
    });
}

fn assert_proofs(site: &Site, code: i32) {
    let options = "--hosts h1,h2 --probes 5 --tolerance 0%,45ms";
    let verified = site.run(&format!("verify net.csv --out v{code} {options}"), code);
    site.run("apply net.csv --for 10m --hosts h1,h2", 0);
    let measured = site.run(&format!("measure {options}"), code);
    site.run("clear --hosts h1,h2", 0);
    for printed in [verified, measured] {
        let mut lines = printed.lines();
        assert!(
            lines.any(|line| line.starts_with("other networks:")),
            "{printed}"
        );
    }
}
