//! [`SavedSelection`]: tells later commands which ports bypass the network of a `wrap`.

use std::fs;
use std::io::{self, ErrorKind};

use serde::{Deserialize, Serialize};

use super::selection::ServerSelection;
use longhaul_netns::registry;
use longhaul_shaping::ProtocolPorts;
use longhaul_testbed::TestbedError;

const FILE: &str = "selection.json";

#[derive(Debug, Serialize, Deserialize)]
pub struct SavedSelection {
    /// The options as they were given, such as `--only 5432`.
    pub options: String,
    /// The services that are selected on any host.
    only: Vec<ProtocolPorts>,
    /// The services that are spared on all hosts.
    except: Vec<ProtocolPorts>,
}

impl SavedSelection {
    pub(super) fn save(selection: &ServerSelection, lab: &str) -> Result<(), TestbedError> {
        if selection.is_everything() {
            return Ok(());
        }
        let saved = Self {
            options: selection.unused(&[]).join(" "),
            only: selection
                .only
                .iter()
                .flat_map(|selector| &selector.stated.services)
                .copied()
                .collect(),
            except: selection
                .except
                .iter()
                .filter(|selector| selector.stated.host.is_none())
                .flat_map(|selector| &selector.stated.services)
                .copied()
                .collect(),
        };
        let folder = registry::folder(lab)?;
        serde_json::to_vec(&saved)
            .map_err(io::Error::other)
            .and_then(|text| fs::write(folder.join(FILE), text))
            .map_err(longhaul_testbed::runtime_folder::in_folder(&folder))
    }

    /// Returns `None` if nothing bypasses the network of this lab.
    pub fn load(lab: &str) -> Result<Option<Self>, TestbedError> {
        let folder = registry::folder(lab)?;
        let text = match fs::read_to_string(folder.join(FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            result => result.map_err(longhaul_testbed::runtime_folder::in_folder(&folder))?,
        };
        longhaul_core::json::from_str(&text)
            .map(Some)
            .map_err(|error| format!("cannot read {FILE} of lab `{lab}`: {error}").into())
    }

    /// Returns `true` if no packet of the service takes the impaired path.
    pub fn bypasses(&self, service: ProtocolPorts) -> bool {
        let is_selected =
            self.only.is_empty() || self.only.iter().any(|own| overlap(*own, service));
        !is_selected || self.except.iter().any(|own| own.covers(&service))
    }
}

fn overlap(one: ProtocolPorts, other: ProtocolPorts) -> bool {
    match (one, other) {
        (ProtocolPorts::Port(left, these), ProtocolPorts::Port(right, others)) => {
            left == right && these.first() <= others.last() && others.first() <= these.last()
        }
        _ => one.covers(&other) || other.covers(&one),
    }
}
