//! Tests that delays apply to multicast, broadcast, and addresses that nodes add at run time.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use longhaul_harness::skip_without_namespaces;

use super::user::User;

const MATRIX: &str = ",a,b,c,d\na,0,100,400,0\nb,1,0,1,1\nc,1,1,0,1\nd,1,1,1,0\n";

const GROUPS: [&str; 5] = [
    "239.1.1.1",
    "10.77.255.255",
    "255.255.255.255",
    "ff05::1:3",
    "ff02::1%eth0",
];

/// The delays in milliseconds, by the address that the datagrams were sent to.
type Received = BTreeMap<String, Vec<f64>>;

fn shell(user: &User, node: &str, script: &str) -> String {
    user.succeed(&["lab", "exec", node, "--", "sh", "-ec", script])
}

fn up(user: &User, backend: &str) {
    user.write("net.csv", MATRIX);
    user.write("groups.py", include_str!("groups.py"));
    user.succeed(&["lab", "up", "net.csv", "--detach", "--backend", backend]);
}

/// Sends datagrams from node `a` to `addresses`, and returns what `b`, `c` and `d` receive.
fn exchange(user: &User, addresses: &[&str]) -> [Received; 3] {
    let sinks = ["b", "c", "d"].map(|node| {
        let mut command =
            user.command(&["lab", "exec", node, "--", "python3", "groups.py", "sink"]);
        let mut sink = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(sink.stdout.take().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), "ready");
        (sink, lines)
    });
    user.succeed(
        &[
            &["lab", "exec", "a", "--", "python3", "groups.py", "send"],
            addresses,
        ]
        .concat(),
    );
    sinks.map(|(mut sink, lines)| {
        drop(sink.stdin.take());
        let mut received = Received::new();
        for line in lines.map(Result::unwrap) {
            let (address, delay) = line.split_once(' ').unwrap();
            received
                .entry(address.to_owned())
                .or_default()
                .push(delay.parse().unwrap());
        }
        assert!(sink.wait().unwrap().success());
        received
    })
}

/// Asserts that each datagram arrived exactly once, and that the fastest one to each address was
/// delayed by `delay_ms` or slightly more.
#[track_caller]
fn assert_delayed(received: &Received, addresses: &[&str], delay_ms: f64) {
    assert_eq!(received.len(), addresses.len(), "{received:?}");
    for address in addresses {
        let delays = &received[*address];
        let fastest = delays.iter().copied().fold(f64::MAX, f64::min);
        assert!(
            delays.len() == 5 && (delay_ms..delay_ms + 90.0).contains(&fastest),
            "{address}: {delays:?}"
        );
    }
}

#[test]
fn multicast_is_delayed_per_receiver() {
    skip_without_namespaces!();
    for user in User::all() {
        up(&user, "auto");
        let [b, c, d] = exchange(&user, &GROUPS);
        assert_delayed(&b, &GROUPS, 100.0);
        assert_delayed(&c, &GROUPS, 400.0);
        assert_delayed(&d, &GROUPS, 0.0);

        user.succeed(&["set", "a", "b", "--loss", "100%"]);
        let [b, c, _] = exchange(&user, &GROUPS);
        assert_eq!(b, Received::new());
        assert_delayed(&c, &GROUPS, 400.0);
        user.succeed(&["status"]);

        user.succeed(&["clear"]);
        assert!(!shell(&user, "a", "ip link").contains(": lh"));
        for received in exchange(&user, &GROUPS) {
            assert_delayed(&received, &GROUPS, 0.0);
        }
        user.succeed(&["lab", "down"]);
    }
}

/// Adds or deletes, depending on `verb`, three fixed test addresses on `node`.
fn change_addresses(user: &User, node: &str, verb: &str) {
    let commands = ["10.77.9.9/16", "192.168.7.2/24", "fd00:7::2/64"]
        .map(|address| format!("ip address {verb} {address} dev eth0"));
    shell(user, node, &commands.join("; "));
}

#[test]
fn added_and_link_local_addresses_are_delayed() {
    skip_without_namespaces!();
    for user in User::all() {
        up(&user, "auto");
        shell(
            &user,
            "a",
            "ip address add 192.168.7.1/24 dev eth0; ip address add fd00:7::1/64 dev eth0 nodad",
        );
        change_addresses(&user, "b", "add");
        let addresses = [
            "10.77.9.9",
            "192.168.7.2",
            "fd00:7::2",
            "fe80::6c:68ff:fe00:2%eth0",
        ];
        assert_delayed(&exchange(&user, &addresses)[0], &addresses, 100.0);

        // Move the addresses, as in a failover.
        change_addresses(&user, "b", "del");
        change_addresses(&user, "c", "add");
        shell(&user, "a", "ip neighbour flush dev eth0");
        assert_delayed(&exchange(&user, &addresses[..3])[1], &addresses[..3], 400.0);
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn service_rules_apply_to_multicast() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    up(&user, "userspace");
    let rules = "[{to: b, service: 'udp:9000', delay: 200ms}, {to: c, except: ['udp:9000']}]";
    user.write(
        "net.yaml",
        &format!("apiVersion: longhaul/v1\nmatrix: net.csv\npaths: {rules}\n"),
    );
    user.succeed(&["apply", "net.yaml"]);
    let [b, c, _] = exchange(&user, &GROUPS);
    assert_delayed(&b, &GROUPS, 200.0);
    assert_delayed(&c, &GROUPS, 0.0);
    user.succeed(&["lab", "down"]);
}

#[test]
fn multicast_survives_link_flap() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    up(&user, "auto");
    let wait = "timeout 20 sh -c 'until ip route get 239.1.1.1 && ip route get 255.255.255.255 && ip route get ff05::1:3; do sleep 0.05; done'";
    shell(
        &user,
        "a",
        &format!("ip link set eth0 down; ip link set eth0 up; {wait}"),
    );
    assert_delayed(&exchange(&user, &GROUPS[..4])[0], &GROUPS[..4], 100.0);
    user.succeed(&["lab", "down"]);
}

/// Returns `true` if an IPv4 packet of this size gets from `a` to `b` without fragmentation.
fn packet_passes(user: &User, bytes: u32) -> bool {
    let payload = (bytes - 28).to_string();
    let ping = [
        "ping", "-4", "-n", "-c", "1", "-W", "20", "-M", "do", "-s", &payload, "b",
    ];
    user.run(&[&["lab", "exec", "a", "--"][..], &ping].concat())
        .status
        .success()
}

#[test]
fn mtu_limits_packet_size() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.write(
        "net.yaml",
        "apiVersion: longhaul/v1\nmatrix: net.csv\nmtu: 9000\n",
    );
    for (option, mtu) in [(&[][..], 9_000), (&["--mtu", "1280"], 1_280)] {
        user.succeed(&[&["lab", "up", "net.yaml", "--detach"], option].concat());
        assert!(
            packet_passes(&user, mtu) && !packet_passes(&user, mtu + 1),
            "{mtu}"
        );
        user.succeed(&["lab", "down"]);
    }
    let refused = user.fail(&["lab", "up", "net.csv", "--mtu", "576"], 2);
    assert!(refused.contains("from 1280 to 65535"), "{refused}");
}

#[test]
fn other_mac_address_is_reported_and_keeps_downlink() {
    skip_without_namespaces!();
    for user in User::all() {
        up(&user, "auto");
        user.succeed(&["set", "b", "--down", "10mbit"]);
        shell(&user, "b", "ip link set eth0 address 02:00:00:00:00:99");
        shell(
            &user,
            "a",
            "ip neighbour replace 10.77.0.2 lladdr 02:00:00:00:00:99 dev eth0; ping -c 1 -w 10 10.77.0.2",
        );
        let status = user.run(&["status"]);
        let text = String::from_utf8_lossy(&status.stdout);
        assert_eq!(status.status.code(), Some(1), "{text}");
        assert!(
            text.contains("the MAC address of eth0 was changed"),
            "{text}"
        );
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn node_without_its_address_is_drift() {
    skip_without_namespaces!();
    for user in User::all() {
        up(&user, "auto");
        for address in ["10.77.0.2/16", "fd4c:48::2/64"] {
            shell(&user, "b", &format!("ip address del {address} dev eth0"));
            let status = user.run(&["status"]);
            let text = String::from_utf8_lossy(&status.stdout);
            let remedy = format!("ip address add {address} dev eth0");
            assert!(
                status.status.code() == Some(1) && text.contains(&remedy),
                "{text}"
            );

            shell(&user, "b", &remedy);
            user.succeed(&["status"]);
        }
        user.succeed(&["lab", "down"]);
    }
}
