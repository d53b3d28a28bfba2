//! A fake testbed for tests, in which a closure answers all requests.

use longhaul_agent::protocol::{Request, Response};
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_measure::NodeClocks;

use crate::{NodeResponses, Testbed, TestbedError};

pub(crate) struct FakeTestbed<F> {
    nodes: Vec<Node>,
    pub(crate) clocks: NodeClocks,
    answer: F,
}

/// Creates a testbed of `count` nodes whose requests are handled by `answer`.
pub(crate) fn fake<F>(count: usize, answer: F) -> FakeTestbed<F>
where
    F: FnMut(NodeIndex, Request) -> Result<Response, String> + Send,
{
    FakeTestbed {
        nodes: nodes(count),
        clocks: NodeClocks::One,
        answer,
    }
}

impl<F> Testbed for FakeTestbed<F>
where
    F: FnMut(NodeIndex, Request) -> Result<Response, String> + Send,
{
    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError> {
        Ok(requests
            .into_iter()
            .map(|(node, request)| (self.answer)(node, request))
            .collect())
    }

    fn clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        Ok(self.clocks.clone())
    }
}

/// Returns the nodes `n1`, `n2` and so on, each with an address of both families.
pub(crate) fn nodes(count: usize) -> Vec<Node> {
    (1..=u16::MAX)
        .take(count)
        .map(|number| Node {
            name: NodeName::numbered(number.into()),
            ipv4: Some((0x0a4d_0000 + u32::from(number)).into()),
            ipv6: Some([0xfd77, 0, 0, 0, 0, 0, 0, number].into()),
            networks: Vec::new(),
        })
        .collect()
}
