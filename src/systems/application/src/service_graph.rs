//! [`ServiceGraph`]: an application's services, resource demands, traffic and request types.

use longhaul_policies::placement::problem::Edge;

use super::request_kind::RequestKind;

/// Bytes per kilobyte: 1,000, as in the papers that longhaul reproduces.
pub const KILOBYTE: u64 = 1_000;

/// An application's services and the traffic between them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceGraph {
    pub services: Vec<GraphService>,
    /// Calls between services, which are identified by their index.
    pub edges: Vec<Edge>,
    /// Kinds of request, each with its call tree.
    pub requests: Vec<RequestKind>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GraphService {
    pub name: String,
    /// Requested CPU, in thousandths of a core.
    pub cpu: u64,
    /// Requested memory, in mebibytes.
    pub memory: u64,
}

impl ServiceGraph {
    /// Resolves a reference such as `compose-post/7` to the indices of the request kind and of the
    /// call. Without a number, it means the client's call.
    pub fn call(&self, text: &str) -> Option<(usize, usize)> {
        let (name, index) = match text.split_once('/') {
            None => (text, 0),
            Some((name, index)) => (name, index.parse().ok()?),
        };
        let kind = self.requests.iter().position(|kind| kind.name == name)?;
        (index < self.requests[kind].calls.len()).then_some((kind, index))
    }

    /// Returns the names of the operations, and for each kind of request the index of its operation.
    pub fn operations(&self) -> (Vec<&str>, Vec<usize>) {
        let (mut names, mut indices) = (Vec::new(), Vec::new());
        for kind in &self.requests {
            indices.push(kind.variant_of.map_or(names.len(), |first| indices[first]));
            names.extend(kind.variant_of.is_none().then_some(kind.name.as_str()));
        }
        (names, indices)
    }

    pub fn calls(&self) -> usize {
        self.edges.len()
    }
}
