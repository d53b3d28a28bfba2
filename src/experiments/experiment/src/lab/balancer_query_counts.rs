//! Counts the queries that a lab's proxies send to external balancer programs.

use serde::Deserialize;

use super::lab_trial::LabTrial;
use crate::program_failure::{Failure, ProgramFailure};
use crate::trial_outcome::TrialOutcome;

/// Hint for a program that cannot be started on a remote node.
const REMOTE_HINT: &str = "\n  the program's files were copied to the node; install their \
    interpreter, such as python3, on each host, or add it to the testbed's image on a cluster \
    (docs/guides/custom-policies.md#on-hosts-and-clusters)";

/// Query counts summed over all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BalancerQueryCounts {
    asked: u64,
    late: u64,
}

/// State of a service, as a proxy reports it.
#[derive(Deserialize)]
struct ServiceStatus {
    questions: Option<QueryStatus>,
}

#[derive(Deserialize)]
struct QueryStatus {
    asked: u64,
    late: u64,
    failure: Option<String>,
    /// Transcript of the messages exchanged with the program.
    conversation: Option<String>,
}

/// Collects the query counts from all proxies. If any balancer program has failed, returns the
/// first failure.
pub fn asked(lab: &LabTrial) -> anyhow::Result<BalancerQueryCounts> {
    let mut all = BalancerQueryCounts::default();
    for (node, name) in lab.nodes().iter().map(|node| &node.name).enumerate() {
        let services: Vec<ServiceStatus> =
            longhaul_core::json::from_value(lab.files.instances(node)?)?;
        for queries in services.into_iter().filter_map(|service| service.questions) {
            if let Some(failure) = queries.failure {
                let conversation = queries.conversation.unwrap_or_default();
                // A program that has started has at least been sent the handshake.
                let is_missing = conversation.is_empty() && !lab.files.are_local();
                let hint = if is_missing { REMOTE_HINT } else { "" };
                let failure = ProgramFailure {
                    failure: Failure {
                        message: format!("on {name}: {failure}{hint}"),
                        ..Failure::setup(failure)
                    },
                    conversation: conversation.into_bytes(),
                    errors: String::new(),
                };
                return Err(failure.into());
            }
            all.asked += queries.asked;
            all.late += queries.late;
        }
    }
    Ok(all)
}

impl BalancerQueryCounts {
    /// Adds a caveat if any replies were late.
    pub fn note(self, strategy: &str, outcome: &mut TrialOutcome) {
        if self.late > 0 {
            outcome.caveats.push(format!(
                "the program of {strategy} did not answer {} of {} queries within 50 ms; the \
                 previous weights or the nearest instance were used instead",
                self.late, self.asked
            ));
        }
    }
}
