//! Tests of the downlink's queue.

use super::*;
use longhaul_shaping::{AccessLink, Downlink, QueueConfig};

/// Adds a downlink of `rate`, shared by all other nodes, to `row`.
fn with_downlink(rate: &str, row: Row) -> Row {
    let link = AccessLink {
        rate: rate.parse().unwrap(),
        queue: QueueConfig::time(Span::from_millis(1_000)),
    };
    let senders = ["10.77.0.2/32", "10.77.0.3/32", "fd77::2/128"]
        .map(|sender| sender.parse().unwrap())
        .to_vec();
    Row {
        downlink: Some(Downlink { link, senders }),
        ..row
    }
}

#[test]
fn downlink_limits_rate_until_cleared() {
    let Some(lab) = lab(BOTH) else { return };
    let before = everything();
    let mut tc = KernelTc::open("eth0").unwrap();
    for row in [some_row(), Row::default()] {
        let slow = with_downlink("100kbit", row.clone());
        assert!(apply(&mut tc, &slow, Backend::Userspace) > 0);
        assert_eq!(apply(&mut tc, &slow, Backend::Userspace), 0, "it is there");
        // Five packets of 1,042 bytes take 83 ms each.
        let ping = "ping -q -n -l 5 -c 5 -s 1000 -W 5";
        let waited =
            |from: &str| round_trips(&lab.there(&format!("{ping} -I {from} 10.77.0.1")))[2];
        let times = round_trips(&lab.there(&format!("{ping} -I 10.77.0.2 10.77.0.1")));
        assert!(times[0] > 83.0 && times[2] > 250.0, "{times:?}");
        assert!(waited("10.77.0.4") < 200.0, "no other node");
        assert_eq!(
            apply(&mut tc, &with_downlink("1gbit", row), Backend::Userspace),
            1
        );
        assert!(waited("10.77.0.2") < 200.0);
        clear(&mut tc).unwrap();
        assert_eq!(everything(), before);
    }
}

#[test]
fn downlink_works_again_after_its_device_was_deleted() {
    let Some(lab) = lab(FILTERS) else { return };
    let mut tc = KernelTc::open("eth0").unwrap();
    let row = with_downlink("1mbit", Row::default());
    apply(&mut tc, &row, Backend::Userspace);
    run("ip link del lhin0");
    assert!(apply(&mut tc, &row, Backend::Userspace) > 0);
    let pings = lab.there("ping -q -n -c 1 -W 5 -I 10.77.0.2 10.77.0.1");
    assert!(pings.contains(" 1 received"), "{pings}");
}

#[test]
fn filters_are_removed_after_their_device_was_deleted() {
    let Some(_lab) = lab(FILTERS) else { return };
    // The filters would otherwise vanish with longhaul's own qdisc.
    run("tc qdisc add dev eth0 clsact");
    let before = everything();
    let removals: [fn(&mut KernelTc); 4] = [
        |tc| _ = clear(tc).unwrap(),
        |tc| _ = apply(tc, &some_row(), Backend::Userspace),
        |_| sweep("eth0").unwrap(),
        |_| _ = remove_all(None, false).unwrap(),
    ];
    for (index, remove) in removals.into_iter().enumerate() {
        let mut tc = KernelTc::open("eth0").unwrap();
        let row = with_downlink("1mbit", some_row());
        apply(&mut tc, &row, Backend::Userspace);
        run("ip link del lhin0");
        remove_all(None, true).unwrap();
        assert_ne!(run("tc filter show dev eth0 ingress"), "");
        remove(&mut tc);
        assert_eq!(run("tc filter show dev eth0 ingress"), "", "{index}");
        drop(tc);
        sweep("eth0").unwrap();
        assert_eq!(everything(), before, "{index}");
    }
}

#[test]
fn orphaned_downlink_is_removed() {
    let Some(_lab) = lab(FILTERS) else { return };
    let before = everything();
    for by_panic in [true, false] {
        let mut tc = KernelTc::open("eth0").unwrap();
        let row = with_downlink("1mbit", some_row());
        apply(&mut tc, &row, Backend::Userspace);
        std::mem::forget(tc);
        let mut connection = crate::netlink::Connection::open().unwrap();
        let removed = super::super::downlink_filters::remove(&mut connection, Some("eth1"), false);
        assert!(removed.unwrap().is_empty(), "another interface has none");
        if by_panic {
            let removal = remove_all(None, false).unwrap();
            let what = "the ingress queue of eth0";
            assert!(removal.removed.contains(&what.to_owned()), "{removal:?}");
        } else {
            sweep("eth0").unwrap();
        }
        assert_eq!(everything(), before);
    }
}

#[test]
fn downlink_can_be_applied_before_clsact_exists() {
    let Some(_lab) = lab(FILTERS) else { return };
    let before = everything();
    let mut tc = KernelTc::open("eth0").unwrap();
    let row = with_downlink("1mbit", some_row());
    let prepared = crate::prepare_device(&mut tc, &row, Backend::Userspace, this_kernel()).unwrap();
    assert!(prepared.contains(&longhaul_shaping::KernelObjectKey::Inbound));
    clear(&mut tc).unwrap();
    assert_eq!(everything(), before);
}
