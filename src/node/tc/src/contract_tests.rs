//! The contract test suite for [`TrafficControl`], run against the fake in [`fake`] and against
//! real kernels in their own tests.
#![allow(clippy::unwrap_used)]

mod fake;
mod property_tests;

use std::net::Ipv6Addr;

use super::test_oracle::without_tcx;
use super::{TrafficControl, clear, impair};
use longhaul_core::units::{Delay, Span};
use longhaul_shaping::{
    Backend, CapturePrefix, CorrelatedProbability, CustomQuantileTable, Distribution, FilterKey,
    FourStateLoss, GilbertElliott, Impairment, IpFamily, Jitter, KernelCapabilities,
    KernelObjectKey, KernelOperation, KernelState, LossModel, PacketSelector, ReorderSettings, Row,
    RowPath, ShapingError, U32HashTable, desired, diff,
};
use longhaul_shaping::{FilterAction, FilterPattern, KernelObjectConfig, ProtocolMatch};

pub(super) struct ContractFixture<'a> {
    pub(super) tc: &'a mut dyn TrafficControl,
    pub(super) backend: Backend,
    pub(super) abilities: KernelCapabilities,
}

impl ContractFixture<'_> {
    fn impair(&mut self, row: &Row) -> usize {
        impair(self.tc, row, self.backend, &self.abilities)
            .unwrap()
            .operations
    }

    fn desired(&self, row: &Row) -> Result<KernelState, ShapingError> {
        desired(row, self.backend, &self.abilities, &KernelState::default())
    }

    /// Applies a row twice and asserts that the second application is a no-op. Returns the number
    /// of operations of the first.
    fn impair_twice(&mut self, row: &Row) -> usize {
        let operations = self.impair(row);
        assert_eq!(self.impair(row), 0, "{row:?}");
        operations
    }

    fn captures_by_program(&self) -> bool {
        self.backend == Backend::Userspace && self.abilities.tcx.is_present()
    }
}

/// Builds a row from `(prefix, milliseconds)` pairs.
pub(super) fn row(paths: &[(&str, u64)]) -> Row {
    paths
        .iter()
        .map(|(prefix, ms)| RowPath {
            selectors: vec![prefix.parse().unwrap()],
            impairment: Impairment::delay(Delay::from_millis(*ms)),
        })
        .collect()
}

fn whole(prefix: ipnet::IpNet) -> FilterPattern {
    FilterPattern {
        prefix,
        portion: ProtocolMatch::All,
    }
}

/// Builds a row of `count` dual-stack hosts with `distinct` different delays, starting at `first`
/// ms.
pub(super) fn wide_row(count: u32, distinct: u32, first: u64) -> Row {
    (0..count)
        .map(|index| {
            let v4 = std::net::Ipv4Addr::from(0x0a00_0000 + index + 1);
            let v6 = Ipv6Addr::from(0xfd00_u128 << 112 | u128::from(index + 1));
            RowPath {
                selectors: [v4.into(), v6.into()]
                    .map(|host: std::net::IpAddr| PacketSelector::all(host.into()))
                    .to_vec(),
                impairment: Impairment::delay(Delay::from_micros(
                    first * 1_000 + u64::from(index % distinct),
                )),
            }
        })
        .collect()
}

/// Runs the whole contract test suite. `tc` must have no longhaul objects, and is left without any.
pub(super) fn suite(fixture: &mut ContractFixture<'_>) {
    apply_is_idempotent(fixture);
    changes_delays_in_place(fixture);
    adds_and_removes_destinations(fixture);
    longest_prefixes_and_crowded_buckets(fixture);
    handles_services_and_exclusions(fixture);
    scales_to_thousand_destinations(fixture);
    round_trips_all_impairments(fixture);
    clear(fixture.tc).unwrap();
    assert_eq!(fixture.tc.current().unwrap(), KernelState::default());
    assert_eq!(clear(fixture.tc).unwrap().operations, 0);
}

fn apply_is_idempotent(fixture: &mut ContractFixture<'_>) {
    let row = two_hosts(10, 25);
    assert_eq!(fixture.tc.current().unwrap(), KernelState::default());
    assert!(fixture.impair(&row) > 0);
    let state = fixture.tc.current().unwrap();
    assert_eq!(Ok(&state), fixture.desired(&row).as_ref());
    assert_eq!(fixture.impair(&row), 0);
    assert_eq!(fixture.tc.current().unwrap(), state);
}

/// Builds a row with a dual-stack host and an IPv4 host, given their delays in milliseconds.
fn two_hosts(dual_stack: u64, ipv4_only: u64) -> Row {
    row(&[
        ("10.0.0.2/32", dual_stack),
        ("fd00::2/128", dual_stack),
        ("10.0.0.3/32", ipv4_only),
    ])
}

fn changes_delays_in_place(fixture: &mut ContractFixture<'_>) {
    fixture.impair(&two_hosts(10, 25));
    let before = fixture.tc.current().unwrap();
    fixture.impair(&two_hosts(11, 26));
    let changes = diff(&before, &fixture.tc.current().unwrap());
    assert_ne!(changes, []);
    for operation in changes {
        let in_place = matches!(
            operation,
            KernelOperation::Change(KernelObjectKey::Leaf(_) | KernelObjectKey::Line(_), _)
        );
        assert!(in_place, "{operation}");
    }
}

/// Returns `true` if `state` captures all packets to a prefix, by program or by filter.
fn captures(state: &KernelState, program: bool, prefix: &str) -> bool {
    let prefix = prefix.parse().unwrap();
    state.contains(&if program {
        KernelObjectKey::Caught(CapturePrefix::new(&prefix))
    } else {
        KernelObjectKey::Capture(FilterKey::Rule(
            U32HashTable::for_prefix(&prefix),
            whole(prefix),
            FilterAction::Take,
        ))
    })
}

fn adds_and_removes_destinations(fixture: &mut ContractFixture<'_>) {
    let two = [("10.0.0.2/32", 10), ("10.0.0.3/32", 20)];
    fixture.impair(&row(&two));
    // Add a host to a bucket that is already in use, and a prefix that needs a new table.
    let neighbours = [("10.7.0.2/32", 20), ("10.8.0.0/16", 20)];
    fixture.impair(&row(&[two, neighbours].concat()));
    let four = [("10.0.0.4/32", 30), ("fd00::4/128", 30)];
    fixture.impair(&row(&[two, four].concat()));
    let program = fixture.captures_by_program();
    assert!(captures(
        &fixture.tc.current().unwrap(),
        program,
        "fd00::4/128"
    ));
    fixture.impair(&row(&[two[1], four[0]]));
    let state = fixture.tc.current().unwrap();
    for (prefix, stays) in [
        ("10.0.0.2/32", false),
        ("fd00::4/128", false),
        ("10.0.0.3/32", true),
        ("10.0.0.4/32", true),
    ] {
        assert_eq!(captures(&state, program, prefix), stays, "{prefix}");
    }
    let empty = KernelObjectKey::Capture(FilterKey::Chain(IpFamily::V6));
    assert!(!state.contains(&empty), "an empty list goes");
}

fn longest_prefixes_and_crowded_buckets(fixture: &mut ContractFixture<'_>) {
    let crowd: Vec<String> = (0..20).map(|n| format!("10.1.{n}.9/32")).collect();
    let mut paths: Vec<(&str, u64)> = crowd.iter().map(|text| (text.as_str(), 5)).collect();
    paths.extend([
        ("10.0.0.0/8", 1),
        ("10.1.0.0/16", 2),
        ("10.1.3.0/24", 3),
        ("8.0.0.0/5", 4),
        ("fd00::/64", 6),
    ]);
    fixture.impair(&row(&paths));
    let crowded = KernelObjectKey::Capture(FilterKey::Link(
        U32HashTable::for_length(IpFamily::V4, 32)
            .below(9, 2)
            .unwrap(),
    ));
    let filters = !fixture.captures_by_program();
    assert_eq!(fixture.tc.current().unwrap().contains(&crowded), filters);
    fixture.impair(&row(&paths[10..]));
    assert!(!fixture.tc.current().unwrap().contains(&crowded));
    fixture.impair(&row(&paths));
    assert_eq!(fixture.tc.current().unwrap().contains(&crowded), filters);
}

fn row_except(paths: &[(&str, u64)], exclusions: &[&str]) -> Row {
    Row {
        exclusions: exclusions
            .iter()
            .map(|text| text.parse().unwrap())
            .collect(),
        ..row(paths)
    }
}

fn handles_services_and_exclusions(fixture: &mut ContractFixture<'_>) {
    let site = [
        ("10.0.0.0/24", 10),
        ("10.0.0.0/24 udp:5000-5010", 20),
        ("10.0.0.0/24 icmp", 30),
        ("fd00::/64 tcp:22", 40),
    ];
    let rows = [
        row_except(&site, &[]),
        row_except(
            &site,
            &[
                "10.0.0.0/24 tcp:22",
                "10.0.0.7/32",
                "fd00::/64 17",
                "10.0.0.0/24 udp:5005-5006",
            ],
        ),
        row_except(&site[..1], &["10.0.0.0/24 tcp:22", "10.0.0.0/24 icmp"]),
        row_except(
            &[("10.0.0.0/24 tcp:22", 10), ("10.0.0.0/24 icmp", 20)],
            &["10.0.0.0/24"],
        ),
    ];
    for row in rows.iter().chain(rows.iter().rev()) {
        assert!(fixture.impair_twice(row) > 0 || row == &rows[3]);
    }
    // Adding and removing an exclusion changes nothing else.
    fixture.impair(&rows[0]);
    let without = fixture.tc.current().unwrap();
    fixture.impair(&row_except(&site, &["10.0.0.0/24 tcp:22"]));
    let with = fixture.tc.current().unwrap();
    let added = diff(&without, &with);
    let all = added.iter().all(|operation| {
        matches!(
            operation,
            KernelOperation::Add(
                KernelObjectKey::Capture(FilterKey::Rule(.., FilterAction::Pass))
                    | KernelObjectKey::Line(_),
                _
            )
        )
    });
    assert!(
        !added.is_empty() && (fixture.captures_by_program() || all),
        "{added:?}"
    );
    fixture.impair(&rows[0]);
    assert_eq!(fixture.tc.current().unwrap(), without);
}

fn scales_to_thousand_destinations(fixture: &mut ContractFixture<'_>) {
    fixture.impair_twice(&wide_row(1_000, 1_000, 10));
    let before = fixture.tc.current().unwrap();
    // One netem serves both addresses of a host; the delay line has an entry for each.
    let expected = if fixture.backend == Backend::Netem {
        1_000
    } else {
        2_000
    };
    assert_eq!(fixture.impair(&wide_row(1_000, 1_000, 40)), expected);
    let after = fixture.tc.current().unwrap();
    assert_eq!(without_delays(&before), without_delays(&after));
}

fn without_delays(state: &KernelState) -> Vec<(KernelObjectKey, KernelObjectConfig)> {
    state
        .iter()
        .filter(|(key, _)| !matches!(key, KernelObjectKey::Leaf(_) | KernelObjectKey::Line(_)))
        .map(|(key, setting)| (*key, setting.clone()))
        .collect()
}

fn share(text: &str) -> CorrelatedProbability {
    CorrelatedProbability {
        probability: text.parse().unwrap(),
        correlation: "25%".parse().unwrap(),
    }
}

fn jitter(distribution: Distribution) -> Jitter {
    Jitter {
        span: Span::from_millis(1),
        distribution,
        correlation: "10%".parse().unwrap(),
    }
}

fn custom_table(shift: i16) -> Distribution {
    let table = (0..300).map(|n| n + shift).collect();
    Distribution::Own(CustomQuantileTable::new("contract", table).unwrap())
}

fn all_kinds() -> Vec<Impairment> {
    let delay = Impairment::delay(Delay::from_millis(10));
    let [to_bad, to_good, bad_loss, good_loss] =
        ["1%", "10%", "75%", "0.1%"].map(|text| text.parse().unwrap());
    let gilbert = LossModel::Gilbert(GilbertElliott {
        to_bad,
        to_good,
        bad_loss,
        good_loss,
    });
    let states = LossModel::States(FourStateLoss {
        p13: to_bad,
        p31: to_good,
        p32: bad_loss,
        p23: to_good,
        p14: good_loss,
    });
    let distributions = Distribution::ALL.into_iter().chain([custom_table(0)]);
    let mut impairments: Vec<Impairment> = distributions
        .map(|distribution| {
            modified(delay.clone(), &|path| {
                path.jitter = jitter(distribution.clone());
            })
        })
        .collect();
    let reorder = Some(ReorderSettings {
        share: CorrelatedProbability::new(to_bad),
        gap: 3,
    });
    let rate = Some("10mbit".parse().unwrap());
    impairments.extend([
        Impairment::default().with_loss(LossModel::Random(share("0.5%"))),
        modified(delay.clone(), &|path| path.loss = gilbert),
        modified(delay.clone(), &|path| path.loss = states),
        modified(delay.clone(), &|path| {
            (path.jitter, path.loss) = (jitter(custom_table(1)), states);
        }),
        modified(delay.clone(), &|path| {
            path.corrupt = CorrelatedProbability::new(good_loss);
        }),
        modified(delay.clone(), &|path| path.reorder = reorder),
        modified(delay.clone(), &|path| path.rate = rate),
        modified(delay.clone(), &|path| {
            (path.rate, path.stream) = (rate, 4095);
        }),
        delay,
    ]);
    impairments
}

fn modified(base: Impairment, change: &dyn Fn(&mut Impairment)) -> Impairment {
    let mut path = base;
    change(&mut path);
    path
}

/// Builds a row with one host per impairment.
fn row_with(impairments: &[Impairment]) -> Row {
    (1..)
        .zip(impairments)
        .map(|(host, impairment): (usize, _)| {
            RowPath::to(
                &[format!("10.3.0.{host}/32").parse().unwrap()],
                impairment.clone(),
            )
        })
        .collect()
}

/// Applies all kinds of impairments, together and one by one, including settings that the kernel
/// does not report.
fn round_trips_all_impairments(fixture: &mut ContractFixture<'_>) {
    let delay = Impairment::delay(Delay::from_millis(10));
    let impairments = all_kinds();
    // Everything reads back as it was written.
    fixture.impair_twice(&row_with(&impairments));
    for impairment in &impairments {
        fixture.impair_twice(&row_with(std::slice::from_ref(impairment)));
    }
    let seeded = |seed| row_with(&[impairments[0].clone().with_seed(Some(seed))]);
    if fixture.desired(&seeded(1)).is_ok() {
        fixture.impair_twice(&seeded(1));
        assert_eq!(
            fixture.impair(&seeded(2)),
            1,
            "another seed is another netem"
        );
    }
    let double = delay.clone().with_duplicate(share("1%"));
    let double = row_with(&[double, delay]);
    if fixture.desired(&double).is_ok() {
        clear(fixture.tc).unwrap();
        fixture.impair_twice(&double);
    }
}
