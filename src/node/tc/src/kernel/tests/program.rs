//! Tests of BPF capture with other tools' programs and filters, recreated interfaces, and hung
//! longhaul processes.

use super::*;
use crate::bpf;

fn index_of(interface: &str) -> u32 {
    let shown = run(&format!("ip -o link show dev {interface}"));
    shown.split(':').next().unwrap().parse().unwrap()
}

fn names_on(interface: &str) -> Vec<String> {
    bpf::names_on(index_of(interface))
}

#[test]
fn foreign_programs_are_untouched() {
    let Some(_lab) = lab(PROGRAM) else { return };
    run("tc qdisc add dev eth0 clsact");
    run(
        "tc filter add dev eth0 egress protocol ip pref 7 u32 match ip dst 10.88.0.1 action mirred egress redirect dev lo",
    );
    run("tc qdisc add dev eth0 root handle 1: htb default 0");
    let filters =
        || uncounted(&run("tc -j qdisc show dev eth0")) + &run("tc -j filter show dev eth0 egress");
    let before = filters();
    let _first = bpf::other_program("first", index_of("eth0"));
    let _second = bpf::other_program("second", index_of("eth0"));
    let mut tc = KernelTc::open("eth0").unwrap();
    apply(&mut tc, &some_row(), Backend::Userspace);
    assert_eq!(names_on("eth0"), ["first", "second", "longhaul"]);
    assert_eq!(filters(), before);
    assert!(fastest_ping("10.77.0.2") > 20.0);
    let _third = bpf::other_program("third", index_of("eth0"));
    apply(&mut tc, &row(&[("10.77.0.2/32", 30)]), Backend::Userspace);
    assert_eq!(names_on("eth0"), ["first", "second", "longhaul", "third"]);
    assert_eq!(filters(), before);
    clear(&mut tc).unwrap();
    assert_eq!(names_on("eth0"), ["first", "second", "third"]);
    assert_eq!(filters(), before);
}

fn usable_tcx() -> CapabilityStatus {
    beside_others("eth0", this_kernel().clone()).tcx
}

#[test]
fn foreign_egress_filters_disable_tcx() {
    let Some(_lab) = lab(PROGRAM) else { return };
    assert_eq!(usable_tcx(), CapabilityStatus::Present);
    run("tc qdisc add dev eth0 clsact");
    run("tc filter add dev eth0 ingress protocol ip pref 7 u32 match ip dst 10.88.0.1 classid 1:1");
    // Ingress filters do not conflict.
    assert_eq!(usable_tcx(), CapabilityStatus::Present);
    run("tc filter add dev eth0 egress protocol ip pref 7 u32 match ip dst 10.88.0.1 classid 1:1");
    let expected = CapabilityStatus::missing(
        "`eth0` has egress filters from other programs, which must see packets first",
        "no action is needed: longhaul uses tc filters instead, which run after the existing ones",
    );
    assert_eq!(usable_tcx(), expected);
}

/// `CAP_NET_ADMIN`, `CAP_NET_RAW` and `CAP_BPF`, which an agent retains, suffice for all
/// operations, including reads.
#[test]
fn agent_capabilities_are_sufficient() {
    const FEW: CaptureMethod = (
        BY_PROGRAM.0,
        &[
            "--net",
            "setpriv",
            "--bounding-set",
            "-all,+net_admin,+net_raw,+bpf",
        ],
    );
    if !inside(&[FEW]) {
        return;
    }
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    assert!(status.contains("CapEff:\t0000008000003000"), "{status}");
    run("ip link add eth0 type veth peer name far");
    run("ip link set eth0 up");
    let mut tc = KernelTc::open("eth0").unwrap();
    // Probing needs more capabilities than these.
    let abilities = KernelCapabilities::all();
    for row in [some_row(), row(&[("10.77.0.2/32", 30)])] {
        impair(&mut tc, &row, Backend::Userspace, &abilities).unwrap();
        assert!(tc.current().unwrap().contains(&KernelObjectKey::Program));
    }
    clear(&mut tc).unwrap();
    sweep("eth0").unwrap();
}

#[test]
fn recreated_interface_is_captured_again() {
    let Some(lab) = lab(PROGRAM) else { return };
    let mut tc = KernelTc::open("eth0").unwrap();
    apply(&mut tc, &some_row(), Backend::Userspace);
    let wanted = tc.current().unwrap();
    run("ip link delete eth0");
    let gone = tc.current().unwrap();
    assert!(
        !gone.contains(&KernelObjectKey::Program),
        "the kernel took it off"
    );
    lab.connect();
    let again = tc.current().unwrap();
    assert!(
        !again.contains(&KernelObjectKey::Program)
            && !again
                .iter()
                .any(|(key, _)| matches!(key, KernelObjectKey::Line(_)))
    );
    assert!(fastest_ping("10.77.0.2") < 20.0);
    apply(&mut tc, &some_row(), Backend::Userspace);
    assert_eq!(tc.current().unwrap(), wanted);
    assert!(fastest_ping("10.77.0.2") > 20.0);
    // The veth pair may be deleted as well.
    run("ip link delete lh0");
    let gone = tc.current().unwrap();
    assert!(!gone.contains(&KernelObjectKey::Device(DeviceKind::Veth)));
    apply(&mut tc, &some_row(), Backend::Userspace);
    assert_eq!(tc.current().unwrap(), wanted);
    assert!(fastest_ping("10.77.0.2") > 20.0);
    clear(&mut tc).unwrap();
}

#[test]
fn forced_cleanup_detaches_program_of_hung_process() {
    let Some(_lab) = lab(PROGRAM) else { return };
    let before = everything();
    let mut silent = KernelTc::open("eth0").unwrap();
    apply(&mut silent, &some_row(), Backend::Userspace);
    let mut other = KernelTc::open("eth0").unwrap();
    let error = refusal(&mut other, &some_row(), Backend::Userspace);
    let expected = "another longhaul process has already attached its capture program (ID ";
    assert!(error.starts_with(expected), "{error}");
    sweep("eth0").unwrap();
    assert_eq!(names_on("eth0"), Vec::<String>::new());
    assert_eq!(everything(), before);
    assert!(fastest_ping("10.77.0.2") < 20.0);
    assert!(
        !silent
            .current()
            .unwrap()
            .contains(&KernelObjectKey::Program)
    );
    apply(&mut silent, &some_row(), Backend::Userspace);
    for dry in [true, false] {
        let removal = remove_all(None, dry).unwrap();
        assert_eq!(removal.removed, ["the capture program of eth0", "lh0"]);
        assert_eq!(names_on("eth0").is_empty(), !dry);
    }
    assert_eq!(everything(), before);
}

#[test]
fn switching_capture_method_loses_no_packets() {
    let Some(_lab) = lab(PROGRAM) else { return };
    let before = everything();
    let mut tc = KernelTc::open("eth0").unwrap();
    let filters = without_program(this_kernel());
    impair(&mut tc, &some_row(), Backend::Userspace, &filters).unwrap();
    let ping = Command::new("ping")
        .args("-n -c 400 -l 30 -i 0.002 -W 5 10.77.0.2".split(' '))
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    for abilities in [this_kernel(), &filters].into_iter().cycle().take(10) {
        impair(&mut tc, &some_row(), Backend::Userspace, abilities).unwrap();
        let program = abilities.tcx.is_present();
        assert_eq!(names_on("eth0").is_empty(), !program);
        assert_eq!(run("tc filter show dev eth0 egress").is_empty(), program);
    }
    let report = String::from_utf8(ping.wait_with_output().unwrap().stdout).unwrap();
    assert!(has_first_replies(&report, 300), "{report}");
    assert!(
        round_trips(&report)[0] > 19.9,
        "some went undelayed: {report}"
    );
    clear(&mut tc).unwrap();
    assert_eq!(everything(), before);
}

fn cost_of_sending(to: &str) -> f64 {
    const COUNT: u32 = 1_000;
    let socket = std::net::UdpSocket::bind("0.0.0.0:0").unwrap();
    let address: std::net::SocketAddr = format!("{to}:9").parse().unwrap();
    (0..40)
        .map(|_| {
            let start = Instant::now();
            for _ in 0..COUNT {
                socket.send_to(&[0; 64], address).unwrap();
            }
            start.elapsed().as_secs_f64() * 1e9 / f64::from(COUNT)
        })
        .fold(f64::INFINITY, f64::min)
}

/// Prints the per-packet cost of both capture methods, for captured and other packets. The bounds
/// are loose.
#[test]
fn capture_overhead_is_small() {
    let Some(_lab) = lab(PROGRAM) else { return };
    // The peer drops frames that are not addressed to its hardware address.
    for host in [88, 99] {
        run(&format!(
            "ip neighbour add 10.77.0.{host} lladdr 02:00:00:00:00:07 dev eth0 nud permanent"
        ));
    }
    let mut tc = KernelTc::open("eth0").unwrap();
    let filters = without_program(this_kernel());
    let bare = cost_of_sending("10.77.0.99");
    println!("without a capture: {bare:.0} ns");
    for (capture, abilities) in [("filters", &filters), ("program", this_kernel())] {
        for count in [1, 1_000] {
            let mut wanted = wide_row(count / 2, 50, 10);
            wanted.paths.extend(row(&[("10.77.0.88/32", 10)]).paths);
            impair(&mut tc, &wanted, Backend::Userspace, abilities).unwrap();
            // Stop the line, so that nothing reads from the veth pair.
            tc.line = None;
            let [captured, other] = ["10.77.0.88", "10.77.0.99"].map(cost_of_sending);
            println!(
                "{capture}, {count} destinations: captured {captured:.0} ns, others {other:.0} ns"
            );
            assert!(
                other < bare + 20_000.0 && captured < bare + 50_000.0,
                "{capture}"
            );
            clear(&mut tc).unwrap();
        }
    }
}

#[test]
fn rejects_interface_managed_by_cilium() {
    let Some(_lab) = lab(PROGRAM) else { return };
    let _program = bpf::other_program("cil_to_netdev", index_of("eth0"));
    crate::examine("eth0").unwrap();
    run("ip link add cilium_host type veth peer name cilium_net");
    let refused = crate::examine("eth0").unwrap_err().to_string();
    assert!(refused.contains("Cilium's BPF programs on it"), "{refused}");
}

#[test]
fn temporary_line_of_killed_process_does_not_hide_cilium() {
    let Some(_lab) = lab(PROGRAM) else { return };
    drop(InterimLine::start("eth0", &some_row()).unwrap());
    let _program = bpf::other_program("cil_to_netdev", index_of("eth0"));
    run("ip link add cilium_host type veth peer name cilium_net");
    let refused = crate::examine("eth0").unwrap_err().to_string();
    assert!(refused.contains("Cilium's BPF programs on it"), "{refused}");
}
