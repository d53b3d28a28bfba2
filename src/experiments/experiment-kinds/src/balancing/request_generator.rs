//! [`RequestGenerator`]: generates a client's requests, identically in simulation and on testbeds.

use rand_chacha::ChaCha8Rng;

use longhaul_core::topology::NodeName;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::Trial;

use super::{BalancingScenario, RequestSource, TracedRequest};

/// Identifies a client within the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClientId {
    /// Index of the client's group in the plan's `clients` list.
    entry: usize,
    /// Index among the clients of the same group on the same node.
    number: usize,
}

impl BalancingScenario {
    /// Returns the initial clients of a node.
    pub(super) fn members(&self, node: &NodeName) -> Vec<ClientId> {
        let mut members = Vec::new();
        for (entry, clients) in self.clients.iter().enumerate() {
            if clients.are_on(node) {
                let numbers = 0..clients.each as usize;
                members.extend(numbers.map(|number| ClientId { entry, number }));
            }
        }
        members
    }

    /// Returns the template for clients that join later: the first `clients` entry with a rate.
    /// Validation ensures that there is one.
    pub(super) fn newcomer(&self) -> ClientId {
        let entry = self
            .clients
            .iter()
            .position(|clients| matches!(clients.source, RequestSource::Drawn(_)));
        ClientId {
            entry: entry.unwrap_or(0),
            number: 0,
        }
    }
}

/// Generator of one client's requests.
#[derive(Debug)]
pub(super) struct RequestGenerator<'a> {
    plan: &'a BalancingScenario,
    source: &'a RequestSource,
    /// Remaining requests of a trace.
    traced: std::slice::Iter<'a, TracedRequest>,
    next: Option<NextRequest>,
    arrivals: ChaCha8Rng,
    work: ChaCha8Rng,
}

#[derive(Debug, Clone, Copy)]
struct NextRequest {
    at: Moment,
    /// Service time of the next request, if the trace specifies one.
    work: Option<Span>,
}

impl<'a> RequestGenerator<'a> {
    /// Creates the generator for client `number`, which joins at `from`.
    pub(super) fn new(
        plan: &'a BalancingScenario,
        client: ClientId,
        trial: &Trial<'a>,
        number: usize,
        from: Moment,
    ) -> Self {
        let source = &plan.clients[client.entry].source;
        let mut generator = Self {
            plan,
            source,
            traced: [].iter(),
            next: None,
            arrivals: trial.streams.stream("client", number as u64),
            work: trial.streams.stream("work", number as u64),
        };
        match source {
            RequestSource::Drawn(profile) => {
                let at = profile.first(from, &mut generator.arrivals);
                generator.next = Some(NextRequest { at, work: None });
            }
            RequestSource::Traced { clients, .. } => {
                generator.traced = clients[client.number].iter();
                generator.next = generator.traced_next();
            }
        }
        generator
    }

    /// Returns the time of the next request, or `None` after the last one.
    pub(super) fn due(&self) -> Option<Moment> {
        self.next.map(|next| next.at)
    }

    /// Consumes the next request and returns its service time. The client draws it, so a request
    /// costs the same at every instance.
    pub(super) fn take(&mut self) -> Span {
        let Some(next) = self.next else {
            return Span::ZERO;
        };
        self.next = match self.source {
            RequestSource::Drawn(profile) => Some(NextRequest {
                at: profile.next(next.at, &mut self.arrivals),
                work: None,
            }),
            RequestSource::Traced { .. } => self.traced_next(),
        };
        next.work
            .unwrap_or_else(|| match &self.plan.measured_times {
                Some(times) => times.draw(&mut self.work),
                None => self.plan.service.time.draw(&mut self.work),
            })
    }

    fn traced_next(&mut self) -> Option<NextRequest> {
        let request = self.traced.next()?;
        Some(NextRequest {
            at: request.at,
            work: request.work,
        })
    }
}
