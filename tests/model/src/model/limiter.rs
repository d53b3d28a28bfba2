//! A rate limiter: a queue with a server.

use std::collections::{BTreeMap, VecDeque};

use super::{Node, Packet};
use crate::scenario::{DEFAULT_LIMIT, Link, Network, Queue};
use crate::traffic::ETHERNET_HEADER;

const DEFAULT_QUEUE: Queue = Queue::Millis(100);

/// The bytes that the default queue holds at any rate.
const MIN_DEFAULT_BYTES: f64 = 4.0 * 1_514.0;

const CODEL_INTERVAL: f64 = 100.0;

/// Sender, receiver, IP version and port. Only `fq_codel` has more than one flow.
type FlowKey = (usize, Option<usize>, bool, u16);

/// The waiting packets of a flow, with the variables of RFC 8289 and RFC 8290.
#[derive(Default)]
struct FlowQueue {
    packets: VecDeque<Packet>,
    credit: f64,
    first_above_time: Option<f64>,
    dropping: bool,
    drop_next: f64,
    count: u32,
    last_count: u32,
}

#[derive(Default)]
struct Limiter {
    link: Option<Link>,
    /// The last rate above 0, in bytes per millisecond.
    speed: f64,
    now: f64,
    sending: Option<Packet>,
    unsent_bytes: f64,
    waiting: usize,
    waiting_bytes: usize,
    flows: BTreeMap<FlowKey, FlowQueue>,
    new_flows: VecDeque<FlowKey>,
    old_flows: VecDeque<FlowKey>,
    /// Times of the latest arrivals in a row that PIE admitted to a very long queue.
    uncontrolled: Vec<f64>,
    departures: Vec<Packet>,
}

/// Passes `arrivals` through the limiter that `link` selects, and returns the departures.
///
/// PIE drops at random, so `pie_admits` supplies its decisions, or `None` if one is unknown.
pub(super) fn serve(
    node: &mut Node,
    arrivals: Vec<Packet>,
    link: impl Fn(&Network) -> Option<Link>,
    pie_admits: impl Fn(&Packet) -> Option<bool>,
) -> Vec<Packet> {
    let mut links = node.scenario.networks().map(link);
    let mut limiter = Limiter::default();
    limiter.configure(links.next().flatten());
    let mut arrivals = arrivals.into_iter().peekable();
    for (switch, link) in node.switches.iter().zip(links) {
        if link == limiter.link {
            continue;
        }
        while let Some(packet) = arrivals.next_if(|packet| packet.at < switch.begun) {
            limiter.arrive(node, packet, &pie_admits);
        }
        limiter.advance(node, switch.begun);
        let is_busy =
            limiter.sending.is_some() || arrivals.peek().is_some_and(|next| next.at < switch.done);
        if is_busy && switch.done - switch.begun > node.run.resolution {
            node.undetermined_from(switch.begun);
        }
        limiter.configure(link);
    }
    for packet in arrivals {
        limiter.arrive(node, packet, &pie_admits);
    }
    limiter.advance(node, f64::MAX);
    limiter.departures
}

impl Limiter {
    fn queue(&self) -> Queue {
        let queue = self.link.and_then(|link| link.queue);
        queue.unwrap_or(DEFAULT_QUEUE)
    }

    fn is_in_outage(&self) -> bool {
        self.link.is_some_and(|link| link.rate == 0)
    }

    fn configure(&mut self, link: Option<Link>) {
        self.link = link;
        match link {
            Some(Link { rate: 0, .. }) => {}
            Some(Link { rate, .. }) => self.speed = f64::from(rate) / 8.0,
            None => {
                let flows = std::mem::take(&mut self.flows).into_values();
                let mut waiting: Vec<_> = flows.flat_map(|flow| flow.packets).collect();
                waiting.sort_by(|a, b| a.at.total_cmp(&b.at));
                for packet in self.sending.into_iter().chain(waiting) {
                    self.departures.push(Packet {
                        at: self.now,
                        ..packet
                    });
                }
                *self = Self {
                    now: self.now,
                    departures: std::mem::take(&mut self.departures),
                    ..Self::default()
                };
            }
        }
    }

    fn advance(&mut self, node: &mut Node, until: f64) {
        while self.sending.is_some() && !self.is_in_outage() {
            let end = self.now + self.unsent_bytes / self.speed;
            let order_matters = match self.queue() {
                Queue::Packets(limit) => self.waiting == limit,
                Queue::Bytes(_) => self.waiting == 0,
                Queue::Codel { fair, .. } => {
                    fair || self.waiting <= 2 || self.waiting == DEFAULT_LIMIT
                }
                Queue::Pie => self.waiting == DEFAULT_LIMIT,
                Queue::Millis(_) => false,
            };
            if order_matters {
                node.is_later(end, until, self.now);
            }
            if end > until {
                self.unsent_bytes -= (until - self.now) * self.speed;
                break;
            }
            self.now = end;
            self.finish_packet(node);
        }
        self.now = until;
    }

    fn finish_packet(&mut self, node: &mut Node) {
        if let Some(packet) = self.sending {
            self.departures.push(Packet {
                at: self.now,
                ..packet
            });
        }
        self.sending = self.dequeue(node);
        self.unsent_bytes = self.sending.map_or(0.0, |packet| packet.bytes as f64);
    }

    fn arrive(
        &mut self,
        node: &mut Node,
        packet: Packet,
        pie_admits: impl Fn(&Packet) -> Option<bool>,
    ) {
        self.advance(node, packet.at);
        if self.link.is_none() {
            self.departures.push(packet);
        } else if self.sending.is_none() {
            self.enqueue(node, packet);
            self.finish_packet(node);
        } else if self.refuses(node, packet, pie_admits) {
            node.drop_packet(packet, self.now);
        } else {
            self.enqueue(node, packet);
        }
    }

    fn refuses(
        &mut self,
        node: &mut Node,
        packet: Packet,
        pie_admits: impl Fn(&Packet) -> Option<bool>,
    ) -> bool {
        if self.speed == 0.0 {
            // The link was created in an outage, and has no rate to judge its limit by.
            node.undetermined_from(self.now);
        }
        let wait = (self.unsent_bytes + self.waiting_bytes as f64) / self.speed;
        let is_full = self.waiting >= DEFAULT_LIMIT;
        match self.queue() {
            Queue::Packets(limit) => self.waiting >= limit,
            Queue::Millis(100) if !self.is_in_outage() => node.is_later(
                wait,
                f64::max(100.0, MIN_DEFAULT_BYTES / self.speed),
                self.now,
            ),
            Queue::Millis(limit) => node.is_later(wait, f64::from(limit), self.now),
            Queue::Bytes(limit) => {
                // A byte counts as sent from its first bit.
                let room = (limit + 1) as f64 - packet.bytes as f64;
                node.is_later(wait, room / self.speed, self.now)
            }
            Queue::Codel { fair, .. } => {
                if fair && is_full {
                    // RFC 8290 leaves open how many packets of the longest flow are dropped.
                    node.undetermined_from(self.now);
                }
                is_full
            }
            // RFC 8033 never drops from a queue that is nearly empty.
            Queue::Pie if is_full || self.waiting == 0 => is_full,
            Queue::Pie => {
                let admits = pie_admits(&packet).unwrap_or_else(|| {
                    node.undetermined_from(self.now);
                    false
                });
                self.check_pie(node, admits, wait);
                !admits
            }
        }
    }

    /// Fails if PIE drops nothing although packets keep waiting for 20 times its target.
    fn check_pie(&mut self, node: &mut Node, admits: bool, wait: f64) {
        if !admits || wait < 300.0 || self.is_in_outage() {
            self.uncontrolled.clear();
            return;
        }
        self.uncontrolled.push(self.now);
        let overdue = self.uncontrolled[0] + 500.0;
        if self.uncontrolled.iter().filter(|at| **at > overdue).count() == 100 {
            node.fail(
                self.now,
                format!("PIE drops nothing from a queue of {wait:.0} ms"),
            );
        }
    }

    fn enqueue(&mut self, node: &Node, packet: Packet) {
        let flow = node.run.frames[packet.frame].flow;
        let port = if packet.is_orphan { 0 } else { flow.port };
        let key = match self.queue() {
            Queue::Codel { fair: true, .. } => (flow.from, flow.to, flow.ipv6, port),
            _ => FlowKey::default(),
        };
        let flow = self.flows.entry(key).or_default();
        flow.packets.push_back(packet);
        self.waiting += 1;
        self.waiting_bytes += packet.bytes;
        if !self.new_flows.contains(&key) && !self.old_flows.contains(&key) {
            flow.credit = full_frame(node) as f64;
            self.new_flows.push_back(key);
        }
    }

    /// The scheduler of RFC 8290, section 4.2. With one flow it is first in, first out.
    fn dequeue(&mut self, node: &mut Node) -> Option<Packet> {
        loop {
            let key = *self.new_flows.front().or(self.old_flows.front())?;
            let mut flow = self.flows.remove(&key)?;
            let has_credit = flow.credit > 0.0;
            let mut packet = None;
            if has_credit {
                packet = self.codel_dequeue(node, &mut flow);
                flow.credit -= packet.map_or(0.0, |packet| packet.bytes as f64);
            } else {
                flow.credit += full_frame(node) as f64;
            }
            self.flows.insert(key, flow);
            if packet.is_some() {
                return packet;
            }
            let was_new = self.new_flows.pop_front().is_some();
            if !was_new {
                self.old_flows.pop_front();
            }
            // As in Linux, an empty new flow becomes old only if it could starve an old one.
            if !has_credit || (was_new && !self.old_flows.is_empty()) {
                self.old_flows.push_back(key);
            }
        }
    }

    /// `dequeue` of RFC 8289, section 5.5.
    fn codel_dequeue(&mut self, node: &mut Node, flow: &mut FlowQueue) -> Option<Packet> {
        let now = self.now;
        let spacing = |count: u32| CODEL_INTERVAL / f64::from(count).sqrt();
        let (mut packet, ok_to_drop) = self.pop(node, flow);
        if !ok_to_drop {
            flow.dropping = false;
        } else if flow.dropping {
            while flow.dropping && node.is_later(now, flow.drop_next, now) {
                flow.count += 1;
                if self.mark_or_drop(node, packet.as_mut()?) {
                    flow.drop_next += spacing(flow.count);
                    break;
                }
                (packet, flow.dropping) = self.pop(node, flow);
                if flow.dropping {
                    flow.drop_next += spacing(flow.count);
                }
            }
        } else {
            if !self.mark_or_drop(node, packet.as_mut()?) {
                (packet, _) = self.pop(node, flow);
            }
            let delta = flow.count - flow.last_count;
            let is_recent = now - flow.drop_next < 16.0 * CODEL_INTERVAL;
            flow.dropping = true;
            flow.count = if delta > 1 && is_recent { delta } else { 1 };
            flow.last_count = flow.count;
            flow.drop_next = now + spacing(flow.count);
        }
        packet
    }

    /// `dodequeue` of RFC 8289: returns the next packet, and whether it may be dropped.
    fn pop(&mut self, node: &mut Node, flow: &mut FlowQueue) -> (Option<Packet>, bool) {
        let now = self.now;
        let first_above_time = flow.first_above_time.take();
        let Some(packet) = flow.packets.pop_front() else {
            return (None, false);
        };
        self.waiting -= 1;
        self.waiting_bytes -= packet.bytes;
        if let Queue::Codel { target, .. } = self.queue()
            && self.waiting_bytes > full_frame(node)
            && node.is_later(now - packet.at, f64::from(target), now)
        {
            let deadline = first_above_time.unwrap_or(now + CODEL_INTERVAL);
            flow.first_above_time = Some(deadline);
            return (Some(packet), node.is_later(now, deadline, now));
        }
        (Some(packet), false)
    }

    /// Signals congestion. Returns `true` if the packet is marked instead of dropped.
    fn mark_or_drop(&self, node: &mut Node, packet: &mut Packet) -> bool {
        let can_mark = matches!(self.queue(), Queue::Codel { ecn: true, .. })
            && node.run.frames[packet.frame].flow.ecn;
        if can_mark {
            packet.marked = true;
        } else {
            node.drop_packet(*packet, self.now);
        }
        can_mark
    }
}

fn full_frame(node: &Node) -> usize {
    node.scenario.mtu + ETHERNET_HEADER
}
