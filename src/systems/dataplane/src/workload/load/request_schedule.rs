//! [`RequestSchedule`]: generates the send times of all clients. Performs no I/O.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rand_chacha::ChaCha8Rng;

use crate::workload::{ArrivalProcess, RequestRate};
use longhaul_core::units::{Moment, Span};
use longhaul_sim::RandomStreams;

/// A request to be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScheduledRequest {
    pub at: Moment,
    /// Index of the sending client.
    pub client: u32,
    /// Service time that the request asks the server to spend, if fixed in advance.
    pub work: Option<Span>,
    /// Index of the request kind in the application, if it is predetermined.
    pub request: Option<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RequestSchedule {
    pub clients: u32,
    /// Request rate of each client.
    pub pace: RequestRate,
    pub arrivals: ArrivalProcess,
    pub duration: Span,
    pub seed: u64,
}

/// A client's random number generator and its next request.
struct ClientSchedule {
    stream: ChaCha8Rng,
    next: ScheduledRequest,
}

impl RequestSchedule {
    /// Returns the expected total number of requests.
    pub fn expected(&self) -> f64 {
        f64::from(self.clients) * self.pace.per_second() * self.duration.as_secs_f64()
    }

    /// Returns all requests in chronological order.
    pub fn slots(&self) -> impl Iterator<Item = ScheduledRequest> + use<> {
        let schedule = *self;
        let streams = RandomStreams::new(self.seed);
        let mut clients: Vec<ClientSchedule> = (0..self.clients)
            .map(|client| {
                let mut stream = streams.stream("client", u64::from(client));
                let next = ScheduledRequest {
                    at: Moment::START + self.arrivals.first(self.pace, &mut stream),
                    client,
                    work: None,
                    request: None,
                };
                ClientSchedule { stream, next }
            })
            .collect();
        let mut heap: BinaryHeap<Reverse<ScheduledRequest>> =
            clients.iter().map(|client| Reverse(client.next)).collect();
        std::iter::from_fn(move || {
            let Reverse(request) = heap.pop()?;
            let client = &mut clients[request.client as usize];
            client.next.at += schedule.arrivals.next(schedule.pace, &mut client.stream);
            heap.push(Reverse(client.next));
            (request.at < Moment::START + schedule.duration).then_some(request)
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn schedule(arrivals: ArrivalProcess) -> RequestSchedule {
        RequestSchedule {
            clients: 20,
            pace: "50/s".parse().unwrap(),
            arrivals,
            duration: Span::from_secs(100),
            seed: 5,
        }
    }

    #[test]
    fn requests_are_ordered_and_match_rate() {
        for arrivals in [ArrivalProcess::Fixed, ArrivalProcess::Poisson] {
            let requests: Vec<ScheduledRequest> = schedule(arrivals).slots().collect();
            assert!(requests.windows(2).all(|pair| pair[0].at <= pair[1].at));
            assert!(requests.last().unwrap().at < Moment::from_millis(100_000));
            let count = requests.len();
            assert!((98_501..101_500).contains(&count), "{count}");
            let own = requests
                .iter()
                .filter(|request| request.client == 3)
                .count();
            assert!((4_700..5_300).contains(&own), "{own}");
        }
    }

    #[test]
    fn fixed_arrivals_are_evenly_spaced_and_offset_per_client() {
        let requests: Vec<ScheduledRequest> = schedule(ArrivalProcess::Fixed).slots().collect();
        let own: Vec<Moment> = requests
            .iter()
            .filter(|request| request.client == 3)
            .map(|request| request.at)
            .collect();
        let gap = Span::from_millis(20);
        assert!(own.windows(2).all(|pair| pair[1].since(pair[0]) == gap));
        let firsts: std::collections::BTreeSet<Moment> =
            requests[..20].iter().map(|request| request.at).collect();
        assert_eq!(firsts.len(), 20);
    }

    fn slots(schedule: RequestSchedule) -> Vec<ScheduledRequest> {
        schedule.slots().take(500).collect()
    }

    #[test]
    fn seed_determines_schedule() {
        let schedule = schedule(ArrivalProcess::Poisson);
        assert_eq!(slots(schedule), slots(schedule));
        let other = RequestSchedule {
            seed: 6,
            ..schedule
        };
        assert_ne!(slots(schedule), slots(other));
    }
}
