//! The testbed of `--targets`: this machine, and hosts that it only probes.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use longhaul_agent::protocol::{Request, Response};
use longhaul_core::outage_cause::OutageCause;
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_measure::NodeClocks;
use longhaul_measure::clock_offset::HostClock;
use longhaul_measure::targets::{Target, TargetProber};
use longhaul_testbed::port::{ConnectedTestbed, FixedNodesAdapter, TestbedIdentity, mismatch};
use longhaul_testbed::{NodeResponses, NodeRole, NodeState, Testbed, TestbedError};

/// The index of this machine. The targets follow it.
const THIS_MACHINE: NodeIndex = 0;

/// Returns the testbed of this machine and the targets in `list`. It can only be measured.
pub fn connect_targets(list: &str) -> Result<ConnectedTestbed, TestbedError> {
    let targets =
        Target::parse_list(list).map_err(|error| mismatch(format!("--targets: {error}")))?;
    let own = own_name()?;
    if targets.iter().any(|target| target.name == own) {
        return Err(mismatch(format!(
            "--targets: `{own}` is the name of this machine; give the target another, as in other={own}"
        )));
    }

    let names = std::iter::once(&own).chain(targets.iter().map(|target| &target.name));
    let testbed = TargetTestbed {
        nodes: names.map(node).collect(),
        targets,
        failures: BTreeMap::new(),
        prober: TargetProber::new()
            .map_err(|error| format!("cannot prepare the probes: {error}"))?,
    };
    let identity = TestbedIdentity {
        kind: "testbed",
        name: "targets".to_owned(),
        option: "--targets …",
        noun: "target",
    };

    let copy = testbed.clone();
    Ok(ConnectedTestbed::new(
        identity,
        Box::new(testbed),
        Arc::new(move || Ok(Box::new(copy.clone()) as Box<dyn Testbed>)),
        Box::new(FixedNodesAdapter {
            has_real_network: true,
        }),
    ))
}

fn own_name() -> Result<NodeName, TestbedError> {
    const FILE: &str = "/proc/sys/kernel/hostname";
    let text =
        std::fs::read_to_string(FILE).map_err(|error| format!("cannot read {FILE}: {error}"))?;
    let name = text.trim().parse();
    Ok(name.map_err(|error| format!("this machine's host name cannot name a node: {error}"))?)
}

/// Returns a node whose addresses are unspecified, as the prober resolves them in each round.
fn node(name: &NodeName) -> Node {
    Node {
        name: name.clone(),
        ipv4: Some(Ipv4Addr::UNSPECIFIED),
        ipv6: Some(Ipv6Addr::UNSPECIFIED),
        networks: Vec::new(),
    }
}

#[derive(Clone)]
struct TargetTestbed {
    nodes: Vec<Node>,
    targets: Vec<Target>,
    prober: TargetProber,
    /// The reason why the last probes to a node failed.
    failures: BTreeMap<NodeIndex, OutageCause>,
}

impl TargetTestbed {
    /// Answers one of the requests that the nodes `asked` get together.
    fn answer(
        &mut self,
        node: NodeIndex,
        request: &Request,
        asked: &[NodeIndex],
    ) -> Result<Response, TestbedError> {
        Ok(match request {
            Request::Ready => Response::Ready {
                now_realtime_ns: self.now_ns(),
            },
            Request::Status => Response::Status(Box::default()),
            Request::FinishProbe { .. } => {
                self.prober.finish();
                Response::ProbeFinishes
            }
            Request::Probe(request) if node == THIS_MACHINE => {
                let targets: Vec<Option<&Target>> = asked
                    .iter()
                    .map(|node| self.targets.get(node.checked_sub(1)?))
                    .collect();
                let report = self.prober.run(request, &targets);
                let report = report.map_err(|error| error.to_string())?;

                self.failures.retain(|node, _| !asked.contains(node));
                for (position, cause) in report.failures {
                    self.failures.insert(asked[position], cause);
                }
                Response::Probed(Box::new(report.probes))
            }
            _ => Response::Failed("a target only answers probes".to_owned().into()),
        })
    }
}

impl Testbed for TargetTestbed {
    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError> {
        let asked: Vec<NodeIndex> = requests.iter().map(|(node, _)| *node).collect();
        requests
            .iter()
            .map(|(node, request)| self.answer(*node, request, &asked).map(Ok))
            .collect()
    }

    fn role(&self, node: NodeIndex) -> NodeRole {
        if node == THIS_MACHINE {
            NodeRole::Agent
        } else {
            NodeRole::Destination
        }
    }

    fn state(&self, node: NodeIndex) -> NodeState {
        NodeState {
            probe_failure: self.failures.get(&node).copied(),
            ..NodeState::default()
        }
    }

    fn clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        let separate = self.nodes.iter().map(|node| HostClock {
            boot: node.name.to_string(),
            clock: None,
        });
        Ok(NodeClocks::Apart(separate.collect()))
    }
}
