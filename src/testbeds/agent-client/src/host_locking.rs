//! Locks all hosts before any is changed, so that two commands never leave a mix of their
//! impairments.
//!
//! Hosts are locked in one order, and a waiting client holds only the locks before the contended
//! one, so there is no deadlock. All remaining locks are tried at once, and those after the first
//! contended one are released again. Without contention, locking takes one round trip regardless of
//! the number of hosts.

use std::time::{Duration, Instant};

use super::{HostTestbed, RESPONSE_TIMEOUT};
use longhaul_agent::hold_request::{DelayHolder, HoldRequest};
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::log::OrLog;
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::port::held_error;
use longhaul_testbed::port::testbed_lock::own_name;
use longhaul_testbed::{ErrorKind, TestbedError};

const TIMEOUT: Duration = Duration::from_secs(30);

const RETRY_INTERVAL: Duration = Duration::from_millis(50);

struct LockConflict {
    node: NodeIndex,
    by: String,
    since: String,
}

impl HostTestbed {
    /// Returns the hosts in the order in which every command locks them.
    fn lock_order(&self) -> Vec<NodeIndex> {
        let mut order: Vec<NodeIndex> = (0..self.connections.len()).collect();
        // Lists may give the same host different names.
        let is_list = self.starter.inventory.is_name_list();
        order.sort_by_cached_key(|node| {
            (
                is_list.then(|| {
                    (
                        self.boot_ids[*node].clone(),
                        self.nodes[*node].addresses().next(),
                    )
                }),
                self.nodes[*node].name.clone(),
            )
        });
        order
    }

    /// Locks every connected host.
    pub(super) fn lock_all(&mut self) -> Result<(), TestbedError> {
        let order = self.lock_order();
        let deadline = Instant::now() + TIMEOUT;
        let mut held = 0;
        let mut tried = order.len();
        while held < order.len() {
            match self.try_lock(&order[held..tried])? {
                // All attempted locks were acquired, so continue with the remaining hosts.
                None => {
                    held = tried;
                    tried = order.len();
                }
                Some((index, taken)) if Instant::now() > deadline => {
                    self.unlock(&order[..held + index]);
                    let message = format!(
                        "host `{}` is being changed by {} since {}; gave up waiting after {}; try \
                         again, or stop that command",
                        self.nodes[taken.node].name,
                        OneLine(taken.by),
                        OneLine(taken.since),
                        humantime::format_duration(TIMEOUT)
                    );
                    return Err(TestbedError::new(ErrorKind::Held, message));
                }
                Some((index, _)) => {
                    held += index;
                    tried = held + 1;
                    std::thread::sleep(RETRY_INTERVAL);
                }
            }
        }
        Ok(())
    }

    /// Tries to lock all `nodes`. If another client holds one, releases the locks from that node
    /// onwards, and returns the index of the node and the owner of its lock.
    fn try_lock(
        &mut self,
        nodes: &[NodeIndex],
    ) -> Result<Option<(usize, LockConflict)>, TestbedError> {
        let request = serde_json::to_value(Request::Reserve { by: own_name() })?;
        let requests = nodes.iter().map(|node| (*node, request.clone())).collect();
        let answers = self.ask_values(requests, RESPONSE_TIMEOUT)?;
        let mut first = None;
        for (index, (node, answer)) in nodes.iter().zip(answers).enumerate() {
            // A lost host cannot be locked; later requests to it report the failure.
            let Ok(answer) = answer else { continue };
            let message = match longhaul_core::json::from_value(answer.value) {
                Ok(Response::Reserved) => continue,
                Ok(Response::Taken { by, since }) => {
                    let node = *node;
                    first.get_or_insert((index, LockConflict { node, by, since }));
                    continue;
                }
                // An agent without privileges must not keep the others from being healed.
                Ok(Response::Failed(why)) => {
                    self.lose(*node, &why.message);
                    continue;
                }
                Ok(other) => format!("unexpected response: {other:?}"),
                Err(error) => error.to_string(),
            };
            self.unlock(nodes);
            let name = &self.nodes[*node].name;
            let message = OneLine(message);
            return Err(format!("cannot lock host `{name}` for changes: {message}").into());
        }
        if let Some((index, _)) = &first {
            self.unlock(&nodes[*index..]);
        }
        Ok(first)
    }

    /// Registers `holder` on all hosts as the command that keeps their delays in place.
    pub(super) fn hold_all(&mut self, holder: &DelayHolder) -> Result<(), TestbedError> {
        let mut nodes = self.lock_order();
        nodes.retain(|node| self.is_connected(*node));

        // A hold lasts as long as its session. Two commands that each got some of the hosts from an
        // exiting third would wait for each other, so the first host decides who may go on.
        let (first, others) = nodes.split_at(nodes.len().min(1));
        self.hold_some(first, holder)?;
        self.hold_some(others, holder)
    }

    fn hold_some(&mut self, nodes: &[NodeIndex], holder: &DelayHolder) -> Result<(), TestbedError> {
        let request = serde_json::to_value(HoldRequest::Hold(holder.clone()))?;
        let requests = nodes.iter().map(|node| (*node, request.clone())).collect();
        for (node, answer) in nodes
            .iter()
            .zip(self.ask_values(requests, RESPONSE_TIMEOUT)?)
        {
            let response = answer.map(|answer| longhaul_core::json::from_value(answer.value));
            if let Ok(Ok(Response::Taken { by, since })) = response {
                return Err(held_error(
                    &format!("`{}`", self.nodes[*node].name),
                    &by,
                    &since,
                ));
            }
        }
        Ok(())
    }

    /// Releases this client's locks on these hosts. Answers are ignored, as closing the session
    /// releases them too.
    pub(super) fn unlock(&mut self, nodes: &[NodeIndex]) {
        for node in nodes {
            self.send(*node, "release").or_log("cannot release a host");
        }
    }
}
