//! Tests of coexistence with other programs' tc objects, which are either kept or reported as
//! conflicts.

use super::*;

#[test]
fn foreign_objects_are_untouched() {
    let Some(_lab) = lab(BOTH) else { return };
    run("tc qdisc add dev eth0 root handle 1: htb default 0");
    run("tc class add dev eth0 parent 1: classid 1:10 htb rate 1gbit");
    run(
        "tc filter add dev eth0 parent 1: protocol ip pref 5 u32 match ip dst 10.5.0.0/16 flowid 1:10",
    );
    run("tc qdisc add dev eth0 clsact");
    run(
        "tc filter add dev eth0 egress protocol ip pref 7 u32 match ip dst 10.88.0.1 action mirred egress redirect dev lo",
    );
    run("tc filter add dev eth0 ingress protocol all pref 9 u32 match u32 0 0 at 0 classid 1:1");
    let before = everything();
    both(|tc, backend| {
        apply(tc, &some_row(), backend);
        assert_ne!(everything(), before);
        apply(tc, &row(&[("10.77.0.2/32", 10)]), backend);
        apply(tc, &some_row(), backend);
        clear(tc).unwrap();
        assert_eq!(everything(), before, "{backend}");
        // The table numbers were freed, so the row can be applied again.
        apply(tc, &some_row(), backend);
        clear(tc).unwrap();
    });
}

#[test]
fn forced_cleanup_succeeds_where_clear_fails() {
    let Some(_lab) = lab(FILTERS) else { return };
    let before = everything();
    sweep("eth0").unwrap();
    both(|tc, backend| {
        apply(tc, &some_row(), backend);
        run(
            "tc filter add dev eth0 egress protocol ip pref 19528 u32 match ip dst 10.88.0.1 flowid 1:1",
        );
        clear(tc).unwrap_err();
        sweep("eth0").unwrap();
        assert_eq!(everything(), before, "{backend}");

        apply(tc, &some_row(), backend);
        sweep("eth0").unwrap();
        assert_eq!(everything(), before, "{backend}");
    });
    sweep("no-such-interface").unwrap();
    assert_eq!(everything(), before);
}

#[test]
fn clsact_stays_if_others_use_it() {
    let Some(_lab) = lab(FILTERS) else { return };
    let before = everything();
    both(|tc, backend| {
        apply(tc, &some_row(), backend);
        // Another process takes over, as after a restart of the agent.
        restart(tc);
        apply(tc, &some_row(), backend);
        restart(tc);
        clear(tc).unwrap();
        assert_eq!(everything(), before, "{backend}");

        apply(tc, &some_row(), backend);
        run(
            "tc filter add dev eth0 ingress protocol ip pref 9 u32 match ip dst 10.88.0.1 classid 1:1",
        );
        clear(tc).unwrap();
        assert!(
            run("tc filter show dev eth0 ingress").contains("pref 9"),
            "{backend}"
        );
        assert_eq!(run("tc filter show dev eth0 egress"), "", "{backend}");
        run("tc qdisc delete dev eth0 clsact");
        assert_eq!(everything(), before, "{backend}");
    });
}

#[test]
fn conflicts_are_reported() {
    let Some(_lab) = lab(FILTERS) else { return };
    let mut tc = KernelTc::open("eth0").unwrap();
    let mut refused = |set: &str, unset: &str| {
        run(set);
        let error = refusal(&mut tc, &some_row(), Backend::Userspace);
        run(unset);
        error
    };
    assert_eq!(
        refused(
            "tc qdisc add dev eth0 ingress",
            "tc qdisc del dev eth0 ingress"
        ),
        "interface eth0 has an ingress qdisc (incompatible with clsact), which longhaul did not create; remove it first; \
             all changes were rolled back"
    );
    assert_eq!(
        refused("ip link add lh0 type bridge", "ip link del lh0"),
        "cannot read the traffic control state: `lh0` already exists and was not created by longhaul; rename or delete it"
    );
    run("ip link add lh0 type ifb");
    assert_eq!(
        refused("ip link set lh0 alias longhaul:eth7", "ip link del lh0"),
        "cannot read the traffic control state: `lh0` is already in use for interface `eth7`; \
         only one interface per network namespace can be impaired at a time, so run `longhaul \
         clear` first"
    );
    run("tc qdisc add dev eth0 clsact");
    assert_eq!(
        refused(
            "tc filter add dev eth0 egress protocol ip pref 19528 u32 match ip dst 10.0.0.1 classid 1:1",
            "tc qdisc del dev eth0 clsact"
        ),
        "cannot read the traffic control state: the egress hook of eth0 has a u32 filter at preference 19528 with \
             handle 80000800, which longhaul did not create; remove it first"
    );
}
