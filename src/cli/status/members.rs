//! The part of `longhaul status` that only hosts have: when their delays end, and further members.

use std::time::SystemTime;

use humantime::format_rfc3339_seconds;
use serde_json::{Value, json};

use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_testbed::port::{ConnectedTestbed, NodeListing};

pub(super) struct MemberNotes {
    ends: Vec<(SystemTime, Vec<NodeName>)>,
    unnamed: Option<String>,
}

impl MemberNotes {
    pub(super) fn read(
        testbed: &mut ConnectedTestbed,
        listing: &NodeListing,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            ends: listing.network_ends(),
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
        if let Some(names) = &self.unnamed {
            status["further_members"] = names.split(',').collect();
        }
    }

    /// Returns the lines for a testbed of this many `nodes`.
    pub(super) fn lines(&self, nodes: usize) -> impl Iterator<Item = Message> {
        let ends = self.ends.iter().map(move |(end, names)| {
            let line = format!("the applied delays end at {}", format_rfc3339_seconds(*end));
            let names: Vec<&str> = names.iter().map(NodeName::as_str).collect();
            if names.len() == nodes {
                Message::result(line)
            } else {
                Message::result(format!("{line} on {}", names.join(",")))
            }
        });
        ends.chain(
            self.unnamed
                .iter()
                .map(|names| Message::warning(format!("further members are not shown: {names}"))),
        )
    }
}
