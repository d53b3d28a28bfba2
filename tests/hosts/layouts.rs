//! Tests of lists of names on the network layouts of real testbeds.

use std::fs::File;
use std::path::PathBuf;
use std::process::Child;

use longhaul_harness::contract::Subject;

use crate::fixture::in_own_namespaces;
use crate::site::{APPLIED_MS, Layout, Site, assert_line, is_user_mode_linux, name};
use crate::traffic::CUT;

/// Checks all traffic among the first two hosts and the last one: with a delay, with a partition,
/// and after it. `first_addresses` are those that longhaul must print for h1.
fn check_paths(layout: Layout, count: usize, first_addresses: &[&str]) {
    in_own_namespaces(|| {
        let site = Site::new(layout, count);
        let hosts = (0..count).map(name).collect::<Vec<_>>().join(",");
        let last = count - 1;
        let delayed = [
            (0, 1, APPLIED_MS),
            (0, last, APPLIED_MS),
            (1, last, APPLIED_MS),
        ];

        let printed = site.run(&format!("apply -v net.csv --for 20m --hosts {hosts}"), 0);
        for address in first_addresses {
            assert_line(&printed, &["h1: ", address]);
        }
        for bridge in ["172.17.0.1 on", "172.18.0.1 on"] {
            assert!(!printed.contains(bridge), "{printed}");
        }
        if is_user_mode_linux() {
            let qdiscs = site.qdiscs(0);
            assert!(qdiscs.contains("qdisc netem"), "{qdiscs}");
        }
        site.assert_pairs(&delayed);

        // The kernel with netem has no nftables for interfaces, so multicast crosses the partition.
        let leaks = is_user_mode_linux();
        let printed = site.run(&format!("partition h2 --hosts {hosts}"), leaks.into());
        assert_eq!(printed.contains("FAIL: on `h2`, multicast"), leaks);
        site.assert_pairs(&[(0, 1, CUT), (0, last, APPLIED_MS), (1, last, CUT)]);
        assert!(!site.reaches_ssh_port(last, 1));
        if !ssh_passes_h1(layout) {
            assert!(!site.reaches_ssh_port(0, 1));
        }

        site.run(&format!("heal --hosts {hosts}"), 0);
        site.assert_pairs(&delayed);

        // Every command takes seconds there, so one layout stands for all.
        if is_user_mode_linux() && layout != Layout::TwoNetworks {
            return;
        }
        if layout == Layout::Docker {
            site.run(&format!("partition h2 --only 22 --hosts {hosts}"), 0);
            assert!(!site.reaches_ssh_port(last, 1));
            site.assert_pairs(&[(1, last, APPLIED_MS)]);
        }
        site.run(&format!("clear --hosts {hosts}"), 0);
        site.wait_until_clean();
        site.assert_pairs(&[(0, 1, 0.0)]);
    });
}

fn ssh_passes_h1(layout: Layout) -> bool {
    matches!(layout, Layout::HeadNode | Layout::Member)
}

/// The hosts h2 and h3 of a site, with h1 if it has a role in the layout. h4 joins later.
struct Selection {
    site: Site,
    has_h1: bool,
    has_h4: bool,
}

impl Subject for Selection {
    fn folder(&self) -> PathBuf {
        self.site.fixture.path("")
    }

    fn start(&self, arguments: &[&str], output: File) -> Child {
        self.site.spawn(arguments, output)
    }

    fn options(&self) -> &'static str {
        match (self.has_h1, self.has_h4) {
            (false, false) => "--hosts h2,h3",
            (false, true) => "--hosts h2,h3,h4",
            (true, false) => "--hosts h2,h3,h1",
            (true, true) => "--hosts h2,h3,h1,h4",
        }
    }

    fn other_options(&self) -> &'static str {
        if self.has_h1 {
            "--hosts h1,h3,h2"
        } else {
            "--hosts h3,h2"
        }
    }

    fn entries(&self) -> &'static [&'static str] {
        if self.has_h1 {
            &["h2", "h3", "h1"]
        } else {
            &["h2", "h3"]
        }
    }

    fn ping(&self, options: &str) -> String {
        self.site.fixture.begin_on(1, &format!("ping {options} h3"))()
    }

    fn plan_testbed(&self) -> Option<&'static str> {
        Some("hosts")
    }

    fn add_member(&mut self) -> bool {
        self.has_h4 = true;
        true
    }
}

fn check_contract(layout: Layout) {
    in_own_namespaces(|| {
        longhaul_harness::contract::check(&mut Selection {
            site: Site::new(layout, 4),
            has_h1: ssh_passes_h1(layout),
            has_h4: false,
        });
    });
}

/// `tests/run` also runs these with netem.
mod paths {
    use super::{Layout, check_paths};

    #[test]
    fn management_and_experiment_network() {
        check_paths(
            Layout::TwoNetworks,
            3,
            &["10.10.1.1 on eth1", "10.9.0.1", "on eth0"],
        );
    }

    #[test]
    fn public_addresses_behind_nat() {
        check_paths(Layout::Cloud, 3, &["203.0.113.1", "10.9.0.1"]);
    }

    #[test]
    fn head_node_as_jump_host() {
        check_paths(Layout::HeadNode, 3, &["10.10.1.1"]);
    }

    #[test]
    fn command_on_a_member() {
        check_paths(Layout::Member, 3, &["10.9.0.1"]);
    }

    #[test]
    fn same_docker0_on_every_host() {
        check_paths(Layout::Docker, 3, &["10.9.0.1"]);
    }

    #[test]
    fn many_hosts_behind_a_default_sshd() {
        // User-Mode Linux has one slow processor, and the backend does not affect logins.
        let count = if super::is_user_mode_linux() { 3 } else { 20 };
        check_paths(Layout::JumpHost, count, &[]);
    }

    #[test]
    fn overlay_is_delayed_once() {
        check_paths(Layout::Overlay, 3, &[]);
    }
}

mod contract {
    use super::{Layout, check_contract};

    #[test]
    fn management_and_experiment_network() {
        check_contract(Layout::TwoNetworks);
    }

    #[test]
    fn public_addresses_behind_nat() {
        check_contract(Layout::Cloud);
    }

    #[test]
    fn head_node_as_jump_host() {
        check_contract(Layout::HeadNode);
    }

    #[test]
    fn command_on_a_member() {
        check_contract(Layout::Member);
    }

    #[test]
    fn same_docker0_on_every_host() {
        check_contract(Layout::Docker);
    }

    #[test]
    fn hosts_behind_a_default_sshd() {
        check_contract(Layout::JumpHost);
    }
}
