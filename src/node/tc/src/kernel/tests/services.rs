//! Tests of services and exclusions with real packets and connections.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;

use nix::sched::{CloneFlags, setns};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, SockaddrIn6, sendto,
    socket,
};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

use super::*;
use crate::test_oracle::{TestPacket, any_probe, any_row};
use longhaul_harness::uninterrupted;

fn counts(interface: &str) -> [u64; 2] {
    let all = std::fs::read_to_string("/proc/thread-self/net/dev").unwrap();
    let line = all
        .lines()
        .find_map(|line| line.trim().strip_prefix(&format!("{interface}:")))
        .unwrap();
    let numbers: Vec<u64> = line
        .split_whitespace()
        .map(|number| number.parse().unwrap())
        .collect();
    [numbers[1], numbers[9]]
}

struct RawSockets([std::os::fd::OwnedFd; 2]);

impl RawSockets {
    fn open() -> Self {
        let open =
            |family| socket(family, SockType::Raw, SockFlag::empty(), SockProtocol::Raw).unwrap();
        Self([AddressFamily::Inet, AddressFamily::Inet6].map(open))
    }

    fn send(&self, test_packet: &TestPacket) {
        let packet = test_packet.packet();
        let sent = match test_packet.destination {
            IpAddr::V4(to) => {
                let to = SockaddrIn::from(std::net::SocketAddrV4::new(to, 0));
                sendto(self.0[0].as_raw_fd(), &packet, &to, MsgFlags::empty())
            }
            IpAddr::V6(to) => {
                let to = SockaddrIn6::from(std::net::SocketAddrV6::new(to, 0, 0, 0));
                sendto(self.0[1].as_raw_fd(), &packet, &to, MsgFlags::empty())
            }
        };
        assert_eq!(sent, Ok(packet.len()), "{test_packet:?}");
    }
}

/// Returns `true` if a row covers IPv6 multicast, whose background traffic would disturb the
/// counts.
fn takes_multicast(row: &Row) -> bool {
    row.paths
        .iter()
        .flat_map(|path| &path.selectors)
        .any(|selector| selector.prefix.addr().is_ipv6() && selector.prefix.prefix_len() < 8)
}

/// Compares the packets expected per delay with the class counters of the device.
fn assert_classes(state: &KernelState, expected: &BTreeMap<Delay, u64>, row: &Row) {
    let shown = run("tc -s class show dev lh0");
    let mut found: BTreeMap<Delay, u64> = BTreeMap::new();
    for class in shown.split("class htb ").skip(1) {
        let minor = class.split([':', ' ']).nth(1).unwrap();
        let id =
            longhaul_shaping::ClassId::from_minor(u16::from_str_radix(minor, 16).unwrap()).unwrap();
        let Some(KernelObjectConfig::Leaf(netem)) = state.get(&KernelObjectKey::Leaf(id)) else {
            panic!("no leaf for {minor}")
        };
        let packets = number_after(class, " bytes ");
        if packets > 0 {
            *found.entry(netem.delay).or_default() += packets;
        }
    }
    assert_eq!(found, *expected, "{row:?}");
}

/// For random impairments and packets, the kernel captures exactly what the oracle predicts, and
/// assigns each packet to the HTB class for its delay. Another program's later filter list sees all
/// other packets, including excluded ones.
#[test]
fn kernel_capture_matches_oracle() {
    let Some(_lab) = lab(FILTERS) else { return };
    let far = fastest_neighbour();
    for family in ["", "-6 "] {
        let gateway = if family.is_empty() {
            "10.77.0.2"
        } else {
            "fd77::2"
        };
        run(&format!("ip {family}route add default via {gateway}"));
        run(&format!(
            "ip {family}neighbour replace {gateway} lladdr {far} nud permanent dev eth0"
        ));
    }
    run("ip link add sink0 type veth peer name sink1");
    for device in ["sink0", "sink1"] {
        run(&format!("ip link set {device} addrgenmode none arp off up"));
    }
    run("tc qdisc add dev eth0 clsact");
    // Match only the test's packets: the kernel occasionally sends its own.
    for list in [
        "ip pref 30000 u32 match ip dst 10.0.0.0/14",
        "ipv6 pref 30001 u32 match ip6 dst fd00::/16",
    ] {
        let away = "action mirred egress redirect dev sink0";
        run(&format!(
            "tc filter add dev eth0 egress protocol {list} {away}"
        ));
    }
    let sockets = RawSockets::open();
    let mut runner = TestRunner::deterministic();
    let row = any_row().prop_filter("multicast", |row| !takes_multicast(row));
    both(|tc, backend| {
        for _ in 0..8 {
            let row = row.new_tree(&mut runner).unwrap().current();
            apply(tc, &row, backend);
            if !row.paths.is_empty() {
                try_packets(&row, backend, &sockets, &mut runner, &tc.current().unwrap());
            }
            clear(tc).unwrap();
        }
    });
}

fn fastest_neighbour() -> String {
    fastest_ping("10.77.0.2");
    let neighbours = run("ip neighbour show to 10.77.0.2");
    let address = neighbours.split("lladdr ").nth(1).unwrap();
    address.split_whitespace().next().unwrap().to_owned()
}

fn try_packets(
    row: &Row,
    backend: Backend,
    sockets: &RawSockets,
    runner: &mut TestRunner,
    state: &KernelState,
) {
    // An IFB counts redirected packets as received, a veth pair as sent.
    let side = usize::from(backend == Backend::Userspace);
    let start = counts("lh0")[side];
    let mut taken = 0;
    let mut expected = BTreeMap::new();
    for _ in 0..60 {
        let packet = any_probe().new_tree(runner).unwrap().current();
        let meets = packet.meets(row).map(|impairment| impairment.delay);
        let before = counts("sink0")[1];
        sockets.send(&packet);
        let left = counts("sink0")[1] - before;
        assert_eq!(
            left,
            u64::from(meets.is_none()),
            "{backend}: {packet:?} should meet {meets:?} of {row:?}"
        );
        taken += u64::from(meets.is_some());
        if let Some(delay) = meets {
            *expected.entry(delay).or_default() += 1;
        }
    }
    let waiting_since = Instant::now();
    while counts("lh0")[side] - start < taken {
        assert!(
            waiting_since.elapsed() < Duration::from_secs(20),
            "{backend}: {:?} of {taken}",
            counts("lh0")
        );
        std::thread::yield_now();
    }
    assert_eq!(counts("lh0")[side] - start, taken, "{backend}");
    if backend == Backend::Netem {
        assert_classes(state, &expected, row);
    }
}

pub(super) fn there<T: Send + 'static>(lab: &Lab, open: impl FnOnce() -> T + Send + 'static) -> T {
    let namespace = lab.far.path();
    std::thread::spawn(move || {
        setns(
            std::fs::File::open(namespace).unwrap(),
            CloneFlags::CLONE_NEWNET,
        )
        .unwrap();
        open()
    })
    .join()
    .unwrap()
}

/// Answers every connection with one byte, on a background thread.
fn serve(listener: TcpListener) {
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let _ = stream.and_then(|mut stream| stream.write_all(b"!"));
        }
    });
}

/// Asserts that `time` includes the 150 ms delay if and only if `delayed` is set. An undelayed case
/// gets three tries, since a busy machine can be slow.
fn assert_delayed(delayed: bool, what: &str, mut time: impl FnMut() -> Duration) {
    let slow = Duration::from_millis(150);
    let quick = Duration::from_millis(100);
    let right = if delayed {
        time() >= slow
    } else {
        (0..3).any(|_| time() < quick)
    };
    assert!(right, "{what}: delayed should be {delayed}");
}

fn connected(to: SocketAddr, from: impl Fn(SocketAddr) -> TcpStream) -> Duration {
    let start = Instant::now();
    from(to).read_exact(&mut [0]).unwrap();
    start.elapsed()
}

fn echoed(near: &UdpSocket, far: &UdpSocket) -> Duration {
    let start = Instant::now();
    near.send_to(b"?", far.local_addr().unwrap()).unwrap();
    let (_, from) = uninterrupted(|| far.recv_from(&mut [0; 8])).unwrap();
    far.send_to(b"!", from).unwrap();
    uninterrupted(|| near.recv_from(&mut [0; 8])).unwrap();
    start.elapsed()
}

fn local_address(listener: &TcpListener) -> SocketAddr {
    listener.local_addr().unwrap()
}

fn connect(to: SocketAddr) -> TcpStream {
    TcpStream::connect(to).unwrap()
}

/// Connections of an excluded service are fast whichever side opens them, and all others are
/// delayed. Covers TCP and UDP over both families.
#[test]
fn exclusion_covers_both_directions() {
    let Some(lab) = lab(BOTH) else { return };
    for (backend, mut tc) in real_backends() {
        for (here, far, prefix) in [
            ("10.77.0.1", "10.77.0.2", "10.77.0.0/24"),
            ("fd77::1", "fd77::2", "fd77::/64"),
        ] {
            let [here, far] = [here, far].map(|ip| SocketAddr::new(ip.parse().unwrap(), 0));
            let listeners = [0, 1].map(|_| TcpListener::bind(here).unwrap());
            let far_listeners = there(&lab, move || {
                [0, 1].map(|_| TcpListener::bind(far).unwrap())
            });
            let far_sockets = there(&lab, move || [0, 1].map(|_| UdpSocket::bind(far).unwrap()));
            let near = UdpSocket::bind(here).unwrap();
            for socket in far_sockets.iter().chain([&near]) {
                let timeout = Some(Duration::from_secs(20));
                socket.set_read_timeout(timeout).unwrap();
            }
            let to_here = listeners.each_ref().map(local_address);
            let to_far = far_listeners.each_ref().map(local_address);
            // The first of each pair of ports is excluded.
            let mut row = row(&[(prefix, 150)]);
            row.exclusions = [
                format!("{prefix} tcp:{}", to_here[0].port()),
                format!("{prefix} tcp:{}", to_far[0].port()),
                format!(
                    "{prefix} udp:{}",
                    far_sockets[0].local_addr().unwrap().port()
                ),
            ]
            .map(|text| text.parse().unwrap())
            .to_vec();
            apply(&mut tc, &row, backend);
            far_listeners.into_iter().chain(listeners).for_each(serve);
            for (service, delayed) in [(0, false), (1, true)] {
                let what = |way: &str| format!("{backend} {prefix}: {way}");
                assert_delayed(delayed, &what("UDP"), || {
                    echoed(&near, &far_sockets[service])
                });
                assert_delayed(delayed, &what("TCP outward"), || {
                    connected(to_far[service], connect)
                });
                assert_delayed(delayed, &what("TCP inward"), || {
                    connected(to_here[service], |to| {
                        there(&lab, move || TcpStream::connect(to).unwrap())
                    })
                });
            }
        }
        clear(&mut tc).unwrap();
    }
}

/// Checks the rules' keys as `tc` prints them, in kernel order within each bucket.
#[test]
fn tc_lists_expected_keys() {
    let Some(_lab) = lab(FILTERS) else { return };
    let mut tc = KernelTc::open("eth0").unwrap();
    let mut row = row(&[
        ("10.5.0.0/16", 10),
        ("10.5.0.0/16 udp:4096-4111", 20),
        ("fd05::/64 tcp", 30),
    ]);
    row.exclusions = vec![
        "10.5.0.0/16 tcp:22".parse().unwrap(),
        "fd05::/64 udp:53".parse().unwrap(),
    ];
    apply(&mut tc, &row, Backend::Userspace);
    let listing = run("tc filter show dev eth0 egress");
    let mut shown = Vec::new();
    for filter in listing
        .split("filter protocol ")
        .filter(|filter| filter.contains("terminal"))
    {
        let keys = filter
            .lines()
            .filter_map(|line| line.trim().strip_prefix("match "));
        let taken = if filter.contains("(Egress Redirect to device lh0) stolen") {
            "taken"
        } else {
            "left"
        };
        shown.push(format!("{taken}: {}", keys.collect::<Vec<_>>().join(", ")));
    }
    let site = "0a050000/ffff0000 at 16";
    let first = "05000000/0f000000 at 0, 00000000/00001fff at 4";
    let [tcp, udp] = ["00060000", "00110000"].map(|value| format!("{value}/00ff0000 at 8"));
    let six = "fd050000/ffffffff at 24, 00000000/ffffffff at 28";
    let six_udp = "00001100/0000ff00 at 4";
    let beyond = "00000000/00000000 at 16777212";
    let expected = [
        format!("left: {site}, {first}, {tcp}, 00000016/0000ffff at 20, {beyond}"),
        format!("left: {site}, {first}, {tcp}, 00160000/ffff0000 at 20, {beyond}"),
        format!("taken: {site}, {first}, {udp}, 00001000/0000fff0 at 20"),
        format!("taken: {site}, {first}, {udp}, 10000000/fff00000 at 20"),
        format!("taken: {site}"),
        format!("left: {six}, {six_udp}, 00000035/0000ffff at 40, {beyond}"),
        format!("left: {six}, {six_udp}, 00350000/ffff0000 at 40, {beyond}"),
        format!("taken: {six}, 00000600/0000ff00 at 4"),
        format!("left: 00003aff/0000ffff at 4, 85000000/ff000000 at 40, {beyond}"),
        format!("left: 00003aff/0000ffff at 4, 86000000/fe000000 at 40, {beyond}"),
        format!("left: 00003aff/0000ffff at 4, 88000000/fe000000 at 40, {beyond}"),
    ];
    assert_eq!(shown, expected, "{listing}");
    clear(&mut tc).unwrap();
}
