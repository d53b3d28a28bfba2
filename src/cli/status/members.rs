//! The part of `longhaul status` that only hosts have: the owner and end of their delays, and
//! further members.

use std::time::SystemTime;

use humantime::format_rfc3339_seconds;
use serde_json::{Value, json};

use longhaul_agent::matrix_owner::MatrixOwner;
use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_testbed::port::{ConnectedTestbed, NodeListing};

pub(super) struct MemberNotes {
    ends: Vec<(SystemTime, Vec<NodeName>)>,
    owners: Vec<(MatrixOwner, Vec<NodeName>)>,
    unnamed: Option<String>,
}

impl MemberNotes {
    pub(super) fn read(
        testbed: &mut ConnectedTestbed,
        listing: &NodeListing,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            ends: listing.network_ends(),
            owners: listing.owners(),
            unnamed: testbed.unnamed_members()?,
        })
    }

    pub(super) fn add_to(&self, status: &mut Value) {
        for (end, names) in &self.ends {
            for name in names {
                status["nodes"][name.as_str()]["until"] =
                    json!(format_rfc3339_seconds(*end).to_string());
            }
        }
        for (owner, names) in &self.owners {
            for name in names {
                status["nodes"][name.as_str()]["owner"] = json!({
                    "user": owner.user,
                    "machine": owner.machine,
                    "file": owner.file,
                    "since": owner.since.to_string(),
                    "refreshed": owner.is_refreshed,
                });
            }
        }
        if let Some(names) = &self.unnamed {
            status["further_members"] = names.split(',').collect();
        }
    }

    /// Returns the lines for a testbed of this many `nodes`.
    pub(super) fn lines(&self, nodes: usize) -> impl Iterator<Item = Message> {
        let on_nodes = move |line: String, names: &[NodeName]| {
            let names: Vec<&str> = names.iter().map(NodeName::as_str).collect();
            if names.len() == nodes {
                Message::result(line)
            } else {
                Message::result(format!("{line} on {}", names.join(",")))
            }
        };
        let ends = self.ends.iter().map(move |(end, names)| {
            let line = format!("the applied delays end at {}", format_rfc3339_seconds(*end));
            on_nodes(line, names)
        });
        let owners = self.owners.iter().map(move |(owner, names)| {
            let state = if owner.is_refreshed {
                "refreshed"
            } else {
                "applied"
            };
            on_nodes(format!("{owner} is {state}"), names)
        });
        owners.chain(ends).chain(
            self.unnamed
                .iter()
                .map(|names| Message::warning(format!("further members are not shown: {names}"))),
        )
    }
}
