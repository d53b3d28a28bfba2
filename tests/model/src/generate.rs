//! Generates scenarios from a seed.
//!
//! It leaves out TCP, `spread`, correlations, `states`, `gap`, distributions other than uniform and
//! normal, delivery traces and changes of a queue, and in labs also corruption. Networks with
//! shared links have no random effects.
//!
//! The model takes random decisions from the run and tests their frequencies, except for PIE's drop
//! probability. After a decision that is too close to call it stops judging that node, so the tests
//! require a minimum share of compared packets.
//!
//! A new impairment needs a field in `scenario.rs`, and its part of this file, `files.rs`,
//! `features.rs` and `model/`.

mod links;

use std::ops::Range;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::scenario::{
    Driver, Flow, Link, NODES, Network, PORTS, Path, Queue, Scenario, Service, Settings, others,
    pairs,
};
use crate::traffic::UDP_HEADER;

/// Length of the traffic.
const DURATION: u32 = 1_200;
/// Every delay exceeds four times every jitter, so that a reordered packet is recognisable.
const DELAYS: Range<u32> = 25..90;
const JITTERS: Range<u32> = 1..6;

struct Generator {
    rng: ChaCha8Rng,
    mtu: usize,
    driver: Driver,
    flows: Vec<Flow>,
    /// Leaves out the features for which `auto` takes the user-space line.
    suits_netem: bool,
}

/// Returns `true` if the network of a seed has no uplinks, rates of paths or services.
pub fn suits_netem(seed: u64) -> bool {
    seed.is_multiple_of(5)
}

impl Scenario {
    /// Generates the scenario with this number.
    pub(crate) fn generate(seed: u64) -> Self {
        let mut generator = Generator {
            rng: ChaCha8Rng::seed_from_u64(seed),
            mtu: 0,
            driver: Driver::Trace,
            flows: Vec::new(),
            suits_netem: suits_netem(seed),
        };
        generator.scenario()
    }
}

impl Generator {
    fn chance(&mut self, percent: u32) -> bool {
        self.rng.random_ratio(percent, 100)
    }

    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.rng.random_range(0..values.len())]
    }

    fn maybe(&mut self, percent: u32, values: Range<u32>) -> Option<u32> {
        self.chance(percent).then(|| self.rng.random_range(values))
    }

    fn scenario(&mut self) -> Scenario {
        self.mtu = self.pick(&[1_280, 1_500, 1_500, 9_000]);
        self.driver = self.pick(&[Driver::Trace, Driver::Schedule, Driver::Set]);
        // Most flows share a path, an uplink or a downlink with the first.
        self.add_flow(0, Some(1));
        for _ in 0..self.rng.random_range(1..5) {
            let (from, to) = self.pick(&[(0, 1), (0, 1), (0, 2), (2, 1)]);
            let to = self.chance(75).then_some(to);
            self.add_flow(from, to);
        }
        // More packets are in flight, or wait, than the default queue holds.
        let is_dense = self.chance(8);
        if is_dense {
            self.flows[0].size = 160;
            self.flows[0].count = 1_800;
            self.flows[0].interval = self.rng.random_range(0.1..0.2);
        }
        let mut network = self.network();
        if is_dense {
            network.paths[0][1].all.delay = 300;
        }
        let mut scenario = Scenario {
            seed: None,
            mtu: self.mtu,
            order: [0, 1, 2],
            driver: self.driver,
            routing: None,
            steps: self.steps(&network),
            flows: self.flows.clone(),
        };
        let needs_seed = pairs().any(|(from, to)| scenario.queue_hides_loss(from, to));
        scenario.seed = self.maybe(if needs_seed { 100 } else { 30 }, 0..u32::MAX);
        scenario
    }

    fn add_flow(&mut self, from: usize, to: Option<usize>) {
        let mut flow = Flow {
            from,
            to,
            port: self.pick(&PORTS),
            ipv6: self.chance(40),
            ecn: self.chance(30),
            size: 0,
            count: 0,
            burst: self.pick(&[1, 1, 1, 3, 10]),
            start: self.rng.random_range(1.0..100.0),
            interval: 0.0,
        };
        let small = 4 * self.rng.random_range(4..100);
        let full = self.mtu - flow.ip_header() - UDP_HEADER;
        let fragmented = self.pick(&[self.mtu + 400, 3 * self.mtu, 30_000]);
        flow.size = self.pick(&[small, full, fragmented]);
        flow.count = self.rng.random_range(100..400) / flow.fragments(self.mtu).len();
        flow.interval = (f64::from(DURATION) - flow.start) / flow.count as f64;
        self.flows.push(flow);
    }

    /// Returns a rate near the load of the flows that `uses` selects.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Positive and small.
    fn rate(&mut self, uses: impl Fn(&Flow) -> bool) -> u32 {
        let flows = self.flows.iter().filter(|flow| uses(flow));
        let load: f64 = flows.map(|flow| flow.rate(self.mtu)).sum();
        let factor = self.pick(&[0.3, 0.7, 0.9, 1.3, 4.0]) * self.rng.random_range(0.9..1.1);
        (load.max(300.0) * factor) as u32
    }

    fn queue(&mut self) -> Option<Queue> {
        Some(match self.rng.random_range(0..8) {
            0 => Queue::Millis(self.pick(&[2, 5, 20, 80])),
            1 => Queue::Packets(self.pick(&[1, 4, 30, 100])),
            2 => Queue::Bytes(self.pick(&[3_001, 20_001, 100_001])),
            kind @ (3 | 4) => Queue::Codel {
                fair: kind == 4,
                ecn: self.chance(50),
                target: self.pick(&[5, 5, 12]),
            },
            5 => Queue::Pie,
            _ => return None,
        })
    }

    fn link(&mut self, percent: u32, uses: impl Fn(&Flow) -> bool) -> Option<Link> {
        (self.flows.iter().any(&uses) && self.chance(percent)).then(|| Link {
            rate: self.rate(uses),
            queue: self.queue(),
        })
    }

    fn network(&mut self) -> Network {
        let mut network = Network::default();
        for (from, to) in pairs() {
            if self.flows.iter().any(|flow| flow.takes(from, to)) && self.chance(95) {
                network.paths[from][to] = self.path(from, to);
            }
        }
        for node in 0..NODES {
            if !self.suits_netem {
                network.up[node] = self.link(40, |flow| flow.from == node);
            }
            network.down[node] = self.link(35, |flow| flow.takes(flow.from, node));
        }
        network
    }

    fn path(&mut self, from: usize, to: usize) -> Path {
        let jitter = self.maybe(45, JITTERS).unwrap_or(0);
        let loss = self.maybe(50, 2..25).unwrap_or(0);
        let keep_order = jitter > 0 && self.chance(40);
        let mut path = Path {
            all: Settings {
                delay: self.rng.random_range(DELAYS),
                jitter,
                normal: jitter > 0 && self.chance(40),
                keep_order,
                loss,
                burst_length: self.maybe(50, 2..11).filter(|_| loss > 0).unwrap_or(0),
                duplicate: self.maybe(20, 2..20).unwrap_or(0),
                corrupt: self.maybe(20, 2..20).unwrap_or(0),
                reorder: self.maybe(25, 5..40).filter(|_| !keep_order).unwrap_or(0),
                link: None,
            },
            ..Path::default()
        };
        if self.suits_netem {
            return path;
        }
        path.all.link = self.link(60, |flow| flow.takes(from, to));
        if self.chance(70) {
            path.except = self.chance(50);
            for (rule, port) in path.services.iter_mut().zip(PORTS) {
                let service = Service {
                    delay: self.maybe(40, DELAYS),
                    jitter: self.maybe(20, JITTERS),
                    loss: self.maybe(30, 25..40),
                    link: self.link(40, |flow| flow.takes(from, to) && flow.port == port),
                };
                *rule = (service != Service::default()).then_some(service);
            }
        }
        path
    }

    /// Returns steps that cycle through `first` and three variations of it.
    fn steps(&mut self, first: &Network) -> Vec<(u32, Network)> {
        let period = match self.driver {
            Driver::Trace => self.pick(&[10, 30, 70, 250]),
            Driver::Schedule => self.pick(&[30, 70, 250, DURATION]),
            Driver::Set => self.pick(&[170, 250, 500, DURATION]),
        };
        let mut networks = vec![*first];
        let mut network = *first;
        for _ in 0..3 {
            // One `set` command makes one change.
            for _ in 0..if self.driver == Driver::Set { 1 } else { 2 } {
                self.change(&mut network, first);
            }
            networks.push(network);
        }
        let times = (0..DURATION).step_by(period as usize);
        let mut steps: Vec<_> = times.zip(networks.into_iter().cycle()).collect();
        if self.driver == Driver::Trace {
            // Ends any outage.
            steps.push((DURATION, *first));
        }
        steps
    }

    fn change(&mut self, network: &mut Network, first: &Network) {
        let before = *network;
        while *network == before {
            let flow = self.pick(&self.flows.clone());
            let from = flow.from;
            let any_receiver = self.pick(&others(from).collect::<Vec<_>>());
            let to = flow.to.unwrap_or(any_receiver);
            let path = &mut network.paths[from][to];
            match self.rng.random_range(0..7) {
                0 | 1 => path.all.delay = self.rng.random_range(DELAYS),
                2 if path.all.jitter > 0 => path.all.jitter = self.rng.random_range(JITTERS),
                3 => path.all.loss = self.rng.random_range(2..25),
                4 if !self.suits_netem => {
                    let original = first.paths[from][to].all.link;
                    let link = self.next_link(original, |flow| flow.takes(from, to));
                    // The manual does not say what a change of discipline does to waiting packets,
                    // so services keep the queue that they inherit.
                    if link.is_some() || path.rules().all(|rule| rule.link.is_none()) {
                        path.all.link = link;
                    }
                }
                5 if !self.suits_netem => {
                    network.up[from] = self.next_link(first.up[from], |flow| flow.from == from);
                }
                6 => {
                    let uses = |flow: &Flow| flow.takes(flow.from, to);
                    network.down[to] = self.next_link(first.down[to], uses);
                }
                _ => {}
            }
            if self.driver == Driver::Set {
                override_services(&mut network.paths[from][to], before.paths[from][to].all);
            }
        }
    }

    /// Adds a link, removes it, interrupts it or changes its rate.
    fn next_link(&mut self, original: Option<Link>, uses: impl Fn(&Flow) -> bool) -> Option<Link> {
        let is_outage = original.is_some() && self.driver == Driver::Trace && self.chance(35);
        let link = Link {
            rate: if is_outage { 0 } else { self.rate(uses) },
            queue: original.and_then(|link| link.queue),
        };
        self.chance(if original.is_some() { 85 } else { 30 })
            .then_some(link)
    }
}

/// Applies the changed fields of a path to its services: `set` acts as a later rule, which wins.
fn override_services(path: &mut Path, before: Settings) {
    let now = path.all;
    for rule in path.rules() {
        rule.delay = rule.delay.filter(|_| now.delay == before.delay);
        rule.jitter = rule.jitter.filter(|_| now.jitter == before.jitter);
        rule.loss = rule.loss.filter(|_| now.loss == before.loss);
        if now.link != before.link {
            rule.link = rule.link.zip(now.link).map(|(own, path)| Link {
                rate: path.rate,
                ..own
            });
        }
    }
}
