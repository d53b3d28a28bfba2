//! Builds the traffic stress graph from byte counters, following algorithm 1 and equation (3) of
//! the TraDE paper.

use crate::placement::problem::{Edge, ServiceIndex};

/// Byte counters of a pair of services, sampled at regular intervals over the measurement window,
/// oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Counters {
    /// The calling service, whose sidecar reports the counters.
    pub from: ServiceIndex,
    pub to: ServiceIndex,
    /// Bytes received during requests: `istio_tcp_received_bytes_total`.
    pub received: Vec<u64>,
    /// Bytes sent during responses: `istio_tcp_sent_bytes_total`.
    pub sent: Vec<u64>,
}

/// Returns a counter's mean increase per sampling interval, or 0 with fewer than two samples.
///
/// A counter that decreased was reset, and the bytes just before the reset are lost. This divides
/// by the number of intervals, whereas TraDE's implementation divides by the number of samples.
pub fn per_step(samples: &[u64]) -> u64 {
    let grown = samples.windows(2).map(|pair| {
        if pair[1] < pair[0] {
            pair[1]
        } else {
            pair[1] - pair[0]
        }
    });
    let steps = samples.len().saturating_sub(1) as u64;
    let bytes = grown.fold(0u64, u64::saturating_add);
    bytes.checked_div(steps).unwrap_or(0)
}

/// Returns an edge's traffic stress as TraDE defines it: the mean of the bytes sent and received
/// per sampling interval.
pub fn stress(edge: &Edge) -> f64 {
    f64::midpoint(edge.request as f64, edge.response as f64)
}

/// Traffic between services, as last reported by the service mesh.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StressGraph {
    edges: Vec<Edge>,
    stale: bool,
}

impl StressGraph {
    /// Replaces the graph with new counters, dropping self-edges and pairs without traffic. With
    /// `None`, keeps the graph and marks it stale.
    pub fn update(&mut self, answer: Option<&[Counters]>) {
        self.stale = answer.is_none();
        let Some(counters) = answer else { return };
        self.edges = counters
            .iter()
            .map(|pair| Edge {
                from: pair.from,
                to: pair.to,
                request: per_step(&pair.received),
                response: per_step(&pair.sent),
            })
            .filter(|edge| edge.from != edge.to && edge.request + edge.response > 0)
            .collect();
    }

    /// Returns the edges for a placement problem.
    pub fn edges(&self) -> &[Edge] {
        &self.edges
    }

    /// Returns `true` if the latest query to the service mesh failed.
    pub fn is_stale(&self) -> bool {
        self.stale
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mean_increase_handles_counter_resets() {
        for (samples, bytes) in [
            (&[][..], 0),
            (&[7], 0),
            (&[100, 200, 300, 400], 100),
            // Eleven samples are ten steps.
            (&[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10], 1),
            // A reset in the middle (50 + 30 + 50), and one at the end.
            (&[1000, 1050, 30, 80], 43),
            (&[1000, 1100, 0], 50),
            (&[5, 5, 5], 0),
        ] {
            assert_eq!(per_step(samples), bytes, "{samples:?}");
        }
    }

    fn counters(from: usize, to: usize, received: &[u64], sent: &[u64]) -> Counters {
        Counters {
            from,
            to,
            received: received.to_vec(),
            sent: sent.to_vec(),
        }
    }

    #[test]
    fn graph_is_stale_after_failed_query() {
        let mut graph = StressGraph::default();
        let counters = [
            counters(0, 1, &[0, 20], &[0, 60]),
            counters(1, 2, &[9, 9], &[4, 4]),
            counters(2, 2, &[0, 9], &[0, 9]),
        ];
        graph.update(Some(&counters));
        let known = [Edge {
            from: 0,
            to: 1,
            request: 20,
            response: 60,
        }];
        assert_eq!((graph.edges(), graph.is_stale()), (&known[..], false));
        assert!((stress(&known[0]) - 40.0).abs() < 1e-12);
        graph.update(None);
        assert_eq!((graph.edges(), graph.is_stale()), (&known[..], true));
        graph.update(Some(&[]));
        assert_eq!((graph.edges(), graph.is_stale()), (&[][..], false));
    }
}
