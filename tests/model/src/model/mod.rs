//! The reference model. It follows the manual, and uses no code of the product.
//!
//! A packet passes the uplink, random loss and duplication, the limiters of its service and of its
//! path, the delay, any shared links, and the downlink. The model passes all packets through one
//! stage after the other. It has no random generator: it takes each random decision from the
//! observed run, counts it for a statistical test, and computes everything that follows from it.

mod delay;
mod limiter;
mod links;
mod loss;

use crate::scenario::{NAMES, NODES, Network, PORTS, Path, SERVICES, Scenario, others};
use crate::statistics::Statistics;
use crate::traffic::{Arrival, Run, Switch};
use limiter::serve;

#[derive(Debug, Clone, Copy)]
struct Packet {
    frame: usize,
    bytes: usize,
    /// Time at which the packet left its latest stage.
    at: f64,
    marked: bool,
    /// The first fragment, which has the ports, has not come before this one.
    is_orphan: bool,
    /// Number of copies of the frame, including this one.
    copies: usize,
    /// The receiver of this copy, while it crosses shared links.
    receiver: usize,
}

/// The sending or the receiving side of a node.
struct Node<'a> {
    index: usize,
    scenario: &'a Scenario,
    run: &'a Run,
    switches: &'a [Switch],
    /// The time of the first decision that is too close to call, or that the manual leaves open.
    /// From then on only the relations judge this node.
    horizon: f64,
    /// For each frame, the time at which it left its last queue.
    settled: Vec<f64>,
    /// The frames that queues have dropped.
    dropped: Vec<usize>,
    failures: Vec<(f64, String)>,
}

/// Compares `run` with the model. `unlimited` is a run with the same seed and without the rates of
/// paths, which reveals the random losses that a queue hides.
pub(crate) fn compare(
    scenario: &Scenario,
    run: &Run,
    unlimited: &Run,
) -> Result<Statistics, String> {
    let mut total = Statistics::default();
    if let Some(routing) = scenario.routing {
        links::check(Node::new(scenario, run, 0), routing, &mut total)?;
    }
    for (index, name) in NAMES.iter().enumerate() {
        if scenario.routing.is_none() {
            let sender = Node::new(scenario, run, index).check_sender(unlimited, &mut total);
            sender.map_err(|error| format!("from {name}: {error}"))?;
        }
        let receiver = Node::new(scenario, run, index).check_receiver(&mut total);
        receiver.map_err(|error| format!("downlink of {name}: {error}"))?;
    }
    Ok(total)
}

/// Returns whether a packet was among the `seen` arrivals, or `None` if only its duplicate may be.
fn survived(packet: &Packet, seen: &[Vec<Arrival>]) -> Option<bool> {
    match seen[packet.frame].len() {
        0 => Some(false),
        count => (count == packet.copies).then_some(true),
    }
}

impl<'a> Node<'a> {
    fn new(scenario: &'a Scenario, run: &'a Run, index: usize) -> Self {
        Self {
            index,
            scenario,
            run,
            switches: &run.nodes[index].switches,
            horizon: f64::INFINITY,
            settled: vec![0.0; run.frames.len()],
            dropped: Vec::new(),
            failures: Vec::new(),
        }
    }

    fn check_sender(mut self, unlimited: &Run, total: &mut Statistics) -> Result<(), String> {
        let from = self.index;
        let run = self.run;
        let seen: [_; NODES] = std::array::from_fn(|to| run.by_frame(&run.nodes[to].wire));
        let sent = self.uplink(&seen);
        // A multicast that the uplink drops counts once for each receiver.
        let dropped = std::mem::take(&mut self.dropped).into_iter();
        let mut drops: usize = dropped.map(|frame| self.receivers(frame).len()).sum();
        let mut paths = Vec::new();
        for to in others(from) {
            let mut entered = sent.clone();
            entered.retain(|packet| self.is_impaired(packet.frame, to));
            let source = if self.scenario.queue_hides_loss(from, to) {
                unlimited
            } else {
                run
            };
            let fates = run.by_frame(&source.nodes[to].wire);
            let survivors = loss::apply(&mut self, to, &entered, &fates);
            let departures = self.path_limiters(to, survivors, &seen[to]);
            self.settle(&entered);
            self.settle(&departures);
            paths.push((to, entered, fates, departures));
        }
        for (to, entered, fates, mut departures) in paths {
            let mut statistics = Statistics::default();
            loss::count(&mut self, to, &entered, &fates, &mut statistics);
            delay::check(&mut self, to, &departures, &seen[to], &mut statistics);
            let frames =
                (0..run.frames.len()).filter(|frame| run.frames[*frame].flow.takes(from, to));
            let exceptions = frames.clone().filter(|frame| !self.is_impaired(*frame, to));
            let exceptions: Vec<_> = exceptions.map(|frame| self.packet(frame)).collect();
            self.check_times(&exceptions, &seen[to]);
            departures.extend(exceptions);
            self.check_copies(frames, &departures, &seen[to], &mut statistics);
            let result = self.first_failure().and_then(|()| statistics.check());
            result.map_err(|error| format!("to {}: {error}", NAMES[to]))?;
            total.merge(&statistics);
        }
        drops += self.dropped.len();
        match run.nodes[from].counters {
            Some([line, _]) if self.horizon.is_infinite() && line.dropped != drops as u64 => Err(
                format!("queues drop {drops} packets, but count {}", line.dropped),
            ),
            _ => Ok(()),
        }
    }

    /// Returns the packets that leave the uplink. A multicast passes it once.
    fn uplink(&mut self, seen: &[Vec<Vec<Arrival>>; NODES]) -> Vec<Packet> {
        let from = self.index;
        let may_drop: [_; NODES] = std::array::from_fn(|to| {
            self.scenario
                .ever(from, to, |path| path.loss > 0 || path.link.is_some())
        });
        let mut packets = Vec::new();
        let mut passed = vec![None; self.run.frames.len()];
        for (frame, passed) in passed.iter_mut().enumerate() {
            let receivers = self.receivers(frame);
            if !receivers.is_empty() {
                packets.push(self.packet(frame));
                let arrived = receivers.iter().any(|to| !seen[*to][frame].is_empty());
                *passed = (arrived || receivers.iter().any(|to| !may_drop[*to])).then_some(arrived);
            }
        }
        let link = |network: &Network| network.up[from];
        serve(self, packets, link, |packet| passed[packet.frame])
    }

    fn path_limiters(
        &mut self,
        to: usize,
        mut packets: Vec<Packet>,
        seen: &[Vec<Arrival>],
    ) -> Vec<Packet> {
        let from = self.index;
        let path_link = |network: &Network| network.paths[from][to].all.link;
        let has_rate = self
            .scenario
            .networks()
            .any(|network| path_link(network).is_some());
        for port in &PORTS[..SERVICES.len()] {
            let own_link = |network: &Network| {
                let link = network.paths[from][to].settings(*port).link;
                link.filter(|_| link != path_link(network))
            };
            if self
                .scenario
                .networks()
                .all(|network| own_link(network).is_none())
            {
                continue;
            }
            let own = packets
                .extract_if(.., |packet| self.port(packet) == *port)
                .collect();
            let pie_admits =
                |packet: &Packet| survived(packet, seen).filter(|yes| *yes || !has_rate);
            packets.extend(serve(self, own, own_link, pie_admits));
            packets.sort_by(|a, b| a.at.total_cmp(&b.at));
            for pair in packets.windows(2) {
                if has_rate && (self.port(&pair[0]) == *port) != (self.port(&pair[1]) == *port) {
                    self.is_later(pair[1].at, pair[0].at, pair[0].at);
                }
            }
        }
        serve(self, packets, path_link, |packet| survived(packet, seen))
    }

    fn check_receiver(mut self, statistics: &mut Statistics) -> Result<(), String> {
        let to = self.index;
        let observed = &self.run.nodes[to];
        let offered = self.run.by_frame(&observed.wire);
        let seen = self.run.by_frame(&observed.received);
        let arrivals = observed.wire.iter().map(|arrival| Packet {
            at: arrival.at,
            marked: arrival.marked,
            is_orphan: offered[self.run.frames[arrival.frame].datagram]
                .iter()
                .all(|first| first.at > arrival.at),
            copies: offered[arrival.frame].len(),
            ..self.packet(arrival.frame)
        });
        let arrivals = arrivals.collect();
        let link = |network: &Network| network.down[to];
        let departures = serve(&mut self, arrivals, link, |packet| survived(packet, &seen));
        self.settle(&departures);
        self.check_times(&departures, &seen);
        let frames = (0..seen.len()).filter(|frame| offered[*frame].len() + seen[*frame].len() > 0);
        let mut own = Statistics::default();
        self.check_copies(frames, &departures, &seen, &mut own);
        if self
            .scenario
            .networks()
            .any(|network| link(network).is_some())
        {
            statistics.merge(&own);
        }
        self.first_failure()
    }

    /// Checks that each of `frames` arrived as often as it is among `packets`.
    fn check_copies(
        &mut self,
        frames: impl Iterator<Item = usize>,
        packets: &[Packet],
        seen: &[Vec<Arrival>],
        statistics: &mut Statistics,
    ) {
        let mut expected = vec![(0, 0); seen.len()];
        for packet in packets {
            expected[packet.frame].0 += 1;
            expected[packet.frame].1 += usize::from(packet.marked);
        }
        for frame in frames {
            statistics.packets += 1;
            statistics.compared += u64::from(self.is_determined(frame));
            let (copies, marks) = expected[frame];
            let arrivals = &seen[frame];
            let marked = arrivals.iter().filter(|arrival| arrival.marked).count();
            if arrivals.len() != copies {
                self.fail_frame(frame, &format!("{copies} copies"), arrivals);
            } else if marked != marks && !self.may_corrupt(frame) {
                self.fail_frame(frame, &format!("{marks} ECN marks"), arrivals);
            }
        }
    }

    /// Checks that `packets` arrived without further delay.
    fn check_times(&mut self, packets: &[Packet], seen: &[Vec<Arrival>]) {
        for packet in packets {
            let arrivals = &seen[packet.frame];
            if !arrivals
                .iter()
                .any(|arrival| self.is_on_time(arrival, packet.at))
            {
                self.fail_frame(packet.frame, &format!("it at {:.4}", packet.at), arrivals);
            }
        }
    }

    /// Returns `true` if this node may flip a bit of a frame, which can look like an ECN mark.
    fn may_corrupt(&self, frame: usize) -> bool {
        let corrupts = |to| self.scenario.ever(self.index, to, |path| path.corrupt > 0);
        self.receivers(frame).into_iter().any(corrupts)
    }

    fn is_on_time(&self, arrival: &Arrival, due: f64) -> bool {
        (arrival.at - due).abs() <= self.run.tolerance
    }

    fn packet(&self, frame: usize) -> Packet {
        let sent = &self.run.frames[frame];
        Packet {
            frame,
            bytes: sent.bytes,
            at: sent.sent,
            marked: false,
            is_orphan: false,
            copies: 1,
            receiver: 0,
        }
    }

    fn port(&self, packet: &Packet) -> u16 {
        self.run.frames[packet.frame].flow.port
    }

    /// Returns `true` if netem handles the packet. Multicast always takes a user-space line.
    fn takes_netem(&self, packet: &Packet) -> bool {
        let step = self
            .switches
            .partition_point(|switch| switch.begun <= packet.at);
        self.run.nodes[self.index].uses_netem.get(step) == Some(&true)
            && self.run.frames[packet.frame].flow.to.is_some()
    }

    /// Returns the receivers for which a frame is not an exception.
    fn receivers(&self, frame: usize) -> Vec<usize> {
        others(self.index)
            .filter(|to| self.is_impaired(frame, *to))
            .collect()
    }

    fn is_impaired(&self, frame: usize, to: usize) -> bool {
        let flow = &self.run.frames[frame].flow;
        let path = &self.scenario.steps[0].1.paths[self.index][to];
        flow.takes(self.index, to) && !path.is_exception(flow.port)
    }

    /// Returns the path to `to` that is in force at a time.
    fn path(&mut self, to: usize, at: f64) -> &'a Path {
        let step = self.switches.partition_point(|switch| switch.begun <= at);
        let margin = self.run.resolution;
        let earliest = self
            .switches
            .partition_point(|switch| switch.done + margin < at);
        let latest = self
            .switches
            .partition_point(|switch| switch.begun - margin <= at);
        let steps = &self.scenario.steps;
        let from = self.index;
        if earliest != latest
            && steps[earliest].1.paths[from][to] != steps[latest].1.paths[from][to]
        {
            // A packet that the switch itself releases from a queue gets the new values.
            let is_released = step > 0 && self.switches[step - 1].begun.total_cmp(&at).is_eq();
            if !is_released {
                self.undetermined_from(at);
            }
        }
        &steps[step].1.paths[from][to]
    }

    /// Compares two times for a decision at `now`, which is undetermined if they are too close.
    fn is_later(&mut self, time: f64, other: f64, now: f64) -> bool {
        if (time - other).abs() < self.run.resolution {
            self.undetermined_from(now);
        }
        time > other
    }

    fn undetermined_from(&mut self, at: f64) {
        self.horizon = self.horizon.min(at);
    }

    fn is_determined(&self, frame: usize) -> bool {
        self.settled[frame] < self.horizon
    }

    fn settle(&mut self, packets: &[Packet]) {
        for packet in packets {
            self.settled[packet.frame] = self.settled[packet.frame].max(packet.at);
        }
    }

    fn drop_packet(&mut self, packet: Packet, at: f64) {
        self.dropped.push(packet.frame);
        self.settle(&[Packet { at, ..packet }]);
    }

    fn fail(&mut self, at: f64, message: String) {
        self.failures.push((at, message));
    }

    fn fail_frame(&mut self, frame: usize, expected: &str, arrivals: &[Arrival]) {
        if self.is_determined(frame) {
            let name = self.run.describe(frame);
            self.fail(
                self.settled[frame],
                format!("{name}: expected {expected}, got {arrivals:?}"),
            );
        }
    }

    fn first_failure(&self) -> Result<(), String> {
        match self.failures.iter().min_by(|a, b| a.0.total_cmp(&b.0)) {
            Some((at, message)) if *at < self.horizon => Err(message.clone()),
            _ => Ok(()),
        }
    }
}
