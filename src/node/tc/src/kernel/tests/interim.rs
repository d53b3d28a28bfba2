//! Tests of the temporary delay line that keeps packets delayed while all other state is recreated.

use super::*;

#[test]
fn temporary_delay_line_keeps_packets_delayed() {
    let Some(_lab) = lab(BOTH) else { return };
    let before = everything();
    let mut earlier = KernelTc::open("eth0").unwrap();
    apply(&mut earlier, &some_row(), Backend::Userspace);
    let interim = InterimLine::start("eth0", &some_row()).unwrap();
    assert_eq!(interim.longest(), Delay::from_millis(60));
    assert!(fastest_ping("10.77.0.2") >= 20.0);
    clear(&mut earlier).unwrap();
    let alone = fastest_ping("10.77.0.2");
    assert!(
        (20.0..40.0).contains(&alone) && fastest_ping("fd77::2") >= 20.0,
        "{alone} ms"
    );
    let mut later = KernelTc::open("eth0").unwrap();
    let abilities = beside_others("eth0", this_kernel().clone());
    assert_eq!(
        abilities.tcx.is_present(),
        by_program(),
        "the interim goes and is no reason for another capture"
    );
    impair(&mut later, &some_row(), Backend::Userspace, &abilities).unwrap();
    InterimLine::end_all(vec![interim]).unwrap();
    assert!(fastest_ping("10.77.0.2") >= 20.0);
    let again = impair(&mut later, &some_row(), Backend::Userspace, &abilities).unwrap();
    assert_eq!(again.operations, 0, "what is there is what should be");
    clear(&mut later).unwrap();
    assert_eq!(everything(), before);
}

#[test]
fn temporary_line_of_killed_process_is_removed() {
    let Some(_lab) = lab(FILTERS) else { return };
    let before = everything();
    let interim = InterimLine::start("eth0", &some_row()).unwrap();
    let found = remove_all(None, false).unwrap();
    let expected = RemovalReport::default();
    assert_eq!(found, expected, "one that is at work is left alone");
    drop(interim);
    assert_ne!(everything(), before);
    assert_eq!(
        remove_all(Some("eth1"), false).unwrap(),
        RemovalReport::default()
    );
    for dry in [true, false] {
        let expected = ["lh2 and its filters on eth0"];
        assert_eq!(remove_all(None, dry).unwrap().removed, expected);
    }
    assert_eq!(everything(), before);
}

fn qdiscs() -> String {
    uncounted(&run("tc -j qdisc show dev eth0"))
}

#[test]
fn temporary_line_beside_a_capture_program_adds_no_qdisc() {
    let Some(_lab) = lab(PROGRAM) else { return };
    let before = qdiscs();
    let mut earlier = KernelTc::open("eth0").unwrap();
    apply(&mut earlier, &some_row(), Backend::Userspace);

    let interim = InterimLine::start("eth0", &some_row()).unwrap();
    clear(&mut earlier).unwrap();

    assert_eq!(qdiscs(), before);
    assert!(fastest_ping("10.77.0.2") >= 20.0 && fastest_ping("fd77::2") >= 20.0);
    InterimLine::end_all(vec![interim]).unwrap();
    assert!(fastest_ping("10.77.0.2") < 20.0);
}

#[test]
fn temporary_capture_program_is_not_taken_for_one_of_cilium() {
    let Some(_lab) = lab(PROGRAM) else { return };
    run("ip link add cilium_host type veth peer name cilium_net");
    let interim = InterimLine::start("eth0", &some_row()).unwrap();

    examine("eth0").unwrap();

    InterimLine::end_all(vec![interim]).unwrap();
}
