//! [`AgentStore`]: the intents that the agents of a testbed keep themselves.

use std::time::Duration;

use super::store::{
    Absence, AbsentNodes, NetworkUpdate, RuleLayout, RuleStore, StoredNetwork, WriteReport,
};
use crate::node_operations::failure_of;
use crate::{Testbed, TestbedError};
use longhaul_agent::protocol::{Request, Response};
use longhaul_agent::request_failure::RequestFailure;
use longhaul_core::topology::NodeIndex;
use longhaul_network::intended::{Expiry, Rules};

pub struct AgentStore<'a> {
    testbed: &'a mut dyn Testbed,
    known: Rules,
}

impl<'a> AgentStore<'a> {
    pub fn new(testbed: &'a mut dyn Testbed) -> Self {
        Self::with_copy(testbed, Rules::default())
    }

    /// Adds the copy of the rules that this process has. It counts unless an agent has a newer one.
    pub fn with_copy(testbed: &'a mut dyn Testbed, known: Rules) -> Self {
        Self { testbed, known }
    }

    fn absence(&self, node: NodeIndex, failure: RequestFailure) -> Absence {
        Absence {
            failure,
            is_down: self.testbed.is_down(node),
            has_exited: self.testbed.has_exited(node),
            may_return: self.testbed.may_return(node),
        }
    }

    /// Makes the nodes that have taken their intents keep them for `stay`.
    fn renew_leases(
        &mut self,
        stay: Duration,
        report: &mut WriteReport,
    ) -> Result<(), TestbedError> {
        let nodes: Vec<NodeIndex> = report.applied.keys().copied().collect();
        let seconds = stay.as_secs();
        let requests = nodes.iter().map(|node| {
            (
                *node,
                Request::Detach {
                    seconds,
                    may_shorten: true,
                },
            )
        });

        for (&node, answer) in nodes.iter().zip(self.testbed.ask(requests.collect())?) {
            if !matches!(answer, Ok(Response::Detached { .. })) {
                let absence = self.absence(node, failure_of(answer));
                report.failed.insert(node, absence);
            }
        }
        Ok(())
    }
}

impl RuleStore for AgentStore<'_> {
    fn lock(&mut self) -> Result<(), TestbedError> {
        self.testbed.reserve()
    }

    fn unlock(&mut self) {
        self.testbed.release();
    }

    fn read(&mut self) -> Result<StoredNetwork, TestbedError> {
        let mut present = Vec::new();
        let mut absent = AbsentNodes::new();
        for (node, status) in self.testbed.statuses()?.into_iter().enumerate() {
            match status {
                Ok(status) if !self.testbed.has_exited(node) => present.push((node, status)),
                status => {
                    let why = status.err().unwrap_or_else(|| "it has exited".to_owned());
                    absent.insert(node, self.absence(node, why.into()));
                }
            }
        }

        let nodes = 0..self.testbed.nodes().len();
        Ok(StoredNetwork {
            present,
            absent,
            agentless: nodes
                .filter(|node| !self.testbed.has_agent(*node))
                .collect(),
            layout: if self.testbed.agents().remember_members {
                RuleLayout::PerHost
            } else {
                RuleLayout::Shared(Box::new(self.known.clone()))
            },
            needs_lease: !self.testbed.keeps_delays(),
            now: Expiry(self.testbed.now_ns() / 1_000_000),
        })
    }

    fn write(&mut self, update: NetworkUpdate<'_>) -> Result<WriteReport, TestbedError> {
        let nodes: Vec<NodeIndex> = update.nodes.iter().map(|(node, _)| *node).collect();
        let requests = update.nodes.into_iter().map(|(node, state)| match state {
            Some((intent, backend)) => (node, Request::Apply { intent, backend }),
            None => (node, Request::Clear),
        });

        let mut report = WriteReport::default();
        for (node, answer) in nodes.into_iter().zip(self.testbed.ask(requests.collect())?) {
            match answer {
                Ok(Response::Applied(outcome)) => {
                    report.operations += outcome.operations;
                    report.applied.insert(node, outcome);
                }
                Ok(Response::Cleared { operations }) => report.operations += operations,
                other => {
                    let absence = self.absence(node, failure_of(other));
                    report.failed.insert(node, absence);
                }
            }
        }

        if let Some(stay) = update.stay {
            self.renew_leases(stay, &mut report)?;
        }
        Ok(report)
    }
}
