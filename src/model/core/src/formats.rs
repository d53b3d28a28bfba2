//! Identifiers of longhaul's JSON formats, stored in each document's `format` field. Performs no
//! I/O.
//!
//! Files from older versions have no such field. A breaking change increments the version number.

use serde::Serialize;

/// Format of `verify`'s `result.json` and of `verify --json`.
pub const VERIFY: &str = "longhaul/verify/v1";
/// Format of `run.json` in a `verify` output directory.
pub const VERIFY_RUN: &str = "longhaul/verify-run/v1";
/// Format of `measure --json`.
pub const MEASURE: &str = "longhaul/measure/v1";
/// Format of the `ci.json` written by `longhaul ci --output`.
pub const CI: &str = "longhaul/ci/v1";
/// Format of `report --json`.
pub const RECORDING_REPORT: &str = "longhaul/recording-report/v1";
/// Format of `history --json`.
pub const HISTORY: &str = "longhaul/history/v1";
/// Format of `measure --kube --json`.
pub const LATENCIES: &str = "longhaul/latencies/v1";
/// Format of `replay.json` and of `replay --json`.
pub const REPLAY: &str = "longhaul/replay/v1";
/// Format of `replay --dry-run --json`.
pub const REPLAY_PLAN: &str = "longhaul/replay-plan/v1";
/// Format of `run.json` in a `replay --measure` output directory.
pub const REPLAY_RUN: &str = "longhaul/replay-run/v1";
/// Format of an experiment's `plan.json`.
pub const EXPERIMENT: &str = "longhaul/experiment/v2";
/// Format of an experiment's `campaign.json`.
pub const CAMPAIGN: &str = "longhaul/campaign/v1";
/// Format of an experiment's `job/job.json`.
pub const JOB: &str = "longhaul/job/v1";
/// Format of an experiment's `verdicts.json`.
pub const VERDICTS: &str = "longhaul/verdicts/v1";
/// Format of `compare --json`.
pub const COMPARISON: &str = "longhaul/comparison/v1";
/// Format of an experiment's `programs.json`.
pub const PROGRAMS: &str = "longhaul/programs/v1";
/// Format of an experiment's `inputs.json`.
pub const EXPERIMENT_INPUTS: &str = "longhaul/experiment-inputs/v1";
/// Format of an experiment's `run.json`.
pub const EXPERIMENT_RUN: &str = "longhaul/experiment-run/v1";
/// Format of an experiment's `trial.json`.
pub const TRIAL: &str = "longhaul/trial/v1";
/// Format of a failed trial's `failure.json`.
pub const FAILURE: &str = "longhaul/failure/v1";
/// Format of `doctor --hosts --json`.
pub const DOCTOR_HOSTS: &str = "longhaul/doctor-hosts/v1";
/// Format of `status --json`.
pub const STATUS: &str = "longhaul/status/v1";
/// Format of `apply --json`.
pub const APPLY: &str = "longhaul/apply/v1";
/// Format of `clear --json`.
pub const CLEAR: &str = "longhaul/clear/v1";
/// Format of `set --json`.
pub const SET: &str = "longhaul/set/v1";
/// Format of `lab forward --json`.
pub const LAB_FORWARD: &str = "longhaul/lab-forward/v1";
/// Format of `partition --json`.
pub const PARTITION: &str = "longhaul/partition/v1";
/// Format of `reject --json`.
pub const REJECT: &str = "longhaul/reject/v1";
/// Format of `heal --json`.
pub const HEAL: &str = "longhaul/heal/v1";
/// Format of `lab list --json`.
pub const LABS: &str = "longhaul/labs/v1";
/// Format of `lab programs --json` and of the program list in a lab's directory.
pub const LAB_PROGRAMS: &str = "longhaul/lab-programs/v1";
/// Format of the line that `lab up --json` prints once the lab is ready.
pub const LAB_UP: &str = "longhaul/lab-up/v1";
/// Format of the later lines of `lab up --json --until-eof`.
pub const LAB_FINDINGS: &str = "longhaul/lab-findings/v1";
/// Format of each line of `watch --json`.
pub const WATCH: &str = "longhaul/watch/v1";
/// Format of `apply --dry-run --json`.
pub const CHANGES: &str = "longhaul/changes/v1";
/// Format of `place --json`.
pub const PLACE: &str = "longhaul/place/v1";
/// Format of `place --kube --json`.
pub const RECOMMENDATION: &str = "longhaul/recommendation/v1";
/// Format of `move --json`.
pub const MOVES: &str = "longhaul/moves/v1";
/// Format of `traffic --json`.
pub const TRAFFIC: &str = "longhaul/traffic/v1";
/// Format of a traffic agent's response.
pub const SOCKETS: &str = "longhaul/sockets/v1";
/// Format of `load --json`.
pub const LOAD: &str = "longhaul/load/v1";
/// Format of `networks --json`.
pub const NETWORKS: &str = "longhaul/networks/v1";
/// Format of `doctor --json`.
pub const DOCTOR: &str = "longhaul/doctor/v1";
/// Format of each policy in `policies --json`.
pub const POLICY: &str = "longhaul/policy/v1";
/// Format of `bench … --json`.
pub const BENCH: &str = "longhaul/bench/v1";
/// Format of a delay matrix written as JSON.
pub const MATRIX: &str = "longhaul/matrix/v1";
/// Format of `matrix check --json`.
pub const MATRIX_CHECK: &str = "longhaul/matrix-check/v1";
/// Format of `matrix stats --json`.
pub const MATRIX_STATS: &str = "longhaul/matrix-stats/v1";
/// Format of `matrix diff --json`.
pub const MATRIX_DIFF: &str = "longhaul/matrix-diff/v1";

/// Format of the line that `longhaul-service` prints once it is listening.
pub const SERVICE: &str = "longhaul/service/v1";
/// Format of the line that `longhaul-proxy` prints once it is listening.
pub const PROXY: &str = "longhaul/proxy/v1";
/// Format of the line that `longhaul-manager` prints once it is listening.
pub const MANAGER: &str = "longhaul/manager/v1";
/// Format of a manager's state. Version 1 has no `format` field.
pub const MANAGER_STATE: &str = "longhaul/manager-state/v2";
/// Format of the line that `load --start-on-input` prints once it is ready.
pub const LOAD_READY: &str = "longhaul/load-ready/v1";

/// A document that serializes with a leading `format` field.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct WithFormat<T> {
    pub format: &'static str,
    /// The document, which must serialize as a struct or map.
    #[serde(flatten)]
    pub document: T,
}

impl<T: Serialize> WithFormat<T> {
    /// Returns pretty-printed JSON with a trailing newline.
    pub fn to_json(&self) -> String {
        // Serializing fails only for non-string map keys or a failing writer; neither occurs here.
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }
}

/// Serializes `document` as one line of JSON. The `format` field comes last because scripts read
/// the line's first value.
pub fn line(format: &'static str, document: impl Serialize) -> String {
    #[derive(Serialize)]
    struct Line<T> {
        #[serde(flatten)]
        document: T,
        format: &'static str,
    }
    serde_json::to_string(&Line { document, format }).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_field_precedes_document() {
        #[derive(Serialize)]
        struct Tea {
            seed: u64,
            cups: Vec<u8>,
        }
        let named = WithFormat {
            format: VERIFY,
            document: &Tea {
                seed: u64::MAX,
                cups: vec![1],
            },
        };
        assert_eq!(
            serde_json::to_string(&named).unwrap_or_default(),
            r#"{"format":"longhaul/verify/v1","seed":18446744073709551615,"cups":[1]}"#
        );
        let found = line(PROXY, serde_json::json!({ "z": 1 }));
        assert_eq!(found, r#"{"z":1,"format":"longhaul/proxy/v1"}"#);
        let named = WithFormat {
            format: LOAD,
            document: serde_json::json!({ "a": null }),
        };
        assert_eq!(
            named.to_json(),
            "{\n  \"format\": \"longhaul/load/v1\",\n  \"a\": null\n}\n"
        );
    }
}
