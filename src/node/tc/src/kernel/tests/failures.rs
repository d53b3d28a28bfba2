//! Tests of cleanup and error messages after failures.

use super::*;
use crate::codec::htb;
use longhaul_shaping::HtbClassParams;

#[test]
fn dropping_adapter_removes_capture_rules() {
    let Some(_lab) = lab(BOTH) else { return };
    let before = everything();
    let mut tc = KernelTc::open("eth0").unwrap();
    apply(&mut tc, &some_row(), Backend::Userspace);
    drop(tc);
    assert_eq!(everything(), before);
}

#[test]
fn error_includes_kernel_message() {
    let Some(_lab) = lab(FILTERS) else { return };
    let before = everything();
    let wrong = [
        KernelOperation::Add(
            KernelObjectKey::Device(DeviceKind::Ifb),
            KernelObjectConfig::Present,
        ),
        KernelOperation::Delete(KernelObjectKey::Root),
    ];
    let mut tc = KernelTc::open("eth0").unwrap();
    let error = tc.execute(&wrong).unwrap_err().to_string();
    assert_eq!(
        error,
        "cannot delete the HTB root qdisc on lh0: Invalid argument (Invalid handle)"
    );
    clear(&mut tc).unwrap();
    assert_eq!(everything(), before);
}

/// Renames an interface, which older kernels allow only while it is down.
fn rename(from: &str, to: &str) {
    run(&format!("ip link set {from} down"));
    run(&format!("ip link set {from} name {to} up"));
}

#[test]
fn vanished_interface_is_reported() {
    let Some(lab) = lab(BOTH) else { return };
    let message = "there is no interface `eth0` in this network namespace (it may have been removed or renamed)";
    both(|tc, backend| {
        apply(tc, &some_row(), backend);
        rename("eth0", "wan0");
        let error = refusal(tc, &row(&[("10.9.9.9/32", 3)]), backend);
        assert!(error.contains(message), "{error}");
        clear(tc).unwrap();
        assert!(!run("ip -o link").contains("lh0"));
        // If the interface was renamed, its rules are removed once it gets its original name back.
        rename("wan0", "eth0");
        clear(tc).unwrap();
        assert_eq!(run("tc filter show dev eth0 egress"), "");
    });
    rename("eth0", "wan0");
    let error = KernelTc::open("eth0").err().unwrap().to_string();
    assert_eq!(error, message);
    drop(lab);
}

#[test]
fn batch_reports_every_rejected_request() {
    let Some(_lab) = lab(FILTERS) else { return };
    run("tc qdisc add dev eth0 root handle 6c68: htb");
    run("tc class add dev eth0 parent 6c68: classid 6c68:1 htb rate 1gbit");
    let mut connection = Connection::open().unwrap();
    let interface = link::find(&mut connection, "eth0").unwrap().unwrap().index;
    // These requests add a class that already exists: the first and last of a batch, one in
    // between, and the very last.
    let refused = [0, 127, 128, 200, 299];
    let requests: Vec<Request> = (0..300)
        .map(|index| {
            let minor = if refused.contains(&usize::from(index)) {
                1
            } else {
                index + 2
            };
            let class = TcObject {
                interface,
                handle: Handle::new(htb::ROOT.major(), minor),
                parent: htb::ROOT,
                kind: htb::KIND.to_owned(),
                options: Some(htb::class_options(&HtbClassParams::UNLIMITED)),
                ..TcObject::default()
            };
            Request::create(
                RouteNetlinkMessage::NewClass(class.to_message()),
                format!("add {index}"),
            )
        })
        .collect();
    let Err(NetlinkError::Refused(batch)) = connection.execute(&requests) else {
        panic!("nothing was refused")
    };
    let found: Vec<_> = batch
        .refusals
        .iter()
        .map(|refusal| (refusal.index, refusal.what.clone(), refusal.errno))
        .collect();
    let expected = refused.map(|index| (index, format!("add {index}"), libc::EEXIST));
    assert_eq!(found, expected);
    assert_eq!(
        run("tc class show dev eth0").lines().count(),
        1 + 300 - refused.len(),
        "all others are there"
    );
    connection.execute(&[]).unwrap();
}
