//! Reads a list of names, such as `app,db,cache`, in place of a matrix file.

use std::net::IpAddr;
use std::path::Path;

use anyhow::{Context, bail};

use super::MatrixSource;
use crate::cli::matrix::input_notes::noted;
use longhaul_core::topology::NodeName;
use longhaul_core::topology::lookup::host_names;
use longhaul_core::units::Delay;
use longhaul_formats::cloud_selection;
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_matrix::DelayMatrix;
use longhaul_network::intended::{ImpairmentTableFiles, IntendedNetwork};

/// Stands for the matrix in errors about the tables beside it.
const LIST: &str = "the list of nodes";

impl MatrixSource {
    /// Returns the argument if it is a list of names, and not a file or a list of cloud regions.
    pub(super) fn node_list(&self) -> Option<&str> {
        let argument = self.matrix.as_deref()?;
        let list = argument.to_str()?;
        let is_file = list.contains('/') || argument.exists();
        (list.contains(',') && !is_file && cloud_selection(argument).is_none()).then_some(list)
    }

    /// Fails if the argument is a list of names, which needs a delay.
    pub(in crate::cli) fn refuse_node_list(&self) -> anyhow::Result<()> {
        match self.node_list() {
            Some(list) => bail!(
                "there is no file `{list}`; for nodes with these names, add their delay, as in --delay 50ms"
            ),
            None => Ok(()),
        }
    }

    /// Returns the network with `delay` between all nodes of the list.
    pub(in crate::cli) fn uniform(
        &self,
        delay: Delay,
        table_files: &ImpairmentTableFiles,
    ) -> anyhow::Result<IntendedNetwork> {
        let list = self.node_list().with_context(|| {
            format!(
                "--delay and --rtt need a list of two or more nodes, such as app,db, in place of \
                 `{}`; to change the delays of a running testbed, use `longhaul set`",
                self.source_name()
            )
        })?;
        let names = parse(list).with_context(|| format!("invalid list of nodes `{list}`"))?;
        let matrix = DelayMatrix::uniform(names, delay)?;

        let table = to_csv(&matrix, CsvOptions::default());
        let options = self.split.options();
        let intended =
            IntendedNetwork::load_beside(Path::new(LIST), table_files, options, |file: &Path| {
                if file == Path::new(LIST) {
                    Ok(table.clone().into_bytes())
                } else {
                    self.split.read_file(file)
                }
            })?;
        self.split.check_used()?;
        Ok(noted(intended, IntendedNetwork::matrix))
    }
}

/// Parses the names. Programs must reach each node by its name, so it has to be a host name.
fn parse(list: &str) -> anyhow::Result<Vec<NodeName>> {
    let names: Vec<NodeName> = list
        .split(',')
        .map(|name| name.trim().parse())
        .collect::<Result<_, _>>()?;

    for (name, host_names) in names.iter().zip(host_names(&names)) {
        let is_address = name.as_str().parse::<IpAddr>().is_ok();
        if !is_address && !host_names.iter().any(|known| known == name.as_str()) {
            bail!("`{name}` is repeated, reserved, or not a host name; choose another name");
        }
    }
    Ok(names)
}
