//! [`Application`]: a service graph with the times of its calls and the mix of its requests.

use std::collections::BTreeMap;

use longhaul_core::units::Span;

use super::service_graph::ServiceGraph;

/// Everything that an application file describes.
#[derive(Debug, Clone, PartialEq)]
pub struct Application {
    pub graph: ServiceGraph,
    pub times: CallTimes,
    /// Relative frequency of each kind of request.
    pub weights: Vec<u32>,
    /// Indices of the services that stay where they start.
    pub pinned: Vec<usize>,
    /// True if round trips were derived from traces without being measured.
    pub is_estimate: bool,
}

/// The times of the calls that have one, by the indices of the request kind and of the call.
pub type CallTimes = BTreeMap<(usize, usize), CallTime>;

/// The log-normal time that a call takes beyond its own calls.
///
/// A measured time may be spent waiting, so it occupies no core unless the user gives that share.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CallTime {
    pub mean: Span,
    /// The standard deviation divided by the mean.
    pub cv: f64,
}

impl CallTime {
    pub(crate) const MAX_MEAN: Span = Span::from_secs(3_600);
    pub(crate) const MAX_CV: f64 = 10.0;
}

impl From<ServiceGraph> for Application {
    fn from(graph: ServiceGraph) -> Self {
        Self {
            times: CallTimes::new(),
            weights: vec![1; graph.requests.len()],
            pinned: Vec::new(),
            is_estimate: false,
            graph,
        }
    }
}

impl Application {
    /// Returns the share of each kind of request.
    pub fn mix(&self) -> Vec<f64> {
        let sum: f64 = self.weights.iter().copied().map(f64::from).sum();
        let weights = self.weights.iter();
        weights.map(|weight| f64::from(*weight) / sum).collect()
    }

    pub fn pinned_names(&self) -> Vec<&str> {
        let pinned = self.pinned.iter();
        pinned
            .map(|service| self.graph.services[*service].name.as_str())
            .collect()
    }

    /// Returns the kind `operation` and its variants, with their shares of its requests.
    pub fn variants(&self, operation: usize) -> Vec<(usize, f64)> {
        let kinds = self.graph.requests.iter().enumerate();
        let kinds =
            kinds.filter(|(index, kind)| *index == operation || kind.variant_of == Some(operation));
        let weights =
            Vec::from_iter(kinds.map(|(index, _)| (index, f64::from(self.weights[index]))));

        let sum: f64 = weights.iter().map(|(_, weight)| weight).sum();
        if sum == 0.0 {
            return vec![(operation, 1.0)];
        }
        let shares = weights.into_iter();
        shares.map(|(kind, weight)| (kind, weight / sum)).collect()
    }
}
