//! A trial's `tcp.json`, which stores its [`TcpRecord`].

use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::file_operations::read_json;
use super::layout::TRIALS;
use crate::kind_traits::TrialRecord;
use crate::lab::TcpRecord;
use crate::plan::TrialId;
use longhaul_core::formats::WithFormat;

pub(super) const FILE: &str = "tcp.json";

const FORMAT: &str = "longhaul/tcp/v1";

impl RunDirectory {
    pub(super) fn keep_tcp(&self, id: TrialId, state: &TcpRecord) -> Result<(), DirectoryError> {
        let named = WithFormat {
            format: FORMAT,
            document: state,
        };
        self.write(&format!("{TRIALS}/{id}/{FILE}"), &named.to_json())
    }

    /// Returns the distinct TCP settings that these trials have recorded, each with its number of
    /// trials. Copies at a sweep point that repeats the plan as written do not count.
    pub fn tcp_states(
        &self,
        records: &[TrialRecord],
    ) -> Result<Vec<(TcpRecord, usize)>, DirectoryError> {
        let mut all: Vec<(TcpRecord, usize)> = Vec::new();
        for record in records {
            let file = self.path().join(TRIALS).join(&record.id).join(FILE);
            let id = record.trial_id();
            if !file.exists() || self.metadata().original(id) != id {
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn nodes_are_named_only_if_they_differ() {
        let reno = json!({
            "congestion": "reno", "byRoute": false, "sendBuffer": 8000, "receiveBuffer": 9000
        });
        let text = "reno, send buffer up to 8kB, receive buffer up to 9kB";
        for (nodes, expected) in [
            (json!({"a": reno, "b": reno}), text.to_owned()),
            (
                json!({"a": reno, "b": null, "c": reno}),
                format!("{text} on a, c; unknown on b"),
            ),
            (json!({"a": null, "b": null}), "unknown on a, b".to_owned()),
        ] {
            let record = TcpRecord::from_nodes(longhaul_core::json::from_value(nodes).unwrap());
            assert_eq!(record.to_string(), expected);
            let file = WithFormat {
                format: FORMAT,
                document: &record,
            }
            .to_json();
            assert_eq!(
                longhaul_core::json::from_str::<TcpRecord>(&file).unwrap(),
                record
            );
        }
    }
}
