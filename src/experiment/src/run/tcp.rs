//! A trial's `tcp.json`: the TCP settings that were in force in its lab.

use super::directory::{RunDirectory, TRIALS};
use super::error::DirectoryError;
use super::files::read_json;
use super::record::TrialRecord;
use crate::plan::TrialId;
use longhaul_core::formats::Named;
use longhaul_testbed::lab::TcpState;

const FILE: &str = "tcp.json";
const FORMAT: &str = "longhaul/tcp/v1";

impl RunDirectory {
    pub(crate) fn keep_tcp(&self, id: TrialId, state: &TcpState) -> Result<(), DirectoryError> {
        let named = Named {
            format: FORMAT,
            document: state,
        };
        self.write(&format!("{TRIALS}/{id}/{FILE}"), &named.to_json())
    }

    /// Returns the distinct TCP settings that these trials have recorded, each with its number of
    /// trials.
    #[doc(hidden)]
    pub fn tcp_states(
        &self,
        records: &[TrialRecord],
    ) -> Result<Vec<(TcpState, usize)>, DirectoryError> {
        let mut all: Vec<(TcpState, usize)> = Vec::new();
        for record in records {
            let file = self.path().join(TRIALS).join(&record.id).join(FILE);
            if !file.exists() {
                continue;
            }
            let state = read_json(&file)?;
            match all.iter_mut().find(|(known, _)| *known == state) {
                Some((_, count)) => *count += 1,
                None => all.push((state, 1)),
            }
        }
        Ok(all)
    }
}
