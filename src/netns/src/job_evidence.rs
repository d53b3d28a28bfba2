//! The evidence that the holder of a test's lab collects: packets by fault, and Unix connections.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Lab;
use super::control_protocol::{LabRequest, LabResponse};
use super::unix_connections::{ConnectionWatcher, UnixCrossings};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{Expiry, NameScope, Regions, Rules};
use longhaul_shaping::Row;
use longhaul_tc::nftables::{Table, TableFamily, TableLifetime};
use longhaul_testbed::TestbedError;
use longhaul_testbed::evidence::{
    ConnectionTally, FaultMeter, FaultRecord, PacketCounter, WireRecord,
};
use longhaul_testbed::network_namespace::run_in;
use longhaul_testbed::rejection::{RejectOutcome, RejectRule};

/// The file in the folder of a lab that collects evidence. Labs of earlier versions cannot be
/// asked.
pub(super) const MARKER: &str = "evidence";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct LabEvidence {
    #[serde(
        serialize_with = "WireRecord::write_all",
        deserialize_with = "WireRecord::read_all"
    )]
    pub(super) faults: Vec<FaultRecord>,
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
    Rejection {
        outcome: RejectOutcome,
        node: NodeIndex,
        table: String,
    },
    /// The table, and with it the counter, is about to be deleted.
    RejectionEnds {
        node: NodeIndex,
        table: String,
    },
}

impl FaultNotice {
    pub(super) fn send(self, lab: &mut Lab) -> Result<(), TestbedError> {
        if let LabResponse::Failed { message } = lab.exchange(LabRequest::Fault(self))? {
            tracing::debug!("the lab of an earlier version does not count this fault: {message}");
        }
        Ok(())
    }
}

pub(super) struct EvidenceCollector {
    /// False if the lab only watches Unix sockets.
    counts_packets: bool,
    scope: NameScope,
    networks: Arc<[OwnedFd]>,
    /// The row that was last sent to each node.
    rows: Vec<Row>,
    has_new_rows: bool,
    /// The next end of a fault. The agents end it without a request.
    next_expiry: Option<Expiry>,
    /// Counts packets from the first fault on, so that other labs pay nothing.
    meter: FaultMeter,
    /// The rows before the first step of a timeline, and the step of its latest outage.
    original: Option<Vec<Row>>,
    outage: Option<usize>,
    /// The rejections in force, by their node and table.
    rejections: BTreeMap<(NodeIndex, String), (RejectRule, ConnectionTally)>,
    watcher: ConnectionWatcher,
}

impl EvidenceCollector {
    pub(super) fn start(
        folder: &Path,
        nodes: &[Node],
        networks: &Arc<[OwnedFd]>,
        counts_packets: bool,
    ) -> io::Result<Self> {
        if counts_packets {
            std::fs::File::create(folder.join(MARKER))?;
        }
        Ok(Self {
            counts_packets,
            scope: NameScope::new(nodes, &Regions::default()),
            networks: Arc::clone(networks),
            rows: vec![Row::default(); nodes.len()],
            has_new_rows: false,
            next_expiry: None,
            meter: FaultMeter::default(),
            original: None,
            outage: None,
            rejections: BTreeMap::new(),
            watcher: ConnectionWatcher::start(folder, nodes, networks)?,
        })
    }

    /// Takes note of a request that applies or clears the row of `node`.
    pub(super) fn observe(&mut self, node: NodeIndex, request: &Value) {
        if !self.counts_packets {
            return;
        }
        if let Some(row) = self.rows.get_mut(node) {
            *row = longhaul_core::json::from_value(request["apply"]["row"].clone())
                .unwrap_or_default();
            self.has_new_rows = true;
        }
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

    fn switch_faults(&mut self) {
        let mut rules = Rules::newest(&self.rows).unwrap_or_default();
        rules.expire(Expiry::at(SystemTime::now()), None);
        self.next_expiry = rules.next_expiry();
        let mut faults = rules.active_faults(&self.scope, &self.rows);
        if let Some(original) = &self.original {
            faults.extend(rules.timeline_faults(&self.scope, original, &self.rows, self.outage));
        }
        if faults.is_empty() && !self.meter.counts_packets() {
            return;
        }
        self.collect();
        self.meter
            .switch(self.scope.nodes.iter().enumerate(), &faults, |node| {
                run_in(&self.networks[node], || {
                    PacketCounter::on_node(TableLifetime::WithNamespace)
                })
            });
    }

    fn collect(&mut self) {
        let networks = &self.networks[..self.rows.len()];
        self.meter.collect_in_lab(networks);
    }

    /// Takes note of a fault that the rows do not show.
    pub(super) fn note(&mut self, notice: FaultNotice) {
        match notice {
            FaultNotice::Action(record) => self.meter.enter(record),
            FaultNotice::Step { outage } => {
                self.original.get_or_insert_with(|| self.rows.clone());
                self.outage = outage;
            }
            FaultNotice::Rejection {
                outcome,
                node,
                table,
            } => {
                let rejection = self
                    .rejections
                    .entry((node, table))
                    .or_insert_with(|| (outcome.rule, ConnectionTally::default()));
                rejection.1.open += outcome.connections;
                self.count_rejections();
            }
            FaultNotice::RejectionEnds { node, table } => {
                self.count_rejections();
                self.rejections.remove(&(node, table));
                self.count_rejections();
            }
        }
    }

    fn count_rejections(&mut self) {
        let mut active = Vec::new();
        for ((node, name), (rule, tally)) in &mut self.rejections {
            let table = match self.networks.get(*node) {
                Some(network) => run_in(network, || Table::open(TableFamily::Inet, name)),
                None => Err(io::ErrorKind::NotFound.into()),
            };
            if let Err(error) = &table {
                tally.uncounted = Some(error.to_string());
            }
            active.push(tally.record(rule, table.iter().map(|table| (0, table))));
        }
        self.meter.switch_rejections(active);
    }

    pub(super) fn report(&mut self) -> LabEvidence {
        self.commit();
        self.count_rejections();
        self.collect();
        LabEvidence {
            faults: self.meter.evidence().faults,
            crossings: self.watcher.crossings(),
        }
    }
}
