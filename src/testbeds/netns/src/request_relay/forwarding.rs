//! Passes the request of a client to the agent of a node.

use std::io;

use super::{PendingRequest, RequestRelay, number};
use longhaul_agent::line_io::LineStream;
use longhaul_agent::protocol::RequestMessage;
use longhaul_core::log::Verbosity;
use longhaul_core::topology::NodeIndex;

fn is_modifying(request: &serde_json::Value) -> bool {
    request.get("apply").is_some() || request.as_str() == Some("clear")
}

impl RequestRelay<'_> {
    pub(super) fn relay(
        &mut self,
        client: u64,
        id: u64,
        node: NodeIndex,
        request: &serde_json::Value,
        log: Option<Verbosity>,
    ) -> Result<(), String> {
        if is_modifying(request) && !self.lock_queue.permits(client) {
            return Err(
                "another command is changing this lab; try again when it has finished".to_owned(),
            );
        }
        if is_modifying(request)
            && self.agents.get(node).is_some_and(Option::is_some)
            && let Some(evidence) = &mut self.evidence
        {
            evidence.observe(node, request);
        }
        self.forward(client, id, node, |agent, id| {
            agent.write_json(&RequestMessage { id, request, log })
        })
    }

    /// Registers a request, and calls `write` with the agent's stream and the relay's request ID.
    pub(super) fn forward(
        &mut self,
        client: u64,
        id: u64,
        node: NodeIndex,
        write: impl FnOnce(&mut LineStream, u64) -> io::Result<()>,
    ) -> Result<(), String> {
        let Some(slot) = self.agents.get_mut(node) else {
            return Err(format!("this lab has no node {}", number(node)));
        };
        let Some(agent) = slot else {
            let name = &self.info.nodes[node].name;
            let end = self
                .exit_reasons
                .get(&node)
                .map_or("has exited", String::as_str);
            return Err(format!(
                "the agent of node `{name}` {end}; take the lab down and up again"
            ));
        };
        self.next_request += 1;
        self.pending
            .insert(self.next_request, PendingRequest { client, id, node });
        // A write failure shows up as the end of the stream in the next iteration.
        let _ = write(&mut agent.lines, self.next_request);
        Ok(())
    }
}
