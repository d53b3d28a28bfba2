//! Presents a lab as a [`Testbed`].

use std::collections::BTreeMap;
use std::io;

use super::{Lab, lost, unexpected, wait_until_gone};
use crate::control_protocol::{LabRequest, LabResponse};
use crate::registry;
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::log::{self, OrLog};
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_testbed::{NodeResponses, Standalone, Testbed, TestbedError, WaitForEndFn};

impl Testbed for Lab {
    fn nodes(&self) -> &[Node] {
        &self.info.nodes
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError> {
        let mut pending = BTreeMap::new();
        let mut answers: Vec<Option<Result<Response, String>>> =
            requests.iter().map(|_| None).collect();
        for (index, (node, request)) in requests.iter().enumerate() {
            tracing::trace!(node = %self.info.nodes[*node].name, request = %excerpt(&serde_json::to_string(request).unwrap_or_default()), "ask");
            pending.insert(
                self.send(LabRequest::Relay {
                    node: *node,
                    request,
                })?,
                index,
            );
        }
        while !pending.is_empty() {
            let line = self.receive()?;
            let Some(index) = pending.remove(&line.id) else {
                continue;
            };
            if let Some(node) = self.info.nodes.get(requests[index].0) {
                log::show(node.name.as_str(), &line.log);
            }
            answers[index] = Some(match line.tell {
                LabResponse::Relayed { response } => {
                    longhaul_core::json::from_value(response).map_err(|error| error.to_string())
                }
                LabResponse::Failed { message } => Err(message),
                other => return Err(unexpected(other)),
            });
        }
        Ok(answers.into_iter().flatten().collect())
    }

    fn reserve(&mut self) -> Result<(), TestbedError> {
        match self.exchange(LabRequest::Reserve)? {
            LabResponse::Done => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    fn release(&mut self) {
        // A holder that is gone has nothing to release.
        self.exchange(LabRequest::Release)
            .or_log("cannot release the lab");
    }

    fn standalone(&mut self) -> Option<&mut dyn Standalone> {
        Some(self)
    }
}

impl Standalone for Lab {
    fn check_connection(&mut self) -> Result<(), TestbedError> {
        self.check()
    }

    fn end_waiter(&self) -> Result<WaitForEndFn, TestbedError> {
        // Use a separate, idle connection, on which the only event is the end of the lab.
        let mut lab = Self::connect(&self.info.name)?;
        Ok(Box::new(move || lab.wait_for_end()))
    }

    fn shut_down(&mut self) -> Result<(), TestbedError> {
        let liveness = registry::LivenessHandle::open(&self.info.name);
        self.send(LabRequest::<()>::Stop)?;
        // The socket closes when the holder exits. Discard anything it still sends.
        let _ = io::copy(&mut self.reader, &mut io::sink());
        match self.holder.take() {
            Some(mut holder) => holder.wait().map(|_| ()).map_err(lost),
            None => liveness.map_or(Ok(()), |liveness| wait_until_gone(&liveness, &self.info)),
        }
    }
}
