//! Starts and ends the [rejections](longhaul_testbed::rejection) of a lab, and lists them
//! in its folder.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::job_evidence::FaultNotice;
use super::{Lab, enter_network, enter_user, folder};
use longhaul_agent::lab_link::addresses;
use longhaul_tc::nftables::{Table, TableEdit, TableFamily, TableLifetime};
use longhaul_testbed::error::system;
use longhaul_testbed::network_namespace::own_addresses;
use longhaul_testbed::rejection::{
    RejectError, RejectOutcome, RejectRequest, RejectRule, RejectedClients,
};
use longhaul_testbed::runtime_folder::in_folder;
use longhaul_testbed::{Testbed, TestbedError};

/// Name of the file in a lab's folder that lists its rejections.
pub(super) const REJECTIONS: &str = "rejections.json";

/// Returns the rejections in force in the lab with this folder.
pub(super) fn rejections(folder: &Path) -> Result<Vec<RejectRule>, TestbedError> {
    let path = folder.join(REJECTIONS);
    match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read
            .and_then(|json| Ok(longhaul_core::json::from_slice(&json)?))
            .map_err(in_folder(&path)),
    }
}

/// Carries out a request. This moves the calling, single-threaded process into the server's
/// network.
pub(super) fn reject(mut lab: Lab, request: &RejectRequest) -> Result<RejectOutcome, RejectError> {
    if super::wrapper_lab::is_wrapper_lab(&lab) {
        return Err(RejectError::Wrapped);
    }
    let (node, port) = match lab.find_node(&request.server) {
        Ok(_) => (request.server.as_str(), None),
        Err(_) => request.split_server()?,
    };
    let node = lab.find_node(node)?;
    let from = request
        .client
        .as_ref()
        .map(|from| lab.find_node(from))
        .transpose()?;
    let rule = RejectRule {
        node: lab.nodes()[node].name.clone(),
        port,
        from: from.map(|from| lab.nodes()[from].name.clone()),
        drops_open: request.drops_open,
    };
    if from == Some(node) {
        return Err(RejectError::SameNode(rule.node));
    }
    let server = lab.namespaces(node)?;
    let folder = folder(&lab.info().name)?;
    let lock = File::open(&folder).map_err(in_folder(&folder))?;
    lock.lock().map_err(in_folder(&folder))?;
    if let Some(user) = &server.user {
        enter_user(user)?;
    }
    let mut clients = None;
    if let Some(from) = from {
        enter_network(&lab.namespaces(from)?.net)?;
        clients = Some(RejectedClients {
            addresses: own_addresses().map_err(system("cannot list the client's addresses"))?,
            hardware: Some(addresses(from).hardware),
        });
    }
    enter_network(&server.net)?;
    let action = if rule.drops_open { "drop" } else { "reject" };
    let name = format!(
        "longhaul-{action}-{}-{}",
        port.unwrap_or(0),
        from.map_or(0, |from| from + 1)
    );
    let table = Table::open(TableFamily::Inet, &name).map_err(RejectError::Firewall)?;
    let mut all = rejections(&folder)?;
    if !request.is_cleared {
        let connections = rule.enforce(&table, TableLifetime::WithNamespace, clients.as_ref())?;
        if !all.contains(&rule) {
            all.push(rule.clone());
            record(&folder, &all)?;
        }
        let outcome = RejectOutcome { rule, connections };
        let notice = FaultNotice::Rejection {
            outcome: outcome.clone(),
            node,
            table: name,
        };
        notice.send(&mut lab)?;
        return Ok(outcome);
    }
    if !all.contains(&rule) {
        return Err(RejectError::NotInForce(rule));
    }
    FaultNotice::RejectionEnds { node, table: name }.send(&mut lab)?;
    all.retain(|other| *other != rule);
    let outcome = match table.commit(&[TableEdit::DeleteTable]) {
        Ok(()) => Ok(RejectOutcome {
            rule,
            connections: 0,
        }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(RejectError::Flushed(rule)),
        Err(error) => return Err(RejectError::Firewall(error)),
    };
    record(&folder, &all)?;
    outcome
}

fn record(folder: &Path, all: &[RejectRule]) -> Result<(), TestbedError> {
    let path = folder.join(REJECTIONS);
    let new = path.with_extension("new");
    fs::write(&new, serde_json::to_vec(all)?)
        .and_then(|()| fs::rename(&new, &path))
        .map_err(in_folder(&path))
}
