//! The evidence that the holder of a test's lab collects: packets by fault, and Unix connections.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::unix_connections::{ConnectionWatcher, UnixCrossings};
use crate::evidence::{FaultMeter, FaultRecord, PacketCounter};
use crate::network_namespace::{own_addresses, run_in};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{Expiry, NameScope, Regions, Rules};
use longhaul_shaping::Row;
use longhaul_tc::nftables::TableLifetime;

/// The file in the folder of a lab that collects evidence. Labs of earlier versions cannot be
/// asked.
pub(super) const MARKER: &str = "evidence";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct LabEvidence {
    pub(super) faults: Vec<FaultRecord>,
    pub(super) crossings: UnixCrossings,
}

pub(super) struct EvidenceCollector {
    scope: NameScope,
    networks: Arc<[OwnedFd]>,
    /// The row that was last sent to each node.
    rows: Vec<Row>,
    has_new_rows: bool,
    /// The next end of a fault. The agents end it without a request.
    next_expiry: Option<Expiry>,
    /// Starts with the first fault, so that other labs pay nothing.
    meter: Option<FaultMeter>,
    watcher: ConnectionWatcher,
}

impl EvidenceCollector {
    pub(super) fn start(
        folder: &Path,
        nodes: &[Node],
        networks: &Arc<[OwnedFd]>,
    ) -> io::Result<Self> {
        std::fs::File::create(folder.join(MARKER))?;
        Ok(Self {
            scope: NameScope::new(nodes, &Regions::default()),
            networks: Arc::clone(networks),
            rows: vec![Row::default(); nodes.len()],
            has_new_rows: false,
            next_expiry: None,
            meter: None,
            watcher: ConnectionWatcher::start(folder, nodes, networks)?,
        })
    }

    /// Takes note of a request that applies or clears the row of `node`.
    pub(super) fn observe(&mut self, node: NodeIndex, request: &Value) {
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
        let faults = rules.active_faults(&self.scope, &self.rows);
        if faults.is_empty() && self.meter.is_none() {
            return;
        }
        self.collect();
        self.meter.get_or_insert_default().switch(
            self.scope.nodes.iter().enumerate(),
            &faults,
            |node| {
                run_in(&self.networks[node], || {
                    PacketCounter::on_node(TableLifetime::WithNamespace)
                })
            },
        );
    }

    fn collect(&mut self) {
        let Some(meter) = &mut self.meter else { return };
        let networks = &self.networks[..self.rows.len()];
        let mut owners = None;
        meter.collect(|address| {
            if address.is_multicast()
                || matches!(address, IpAddr::V4(address) if address.octets().ends_with(&[255, 255]))
            {
                return (0..networks.len()).collect();
            }
            Vec::from_iter(
                owners
                    .get_or_insert_with(|| current_owners(networks))
                    .get(&address)
                    .copied(),
            )
        });
    }

    pub(super) fn report(&mut self) -> LabEvidence {
        self.commit();
        self.collect();
        LabEvidence {
            faults: self
                .meter
                .as_ref()
                .map(|meter| meter.evidence().faults)
                .unwrap_or_default(),
            crossings: self.watcher.crossings(),
        }
    }
}

/// Returns the node of every address, including those that programs have added.
fn current_owners(networks: &[OwnedFd]) -> BTreeMap<IpAddr, NodeIndex> {
    networks
        .iter()
        .enumerate()
        .flat_map(|(node, network)| {
            run_in(network, own_addresses)
                .unwrap_or_default()
                .into_iter()
                .map(move |address| (address, node))
        })
        .collect()
}
