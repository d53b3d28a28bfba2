//! Property tests that apply sequences of impairments: every operation is valid, and no packet
//! escapes impairment during a change.

use std::cmp::Reverse;

use proptest::prelude::*;

use super::*;
use crate::fake::FakeTc;
use crate::test_oracle::{TestPacket, any_probe, any_row};
use longhaul_shaping::{CaptureAction, CaptureRuleKey, PortDecisions, RuleSetId};

fn abilities(tcx: bool) -> KernelCapabilities {
    if tcx {
        KernelCapabilities::all()
    } else {
        without_tcx()
    }
}

/// Returns `true` if the hash table `table` is reachable from the root through link rules.
fn is_linked(state: &KernelState, table: U32HashTable) -> bool {
    std::iter::successors(Some(table), |table| table.above().map(|(above, _)| above))
        .all(|table| state.contains(&KernelObjectKey::Capture(FilterKey::Link(table))))
}

/// Returns the reachable rules, each with whether it captures packets.
fn rules(state: &KernelState) -> Vec<(FilterPattern, U32HashTable, bool)> {
    state
        .iter()
        .filter_map(|(key, _)| match key {
            KernelObjectKey::Capture(FilterKey::Rule(table, pattern, treatment))
                if is_linked(state, *table) =>
            {
                Some((*pattern, *table, *treatment == FilterAction::Take))
            }
            _ => None,
        })
        .collect()
}

/// Returns `true` if a packet is captured, either by the BPF program or else by the first matching
/// filter rule.
fn takes(
    state: &KernelState,
    rules: &[(FilterPattern, U32HashTable, bool)],
    packet: &TestPacket,
) -> bool {
    let fitting = rules.iter().filter(|(pattern, ..)| packet.fits(pattern));
    // Longest prefix first; then by table, because subtables come after the rules of their bucket;
    // then by rank.
    let first =
        fitting.min_by_key(|(pattern, table, _)| (Reverse(table.bits()), *table, pattern.portion));
    program_takes(state, packet) || first.is_some_and(|(.., taken)| *taken)
}

fn program_takes(state: &KernelState, packet: &TestPacket) -> bool {
    let caught = state
        .iter()
        .filter_map(|(key, setting)| match (key, setting) {
            (KernelObjectKey::Caught(caught), KernelObjectConfig::Caught(catch)) => {
                Some((caught.prefix(), *catch))
            }
            _ => None,
        });
    let longest = caught
        .filter(|(prefix, _)| prefix.contains(&packet.destination))
        .max_by_key(|(prefix, _)| prefix.prefix_len());
    state.contains(&KernelObjectKey::Program)
        && match longest {
            Some((_, CaptureAction::Take)) => true,
            Some((_, CaptureAction::Ask(rule_set))) => services_take(state, rule_set, packet),
            _ => false,
        }
}

fn specificity(packet: &TestPacket, rule_key: CaptureRuleKey, port: Option<u16>) -> Option<u8> {
    match (rule_key, port) {
        (CaptureRuleKey::Any, _) => Some(0),
        (CaptureRuleKey::Protocol(protocol), _) if protocol == packet.protocol => Some(1),
        (
            CaptureRuleKey::Ports {
                protocol,
                first,
                bits,
            },
            Some(port),
        ) if protocol == packet.protocol => {
            let block = |port: u16| port >> (16 - bits);
            (block(port) == block(first)).then_some(1 + bits)
        }
        _ => None,
    }
}

fn services_take(state: &KernelState, rule_set: RuleSetId, packet: &TestPacket) -> bool {
    let look_up = |port: Option<u16>| -> Option<PortDecisions> {
        let fitting = state
            .iter()
            .filter_map(|(key, setting)| match (key, setting) {
                (KernelObjectKey::Service(owner, block), KernelObjectConfig::Service(verdicts))
                    if *owner == rule_set =>
                {
                    Some((specificity(packet, *block, port)?, *verdicts))
                }
                _ => None,
            });
        fitting
            .max_by_key(|(specific, _)| *specific)
            .map(|(_, verdicts)| verdicts)
    };
    let verdict = match packet
        .ports()
        .map(|ports| ports.map(|port| look_up(Some(port))))
    {
        None => look_up(None).map(|decisions| decisions.to),
        Some([Some(from), Some(to)]) => Some(from.from.max(to.to)),
        Some(_) => None,
    };
    verdict.is_some_and(|verdict| verdict.taken)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Any sequence of rows yields valid operations, reaches the desired state, and is idempotent.
    #[test]
    fn any_row_sequence_applies(rows in prop::collection::vec((any_row(), any::<bool>(), any::<bool>()), 1..6)) {
        let mut tc = FakeTc::new();
        for (row, netem, tcx) in rows {
            let backend = if netem { Backend::Netem } else { Backend::Userspace };
            impair(&mut tc, &row, backend, &abilities(tcx)).unwrap();
            prop_assert_eq!(impair(&mut tc, &row, backend, &abilities(tcx)).unwrap().operations, 0);
        }
        clear(&mut tc).unwrap();
        prop_assert!(tc.current().unwrap().is_empty());
    }

    /// A packet that is treated the same before and after a change is treated that way after every
    /// single operation, for all combinations of capture methods.
    #[test]
    fn updates_never_misroute_packets(
        before in any_row(), after in any_row(), tcx: [bool; 2], probes in prop::collection::vec(any_probe(), 30),
    ) {
        let mut tc = FakeTc::new();
        impair(&mut tc, &before, Backend::Userspace, &abilities(tcx[0])).unwrap();
        let state = tc.current().unwrap();
        let wanted = desired(&after, Backend::Userspace, &abilities(tcx[1]), &state).unwrap();
        let meets = |probe: &TestPacket| [&before, &after].map(|row| probe.reaches_line(row));
        for operation in diff(&state, &wanted) {
            tc.execute(std::slice::from_ref(&operation)).unwrap();
            let now = tc.current().unwrap();
            let rules = rules(&now);
            for probe in &probes {
                if let [before, after] = meets(probe) && before == after {
                    prop_assert_eq!(takes(&now, &rules, probe), after, "{:?} after {}", probe, operation);
                }
            }
        }
        let rules = rules(&wanted);
        for probe in &probes {
            prop_assert_eq!(takes(&wanted, &rules, probe), meets(probe)[1]);
        }
    }
}
