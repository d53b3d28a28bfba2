//! Tests of which packets are captured.

use super::*;

/// Neighbour Discovery must stay unimpaired even on a path that matches all packets.
#[test]
fn neighbour_discovery_bypasses_impairment() {
    let Some(lab) = lab(BOTH) else { return };
    let mut tc = KernelTc::open("eth0").unwrap();
    // The delay exceeds all timeouts, so captured packets are effectively lost.
    let everything = row(&[("fd77::/16", 50_000), ("fe80::/10", 50_000)]);
    apply(&mut tc, &everything, Backend::Userspace);
    lab.there("ip -6 neigh flush dev eth0");
    // The far side solicits fd77::1; the reply is unicast to a captured prefix.
    let output = Command::new("nsenter")
        .arg(format!("--net={}", lab.far.path()))
        .args(["ping", "-6", "-c", "2", "-i", "0.2", "-W", "1", "fd77::1"])
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("100% packet loss"));
    let neighbours = lab.there("ip -6 neigh show to fd77::1");
    assert!(
        neighbours.contains("lladdr") && !neighbours.contains("FAILED"),
        "{neighbours}"
    );
}
