//! A fake testbed for tests, in which a closure answers all requests.

use longhaul_agent::protocol::{Request, Response};
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_measure::NodeClocks;

use crate::lab::addressing;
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
    let names: Vec<NodeName> = (1..=count).map(NodeName::numbered).collect();
    FakeTestbed {
        nodes: addressing::nodes(&names),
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
