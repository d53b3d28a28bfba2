//! Tests of the choice among several networks, and of the proofs for each.

use std::fs::{self, File};

use longhaul_harness::contract::fastest_ms;
use longhaul_harness::{manual, wait_until};

use crate::fixture::{by_v4, in_own_namespaces};
use crate::site::{APPLIED_MS, FORWARD, Layout, Site, assert_line};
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
        let printed = site.run("set h1 h2 --delay 50ms --hosts h1,h2", 0);
        manual::assert_shown("docs/testbeds/hosts.md", "longhaul set", &printed);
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
    let options = "-v --hosts h1,h2 --probes 5 --tolerance 0%,45ms";
    site.run("apply net.csv --for 10m --hosts h1,h2", 0);
    let verified = site.run(&format!("verify net.csv --output v{code} {options}"), code);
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

#[test]
fn policy_routes_and_routed_bridges_are_impaired() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 2);
        for (own, peer) in [(1, 2), (2, 1)] {
            site.shell_on(
                own - 1,
                &format!(
                    "ip address flush dev eth1
                     ip address add 10.4{own}.0.1/24 dev eth1
                     ip route add 10.40.0.0/14 via 10.4{peer}.0.1 dev eth1 onlink table 7
                     ip rule add from 10.4{own}.0.1 table 7
                     ip link add cni0 up type bridge
                     ip address add 10.50.{own}.1/24 dev cni0
                     ip route add 10.50.{peer}.0/24 via 10.9.0.{peer}
                     ip link add cni1 up type bridge
                     ip address add 10.60.{own}.1/24 dev cni1
                     ip route add 10.60.{peer}.0/24 via 10.9.0.{peer} table 8
                     ip rule add from 10.60.{own}.1 table 8"
                ),
            );
        }
        site.run("apply net.csv --for 10m --hosts h1,h2", 0);
        for ends in [
            "10.41.0.1 10.42.0.1",
            "10.50.1.1 10.50.2.1",
            "10.60.1.1 10.60.2.1",
        ] {
            let ping = site
                .fixture
                .on(0, &format!("ping -n -c 5 -i 0.05 -I {ends}"));
            assert!(
                (APPLIED_MS..1.5 * APPLIED_MS).contains(&fastest_ms(&ping)),
                "{ping}"
            );
        }
    });
}

#[test]
fn member_that_routes_fails_verification() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 3);
        site.shell_on(0, FORWARD);
        site.shell_on(1, "ip route add 10.9.0.3 via 10.9.0.1");
        let printed = site.run("apply net.csv --for 10m --hosts h1,h2,h3", 0);
        assert_line(&printed, &["`h1` is the router of h2"]);
        let printed = site.run("measure --probes 3 --hosts h1,h2,h3", 1);
        assert_line(&printed, &["forwards", "h2 → h3 at 10.9.0.3"]);

        site.run("clear --hosts h1,h2,h3", 0);
        site.fixture.inventory("edge.yaml", by_v4, |host| {
            format!("addresses: [{}]", by_v4(host))
        });
        let printed = site.run("set n1 n3 --delay 50ms --hosts edge.yaml", 0);
        assert_line(&printed, &["`n1` is the router of n2"]);

        site.run("clear --hosts edge.yaml", 0);
        write_inventory(&site, "eth1");
        let printed = site.run("set n1 n3 --delay 50ms --hosts edge.yaml", 0);
        assert!(!printed.contains("is the router"), "{printed}");
    });
}

#[test]
fn refused_apply_keeps_the_earlier_interface() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 2);
        site.fixture.write(
            "up.yaml",
            "apiVersion: longhaul/v1\nmatrix: net.csv\nnodes: {h1: {up: 100mbit}}\n",
        );
        site.run("apply up.yaml --for 10m --hosts h1,h2 --interface eth1", 0);
        let printed = site.run("apply up.yaml --for 10m --hosts h1,h2", 2);
        assert_line(
            &printed,
            &["--interface", "every node keeps its previous delays"],
        );
        let status = site.run("status --hosts h1,h2", 0);
        assert!(!status.contains("another program"), "{status}");
        site.run("set h2 h1 --delay 100ms --hosts h1,h2", 0);
        assert_only_eth1(&site, 150.0);
    });
}

#[test]
fn network_that_comes_up_after_sshd_is_restored() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::TwoNetworks, 2);
        let file = site.fixture.path("holder");
        let mut holder = site.spawn(
            &["apply", "net.csv", "--hosts=h1,h2"],
            File::create(&file).unwrap(),
        );
        let wait_for =
            |text| wait_until(text, || fs::read_to_string(&file).unwrap().contains(text));
        wait_for("Ctrl-C");
        site.fixture.shut_down(1);
        site.shell_on(1, "ip address del 10.10.1.2/24 dev eth1");
        site.fixture.boot(1);
        wait_for("have been restored");
        site.shell_on(1, "ip address add 10.10.1.2/24 dev eth1");
        wait_until("eth1 is restored", || {
            site.try_run("status --hosts h1,h2").0 == Some(0)
        });
        site.assert_pairs(&[(0, 1, APPLIED_MS)]);
        holder.kill().unwrap();
        holder.wait().unwrap();
    });
}

#[test]
fn added_address_is_named_until_the_next_change() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 2);
        site.run("apply net.csv --for 10m --hosts h1,h2", 0);
        site.shell_on(1, "ip address add 10.10.1.22/24 dev eth1");
        let printed = site.run("status --hosts h1,h2", 1);
        assert_line(&printed, &["h1", "`h2`, which has 10.10.1.22 now"]);
        site.run("set h2 h1 --delay 100ms --hosts h1,h2", 0);
        site.assert_destination(0, "10.10.1.22", 150.0);
    });
}
