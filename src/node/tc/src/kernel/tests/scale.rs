//! Tests with thousands of destinations: limits, idempotence and timing.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

use super::*;

fn ipv4(bits: u32, length: u8) -> IpNet {
    IpNet::new(IpAddr::V4(Ipv4Addr::from(bits)), length)
        .unwrap()
        .trunc()
}

fn ipv6(bits: u128, length: u8) -> IpNet {
    IpNet::new(IpAddr::V6(Ipv6Addr::from(0xfd << 120 | bits)), length)
        .unwrap()
        .trunc()
}

/// Returns the `n`th of a mix of hosts and networks. Some hash badly: gateways with the same last
/// byte, and networks that differ only in their first bytes.
fn mixed_prefix(n: u32) -> IpNet {
    let high = n >> 8;
    let low = n & 255;
    match n % 8 {
        0..=2 => ipv4(0x0a00_0000 | n, 32),
        3 => ipv4(0x1400_0001 | n << 8, 32),
        4 => ipv4(0x1e00_0000 | n << 8, 24),
        5 => ipv4((0x28 + high) << 24 | low << 16 | 0x0700, 24),
        6 => ipv6(u128::from(n) << 64 | 1, 128),
        _ => ipv6(u128::from(n) << 64, 64),
    }
}

/// Builds a row of `count` mixed prefixes with `distinct` different delays.
fn mixed_row(count: u32, distinct: u32) -> Row {
    (0..count)
        .map(|n| {
            let delay = Delay::from_micros(10_000 + u64::from(n % distinct));
            RowPath::to(&[mixed_prefix(n)], Impairment::delay(delay))
        })
        .collect()
}

fn timed(what: &str, mut body: impl FnMut() -> usize) -> usize {
    let start = Instant::now();
    let operations = body();
    println!(
        "{what}: {operations} operations, {:.1} ms",
        start.elapsed().as_secs_f64() * 1e3
    );
    assert!(start.elapsed() < Duration::from_secs(60), "{what}");
    operations
}

/// Applies a row, reapplies it, changes every path and clears it, printing the time of each step.
fn time_lifecycle(tc: &mut dyn TrafficControl, backend: Backend, what: &str, rows: [&Row; 2]) {
    let what = format!("{what} by {backend}");
    let mut step = |step: &str, row| timed(&format!("{what}: {step}"), || apply(tc, row, backend));
    assert!(step("apply", rows[0]) > 0);
    assert_eq!(step("again", rows[0]), 0);
    assert!(step("change all", rows[1]) > 0);
    assert!(step("clear", &Row::default()) > 0);
}

#[test]
fn applies_thousand_delays() {
    let Some(_lab) = lab(BOTH) else { return };
    let before = everything();
    let rows = [wide_row(1_000, 1_000, 10), wide_row(1_000, 1_000, 40)];
    let one_family = rows.clone().map(|row| -> Row {
        row.paths
            .into_iter()
            .map(|path| RowPath {
                selectors: path.selectors[..1].to_vec(),
                ..path
            })
            .collect()
    });
    both(|tc, backend| {
        for (what, rows) in [
            ("1,000 hosts", &one_family),
            ("1,000 hosts, both families", &rows),
        ] {
            time_lifecycle(tc, backend, what, [&rows[0], &rows[1]]);
        }
    });
    assert_eq!(everything(), before);
}

#[test]
fn applies_ten_thousand_destinations() {
    let Some(_lab) = lab(BOTH) else { return };
    let before = everything();
    let rows = [mixed_row(10_000, 50), mixed_row(10_000, 49)];
    both(|tc, backend| {
        time_lifecycle(tc, backend, "10,000 destinations", [&rows[0], &rows[1]]);
    });
    assert_eq!(everything(), before);
}
