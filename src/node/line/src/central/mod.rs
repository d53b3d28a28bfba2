//! The central line: one process that delays the packets of all nodes of a lab, and so can pass
//! them over shared links.
//!
//! Each node opens its capture and emission sockets as for a line of its own, and hands them over
//! through a Unix socket. Requests and replies are JSON lines.

mod client;
mod server;
mod threads;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::client::{Client, read_links, record_links};
pub use self::server::serve;
use crate::sender_output::EgressUse;
use crate::{LineConfig, LineCounters, LinkUsage, Neighbour};
use longhaul_core::units::Span;
use longhaul_shaping::{Hop, Impairment, PacketSelector, Row, RowPath};

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    /// Serve the sockets that came with the first byte of the connection: the two that emit, then
    /// those that capture. With `has_limit`, the node's limit of unsent data comes last.
    Attach {
        config: LineConfig,
        neighbours: Vec<Neighbour>,
        paths: Row,
        has_limit: bool,
    },
    SetPaths(Row),
    SetLinks(Vec<Arc<Hop>>),
    SetEgress(EgressUse),
    Counters,
    /// Send the held packets at once, and close the sockets.
    Detach,
    ReadLinks {
        with_history: bool,
    },
    RecordLinks {
        step: Span,
    },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Response {
    Done,
    Counters(Box<LineCounters>),
    Links(Vec<LinkUsage>),
    Failed(String),
}

/// Puts paths into a row, whose JSON form lists each distribution and link once.
fn to_row(paths: &BTreeMap<PacketSelector, Impairment>) -> Row {
    let paths = paths.iter().map(|(selector, impairment)| RowPath {
        selectors: vec![*selector],
        impairment: impairment.clone(),
    });
    paths.collect()
}

fn from_row(row: Row) -> BTreeMap<PacketSelector, Impairment> {
    let paths = row.paths.into_iter();
    paths
        .filter_map(|path| Some((*path.selectors.first()?, path.impairment)))
        .collect()
}
