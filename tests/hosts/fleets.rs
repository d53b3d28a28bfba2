//! Hosts that differ from the operator's machine, and `doctor` on them.

use std::fs;

use crate::fixture::in_own_namespaces;
use crate::site::{APPLIED_MS, Layout, Site, assert_line};
use longhaul_harness::{executable, programs, shaping, wait_until};

#[test]
fn installed_longhaul_needs_no_push() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 2);
        let agent = site.fixture.path("h1/bin/longhaul-agent");
        fs::rename(&agent, agent.with_file_name("longhaul")).unwrap();
        executable::write(agent.with_file_name("uname"), "#!/bin/sh\necho riscv64\n");

        let printed = site.run("apply net.csv --for 1m --hosts h1,h2 --push", 0);
        assert!(!printed.contains("warning"), "{printed}");
        site.assert_destination(0, "h2", APPLIED_MS);
        site.run("panic --hosts h1,h2", 0);
        site.wait_until_clean();
        assert!(!site.fixture.path("h0/cache").exists());
    });
}

#[test]
fn doctor_names_the_step_at_which_each_host_fails() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 4);
        assert_line(
            &site.run("doctor --hosts h1,h2,h3,h4", 0),
            &["h4", "3 of 3 answer"],
        );

        site.shell_on(1, "echo 1 > /proc/sys/net/ipv4/icmp_echo_ignore_all");
        fs::remove_file(site.fixture.path("h2/bin/longhaul-agent")).unwrap();
        site.fixture.end_server(3);
        let printed = site.run("doctor --hosts h1,h2,h3,h4", 1);
        assert_line(&printed, &["h1: no answer from h2"]);
        assert_line(&printed, &["h3: ", "--push"]);
        assert_line(&printed, &["h4: ", "Connection refused"]);
        assert_line(&printed, &["FAIL on 3 of 4 hosts"]);
        site.wait_until_clean();
    });
}

#[test]
fn ansible_pattern_selects_this_machine_and_a_group() {
    programs::require("ansible");
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Member, 2);
        site.fixture.end_server(0);
        site.fixture.write("site.ini", "localhost ansible_connection=local\nwindows ansible_connection=winrm\n[edge]\nh2\nbastion\n");
        assert_line(
            &site.run("status --hosts site.ini", 2),
            &["windows", "--limit"],
        );
        assert_line(
            &site.run("status --hosts site.ini --limit edge:!bastoin", 2),
            &["matches no host"],
        );
        assert_line(
            &site.run("status --hosts h1,h2 --limit h2", 2),
            &["needs an Ansible inventory"],
        );

        let hosts = "--hosts site.ini --limit localhost:edge:!bastion";
        site.run(&format!("set localhost h2 --both --delay 50ms {hosts}"), 0);
        site.assert_destination(0, "h2", APPLIED_MS);
        site.run(&format!("clear {hosts}"), 0);
        site.wait_until_clean();
    });
}

#[test]
fn watch_takes_sudo_once_there_are_delays() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 2);
        let bin = site.fixture.path("h0/bin");
        let agent = bin.with_file_name("longhaul-agent");
        fs::rename(bin.join("longhaul-agent"), &agent).unwrap();
        let setpriv = "setpriv --bounding-set=-all --inh-caps=-all --ambient-caps=-all";
        executable::write(
            bin.join("longhaul-agent"),
            &format!("#!/bin/sh\nexec {setpriv} ~/longhaul-agent \"$@\"\n"),
        );
        executable::write(bin.join("id"), "#!/bin/sh\necho 1000\n");
        executable::write(
            bin.join("sudo"),
            "#!/bin/sh\n: > ~/sudo\nshift 2\nexec ~/longhaul-agent \"$@\"\n",
        );
        site.shell_on(
            0,
            "echo $(id -g) $(id -g) > /proc/sys/net/ipv4/ping_group_range",
        );

        let _watch = site.start("watch --json --every 1s --hosts h1,h2", "applied_ms");
        assert!(!site.fixture.path("h0/sudo").exists());
        site.run("set h1 h2 --delay 77ms --hosts h1,h2", 0);
        wait_until("watch knows the delay", || {
            fs::read_to_string(site.fixture.path("watch.log"))
                .unwrap()
                .contains(r#""applied_ms":77"#)
        });
    });
}

#[test]
fn watch_names_a_refused_key() {
    in_own_namespaces(|| {
        let mut site = Site::new(Layout::Flat, 3);
        let _watch = site.start("watch --every 1s --hosts h1,h2,h3", "round 1");
        site.fixture.write("authorized_keys", "");
        site.fixture.go_offline(2);
        site.fixture.come_online(2);

        wait_until("watch names the refusal", || {
            fs::read_to_string(site.fixture.path("watch.log"))
                .unwrap()
                .contains("Permission denied")
        });
    });
}

#[test]
fn root_qdisc_shapes_delayed_packets() {
    const OTHER_FILTER: &str = "tc qdisc add dev eth0 clsact
        tc filter add dev eth0 egress protocol ip u32 match ip dst 192.0.2.9 classid 1:1";

    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 2);
        // Beside another program's filter, longhaul captures with filters too.
        for setup in ["true", OTHER_FILTER] {
            site.shell_on(0, setup);
            let before = site.fixture.network_state(0);
            let shape =
                || site.shell_on(0, &format!("tc qdisc add dev eth0 root {}", shaping::QDISC));
            let is_shaped =
                || shaping::is_shaped(&site.fixture.on(0, &format!("{} h2", shaping::PING)));

            shape();
            site.run("set h1 h2 --delay 100ms --loss 0.0001% --hosts h1,h2", 0);
            assert!(is_shaped());
            site.fixture.assert_round_trip(0, 1, 100.0);

            site.shell_on(0, "tc qdisc del dev eth0 root");
            site.run("status --hosts h1,h2", 0);
            wait_until("the limit is gone", || !is_shaped());
            shape();
            wait_until("a later qdisc shapes", is_shaped);

            site.run("clear --hosts h1,h2", 0);
            site.shell_on(0, "tc qdisc del dev eth0 root");
            wait_until("h1 is as before", || {
                site.fixture.network_state(0) == before && site.fixture.processes(0).is_empty()
            });
        }
    });
}

#[test]
fn own_frames_of_the_capture_device_stay_on_the_host() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 2);
        site.run(
            "apply net.csv --for 1m --backend userspace --hosts h1,h2",
            0,
        );
        site.shell_on(1, "nft 'add table netdev n; add chain netdev n c { type filter hook ingress device eth0 priority 0; }; add rule netdev n c ip daddr 255.255.255.255 counter'");
        let broadcast = |device: &str| {
            site.shell_on(0, &format!("ping -b -c 1 -W 0.3 -I {device} 255.255.255.255 2>&1 | grep '1 packets transmitted'"));
        };

        broadcast("$(ip -br link | grep -o '^lh0[^@]*')");
        broadcast("eth0");
        assert_line(&site.fixture.on(1, "nft list ruleset"), &["packets 1 "]);
    });
}

#[test]
fn doctor_finds_what_would_defeat_a_change() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 2);
        site.shell_on(0, "tc qdisc add dev eth0 clsact; tc filter add dev eth0 egress pref 11 u32 match u32 0 0 classid 1:1");
        site.shell_on(1, "tc qdisc add dev eth0 ingress");
        site.fixture
            .inventory("edge.yaml", crate::fixture::by_v4, |_| String::new());

        let printed = site.run("doctor --hosts edge.yaml", 1);
        assert_line(&printed, &["warning: on n1 (eth0)", "egress filter"]);
        assert_line(&printed, &["n2: ", "ingress qdisc"]);
    });
}
