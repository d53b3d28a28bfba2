//! Tests whose outcome depends on whether the kernel has netem. The filter `tests::netem::` runs
//! them again on a kernel that has it.

use super::*;
use longhaul_harness::uninterrupted;

mod packets;

#[test]
fn netem_backend_passes_contract() {
    let Some(_lab) = lab(FILTERS) else { return };
    keeps_the_contract(&mut Leafless::open(), Backend::Netem);
}

#[test]
fn backend_can_change_while_delays_are_active() {
    let Some(_lab) = lab(BOTH) else { return };
    let before = everything();
    let mut tc = Leafless::open();
    for backend in [Backend::Netem, Backend::Userspace]
        .into_iter()
        .cycle()
        .take(4)
    {
        apply(&mut tc, &wide_row(30, 7, 10), backend);
    }
    clear(&mut tc).unwrap();
    assert_eq!(everything(), before);
}

#[test]
fn received_path_is_impaired_beside_either_backend() {
    use longhaul_shaping::{Impairment, IncomingPath, RowPath};
    let Some(lab) = lab(BOTH) else { return };
    let before = everything();
    let receiver = "10.77.0.1/32".parse().unwrap();
    let path = RowPath::to(&[receiver], Impairment::delay("200ms".parse().unwrap()));
    let senders = ["10.77.0.2/32", "fd77::2/128"].map(|sender| sender.parse().unwrap());
    let row = Row {
        incoming: Some(Box::new(IncomingPath {
            senders: senders.to_vec(),
            receiver,
            row: Row::from_iter([path]),
        })),
        ..Row::default()
    };
    let mut tc = Leafless::open();
    for backend in [Backend::Netem, Backend::Userspace] {
        apply(&mut tc, &row, backend);
        assert_eq!(apply(&mut tc, &row, backend), 0);
        for (path, expected) in [
            ("10.77.0.2 10.77.0.1", 200.0..400.0),
            ("fd77::2 fd77::1", 200.0..400.0),
            ("10.77.0.4 10.77.0.1", 0.0..200.0),
        ] {
            let fastest =
                round_trips(&lab.there(&format!("ping -q -n -c 3 -i 0.2 -W 5 -I {path}")))[0];
            assert!(expected.contains(&fastest), "{backend}, {path}: {fastest}");
        }
    }
    clear(&mut tc).unwrap();
    assert_eq!(everything(), before);
}

/// A dump that races with an interface's deletion may omit qdiscs; they must still be found.
#[test]
fn qdiscs_missing_from_dump_are_queried_directly() {
    let Some(_lab) = lab(FILTERS) else { return };
    let mut connection = Connection::open().unwrap();
    let mut states = || {
        let names = device::DeviceNames::only();
        let whole = TcSnapshot::read(&mut connection, &names, "eth0").unwrap();
        let lacking = TcSnapshot::read_beside(
            &mut connection,
            &names,
            "eth0",
            qdisc_cache::QdiscCache::default(),
        )
        .unwrap();
        assert_eq!(whole.hook, lacking.hook);
        assert_eq!(whole.state(), lacking.state());
        whole.state().len()
    };
    assert_eq!(states(), 0);
    both(|tc, backend| {
        apply(tc, &some_row(), backend);
        assert!(states() > 10);
        clear(tc).unwrap();
        // The kernel's placeholder for a deleted qdisc does not count.
        assert_eq!(states(), 0);
    });
}

/// The tree has another root handle, and its rules store the class in the packet priority.
#[test]
fn qdiscs_of_the_first_release_are_removed() {
    let Some(_lab) = lab(FILTERS) else { return };
    let before = everything();
    run("ip link add lh0 type ifb");
    run("ip link set lh0 alias longhaul:eth0:clsact up");
    run("tc qdisc add dev lh0 root handle 10: htb");
    run(
        "tc class add dev lh0 parent 10: classid 10:10 htb rate 100gbit ceil 100gbit burst 1250000b cburst 1250000b quantum 60000",
    );
    if Leafless::open().leaves.is_none() {
        run("tc qdisc add dev lh0 parent 10:10 handle 1001: netem delay 20ms limit 100000");
    }
    run("tc qdisc add dev eth0 clsact");
    let list = "tc filter add dev eth0 egress protocol ip prio 19528";
    run(&format!("{list} handle 120: u32 divisor 256"));
    // On kernels without `skbedit`, the earlier release used a second filter list instead.
    let named = abilities::probe().skbedit.is_present();
    let name = if named {
        "action skbedit priority 10:10 pipe"
    } else {
        ""
    };
    run(&format!(
        "{list} handle 120:2:b00 u32 ht 120:2: match ip dst 10.77.0.2/32 {name} action mirred egress redirect dev lh0"
    ));
    run(&format!(
        "{list} handle 800::10 u32 ht 800:: match u32 0 0 at 0 link 120: hashkey mask 0x000000ff at 16"
    ));
    let removal = remove_all(None, false).unwrap();
    assert_eq!((removal.left, removal.stuck), (vec![], vec![]));
    assert_eq!(everything(), before);
}

#[test]
fn partial_failure_rolls_back() {
    let Some(_lab) = lab(BOTH) else { return };
    let after = row(&[
        ("10.77.0.2/32", 12),
        ("10.77.0.9/32", 30),
        ("10.1.0.0/16", 5),
    ]);
    both(|tc, backend| {
        apply(tc, &some_row(), backend);
        let state = tc.current().unwrap();
        for count in 0.. {
            tc.fail_after = Some(count);
            match impair(tc, &after, backend, this_kernel()) {
                Ok(_) => break,
                Err(ApplyError::Undone(cause)) => {
                    assert!(cause.to_string().contains("as the test demands"));
                }
                Err(other) => panic!("{backend}, after {count}: {other}"),
            }
            assert_eq!(tc.current().unwrap(), state, "{backend}, after {count}");
        }
        clear(tc).unwrap();
    });
}

/// Sends numbered datagrams every 200 µs on an unchanged path, while a thousand other paths are
/// changed, removed and excluded. All must arrive in order, on both backends.
#[test]
fn flow_is_undisturbed_by_other_changes() {
    let Some(lab) = lab(BOTH) else { return };
    for (backend, mut tc) in real_backends() {
        let stays = row(&[("10.77.0.2/32", 5)]).paths.remove(0);
        let around = |count, first, exclusion: &str| {
            let mut row = wide_row(count, count, first);
            row.paths.push(stays.clone());
            row.exclusions.push(exclusion.parse().unwrap());
            row
        };
        let rows = [
            around(1_000, 10, "10.77.0.0/24 tcp"),
            around(1_000, 40, "10.0.0.0/24 tcp:22"),
            around(500, 40, "10.77.0.2/32 tcp:22"),
        ];
        apply(&mut tc, &rows[0], backend);
        let far = services::there(&lab, || std::net::UdpSocket::bind("10.77.0.2:0").unwrap());
        far.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        let near = std::net::UdpSocket::bind("10.77.0.1:0").unwrap();
        near.connect(far.local_addr().unwrap()).unwrap();
        let over = std::sync::atomic::AtomicBool::new(false);
        let last_received = std::sync::atomic::AtomicU64::new(0);
        let (sent, received) = std::thread::scope(|scope| {
            let sender = scope.spawn(|| {
                let mut number = 0u64;
                while !over.load(std::sync::atomic::Ordering::Relaxed) {
                    // A stalled receiver's socket buffer holds only some 250 datagrams.
                    if number - last_received.load(std::sync::atomic::Ordering::Relaxed) < 100 {
                        near.send(&number.to_be_bytes()).unwrap();
                        number += 1;
                    }
                    sleep(Duration::from_micros(200));
                }
                near.send(&u64::MAX.to_be_bytes()).unwrap();
                number
            });
            let receiver = scope.spawn(|| {
                let mut seen = Vec::new();
                loop {
                    let mut bytes = [0; 8];
                    assert_eq!(uninterrupted(|| far.recv(&mut bytes)).unwrap(), 8);
                    match u64::from_be_bytes(bytes) {
                        u64::MAX => break seen,
                        number => {
                            seen.push(number);
                            last_received.store(number, std::sync::atomic::Ordering::Relaxed);
                        }
                    }
                }
            });
            for row in rows.iter().cycle().skip(1).take(5) {
                assert!(apply(&mut tc, row, backend) > 0);
            }
            over.store(true, std::sync::atomic::Ordering::Relaxed);
            (sender.join().unwrap(), receiver.join().unwrap())
        });
        println!(
            "{backend}: {sent} datagrams sent, {} received",
            received.len()
        );
        assert!(
            received.into_iter().eq(0..sent),
            "{backend}: not all, or not in their order"
        );
        clear(&mut tc).unwrap();
    }
}
