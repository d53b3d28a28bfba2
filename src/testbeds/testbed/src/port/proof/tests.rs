//! Tests of the evidence that a cut needs.

use super::*;
use longhaul_measure::{ReceivedProbe, SentProbe};

const MS: u64 = 1_000_000;

/// Judges a path of 50 ms between hosts whose clocks differ by an hour and were read within 2 ms.
fn judge(sent_ms: &[u64], edit: impl FnOnce(&mut ProbeReport, &mut ProbeReport)) -> CutEvidence {
    let participants = [(3, 0), (7, 3_600_000 * MS)].map(|(node, now_ns)| {
        let boot = format!("boot {node}");
        (node, ClockReading { boot, now_ns })
    });
    let mut round = ProbeRound::new(
        participants.into(),
        Duration::from_millis(2),
        Duration::from_millis(8),
    );
    round.add((3, 7), [10, 0, 0, 7].into(), Duration::from_millis(50));
    let [(_, sending), (_, listening)] = &round.orders(1)[..] else {
        panic!("each node has one order");
    };
    assert!(listening.addresses[0].is_unspecified() && sending.is_spot_check());
    let mut sender = ProbeReport::default();
    sender
        .sent
        .extend((0..).zip(sent_ms).map(|(seq, ms)| SentProbe {
            to: 1,
            seq,
            tx_ns: sending.start_realtime_ns + ms * MS,
            rx_ns: None,
        }));
    let mut receiver = ProbeReport {
        heard_until_ns: Some(listening.start_realtime_ns + listening.plan().duration().as_nanos()),
        ..ProbeReport::default()
    };
    edit(&mut sender, &mut receiver);
    round.judge((3, 7), &[(3, Ok(sender)), (7, Ok(receiver))].into())
}

#[test]
fn only_probes_that_could_have_been_heard_prove_a_cut() {
    assert_eq!(judge(&[1, 3, 20], |_, _| ()), Ok(CutState::Cut));
    for sent in [&[][..], &[1], &[20]] {
        assert!(judge(sent, |_, _| ()).is_err(), "{sent:?}");
    }
    assert!(
        judge(&[3], |sender, _| sender.first_refusal =
            Some("down".to_owned().into()))
        .is_err()
    );
    assert!(judge(&[3], |_, receiver| receiver.unread = 1).is_err());
}

#[test]
fn an_arrival_or_a_reply_refutes_a_cut() {
    let arrival = ReceivedProbe {
        from: 0,
        seq: 0,
        rx_ns: 1,
    };
    assert_eq!(
        judge(&[3], |_, receiver| receiver.received.push(arrival)),
        Ok(CutState::Crossed)
    );
    assert_eq!(
        judge(&[3], |sender, _| sender.sent[0].rx_ns = Some(1)),
        Ok(CutState::Crossed)
    );
}

#[test]
fn netem_is_given_time_to_empty_a_full_queue() {
    let mut slow = Impairment::delay("50ms".parse().expect("a delay"));
    slow.rate = Some("10mbit".parse().expect("a rate"));
    let paths = [PathOverride {
        from: 0,
        to: 1,
        before: PathImpairments::all(slow),
        now: PathImpairments::default(),
    }];
    for (backend, left_ms) in [(Backend::Userspace, None), (Backend::Netem, Some(1_892))] {
        let status = NodeStatus {
            backend: Some(backend),
            ..NodeStatus::default()
        };
        let left = time_in_flight(&paths, &[(0, status)].into(), Duration::from_millis(60));
        assert_eq!(left.map(|left| left.as_millis()), left_ms);
    }
}
