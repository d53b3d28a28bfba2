//! Runs the capture program on single packets in the kernel, and compares it with an independent
//! model.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::net::IpAddr;

use longhaul_harness::{namespaces, root_or_skip, skip};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use super::*;
use crate::abilities;
use crate::test_oracle::{any_probe, any_row};
use ipnet::IpNet;
use longhaul_shaping::{
    Backend, CapabilityStatus, CaptureAction, CaptureDecision, CaptureRuleKey, KernelCapabilities,
    KernelObjectConfig, KernelObjectKey, KernelState, PortDecisions, RuleSetId, desired,
};

/// The `TC_ACT_REDIRECT` verdict. A packet that is not captured gets `TCX_NEXT` (−1).
const TAKEN: i32 = 7;
const PASSED: i32 = -1;

/// Returns a `CaptureProgram` that is not attached to an interface, or skips the test if this user
/// cannot load BPF programs.
fn capture() -> Option<CaptureProgram> {
    match abilities::probe().tcx {
        CapabilityStatus::Present => Some(CaptureProgram::new().unwrap()),
        CapabilityStatus::Missing { why, .. } => {
            // The probe runs in a namespace.
            if !namespaces::available_or_skip() {
                return None;
            }
            assert!(
                !nix::unistd::geteuid().is_root() || !why.contains("not permitted"),
                "root may not load programs: {why}"
            );
            if root_or_skip() {
                skip(why);
            }
            None
        }
    }
}

#[derive(Debug, Clone)]
struct Packet {
    to: IpAddr,
    protocol: u8,
    hop_limit: u8,
    /// The first byte after the IP header: the type of an `ICMPv6` message.
    kind: u8,
}

impl Packet {
    fn to(to: &str) -> Self {
        Self {
            to: to.parse().unwrap(),
            protocol: 17,
            hop_limit: 64,
            kind: 128,
        }
    }

    fn frame(&self) -> Vec<u8> {
        let mut frame = vec![0x02; 12];
        match self.to {
            IpAddr::V4(to) => {
                frame.extend([0x08, 0x00, 0x45, 0, 0, 40, 0, 1, 0, 0]);
                frame.extend([self.hop_limit, self.protocol, 0, 0, 192, 0, 2, 1]);
                frame.extend(to.octets());
            }
            IpAddr::V6(to) => {
                frame.extend([0x86, 0xdd, 0x60, 0, 0, 0, 0, 20]);
                frame.extend([self.protocol, self.hop_limit]);
                frame.extend([0x20; 16]);
                frame.extend(to.octets());
            }
        }
        frame.push(self.kind);
        frame.extend([0; 19]);
        frame
    }
}

fn verdict(program: &OwnedFd, packet: &Packet) -> i32 {
    run_on_frame(program, &packet.frame())
}

fn run_on_frame(program: &OwnedFd, frame: &[u8]) -> i32 {
    syscall::test_run(program.as_fd(), frame).unwrap()
}

/// Loads a program that redirects to the loopback interface. Test runs send nothing.
fn load(capture: &CaptureProgram) -> OwnedFd {
    capture.load(PROGRAM_NAME, 1, false).unwrap()
}

fn net(text: &str) -> IpNet {
    text.parse().unwrap()
}

#[test]
fn instructions_match_golden_file() {
    let inputs = ProgramInputs {
        ipv4: 3,
        ipv6: 4,
        services: 5,
        device: 6,
        bare: false,
    };
    let instructions = assembler::tests::hex(&capture_program::assemble(&inputs));
    let golden: Vec<&str> = include_str!("program.hex")
        .lines()
        .filter(|line| !line.starts_with('#'))
        .collect();
    assert_eq!(instructions, golden, "\n{}", instructions.join("\n"));
}

#[test]
fn longest_prefix_wins() {
    let Some(capture) = capture() else { return };
    let program = load(&capture);
    let found = verdict(&program, &Packet::to("10.1.2.3"));
    assert_eq!(found, PASSED, "empty tables");
    for (prefix, catch) in [
        ("10.1.0.0/16", CaptureAction::Take),
        ("10.1.2.0/24", CaptureAction::Pass),
        ("10.1.2.3/32", CaptureAction::Take),
        ("fd00::/64", CaptureAction::Take),
        ("fd00::7/128", CaptureAction::Pass),
    ] {
        capture.maps.set_prefix(&net(prefix), Some(catch)).unwrap();
    }
    for (to, expected) in [
        ("10.1.2.3", TAKEN),
        ("10.1.2.4", PASSED),
        ("10.1.3.4", TAKEN),
        ("10.2.3.4", PASSED),
        ("fd00::1", TAKEN),
        ("fd00::7", PASSED),
        ("fd00:0:0:1::7", PASSED),
    ] {
        assert_eq!(verdict(&program, &Packet::to(to)), expected, "{to}");
    }
    capture.maps.set_prefix(&net("10.1.2.3/32"), None).unwrap();
    assert_eq!(verdict(&program, &Packet::to("10.1.2.3")), PASSED);
}

#[test]
fn neighbour_discovery_and_non_ip_are_not_captured() {
    let Some(capture) = capture() else { return };
    let program = load(&capture);
    capture
        .maps
        .set_prefix(&net("::/0"), Some(CaptureAction::Take))
        .unwrap();
    capture
        .maps
        .set_prefix(&net("0.0.0.0/0"), Some(CaptureAction::Take))
        .unwrap();
    let advertisement = Packet {
        protocol: 58,
        hop_limit: 255,
        ..Packet::to("fd00::2")
    };
    for kind in 0..=u8::MAX {
        let mut packet = Packet {
            kind,
            ..advertisement.clone()
        };
        let passes = verdict(&program, &packet) == PASSED;
        assert_eq!(passes, (133..=137).contains(&kind), "type {kind}");
        packet.hop_limit = 64;
        let found = verdict(&program, &packet);
        assert_eq!(found, TAKEN, "type {kind} from elsewhere");
    }
    let frame = Packet::to("10.0.0.1").frame();
    for (kind, expected) in [
        ([0x08, 0x00], TAKEN),
        ([0x08, 0x06], PASSED),
        ([0x81, 0x00], PASSED),
        ([0x88, 0xcc], PASSED),
    ] {
        let frame = [&frame[..12], &kind, &frame[14..]].concat();
        assert_eq!(run_on_frame(&program, &frame), expected, "{kind:?}");
    }
    let only_headers = [&frame[..14 + 20], &advertisement.frame()[..14 + 40]];
    assert_eq!(
        only_headers.map(|frame| run_on_frame(&program, frame)),
        [TAKEN; 2]
    );
}

fn ports(protocol: u8, first: u16, bits: u8) -> CaptureRuleKey {
    CaptureRuleKey::Ports {
        protocol,
        first,
        bits,
    }
}

fn read_services(capture: &CaptureProgram) -> Services {
    capture
        .maps
        .services()
        .unwrap()
        .into_iter()
        .map(|(profile, block, verdicts)| ((profile, block), verdicts))
        .collect()
}

#[test]
fn tables_round_trip() {
    let Some(capture) = capture() else { return };
    let prefixes: BTreeMap<IpNet, CaptureAction> = [
        ("0.0.0.0/0", CaptureAction::Pass),
        ("10.0.0.0/8", CaptureAction::Take),
        ("10.0.0.1/32", CaptureAction::Ask(RuleSetId::nth(0))),
        ("::/0", CaptureAction::Take),
        ("fd00::/61", CaptureAction::Ask(RuleSetId::nth(77))),
    ]
    .map(|(prefix, catch)| (net(prefix), catch))
    .into();
    let services: Services = [
        (0, CaptureRuleKey::Any, 0, true),
        (0, CaptureRuleKey::Protocol(6), 1, false),
        (77, ports(6, 22, 16), 2, true),
        (77, ports(17, 0x8000, 1), 0x1234_5678, false),
    ]
    .map(|(profile, block, rank, taken)| {
        let to = CaptureDecision { rank, taken };
        let from = CaptureDecision {
            rank: rank + 1,
            taken: !taken,
        };
        ((RuleSetId::nth(profile), block), PortDecisions { to, from })
    })
    .into();
    fill(&capture, &prefixes, &services);
    let read = capture.maps.prefixes().unwrap();
    assert_eq!(read.into_iter().collect::<Prefixes>(), prefixes);
    assert_eq!(read_services(&capture), services);
    for (profile, block) in services.keys() {
        capture.maps.set_service(*profile, *block, None).unwrap();
    }
    assert!(read_services(&capture).is_empty());
    let refused = capture.maps.set_prefix(&net("1.2.3.4/32"), None);
    assert_eq!(
        refused.unwrap_err().to_string(),
        "cannot set 1.2.3.4/32 in the capture program's BPF map: No such file or directory"
    );
}

type Prefixes = BTreeMap<IpNet, CaptureAction>;
type Services = BTreeMap<(RuleSetId, CaptureRuleKey), PortDecisions>;

fn fill(capture: &CaptureProgram, prefixes: &Prefixes, services: &Services) {
    for (prefix, catch) in prefixes {
        capture.maps.set_prefix(prefix, Some(*catch)).unwrap();
    }
    for ((profile, block), verdicts) in services {
        let decisions = Some(*verdicts);
        capture
            .maps
            .set_service(*profile, *block, decisions)
            .unwrap();
    }
}

/// Compares the kernel's verdicts for random rows and packets with a linear search over all
/// selectors.
#[test]
fn verdicts_match_oracle() {
    if capture().is_none() {
        return;
    }
    let probes = prop::collection::vec(any_probe(), 40);
    let mut runner = TestRunner::new(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(400)
    });
    let checked = runner.run(&(any_row(), probes), |(row, probes)| {
        let all = KernelCapabilities::all();
        let state = desired(&row, Backend::Userspace, &all, &KernelState::default()).unwrap();
        let mut prefixes = Prefixes::new();
        let mut services = Services::new();
        for (key, setting) in state.iter() {
            match (key, setting) {
                (KernelObjectKey::Caught(caught), KernelObjectConfig::Caught(catch)) => {
                    prefixes.insert(*caught.prefix(), *catch);
                }
                (
                    KernelObjectKey::Service(profile, block),
                    KernelObjectConfig::Service(verdicts),
                ) => {
                    services.insert((*profile, *block), *verdicts);
                }
                _ => {}
            }
        }
        let capture = CaptureProgram::new().unwrap();
        fill(&capture, &prefixes, &services);
        let program = load(&capture);
        for packet in &probes {
            let taken = run_on_frame(&program, &packet.frame()) == TAKEN;
            prop_assert_eq!(taken, packet.reaches_line(&row), "{:?}", packet);
        }
        Ok(())
    });
    checked.unwrap();
}

fn both_ways(rank: u32, taken: bool) -> PortDecisions {
    let decision = CaptureDecision { rank, taken };
    PortDecisions {
        to: decision,
        from: decision,
    }
}

/// Covers a port range that spans the upper half of all ports, since the randomised test only
/// generates narrow ranges.
#[test]
fn match_priority_holds_for_wide_port_ranges() {
    let Some(capture) = capture() else { return };
    let rule_set = RuleSetId::nth(0);
    let upper = CaptureRuleKey::Ports {
        protocol: 17,
        first: 0x8000,
        bits: 1,
    };
    let prefixes = Prefixes::from([(net("10.0.0.0/8"), CaptureAction::Ask(rule_set))]);
    let services = Services::from([
        ((rule_set, CaptureRuleKey::Any), both_ways(0, true)),
        ((rule_set, upper), both_ways(1, false)),
    ]);
    fill(&capture, &prefixes, &services);
    let program = load(&capture);
    // The first byte after the IP header is the high byte of the source port.
    for (protocol, kind, expected) in [
        (17, 0x7f, TAKEN),
        (17, 0x80, PASSED),
        (17, 0xff, PASSED),
        (6, 0x80, TAKEN),
    ] {
        let packet = Packet {
            protocol,
            kind,
            ..Packet::to("10.0.0.1")
        };
        assert_eq!(verdict(&program, &packet), expected, "{packet:?}");
    }
}

#[test]
fn rejected_program_has_verifier_log() {
    let Some(capture) = capture() else { return };
    let inputs = ProgramInputs {
        ipv4: capture.maps.ipv4.descriptor(),
        ipv6: 1_000_000,
        services: 1_000_000,
        device: 1,
        bare: false,
    };
    let without_maps = capture_program::assemble(&inputs);
    let mut unset = assembler::Assembler::default();
    let [r0, r5] = [assembler::Register::R0, assembler::Register::R5];
    unset.load(assembler::AccessWidth::Word, r0, r5, 0);
    unset.exit();
    for (code, why) in [
        (without_maps, "fd 1000000 is not pointing to valid bpf_map"),
        (unset.finish(), "R5 !read_ok"),
    ] {
        let refused = syscall::load(&code, name("longhaul"), LICENSE).unwrap_err();
        let log = last_lines(&refused.log);
        assert!(log.contains(why), "{:?}: {log}", refused.errno);
    }
}

fn nth_prefix(n: u32, bits: u8) -> IpNet {
    IpNet::new(IpAddr::from((0x0a00_0000 | n << 8).to_be_bytes()), bits).unwrap()
}

#[test]
fn reads_tables_across_batches() {
    let Some(capture) = capture() else { return };
    let mut expected = BTreeMap::new();
    assert_eq!(capture.maps.prefixes().unwrap(), []);
    // Sizes around one and two batches, with short and long prefixes mixed.
    for (count, at) in [
        (1_023, 0),
        (1_024, 1_023),
        (1_025, 1_024),
        (2_048, 1_025),
        (2_500, 2_048),
    ] {
        for n in at..count {
            let short = n % 5 == 0;
            let prefix = nth_prefix(n, if short { 24 } else { 32 });
            let catch = if short {
                CaptureAction::Pass
            } else {
                CaptureAction::Take
            };
            capture.maps.set_prefix(&prefix, Some(catch)).unwrap();
            expected.insert(prefix, catch);
        }
        let read = capture.maps.prefixes().unwrap();
        assert_eq!(read.len(), expected.len());
        assert_eq!(read.into_iter().collect::<BTreeMap<_, _>>(), expected);
    }
}
