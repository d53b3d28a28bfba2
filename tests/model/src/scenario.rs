//! A test case: a network, its changes over time, and its traffic.
//!
//! Throughout this crate, times are in milliseconds, rates in kbit/s and shares in percent.

pub(crate) const NODES: usize = 3;
pub(crate) const NAMES: [&str; NODES] = ["a", "b", "c"];

/// Destination ports: two that can have a service rule, one that can be an exception, and one that
/// no rule names.
pub(crate) const PORTS: [u16; 4] = [7000, 7010, 7020, 7030];
pub(crate) const SERVICES: [&str; 2] = ["udp:7000", "udp:7005-7015"];
pub(crate) const EXCEPTED_PORT: u16 = PORTS[2];

/// Returns the sender and receiver of every path.
pub(crate) fn pairs() -> impl Iterator<Item = (usize, usize)> {
    (0..NODES).flat_map(|from| others(from).map(move |to| (from, to)))
}

pub(crate) fn others(node: usize) -> impl Iterator<Item = usize> {
    (0..NODES).filter(move |other| *other != node)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Queue {
    Millis(u32),
    Packets(usize),
    Bytes(usize),
    Codel { fair: bool, ecn: bool, target: u32 },
    Pie,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Link {
    /// A rate of 0 is an outage.
    pub rate: u32,
    pub queue: Option<Queue>,
}

/// The impairment of a path or service. Zero switches a field off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Settings {
    pub delay: u32,
    pub jitter: u32,
    /// The distribution of the jitter is normal instead of uniform.
    pub normal: bool,
    pub keep_order: bool,
    pub loss: u32,
    pub burst_length: u32,
    pub duplicate: u32,
    pub corrupt: u32,
    pub reorder: u32,
    pub link: Option<Link>,
}

/// The fields that a service rule overrides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Service {
    pub delay: Option<u32>,
    pub jitter: Option<u32>,
    pub loss: Option<u32>,
    /// A link without a queue inherits the queue of the path.
    pub link: Option<Link>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Path {
    pub all: Settings,
    pub services: [Option<Service>; 2],
    pub except: bool,
}

impl Path {
    /// Returns the index of the service rule that matches `port`.
    pub(crate) fn service(&self, port: u16) -> Option<usize> {
        (0..SERVICES.len()).find(|index| PORTS[*index] == port && self.services[*index].is_some())
    }

    pub(crate) fn is_exception(&self, port: u16) -> bool {
        self.except && port == EXCEPTED_PORT
    }

    pub(crate) fn settings(&self, port: u16) -> Settings {
        let Some(rule) = self.service(port).and_then(|index| self.services[index]) else {
            return self.all;
        };
        let link = rule.link.map(|link| Link {
            rate: link.rate,
            queue: link.queue.or(self.all.link.and_then(|path| path.queue)),
        });
        Settings {
            delay: rule.delay.unwrap_or(self.all.delay),
            jitter: rule.jitter.unwrap_or(self.all.jitter),
            loss: rule.loss.unwrap_or(self.all.loss),
            link: link.or(self.all.link),
            ..self.all
        }
    }

    pub(crate) fn rules(&mut self) -> impl Iterator<Item = &mut Service> {
        self.services.iter_mut().flatten()
    }

    pub(crate) fn remove_rates(&mut self) {
        self.all.link = None;
        self.rules().for_each(|rule| rule.link = None);
    }

    pub(crate) fn remove_loss(&mut self) {
        self.all.loss = 0;
        self.all.burst_length = 0;
        self.rules().for_each(|rule| rule.loss = None);
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Network {
    /// Indexed by sender and receiver.
    pub paths: [[Path; NODES]; NODES],
    pub up: [Option<Link>; NODES],
    pub down: [Option<Link>; NODES],
    /// The directions of [`HOPS`], in a scenario that has shared links.
    pub hops: [Hop; HOPS.len()],
}

/// The index of the router among the ends of links.
pub(crate) const ROUTER: usize = NODES;
pub(crate) const ENDS: [&str; NODES + 1] = ["a", "b", "c", "r"];
/// The name, start and end of each direction of each shared link. The flows of a scenario cross
/// them in this order.
pub(crate) const HOPS: [(&str, usize, usize); 8] = [
    ("cr", 2, ROUTER),
    ("ar", 0, ROUTER),
    ("ar", ROUTER, 0),
    ("ab", 0, 1),
    ("rb", 1, ROUTER),
    ("rb", ROUTER, 1),
    ("cr", ROUTER, 2),
    ("ab", 1, 0),
];

/// One direction of a shared link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Hop {
    pub delay: u32,
    pub link: Option<Link>,
    pub is_failed: bool,
    /// Routes have converged to a failure.
    pub is_avoided: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Routing {
    pub by_hops: bool,
    pub convergence: u32,
}

/// The way in which a user changes the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Driver {
    Trace,
    Schedule,
    Set,
}

/// A stream of UDP datagrams.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Flow {
    pub from: usize,
    /// `None` is multicast.
    pub to: Option<usize>,
    pub port: u16,
    pub ipv6: bool,
    pub ecn: bool,
    /// Bytes of payload in each datagram.
    pub size: usize,
    pub count: usize,
    /// Number of datagrams that are sent back to back.
    pub burst: usize,
    pub start: f64,
    /// Mean time from one datagram to the next.
    pub interval: f64,
}

impl Flow {
    pub(crate) fn takes(&self, from: usize, to: usize) -> bool {
        self.from == from && from != to && self.to.is_none_or(|receiver| receiver == to)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Scenario {
    /// The `seed` of the impairment file.
    pub seed: Option<u32>,
    pub mtu: usize,
    /// The order of the nodes in the matrix.
    pub order: [usize; NODES],
    pub driver: Driver,
    /// Is set if the paths cross shared links.
    pub routing: Option<Routing>,
    /// Each network with the time from which it applies. The first time is 0.
    pub steps: Vec<(u32, Network)>,
    pub flows: Vec<Flow>,
}

impl Scenario {
    pub(crate) fn networks(&self) -> impl Iterator<Item = &Network> {
        self.steps.iter().map(|(_, network)| network)
    }

    /// Returns a copy with `edit` applied to the network of every step.
    pub(crate) fn map(&self, mut edit: impl FnMut(&mut Network)) -> Self {
        let mut scenario = self.clone();
        for (_, network) in &mut scenario.steps {
            edit(network);
        }
        scenario
    }

    pub(crate) fn map_paths(&self, edit: impl Fn(&mut Path)) -> Self {
        self.map(|network| pairs().for_each(|(from, to)| edit(&mut network.paths[from][to])))
    }

    /// Returns `true` if `test` holds for the path or one of its services at some time.
    pub(crate) fn ever(&self, from: usize, to: usize, test: impl Fn(Settings) -> bool) -> bool {
        self.networks()
            .flat_map(|network| PORTS.map(|port| network.paths[from][to].settings(port)))
            .any(test)
    }

    /// Returns `true` if a packet that is missing on this path may be either lost at random or
    /// dropped by the path's queue.
    pub(crate) fn queue_hides_loss(&self, from: usize, to: usize) -> bool {
        self.ever(from, to, |path| path.loss + path.duplicate > 0)
            && self.ever(from, to, |path| path.link.is_some())
    }
}

/// Packets that can wait under a discipline.
pub(crate) const DEFAULT_LIMIT: usize = 1_000;
