//! The real [`Prober`]: ICMP echoes with kernel timestamps on raw sockets, paced by one thread.
//!
//! The peer's kernel answers each request, which gives the round trip, and passes a timestamped
//! copy to the peer's prober, which gives the one-way delay. The send timestamp is taken before the
//! qdisc, so that the injected delay is included.
//!
//! `surge-ping` is not used because it takes timestamps in user space, and only for round trips.

use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::prctl;

use longhaul_core::log::OrLog;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

use super::icmp_echo::{EchoKind, IpFamily, ProbeId, request};
use super::icmp_socket::{IcmpSocket, SocketEvent, SocketKind, realtime_ns};
use super::probe::{MAX_LATE, MAX_PROBES, ProbeError, ProbeReport, ProbeRequest, Prober};
use super::probe_burst::ProbeBurst;
use super::probe_log::ProbeLog;
use super::probe_schedule::{ProbePattern, ProbeSequenceNumber, ScheduledProbe};
use super::stop_signal::{MeasurementPhase, StopSignal};
use super::thread_priority;

/// Interval between `Finished` messages to a peer.
const FINISH_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of unanswered `Finished` messages to a peer.
const MAX_FINISH_MESSAGES: u32 = 20;
/// Time without incoming packets after which the prober stops waiting for unfinished peers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time that received packets stay unread while probes are sent. They already have kernel
/// timestamps, and waking up for each would waste CPU time with many nodes.
const MAX_READ_LAG: Duration = Duration::from_millis(20);
/// Node count above which the nodes probably share one machine. A prober that then lags by
/// [`MAX_SEND_LAG`] lowers its priority, so that it does not hold up the delay lines.
const MANY_NODES: usize = 50;
const MAX_SEND_LAG: Duration = Duration::from_millis(100);
/// Number of probes to different peers that a prober for many nodes sends together, and the maximum
/// time that received packets stay unread then. Larger batches queue in the central line.
const BATCH: usize = 2;
const MAX_BATCH_READ_LAG: Duration = Duration::from_secs(1);
/// Time limit for reading the remaining packets at the end.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct IcmpProber {
    stop: StopSignal,
    socket_kind: SocketKind,
    may_batch: bool,
    /// The peers run no prober, so only their replies are awaited.
    has_targets: bool,
}

impl IcmpProber {
    /// Creates a prober that runs until it is done or `stop` is signalled. Needs `CAP_NET_RAW` in
    /// the user namespace that owns the network namespace.
    pub const fn new(stop: StopSignal) -> Self {
        Self {
            stop,
            socket_kind: SocketKind::Raw,
            may_batch: false,
            has_targets: false,
        }
    }

    /// Creates a prober that only measures round trips. It needs no capabilities, but the user's
    /// group must be in `net.ipv4.ping_group_range`.
    pub const fn round_trips_only(stop: StopSignal) -> Self {
        Self {
            stop,
            socket_kind: SocketKind::Ping,
            may_batch: false,
            has_targets: false,
        }
    }

    pub(crate) const fn for_targets(stop: StopSignal, socket_kind: SocketKind) -> Self {
        Self {
            stop,
            socket_kind,
            may_batch: false,
            has_targets: true,
        }
    }

    /// Makes the prober wait only for replies, as its peers send it no probes.
    #[must_use]
    pub fn without_peers(self) -> Self {
        Self {
            has_targets: true,
            ..self
        }
    }

    /// Lets a prober for many nodes send the probes of several rounds at once, as waking up costs
    /// more than a probe. Its probes must not pass a common queue.
    #[must_use]
    pub fn batching(self, may_batch: bool) -> Self {
        Self { may_batch, ..self }
    }
}

impl Prober for IcmpProber {
    fn run(&mut self, order: &ProbeRequest) -> Result<ProbeReport, ProbeError> {
        let duration = checked_duration(order)?;
        let mut run = ProbeRun::prepare(order, self.socket_kind, &self.stop)?;
        run.is_batched = self.may_batch
            && order.addresses.len() > MANY_NODES
            && order.pattern == ProbePattern::Rounds;
        if self.has_targets {
            run.log.expect_answers_only();
        }

        let _precise = TimerSlackGuard::enable();
        let deadline = run.start + duration + MAX_LATE.as_duration();
        let finished = run.send_all(deadline).and_then(|()| {
            if self.has_targets {
                run.receive_replies(deadline)
            } else {
                run.receive_rest(deadline)
            }
        });
        if matches!(finished, Err(ProbeError::Stopped)) && self.stop.wants_report() {
            run.receive_in_flight()?;
        } else {
            finished?;
        }
        Ok(run.into_report())
    }
}

/// Returns the time allowed for a probe to arrive: half of the grace period, which covers a round
/// trip.
fn one_way(grace: Span) -> Span {
    Span::from_nanos(grace.as_nanos() / 2)
}

/// Converts the start time shared by all nodes to the monotonic clock, which cannot jump during the
/// run.
fn common_start(order: &ProbeRequest) -> Result<Instant, ProbeError> {
    let now = Instant::now();
    let now_realtime_ns = realtime_ns();
    match order.start_realtime_ns.checked_sub(now_realtime_ns) {
        Some(ahead) => Ok(now + Duration::from_nanos(ahead)),
        None => Err(ProbeError::StartMissed {
            late: Span::from_nanos(now_realtime_ns - order.start_realtime_ns),
        }),
    }
}

/// Validates `request` and returns the measurement's duration, from the shared start time to the
/// end of the grace period.
fn checked_duration(order: &ProbeRequest) -> Result<Duration, ProbeError> {
    let me = order.me;
    let nodes = order.addresses.len();
    if me >= nodes {
        return Err(ProbeError::UnknownNode { me, nodes });
    }
    let per_peer = u64::from(order.probes) + u64::from(order.warm_up);
    // The ledger also allocates entries for the node itself, even if it is alone.
    let probes = per_peer.saturating_mul((nodes as u64 - 1).max(1));
    if probes > MAX_PROBES {
        return Err(ProbeError::TooMany { probes });
    }
    let sending_ns = order.plan().duration().as_nanos();
    let duration = Span::from_nanos(sending_ns.saturating_add(order.grace.as_nanos()));
    Ok(duration.as_duration())
}

/// Guard that removes the calling thread's timer slack, by default 50 µs.
struct TimerSlackGuard(Option<u64>);

impl TimerSlackGuard {
    fn enable() -> Self {
        let before = prctl::get_timerslack()
            .ok()
            .and_then(|ns| u64::try_from(ns).ok());
        // On failure probes are merely later, which the report shows.
        prctl::set_timerslack(1).or_log("cannot make the timer precise");
        Self(before)
    }
}

impl Drop for TimerSlackGuard {
    fn drop(&mut self) {
        if let Some(before) = self.0 {
            let _ = prctl::set_timerslack(before);
        }
    }
}

/// Opens a socket for each address family in use.
fn open_sockets(
    addresses: &[IpAddr],
    socket_kind: SocketKind,
) -> Result<Vec<IcmpSocket>, ProbeError> {
    [IpFamily::V4, IpFamily::V6]
        .into_iter()
        .filter(|family| {
            addresses
                .iter()
                .any(|ip| IpFamily::from_address(*ip) == *family)
        })
        .map(|family| IcmpSocket::open(family, socket_kind))
        .collect()
}

/// One node's part of a measurement: it sends all probes on schedule, waits for the outstanding
/// packets, and becomes a report.
///
/// Pacing uses the monotonic clock, whereas `log` holds real times, which other nodes can
/// compare with theirs.
struct ProbeRun<'a> {
    request: &'a ProbeRequest,
    sockets: Vec<IcmpSocket>,
    log: ProbeLog,
    stop: &'a StopSignal,
    phase: MeasurementPhase,
    /// The start time that all nodes share, on this node's monotonic clock.
    start: Instant,
    /// True if a probe may leave early, together with the previous one to another peer.
    is_batched: bool,
}

impl<'a> ProbeRun<'a> {
    fn prepare(
        request: &'a ProbeRequest,
        socket_kind: SocketKind,
        stop: &'a StopSignal,
    ) -> Result<Self, ProbeError> {
        let sockets = open_sockets(&request.addresses, socket_kind)?;
        let mut log = ProbeLog::new(request.me, request.addresses.len(), request.probes);
        if socket_kind == SocketKind::Ping {
            log.expect_answers_only();
        }
        for (peer, address) in request.addresses.iter().enumerate() {
            if address.is_unspecified() {
                log.leave_out(peer);
            }
        }
        Ok(Self {
            request,
            sockets,
            log,
            stop,
            phase: MeasurementPhase::Planned,
            start: common_start(request)?,
            is_batched: false,
        })
    }

    /// Sends each probe at its planned time, regardless of replies (open loop). Stops at
    /// `deadline`.
    fn send_all(&mut self, deadline: Instant) -> Result<(), ProbeError> {
        let mut burst = ProbeBurst::default();
        // The nodes begin their batches in different rounds, and in others in the next run.
        let phase = self.request.me + self.request.run.count_ones() as usize;
        for (round, probe) in (phase..).zip(self.request.plan().slots_of(self.request.me)) {
            if self.request.addresses[probe.peer].is_unspecified() {
                continue;
            }
            let now = Instant::now();
            if now >= deadline {
                break;
            }
            let due = self.start + probe.at.as_duration();
            if now > due + MAX_SEND_LAG && self.request.addresses.len() > MANY_NODES {
                thread_priority::give_way();
            }
            let is_in_batch = self.is_batched && round % BATCH != 0 && burst.lacks(probe.peer);
            if !is_in_batch && !burst.takes(probe, due, now) {
                self.drain();
                let next_start = burst.next_start(probe.at).unwrap_or(due);
                self.wait_for_turn(next_start.max(due))?;
                burst = ProbeBurst::new(probe.at, Instant::now());
            }
            burst.peers.push(probe.peer);
            self.send_slot(probe);
        }
        Ok(())
    }

    /// Waits until the next probe is due. Packets that arrive shortly before are read after sending
    /// it.
    fn wait_for_turn(&mut self, due: Instant) -> Result<(), ProbeError> {
        let left = due.saturating_duration_since(Instant::now());
        let lag = if self.is_batched {
            MAX_BATCH_READ_LAG
        } else {
            MAX_READ_LAG
        };
        if let Some(read) = left.checked_sub(lag) {
            self.wait_until(Instant::now() + read, |_| false)?;
        }
        loop {
            let left = due.saturating_duration_since(Instant::now());
            self.stop.poll(self.phase, &[], left)?;
            if Instant::now() >= due {
                return Ok(());
            }
        }
    }

    fn receive_replies(&mut self, deadline: Instant) -> Result<(), ProbeError> {
        let until = Instant::now() + self.request.grace.as_duration();
        self.wait_until(until.min(deadline), ProbeLog::complete)
    }

    /// Waits for the last replies and for late peers. Peers that may be missing probes from this
    /// node are notified that it has finished.
    fn receive_rest(&mut self, deadline: Instant) -> Result<(), ProbeError> {
        if self.request.is_spot_check() {
            let end = self.start + self.request.plan().duration().as_duration();
            return self.wait_until(end, |_| false);
        }
        let grace = self.request.grace.as_duration();
        self.receive_replies(deadline)?;
        let silent_until = Instant::now() + grace;
        let mut messages = 0;
        let mut last_arrival = Instant::now();
        while !self.log.complete() && Instant::now() < deadline.min(last_arrival + IDLE_TIMEOUT) {
            let mut unnotified = self.log.unnotified();
            if messages >= MAX_FINISH_MESSAGES {
                unnotified.clear();
            }
            messages += 1;
            for peer in &unnotified {
                // Errors are ignored: the message is repeated until it is answered.
                let _ = self.send(*peer, ProbeSequenceNumber::Finished);
            }
            if unnotified.is_empty() && !self.log.awaits(Instant::now() < silent_until) {
                // Jitter may have let the last probe overtake earlier ones.
                let until = Instant::now() + grace / 2;
                return self.wait_until(until.min(deadline), ProbeLog::complete);
            }
            let arrived = self.log.arrivals();
            self.wait_until(
                (Instant::now() + FINISH_INTERVAL).min(deadline),
                ProbeLog::complete,
            )?;
            if self.log.arrivals() > arrived {
                last_arrival = Instant::now();
            }
        }
        Ok(())
    }

    /// Waits for probes in flight after an early stop, so that they do not count as lost.
    fn receive_in_flight(&mut self) -> Result<(), ProbeError> {
        self.phase = MeasurementPhase::Finishing;
        let until = Instant::now() + one_way(self.request.grace).as_duration();
        self.wait_until(until, ProbeLog::complete)
    }

    fn into_report(mut self) -> ProbeReport {
        self.drain_all();
        let heard_until_ns = realtime_ns().saturating_sub(one_way(self.request.grace).as_nanos());
        let unread = self.sockets.iter().map(IcmpSocket::unread).sum();
        self.log.into_report(heard_until_ns, unread)
    }

    fn send_slot(&mut self, probe: ScheduledProbe) {
        let ProbeSequenceNumber::Probe(seq) = probe.seq else {
            // A failed warm-up probe does not matter.
            let _ = self.send(probe.peer, probe.seq);
            return;
        };
        let intended_ns = self
            .request
            .start_realtime_ns
            .saturating_add(probe.at.as_nanos());
        self.log
            .sending(probe.peer, seq, intended_ns, realtime_ns());
        if let Err(error) = self.send(probe.peer, probe.seq) {
            let address = self.request.addresses[probe.peer];
            self.log.refused(probe.peer, seq, || {
                crate::ProbeRefusal::new(address, &error)
            });
        }
    }

    fn send(&self, to: NodeIndex, seq: ProbeSequenceNumber) -> io::Result<()> {
        let address = self.request.addresses[to];
        let family = IpFamily::from_address(address);
        let probe = ProbeId {
            run: self.request.run,
            from: wire_index(self.request.me),
            to: wire_index(to),
            seq,
        };
        match self.sockets.iter().find(|socket| socket.family == family) {
            Some(socket) => socket.send(&request(family, &probe), address),
            None => Err(Errno::EAFNOSUPPORT.into()),
        }
    }

    /// Receives packets until `deadline` or until `done` holds, polling at least once.
    fn wait_until(
        &mut self,
        deadline: Instant,
        done: impl Fn(&ProbeLog) -> bool,
    ) -> Result<(), ProbeError> {
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if self.stop.poll(self.phase, &self.sockets, left)? {
                self.drain();
            }
            if done(&self.log) || left.is_zero() {
                return Ok(());
            }
        }
    }

    /// Reads a batch of pending packets. Returns `true` if there were any.
    fn drain(&mut self) -> bool {
        let run = self.request.run;
        let me = wire_index(self.request.me);
        let log = &mut self.log;
        let mut taken = false;
        for socket in &mut self.sockets {
            taken |= socket.drain(|event| record(log, run, me, event));
        }
        taken
    }

    /// Reads all pending packets, which can be many after a stall. The time limit guards against a
    /// flood of unrelated pings.
    fn drain_all(&mut self) {
        let until = Instant::now() + DRAIN_TIMEOUT;
        while self.drain() && Instant::now() < until {}
    }
}

/// Records an event if it belongs to this run and node.
pub(super) fn record(log: &mut ProbeLog, run: u64, me: u32, event: SocketEvent) {
    let (SocketEvent::Arrived(_, probe, at_ns) | SocketEvent::Stamped(probe, at_ns)) = event;
    if probe.run != run {
        return;
    }
    let from = probe.from as usize;
    let to = probe.to as usize;
    match (event, probe.seq) {
        (SocketEvent::Stamped(..), ProbeSequenceNumber::Probe(seq)) if probe.from == me => {
            log.stamped(to, seq, at_ns);
        }
        (SocketEvent::Arrived(EchoKind::Reply, ..), seq) if probe.from == me => match seq {
            ProbeSequenceNumber::Probe(seq) => log.answered(to, seq, at_ns),
            ProbeSequenceNumber::Finished => log.notified(to),
            ProbeSequenceNumber::WarmUp(_) => {}
        },
        (SocketEvent::Arrived(EchoKind::Request, ..), seq) if probe.to == me => match seq {
            ProbeSequenceNumber::Probe(seq) => log.arrived(from, seq, at_ns),
            ProbeSequenceNumber::Finished => log.finished(from),
            ProbeSequenceNumber::WarmUp(_) => {}
        },
        _ => {}
    }
}

/// Converts a node index to the integer type used in probes. Real indices are far below that type's
/// maximum.
fn wire_index(node: usize) -> u32 {
    u32::try_from(node).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::ProbePattern;
    use longhaul_harness::namespaces;
    use proptest::prelude::*;

    #[test]
    fn ping_sockets_measure_round_trips() {
        // The process has no capabilities, so it gets neither raw sockets nor larger buffers.
        let script = r#"ip link set lo up; echo "0 0" > /proc/sys/net/ipv4/ping_group_range
            exec setpriv --bounding-set=-all --inh-caps=-all --no-new-privs "$@""#;
        let arguments = [namespaces::UNPRIVILEGED, &["sh", "-c", script, "sh"]].concat();
        namespaces::run(&arguments, measure_with_ping_sockets);
    }

    fn measure_with_ping_sockets() {
        let stop = StopSignal::new().unwrap();
        let raw = IcmpProber::new(stop.clone()).run(&two_nodes());
        assert!(raw.is_err(), "raw sockets take a capability");
        let report = IcmpProber::round_trips_only(stop)
            .run(&two_nodes())
            .unwrap();
        let rounds: Vec<u64> = report
            .sent
            .iter()
            .filter_map(|probe| Some(probe.rx_ns? - probe.tx_ns))
            .collect();
        assert!(
            rounds.len() == 3 && rounds.iter().all(|ns| *ns < 1_000_000_000),
            "{report:?}"
        );
        assert!(report.received.is_empty(), "{report:?}");
        assert!(report.heard_until_ns.unwrap() < two_nodes().start_realtime_ns);
    }

    fn two_nodes() -> ProbeRequest {
        ProbeRequest {
            run: 1,
            me: 0,
            addresses: vec![[127, 0, 0, 1].into(), [127, 0, 0, 2].into()],
            probes: 3,
            warm_up: 1,
            interval: Span::from_millis(5),
            pattern: ProbePattern::Rounds,
            start_realtime_ns: realtime_ns() + 100_000_000,
            grace: Span::from_millis(60_000),
        }
    }

    proptest! {
        /// Events are ignored, in any order, if they belong to other runs, to other or unknown
        /// nodes, or to unplanned probes. Nothing is counted twice, except that a second arrival is
        /// recorded.
        #[test]
        fn ignores_events_of_other_runs_and_unplanned_probes(
            plan in [0u8..3, 0u8..3, 0u8..4], events in prop::collection::vec([0u8..4, 6u8..8, 0u8..5, 0u8..5, 0u8..4, 0u8..3], 0..60),
        ) {
            prop_assert_eq!(crate::fuzzing::books(&[&plan[..], &events.concat()].concat()), Ok(()));
        }
    }
}
