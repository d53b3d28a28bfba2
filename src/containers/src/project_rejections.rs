//! The [rejections](longhaul_testbed::rejection) of a Compose project, which follow its containers.

use std::collections::BTreeMap;

use super::project_nodes::ProjectNodes;
use longhaul_network::intended::{NameScope, Rules};
use longhaul_sessions::engine::procfs;
use longhaul_tc::nftables::{Table, TableFamily, TableLifetime};
use longhaul_testbed::evidence::{ConnectionTally, FaultRecord};
use longhaul_testbed::network_namespace;
use longhaul_testbed::port::mismatch;
use longhaul_testbed::rejection::{
    RejectError, RejectOutcome, RejectRequest, RejectRule, RejectedClients,
};

/// The containers, and the meaning of names, at one time.
#[derive(Clone, Copy)]
pub(super) struct ProjectView<'a> {
    pub(super) project_nodes: &'a ProjectNodes,
    pub(super) scope: &'a NameScope,
    pub(super) rules: &'a Rules,
}

struct ActiveRejection {
    rule: RejectRule,
    table_name: String,
    /// The table in each server, by its init PID. The kernel removes a table with its handle.
    tables: BTreeMap<u32, Table>,
    tally: ConnectionTally,
}

#[derive(Default)]
pub(super) struct ProjectRejections {
    active: Vec<ActiveRejection>,
    started: usize,
}

impl ProjectRejections {
    pub(super) fn list(&self) -> Vec<RejectRule> {
        self.active
            .iter()
            .map(|active| active.rule.clone())
            .collect()
    }

    /// Returns the effect of each rejection so far.
    pub(super) fn records(&mut self) -> Vec<FaultRecord> {
        self.active
            .iter_mut()
            .map(|active| {
                let tables = active.tables.iter().map(|(pid, table)| (*pid, table));
                active.tally.record(&active.rule, tables)
            })
            .collect()
    }

    pub(super) fn request(
        &mut self,
        request: &RejectRequest,
        view: ProjectView<'_>,
    ) -> Result<RejectOutcome, RejectError> {
        let (node, port) = request.split_server()?;
        let rule = RejectRule {
            node: node.parse().map_err(mismatch)?,
            port,
            from: request
                .client
                .as_deref()
                .map(str::parse)
                .transpose()
                .map_err(mismatch)?,
            drops_open: request.drops_open,
        };
        let known = self.active.iter().position(|active| active.rule == rule);
        if request.is_cleared {
            self.active
                .remove(known.ok_or_else(|| RejectError::NotInForce(rule.clone()))?);
            return Ok(RejectOutcome {
                rule,
                connections: 0,
            });
        }
        let select = |name| view.rules.select(name, view.scope).map_err(mismatch);
        let servers = select(node)?;
        if servers == [view.project_nodes.nodes.len()] {
            return Err(RejectError::Machine);
        }
        if request
            .client
            .as_deref()
            .map(select)
            .transpose()?
            .is_some_and(|clients| clients == servers && servers.len() == 1)
        {
            return Err(RejectError::SameNode(rule.node));
        }
        self.started += 1;
        let mut active = match known {
            Some(index) => self.active.remove(index),
            None => ActiveRejection {
                rule: rule.clone(),
                table_name: format!("longhaul-reject-{}", self.started),
                tables: BTreeMap::new(),
                tally: ConnectionTally::default(),
            },
        };
        let connections = active.enforce(view)?;
        self.active.push(active);
        Ok(RejectOutcome { rule, connections })
    }

    /// Extends the rejections to servers and clients that have started.
    pub(super) fn update(&mut self, view: ProjectView<'_>) -> Result<(), RejectError> {
        for active in &mut self.active {
            active.tables.retain(|pid, _| procfs::is_online(*pid));
            if !active.rule.drops_open {
                active.enforce(view)?;
            }
        }
        Ok(())
    }
}

impl ActiveRejection {
    fn enforce(
        &mut self,
        ProjectView {
            project_nodes,
            scope,
            rules,
        }: ProjectView<'_>,
    ) -> Result<usize, RejectError> {
        // The name of a one-off container is forgotten when it exits.
        let select = |name| rules.select(name, scope).unwrap_or_default().into_iter();
        let clients = self.rule.from.as_ref().map(|name| RejectedClients {
            addresses: select(name.as_str())
                .flat_map(|node| scope.nodes[node].prefixes())
                .map(|prefix| prefix.addr())
                .collect(),
            hardware: None,
        });
        let mut connections = 0;
        for pid in select(self.rule.node.as_str())
            .filter_map(|node| project_nodes.nodes.get(node)?.container.pid)
        {
            let known = self.tables.remove(&pid);
            let result = network_namespace::open(pid).and_then(|network| {
                network_namespace::run_in(network, || {
                    let table = known
                        .map_or_else(|| Table::open(TableFamily::Inet, &self.table_name), Ok)?;
                    Ok((
                        self.rule
                            .enforce(&table, TableLifetime::WithSocket, clients.as_ref()),
                        table,
                    ))
                })
            });
            if procfs::is_online(pid) {
                let (count, table) = result.map_err(RejectError::Firewall)?;
                connections += count?;
                self.tables.insert(pid, table);
            }
        }
        self.tally.open += connections;
        Ok(connections)
    }
}
