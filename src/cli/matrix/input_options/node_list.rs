//! Reads a list of names, such as `app,db,cache`, in place of a matrix file.

use std::path::Path;

use anyhow::{Context, ensure};

use super::MatrixSource;
use crate::cli::matrix::input_notes::noted;
use longhaul_core::units::Delay;
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_formats::internal::cloud_selection;
use longhaul_matrix::DelayMatrix;
use longhaul_network::intended::{ImpairmentTableFiles, IntendedNetwork};

/// Stands for the matrix in errors about the tables beside it.
const LIST: &str = "the list of nodes";

impl MatrixSource {
    /// Returns the argument if it has the form of a list of names.
    fn node_list(&self) -> Option<&str> {
        let argument = self.matrix.as_deref()?;
        let list = argument.to_str()?;
        (list.contains(',') && !list.contains('/') && cloud_selection(argument).is_none())
            .then_some(list)
    }

    /// Fails if the argument is a list of names, which needs a delay.
    pub(in crate::cli) fn refuse_node_list(&self) -> anyhow::Result<()> {
        let Some(list) = self.node_list() else {
            return Ok(());
        };

        ensure!(
            Path::new(list).exists(),
            "there is no file `{list}`; for nodes with these names, add their delay, as in --delay 50ms"
        );
        Ok(())
    }

    /// Returns the network with `delay` between all nodes of the list.
    pub(in crate::cli) fn uniform(
        &self,
        delay: Delay,
        table_files: &ImpairmentTableFiles,
    ) -> anyhow::Result<IntendedNetwork> {
        let list = self.node_list().with_context(|| {
            format!(
                "--delay and --rtt need a list of nodes, such as app,db,cache, in place of `{}`; to \
                 change the delays of a running testbed, use `longhaul set`",
                self.source_name()
            )
        })?;
        let matrix =
            parse(list, delay).with_context(|| format!("invalid list of nodes `{list}`"))?;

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

fn parse(list: &str, delay: Delay) -> anyhow::Result<DelayMatrix> {
    let names = list
        .split(',')
        .map(|name| name.trim().parse())
        .collect::<Result<_, _>>()?;
    Ok(DelayMatrix::uniform(names, delay)?)
}
