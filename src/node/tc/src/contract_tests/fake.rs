//! Tests against the in-memory fake kernel: the contract suite, invalid impairments, and rollback
//! at every failure point.

use super::*;
use crate::ApplyError;
use crate::fake::FakeTc;

#[test]
fn fake_passes_contract() {
    for abilities in [KernelCapabilities::all(), without_tcx()] {
        for backend in [Backend::Netem, Backend::Userspace] {
            suite(&mut ContractFixture {
                tc: &mut FakeTc::new(),
                backend,
                abilities: abilities.clone(),
            });
        }
    }
}

#[test]
fn every_failure_rolls_back() {
    let before = row(&[("10.0.0.2/32", 10), ("fd00::2/128", 10)]);
    let after = row(&[("10.0.0.2/32", 12), ("10.0.0.9/32", 30), ("10.1.0.0/16", 5)]);
    for backend in [Backend::Netem, Backend::Userspace] {
        let mut failures = 0;
        loop {
            let mut tc = FakeTc::new();
            impair(&mut tc, &before, backend, &without_tcx()).unwrap();
            let state = tc.current().unwrap();
            tc.fail_after(failures);
            match impair(&mut tc, &after, backend, &without_tcx()) {
                Ok(_) => break,
                Err(ApplyError::Undone(cause)) => {
                    assert!(cause.to_string().contains("injected by the test"));
                }
                Err(other) => panic!("{other}"),
            }
            assert_eq!(tc.current().unwrap(), state);
            failures += 1;
        }
        assert!(failures > 10, "{failures}");
    }
}

#[test]
fn unchanged_paths_are_untouched() {
    let mut current = KernelState::default();
    let mut change = |first, second| -> Vec<String> {
        let row = row(&[
            ("10.0.0.1/32", first),
            ("10.0.0.2/32", second),
            ("10.0.0.3/32", 20),
        ]);
        let desired = desired(&row, Backend::Netem, &without_tcx(), &current).unwrap();
        let operations = diff(&current, &desired);
        current = desired;
        operations.iter().map(ToString::to_string).collect()
    };
    change(10, 10);
    // The first of two paths that share a class gets a new delay; the other paths keep their class
    // and leaf qdisc.
    let split = [
        "add HTB class 30",
        "add the netem qdisc of class 30",
        "change classify rule for 10.0.0.1/32",
    ];
    assert_eq!(change(11, 10), split);
    // Merging leaves class 30 idle with its queued packets; the next change reuses it.
    assert_eq!(change(10, 10), ["change classify rule for 10.0.0.1/32"]);
    let split = [
        "change the netem qdisc of class 30",
        "change classify rule for 10.0.0.2/32",
    ];
    assert_eq!(change(10, 33), split);
}

/// Returns the error from applying `row`, if any, asserting that both backends agree.
fn refusal(row: &Row) -> Option<String> {
    let [netem, userspace] = [Backend::Netem, Backend::Userspace].map(|backend| {
        desired(
            row,
            backend,
            &KernelCapabilities::all(),
            &KernelState::default(),
        )
        .err()
        .map(|error| error.to_string())
    });
    assert_eq!(netem, userspace);
    netem
}

fn both_ranges(first: &str, second: &str) -> String {
    [
        "the selectors 10.0.0.0/24 ",
        first,
        " and 10.0.0.0/24 ",
        second,
        " ",
    ]
    .concat()
}

#[test]
fn rejects_ambiguous_rows() {
    const OVERLAP: &str =
        "overlap and are equally specific, so neither takes precedence; split one of them";
    let tcp = [
        ("10.0.0.0/24 tcp:22", 10),
        ("10.0.0.9/24 6", 1),
        ("10.0.0.0/24 tcp:22", 11),
    ];
    for (paths, exclusions, message) in [
        (
            &tcp[..],
            &[][..],
            "10.0.0.0/24 tcp:22 is given two different impairments (10ms and 11ms); a prefix can have only one".to_owned(),
        ),
        (
            &[("10.0.0.1/32", 10), ("10.0.0.1/32", 11)],
            &[],
            "10.0.0.1/32 is given two different impairments (10ms and 11ms); a prefix can have only one".to_owned(),
        ),
        (
            &[("10.0.0.0/24 icmp", 10)],
            &["10.0.0.0/24 1"],
            "10.0.0.0/24 icmp has an impairment (10ms) but is also excluded; remove one of the two, or make one more specific".to_owned(),
        ),
        (
            &[("10.0.0.0/24 udp:10-19", 10), ("10.0.0.0/24 udp:15-24", 11)],
            &[],
            both_ranges("udp:10-19", "udp:15-24") + OVERLAP,
        ),
        (
            &[("10.0.0.0/24 udp:10-19", 10)],
            &["10.0.0.0/24 udp:5-14"],
            both_ranges("udp:5-14", "udp:10-19") + OVERLAP,
        ),
    ] {
        assert_eq!(refusal(&row_except(paths, exclusions)), Some(message));
    }
    let found = refusal(&row(&[("10.0.0.1/32", 10), ("10.0.0.1/32", 10)]));
    assert_eq!(found, None);
    let overlapping = [("10.0.0.0/24 udp:10-19", 10), ("10.0.0.0/24 udp:15-24", 10)];
    let found = refusal(&row_except(&overlapping, &["10.0.0.0/24 udp:12-13"]));
    assert_eq!(found, None);
    let mut row = row(&[("10.0.0.0/24", 10)]);
    row.exclusions = (1..=400)
        .map(|port| format!("10.0.0.0/24 tcp:{port}").parse().unwrap())
        .collect();
    let refused = desired(
        &row,
        Backend::Netem,
        &KernelCapabilities::all(),
        &KernelState::default(),
    );
    assert_eq!(
        refused.unwrap_err().to_string(),
        "the selectors for 10.0.0.0/24 and similar prefixes need 400 filter rules of one kind, but the kernel has room for only 383; \
         use fewer ports or wider ranges"
    );
}
