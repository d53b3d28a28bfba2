//! Records a prober's sent and received probes, and detects when the run is complete. Performs no
//! I/O.

use crate::ProbeRefusal;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

use super::median_interval::percentile;
use super::probe::{ProbeReport, ReceivedProbe, SendLateness, SentProbe, TimestampSource};

#[derive(Clone, Copy)]
struct OutgoingProbe {
    intended_ns: u64,
    user_ns: u64,
    kernel_ns: Option<u64>,
    answer_ns: Option<u64>,
    refused: bool,
}

/// The records of one run on one node. All times are nanoseconds of the real-time clock.
///
/// `arrived` and `answered` are the sums of the same fields in `peers`. They count each probe once,
/// so a duplicate cannot make up for a loss. A run with losses is never complete; `awaits` and
/// `unnotified` then tell whether waiting is still useful.
pub(super) struct ProbeLog {
    me: NodeIndex,
    nodes: usize,
    probes: u32,
    /// Sent probes by receiver and sequence number. Filled on demand, because initialising all
    /// entries up front could make the run miss its start time.
    outgoing: Vec<Vec<Option<OutgoingProbe>>>,
    /// Arrival counts, at the index `sender * probes + sequence_number`.
    arrival_counts: Vec<u32>,
    received: Vec<ReceivedProbe>,
    /// Number of distinct probes received, not counting duplicates.
    arrived: usize,
    answered: usize,
    /// Number of copies without a record: replies after the first, and probes after the second.
    duplicates: u32,
    first_refusal: Option<ProbeRefusal>,
    peers: Vec<PeerProgress>,
    /// Number of nodes that probes are exchanged with.
    partners: usize,
    answers_only: bool,
}

#[derive(Clone, Copy, Default)]
struct PeerProgress {
    arrived: u32,
    answered: u32,
    /// True if the peer's last probe or its `Finished` message has arrived, or it is left out.
    finished: bool,
    /// True if the peer has acknowledged this node's `Finished` message.
    notified: bool,
}

impl ProbeLog {
    /// Creates an empty ledger for `probes` probes (excluding warm-up) to and from each other node.
    pub(super) fn new(me: NodeIndex, nodes: usize, probes: u32) -> Self {
        Self {
            me,
            nodes,
            probes,
            outgoing: (0..nodes)
                .map(|peer| Vec::with_capacity(if peer == me { 0 } else { probes as usize }))
                .collect(),
            arrival_counts: vec![0; nodes * probes as usize],
            received: Vec::new(),
            arrived: 0,
            answered: 0,
            duplicates: 0,
            first_refusal: None,
            peers: vec![PeerProgress::default(); nodes],
            partners: nodes.saturating_sub(1),
            answers_only: false,
        }
    }

    /// Stops expecting peers' probes, for sockets that only receive replies.
    pub(super) fn expect_answers_only(&mut self) {
        self.answers_only = true;
    }

    /// Stops expecting probes and replies from `peer`. Call it at most once per peer.
    pub(super) fn leave_out(&mut self, peer: NodeIndex) {
        if peer != self.me {
            self.partners -= 1;
            self.peers[peer].finished = true;
            self.peers[peer].notified = true;
        }
    }

    fn is_planned(&self, peer: NodeIndex, seq: u32) -> bool {
        peer < self.nodes && peer != self.me && seq < self.probes
    }

    fn own(&mut self, to: NodeIndex, seq: u32) -> Option<&mut OutgoingProbe> {
        self.outgoing.get_mut(to)?.get_mut(seq as usize)?.as_mut()
    }

    /// Records a probe being sent, with its planned time and the user-space timestamp.
    pub(super) fn sending(&mut self, to: NodeIndex, seq: u32, intended_ns: u64, user_ns: u64) {
        if self.is_planned(to, seq) {
            let own = &mut self.outgoing[to];
            let index = seq as usize;
            own.resize(own.len().max(index + 1), None);
            own[index] = Some(OutgoingProbe {
                intended_ns,
                user_ns,
                kernel_ns: None,
                answer_ns: None,
                refused: false,
            });
        }
    }

    pub(super) fn refused(&mut self, to: NodeIndex, seq: u32, why: impl FnOnce() -> ProbeRefusal) {
        if let Some(own) = self.own(to, seq) {
            own.refused = true;
            self.first_refusal.get_or_insert_with(why);
        }
    }

    /// Records the kernel's send timestamp. A redirected packet may be stamped at each queue; the
    /// first stamp counts.
    pub(super) fn stamped(&mut self, to: NodeIndex, seq: u32, at_ns: u64) {
        if let Some(own) = self.own(to, seq) {
            own.kernel_ns.get_or_insert(at_ns);
        }
    }

    /// Records the reply to a sent probe. Only the first reply is used.
    pub(super) fn answered(&mut self, to: NodeIndex, seq: u32, at_ns: u64) {
        let Some(own) = self.own(to, seq) else { return };
        if own.answer_ns.is_some() {
            self.duplicates += 1;
        } else {
            own.answer_ns = Some(at_ns);
            self.answered += 1;
            self.peers[to].answered += 1;
        }
    }

    /// Records the arrival of a peer's probe. The first duplicate is also recorded, to identify
    /// paths that duplicate packets; further duplicates are only counted.
    pub(super) fn arrived(&mut self, from: NodeIndex, seq: u32, at_ns: u64) {
        if !self.is_planned(from, seq) {
            return;
        }
        let index = from * self.probes as usize + seq as usize;
        self.arrival_counts[index] = self.arrival_counts[index].saturating_add(1);
        match self.arrival_counts[index] {
            1 => {
                self.arrived += 1;
                self.peers[from].arrived += 1;
                self.peers[from].finished |= seq + 1 == self.probes;
            }
            2 => {}
            _ => {
                self.duplicates += 1;
                return;
            }
        }
        self.received.push(ReceivedProbe {
            from,
            seq,
            rx_ns: at_ns,
        });
    }

    /// Returns the number of peers' probes and of replies that have arrived.
    pub(super) fn arrivals(&self) -> usize {
        self.arrived + self.answered
    }

    /// Returns `true` if all answers and all peers' probes have arrived.
    pub(super) fn complete(&self) -> bool {
        let expected = self.partners * self.probes as usize;
        self.answered == expected && (self.answers_only || self.arrived == expected)
    }

    pub(super) fn finished(&mut self, from: NodeIndex) {
        if let Some(peer) = self.peers.get_mut(from) {
            peer.finished = true;
        }
    }

    pub(super) fn notified(&mut self, to: NodeIndex) {
        if let Some(peer) = self.peers.get_mut(to) {
            peer.notified = true;
        }
    }

    /// Returns the peers that may still wait for lost probes from this node and have not been
    /// notified that it finished.
    pub(super) fn unnotified(&self) -> Vec<NodeIndex> {
        if self.answers_only {
            return Vec::new();
        }
        (0..self.nodes)
            .filter(|node| {
                let peer = &self.peers[*node];
                *node != self.me && peer.answered < self.probes && !peer.notified
            })
            .collect()
    }

    /// Returns `true` if an unfinished peer may still send probes. Peers that have sent nothing are
    /// considered only if `silent` is set.
    pub(super) fn awaits(&self, silent: bool) -> bool {
        if self.answers_only {
            return false;
        }
        self.peers.iter().enumerate().any(|(node, peer)| {
            node != self.me
                && peer.arrived < self.probes
                && !peer.finished
                && (silent || peer.arrived > 0)
        })
    }

    fn outgoing(&self) -> impl Iterator<Item = &OutgoingProbe> {
        self.outgoing.iter().flatten().flatten()
    }

    fn accepted(&self) -> impl Iterator<Item = &OutgoingProbe> {
        self.outgoing().filter(|own| !own.refused)
    }

    fn unstamped(&self) -> impl Iterator<Item = &OutgoingProbe> {
        self.accepted().filter(|own| own.kernel_ns.is_none())
    }

    /// Builds the report. Probes that peers sent up to `heard_until_ns` have had time to arrive,
    /// and the sockets dropped `unread` packets.
    pub(super) fn into_report(self, heard_until_ns: u64, unread: u64) -> ProbeReport {
        // A probe whose neighbour never resolved is dropped before the queue, and thus has no
        // stamp.
        let user_stamped = count(
            self.unstamped()
                .filter(|own| own.answer_ns.is_some())
                .count(),
        );
        let kernel = user_stamped == 0
            && (self.unstamped().count() == 0
                || self.accepted().any(|own| own.kernel_ns.is_some()));
        let lateness = lateness(self.accepted().map(OutgoingProbe::lateness).collect());
        let refused = count(self.outgoing().filter(|own| own.refused).count());
        let sent = self.outgoing.iter().enumerate().flat_map(|(to, own)| {
            let probes = (0..)
                .zip(own)
                .filter_map(|(seq, own)| Some((seq, own.as_ref()?)));
            probes.map(move |(seq, own)| SentProbe {
                to,
                seq,
                tx_ns: own.sent_ns(),
                rx_ns: own.answer_ns,
            })
        });
        ProbeReport {
            sent: sent.collect(),
            received: self.received,
            stamps: if kernel {
                TimestampSource::Kernel
            } else {
                TimestampSource::User
            },
            user_stamped,
            duplicates: self.duplicates,
            refused,
            first_refusal: self.first_refusal,
            lateness,
            heard_until_ns: Some(heard_until_ns),
            unread,
        }
    }
}

impl OutgoingProbe {
    fn sent_ns(&self) -> u64 {
        self.kernel_ns.unwrap_or(self.user_ns)
    }

    fn lateness(&self) -> Span {
        Span::from_nanos(self.sent_ns().saturating_sub(self.intended_ns))
    }
}

fn lateness(mut late: Vec<Span>) -> Option<SendLateness> {
    late.sort_unstable();
    Some(SendLateness {
        p50: percentile(&late, 50)?,
        p99: percentile(&late, 99)?,
        max: *late.last()?,
    })
}

fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn keeps_first_send_timestamp() {
        let mut log = ProbeLog::new(0, 2, 1);
        log.sending(1, 0, 1_000, 1_040);
        log.stamped(1, 0, 1_050);
        log.stamped(1, 0, 9_000);
        log.answered(1, 0, 1_500);
        log.answered(1, 0, 1_600);
        let report = log.into_report(9, 0);
        let expected = [SentProbe {
            to: 1,
            seq: 0,
            tx_ns: 1_050,
            rx_ns: Some(1_500),
        }];
        assert_eq!(report.sent, expected);
        let found = (report.stamps, report.user_stamped, report.duplicates);
        assert_eq!(found, (TimestampSource::Kernel, 0, 1));
        assert_eq!(report.lateness.unwrap().max, Span::from_nanos(50));
    }

    #[test]
    fn falls_back_to_userspace_timestamp() {
        let mut log = ProbeLog::new(0, 2, 2);
        log.sending(1, 0, 1_000, 1_040);
        log.sending(1, 1, 2_000, 2_010);
        log.stamped(1, 1, 2_020);
        log.answered(1, 0, 3_000);
        let report = log.into_report(9, 0);
        let found = report
            .sent
            .iter()
            .map(|sent| sent.tx_ns)
            .collect::<Vec<_>>();
        assert_eq!(found, [1_040, 2_020]);
        assert_eq!(
            (report.stamps, report.user_stamped),
            (TimestampSource::User, 1)
        );
    }

    fn unanswered_report(stamped: bool) -> ProbeReport {
        let mut log = ProbeLog::new(0, 3, 1);
        log.sending(1, 0, 1_000, 1_040);
        log.sending(2, 0, 2_000, 2_010);
        if stamped {
            log.stamped(2, 0, 2_020);
        }
        log.into_report(9, 0)
    }

    #[test]
    fn dropped_probe_keeps_kernel_stamps() {
        let found = (
            unanswered_report(true).stamps,
            unanswered_report(true).user_stamped,
        );
        assert_eq!(found, (TimestampSource::Kernel, 0));
        let found = (
            unanswered_report(false).stamps,
            unanswered_report(false).user_stamped,
        );
        assert_eq!(found, (TimestampSource::User, 0));
    }

    #[test]
    fn reports_first_send_error() {
        let mut log = ProbeLog::new(1, 2, 2);
        for seq in 0..2 {
            log.sending(0, seq, 1_000, 1_000);
            log.refused(0, seq, || format!("reason {seq}").into());
        }
        let report = log.into_report(9, 0);
        assert_eq!(
            (report.sent.len(), report.refused, report.first_refusal),
            (2, 2, Some("reason 0".to_owned().into()))
        );
        let found = (report.stamps, report.user_stamped, report.lateness);
        assert_eq!(found, (TimestampSource::Kernel, 0, None));
    }

    #[test]
    fn ignores_unplanned_probes() {
        let mut log = ProbeLog::new(0, 2, 1);
        for (kind, seq) in [(0, 0), (1, 1), (2, 0), (usize::MAX, u32::MAX)] {
            log.arrived(kind, seq, 1);
            log.sending(kind, seq, 1, 1);
            log.stamped(kind, seq, 1);
            log.answered(kind, seq, 1);
            log.refused(kind, seq, || String::new().into());
        }
        let report = log.into_report(9, 0);
        let found = (report.sent.len(), report.received.len());
        assert_eq!((found, report.first_refusal), ((0, 0), None));
    }

    #[test]
    fn duplicates_do_not_complete_run() {
        let mut log = ProbeLog::new(0, 3, 1);
        for kind in 1..3 {
            log.sending(kind, 0, 1, 1);
            log.answered(kind, 0, 2);
            log.answered(kind, 0, 2);
        }
        log.arrived(1, 0, 5);
        log.arrived(1, 0, 5);
        assert!(!log.complete());
        log.arrived(2, 0, 6);
        assert!(log.complete());
    }

    #[test]
    fn waits_for_unfinished_peers() {
        // Two probes from each of three peers; the fourth node never sends.
        let mut log = ProbeLog::new(0, 4, 2);
        log.arrived(1, 0, 5);
        log.arrived(2, 1, 5);
        assert!(log.awaits(false), "the second probe of node 1 may come");
        log.finished(1);
        assert!(
            !log.awaits(false),
            "the last probe of node 2 is here, so the first is lost"
        );
        assert!(log.awaits(true), "of node 3 nothing is known");
        log.finished(3);
        assert!(!log.awaits(true));
    }

    #[test]
    fn notifies_peers_once() {
        let mut log = ProbeLog::new(0, 3, 1);
        for peer in 1..3 {
            log.sending(peer, 0, 1, 1);
        }
        log.answered(1, 0, 5);
        assert_eq!(log.unnotified(), [2]);
        log.notified(2);
        assert_eq!(log.unnotified(), Vec::<usize>::new());
    }
}
