//! A path is all traffic between two hosts, however an inventory names them.

use std::fs;
use std::net::UdpSocket;
use std::time::Duration;

use longhaul_harness::wait_until;

use crate::fixture::{by_v4, in_own_namespaces};
use crate::site::{APPLIED_MS, Layout, Site};
use crate::traffic::CUT;

const REFRESH: &str = "apply net.csv --for 10m --refresh --hosts edge.yaml";

fn write_inventory(site: &Site, [first, second]: [&str; 2]) {
    let hosts = format!("  - {{name: h1{first}}}\n  - {{name: h2{second}}}\n");
    let text = format!("apiVersion: longhaul/v1\ntestbed: edge\nhosts:\n{hosts}");
    site.fixture.write("edge.yaml", &text);
}

/// Asserts that each pair of entries delays and cuts all addresses of both hosts.
fn check_entries(layout: Layout, inventories: &[[&str; 2]]) {
    in_own_namespaces(|| {
        let site = Site::new(layout, 2);
        for entries in inventories {
            write_inventory(&site, *entries);
            assert_eq!(site.run(REFRESH, 0), "");
            site.assert_pairs(&[(0, 1, APPLIED_MS)]);
            site.run("partition h1 --hosts edge.yaml", 0);
            site.assert_pairs(&[(0, 1, CUT)]);
            site.run("clear --hosts edge.yaml", 0);
            site.wait_until_clean();
            fs::remove_dir_all(site.fixture.path("first/.local/state")).unwrap();
        }
    });
}

#[test]
fn both_families_are_impaired() {
    let inventories = [
        [", addresses: [10.9.0.1]", ", addresses: [10.9.0.2]"],
        [", addresses: [\"fd09::1\"]", ", addresses: [10.9.0.77]"],
        ["", ""],
    ];
    check_entries(Layout::Flat, &inventories);
}

#[test]
fn public_and_private_addresses_are_impaired() {
    let inventories = [
        [", interface: eth0", ", addresses: [10.9.0.2]"],
        [", addresses: [203.0.113.1]", ", addresses: [203.0.113.2]"],
    ];
    check_entries(Layout::Cloud, &inventories);
}

#[test]
fn one_entry_selects_the_network_for_all() {
    check_second_network("");
}

#[test]
fn mistyped_address_does_not_select_the_network_of_the_default_route() {
    check_second_network(", addresses: [10.11.1.2]");
}

/// Asserts that exactly eth1 is delayed, if h1 is listed with its address there.
fn check_second_network(second_entry: &str) {
    in_own_namespaces(|| {
        let site = Site::new(Layout::TwoNetworks, 2);
        for host in 0..2 {
            site.shell_on(
                host,
                &format!("ip route add default via {}", by_v4(site.operator)),
            );
        }
        site.shell_on(1, "ip address add 10.10.1.50/24 dev eth1");
        write_inventory(&site, [", addresses: [10.10.1.1]", second_entry]);
        site.run(REFRESH, 0);

        for (from, address, expected_ms) in [
            (0, "10.10.1.2", APPLIED_MS),
            (0, "10.10.1.50", APPLIED_MS),
            (0, "10.9.0.2", 0.0),
            (1, "fd09::1", 0.0),
        ] {
            site.assert_destination(from, address, expected_ms);
        }
    });
}

#[test]
fn failed_look_up_keeps_the_public_addresses() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Cloud, 2);
        // The login must not depend on the names.
        let config = fs::read_to_string(site.fixture.path("ssh_config")).unwrap();
        site.fixture.write(
            "ssh_config",
            &config.replace("HostName h", "HostName 10.9.0."),
        );
        write_inventory(&site, ["", ""]);
        site.run(REFRESH, 0);

        fs::write("/run/hosts", "127.0.0.1 localhost\n").unwrap();
        for _ in 0..2 {
            assert_eq!(site.run(REFRESH, 0), "");
            site.assert_destination(0, "203.0.113.2", APPLIED_MS);
        }
    });
}

/// Returns those `destinations` to which a datagram from the first host reaches `receiver`.
fn reached<'a>(site: &Site, receiver: usize, port: u16, destinations: &[&'a str]) -> Vec<&'a str> {
    let mut reached = destinations.to_vec();
    reached.retain(|destination| {
        let any = if destination.contains(':') {
            "::"
        } else {
            "0.0.0.0"
        };
        let node = site.fixture.node(receiver);
        let socket = node.begin(move || UdpSocket::bind((any, port)))().unwrap();
        socket
            .set_read_timeout(Some(Duration::from_millis(300)))
            .unwrap();

        let target = (destination.to_string(), port);
        site.fixture.node(0).begin(move || {
            let sender = UdpSocket::bind((any, 0)).unwrap();
            sender.set_broadcast(true).unwrap();
            sender.send_to(b"x", target).unwrap();
        })();
        socket.recv(&mut [0]).is_ok()
    });
    reached
}

#[test]
fn partition_cuts_multicast_broadcast_and_link_local_packets() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        for host in 0..3 {
            let script = format!(
                "ip address add fe80::{}/64 dev eth0 nodad; ip route add default dev eth0",
                host + 1
            );
            site.shell_on(host, &script);
        }
        let all = [
            "224.0.0.1",
            "255.255.255.255",
            "10.9.255.255",
            "ff02::1%eth0",
            "fe80::2%eth0",
        ];
        let groups = &all[..4];
        let wait_for_all = || wait_until("all arrive", || reached(&site, 1, 7001, &all) == all);
        wait_for_all();

        site.run("partition h1 h2 --one-way --hosts h1,h2,h3", 0);
        assert_eq!(reached(&site, 1, 7001, &all), [""; 0]);
        assert_eq!(reached(&site, 2, 7001, groups), groups);
        site.run("heal --hosts h1,h2,h3", 0);
        wait_for_all();

        for option in ["--only udp:7001", "--except 7002"] {
            site.run(&format!("partition h2 {option} --hosts h1,h2,h3"), 0);
            assert_eq!(reached(&site, 1, 7001, &all), [""; 0]);
            assert_eq!(reached(&site, 1, 7002, &all), all);
            site.run("heal --hosts h1,h2,h3", 0);
        }

        site.run("partition h2 --for 2s --hosts h1,h2,h3", 0);
        wait_for_all();
    });
}
