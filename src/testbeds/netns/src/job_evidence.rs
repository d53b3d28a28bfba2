//! The evidence that a lab's holder collects: the effect of each fault, and Unix connections.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::control_protocol::{LabRequest, LabResponse};
use super::loopback_counts::LoopbackCounter;
use super::unix_connections::{ConnectionWatcher, UnixCrossings};
use super::{Lab, LabOptions, NODE_INTERFACE};
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::RejectionTally;
use longhaul_core::log::OrLog;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{Expiry, NameScope, Regions, Rules};
use longhaul_shaping::Row;
use longhaul_tc::nftables::TableLifetime;
use longhaul_testbed::TestbedError;
use longhaul_testbed::evidence::{FaultMeter, FaultRecord, HostNames, PacketCounter};
use longhaul_testbed::network_namespace::run_in;

/// The file in the folder of a lab that counts the packets of faults.
pub(super) const MARKER: &str = "evidence";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct LabEvidence {
    pub(super) faults: Vec<FaultRecord>,
    /// The programs' packets on impaired paths, if they were counted all the time.
    pub(super) packets: Option<u64>,
    pub(super) crossings: UnixCrossings,
}

/// A fault that another process causes.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FaultNotice {
    Action(FaultRecord),
    /// The next rows are a step of a timeline, whose latest outage began at step `outage`.
    Step {
        outage: Option<usize>,
    },
    /// The faults from this index to the latest may affect nothing.
    AllowIdle(usize),
    /// The next fault selects these hosts.
    Hosts(HostNames),
}

impl FaultNotice {
    pub(super) fn send(self, lab: &mut Lab) -> Result<(), TestbedError> {
        match lab.exchange(LabRequest::Fault(self))? {
            LabResponse::Done => Ok(()),
            other => Err(super::client::unexpected(other)),
        }
    }
}

pub(super) struct EvidenceCollector {
    scope: NameScope,
    networks: Arc<[OwnedFd]>,
    /// The intent that was last sent to each node.
    intents: Vec<NodeIntent>,
    has_new_rows: bool,
    /// The next end of a fault. The agents end it without a request.
    next_expiry: Option<Expiry>,
    /// Counts packets from the first rows on, but for a wrapped command from its first fault.
    meter: FaultMeter,
    /// The rows before the first step of a timeline, and the step of its latest outage.
    original: Option<Vec<Row>>,
    outage: Option<usize>,
    /// Set in the lab of a wrapped command.
    loopback: Option<LoopbackCounter>,
    watcher: Option<ConnectionWatcher>,
}

impl EvidenceCollector {
    pub(super) fn start(
        folder: &Path,
        nodes: &[Node],
        networks: &Arc<[OwnedFd]>,
        options: &LabOptions,
    ) -> io::Result<Self> {
        std::fs::File::create(folder.join(MARKER))?;
        Ok(Self {
            scope: NameScope::new(nodes, &Regions::default()),
            networks: Arc::clone(networks),
            intents: vec![NodeIntent::default(); nodes.len()],
            has_new_rows: false,
            next_expiry: None,
            meter: FaultMeter::default(),
            original: None,
            outage: None,
            loopback: options
                .is_wrapper
                .then(|| LoopbackCounter::new(folder))
                .transpose()?,
            watcher: options
                .watches_sockets
                .then(|| ConnectionWatcher::start(folder, nodes, networks))
                .transpose()?,
        })
    }

    /// Takes note of a request that applies or clears the row of `node`.
    pub(super) fn observe(&mut self, node: NodeIndex, request: &Value) {
        if let Some(intent) = self.intents.get_mut(node) {
            *intent =
                longhaul_core::json::from_ref(&request["apply"]["intent"]).unwrap_or_default();
            self.has_new_rows = true;
        }
    }

    /// Takes the effects of rejections from a response with the status of `node`.
    pub(super) fn observe_response(&mut self, node: NodeIndex, response: &Value) {
        let Some(tallies) = response["status"].get("rejections") else {
            return;
        };
        let tallies: Option<Vec<RejectionTally>> = longhaul_core::json::from_value(tallies.clone())
            .or_log("cannot read the effects of the rejections");
        self.meter
            .count_rejections(node, &tallies.unwrap_or_default());
    }

    pub(super) fn time_to_expiry(&self) -> Option<Duration> {
        let end = self.next_expiry?.time();
        Some(end.duration_since(SystemTime::now()).unwrap_or_default())
    }

    /// Stops counting for the faults whose time is up.
    pub(super) fn expire(&mut self) {
        if self.time_to_expiry() == Some(Duration::ZERO) {
            self.switch_faults();
        }
    }

    /// Switches to the faults of the observed rows, once a command has sent them all.
    pub(super) fn commit(&mut self) {
        if std::mem::take(&mut self.has_new_rows) {
            self.switch_faults();
        }
    }

    fn base(&self) -> Vec<Row> {
        self.intents.iter().map(|it| it.base().clone()).collect()
    }

    fn switch_faults(&mut self) {
        let mut rules = Rules::newest(self.intents.iter().map(NodeIntent::rules));
        rules.expire(Expiry::at(SystemTime::now()), None);
        self.next_expiry = rules.next_expiry();
        let base = self.base();
        let mut faults = rules.active_faults(&self.scope, &base);
        if let Some(original) = &self.original {
            faults.extend(rules.timeline_faults(&self.scope, original, &base, self.outage));
        }
        let is_wrapper = self.loopback.is_some();
        if is_wrapper && faults.is_empty() && !self.meter.counts_packets() {
            return;
        }
        self.collect();
        drop(base);
        let rows: Vec<Row> = self.intents.iter().map(|it| it.row().clone()).collect();
        self.meter.switch(
            self.scope.nodes.iter().enumerate(),
            &rows,
            &faults,
            |node| {
                run_in(&self.networks[node], || {
                    if is_wrapper {
                        PacketCounter::on_interface(NODE_INTERFACE)
                    } else {
                        PacketCounter::on_node(TableLifetime::WithNamespace)
                    }
                })
            },
        );
    }

    fn collect(&mut self) {
        let Some(loopback) = &mut self.loopback else {
            let networks = &self.networks[..self.intents.len()];
            return self.meter.collect_in_lab(networks);
        };
        // All other hosts are behind the node `server`.
        self.meter.collect(|_| vec![1]);
        loopback.collect(&mut self.meter);
    }

    /// Takes note of a fault that the rows do not show.
    pub(super) fn note(&mut self, notice: FaultNotice) {
        match notice {
            FaultNotice::Action(record) => self.meter.enter(record),
            FaultNotice::Step { outage } => {
                self.original = Some(self.original.take().unwrap_or_else(|| self.base()));
                self.outage = outage;
            }
            FaultNotice::AllowIdle(first) => {
                self.commit();
                self.meter.allow_idle(first);
            }
            FaultNotice::Hosts(names) => self.meter.name_hosts(names),
        }
    }

    pub(super) fn report(&mut self) -> LabEvidence {
        self.commit();
        self.collect();
        let evidence = self.meter.evidence();
        LabEvidence {
            faults: evidence.faults,
            packets: evidence.packets,
            crossings: self
                .watcher
                .as_mut()
                .map_or_default(|watcher| watcher.crossings()),
        }
    }
}
