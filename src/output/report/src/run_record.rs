//! [`RunRecord`]: the contents of `run.json`, needed to assess and reproduce a run.

use std::collections::BTreeMap;

use longhaul_core::host_info::{HostNoise, MachineInfo};
use serde::{Deserialize, Serialize};

use super::result_files::json;

/// The environment and parameters of a run that are not in its other files.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunRecord {
    /// The version of longhaul.
    pub version: String,
    /// The git revision that it was built from, when known.
    pub revision: Option<String>,
    /// The command-line arguments.
    pub command: Vec<String>,
    /// Start of the run, as text.
    pub started: String,
    pub kernel: String,
    pub machine: MachineInfo,
    pub uid: u32,
    /// True if the user is root outside any user namespace.
    pub root: bool,
    /// The delay backend of each node, in matrix order.
    pub backends: Vec<NodeBackend>,
    /// Capabilities of the kernel and the user, as `doctor` reports them.
    pub capabilities: BTreeMap<String, String>,
    /// The seed of the probe schedule.
    pub seed: u64,
    /// Probes per path.
    pub probes: u32,
    /// Time between two probes of a path, as text with its unit.
    pub interval: String,
    /// Source of the intended matrix.
    pub matrix: MatrixProvenance,
    pub tolerance: String,
    /// The network's own delays without impairments, as text, if they were measured.
    pub base_path: Option<String>,
    /// The nodes that were not measured, or only partly, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub missing: BTreeMap<String, String>,
    /// True if the measurement was interrupted, leaving paths with fewer probes or none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
    /// Indicators of measurement quality, such as late or duplicate probes.
    pub probing: ProbeQuality,
    /// Background load on the machine, if it could be read.
    pub host_noise: Option<HostNoise>,
}

/// Indicators of a run's measurement quality, such as late or duplicate probes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeQuality {
    /// Number of probes whose send time was taken in user space instead of by the kernel.
    pub user_stamped: u64,
    /// Number of duplicate probes and replies.
    pub duplicates: u64,
    /// Number of probes whose arrival timestamp precedes their send timestamp, which indicates
    /// unsynchronized clocks.
    pub backwards: u64,
    /// Number of recorded probes that were not in the probe schedule.
    pub unexpected: u64,
    /// Number of probes that the kernel refused to send.
    pub refused: u64,
    /// Median time by which probes were sent after their scheduled time, on the worst node. It is
    /// not included in the measured delays.
    pub lateness_p50: Option<String>,
    /// Number of packets dropped by the delay backends, which is an emulation error rather than
    /// network loss.
    pub emulation_drops: u64,
}

/// The backend of a node and why it was chosen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeBackend {
    pub node: String,
    /// The delay backend: `netem` or `userspace`.
    pub backend: String,
    /// The reason why this backend was chosen.
    pub reason: String,
}

/// The origin of a delay matrix and a digest of its content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatrixProvenance {
    /// The file name or generator expression, as the user gave it.
    pub source: String,
    /// A content digest prefixed with its algorithm, such as `sha256:…`.
    pub digest: String,
}

impl RunRecord {
    /// Returns pretty-printed JSON with a trailing newline.
    pub fn to_json(&self) -> String {
        json(self)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn record() -> RunRecord {
        RunRecord {
            version: "0.1.0".to_owned(),
            revision: None,
            command: vec!["longhaul".to_owned(), "verify".to_owned()],
            started: "2026-11-21T10:00:00Z".to_owned(),
            kernel: "6.18.0".to_owned(),
            machine: MachineInfo {
                cpu: "Example CPU".to_owned(),
                cpus: 2,
            },
            uid: 1000,
            root: false,
            backends: vec![NodeBackend {
                node: "n1".to_owned(),
                backend: "userspace".to_owned(),
                reason: "the kernel has no sch_netem".to_owned(),
            }],
            capabilities: BTreeMap::from([("netem".to_owned(), "no".to_owned())]),
            seed: u64::MAX,
            probes: 10,
            interval: "20ms".to_owned(),
            matrix: MatrixProvenance {
                source: "matrices/trade.csv".to_owned(),
                digest: "sha256:00".to_owned(),
            },
            tolerance: "larger of 5 % and 1ms".to_owned(),
            base_path: None,
            missing: BTreeMap::new(),
            incomplete: false,
            probing: ProbeQuality::default(),
            host_noise: Some(HostNoise {
                load1: 0.5,
                steal: 0.01,
            }),
        }
    }

    #[test]
    fn record_round_trips_as_json() {
        let text = record().to_json();
        assert_eq!(
            longhaul_core::json::from_str::<RunRecord>(&text).unwrap(),
            record()
        );
        insta::assert_snapshot!(text, @r#"
        {
          "version": "0.1.0",
          "revision": null,
          "command": [
            "longhaul",
            "verify"
          ],
          "started": "2026-11-21T10:00:00Z",
          "kernel": "6.18.0",
          "machine": {
            "cpu": "Example CPU",
            "cpus": 2
          },
          "uid": 1000,
          "root": false,
          "backends": [
            {
              "node": "n1",
              "backend": "userspace",
              "reason": "the kernel has no sch_netem"
            }
          ],
          "capabilities": {
            "netem": "no"
          },
          "seed": 18446744073709551615,
          "probes": 10,
          "interval": "20ms",
          "matrix": {
            "source": "matrices/trade.csv",
            "digest": "sha256:00"
          },
          "tolerance": "larger of 5 % and 1ms",
          "base_path": null,
          "probing": {
            "user_stamped": 0,
            "duplicates": 0,
            "backwards": 0,
            "unexpected": 0,
            "refused": 0,
            "lateness_p50": null,
            "emulation_drops": 0
          },
          "host_noise": {
            "load1": 0.5,
            "steal": 0.01
          }
        }
        "#);
    }
}
