//! The state of a testbed, from which both the text and the JSON of `longhaul status` derive.

use super::links::LinkStatus;
use super::members::MemberNotes;
use super::table::differs;
use crate::cli::kube::without_address;
use crate::cli::override_lines::{self, DownlinkOverride};
use crate::cli::timed_change::overdue_line;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::message::Message;
use longhaul_core::topology::Node;
use longhaul_network::intended::{NameScope, PathOverride, Rules};
use longhaul_testbed::evidence::FaultRecord;
use longhaul_testbed::lateness::LatenessReport;
use longhaul_testbed::port::{AdapterStatus, ConnectedTestbed, NodeListing, TestbedIdentity};

pub(super) struct StatusReport {
    pub(super) identity: TestbedIdentity,
    pub(super) nodes: Vec<Node>,
    pub(super) statuses: Vec<Result<NodeStatus, String>>,
    /// The statuses of the nodes that answered.
    pub(super) reachable: Vec<NodeStatus>,
    pub(super) survey: AdapterStatus,
    pub(super) scope: NameScope,
    pub(super) rules: Rules,
    pub(super) set_paths: Vec<PathOverride>,
    pub(super) set_downlinks: Vec<DownlinkOverride>,
    pub(super) links: LinkStatus,
    pub(super) members: MemberNotes,
    pub(super) lateness: LatenessReport,
    /// The faults of the test to which the testbed belongs.
    pub(super) faults: Option<Vec<FaultRecord>>,
    /// The changes other than delays, such as moves of pods.
    pub(super) activity: Vec<String>,
    /// The failure of a rule that should have ended.
    pub(super) overdue: Option<Message>,
    /// Notes on the traffic that the delays do not affect.
    pub(super) traffic_notes: Vec<Message>,
}

impl StatusReport {
    pub(super) fn read(
        testbed: &mut ConnectedTestbed,
        activity: Vec<String>,
    ) -> anyhow::Result<Self> {
        let faults = testbed.evidence()?.map(|evidence| evidence.faults);
        let listing = testbed.list()?;
        let members = MemberNotes::read(testbed, &listing)?;
        let NodeListing {
            nodes,
            mut statuses,
            status: survey,
        } = listing;
        for message in statuses
            .iter_mut()
            .filter_map(|status| status.as_mut().err())
        {
            *message = without_address(message).to_owned();
        }

        let rules = testbed.rules()?;
        let scope = testbed.scope();
        let mut set_paths = set_paths(&scope, &rules, &statuses);
        set_paths.retain(override_lines::is_visible);

        let reachable: Vec<NodeStatus> = statuses.iter().flatten().cloned().collect();
        let rows: Vec<_> = reachable
            .iter()
            .map(|status| status.row().clone())
            .collect();
        Ok(Self {
            identity: testbed.identity.clone(),
            set_downlinks: set_downlinks(&nodes, &statuses),
            links: LinkStatus::read(testbed, &statuses)?,
            lateness: LatenessReport::from_statuses(&reachable),
            overdue: overdue_line(&rules, &reachable),
            traffic_notes: testbed.notes(&rows),
            nodes,
            statuses,
            reachable,
            survey,
            scope,
            rules,
            set_paths,
            members,
            faults,
            activity,
        })
    }

    /// Returns a failure beside the state of the nodes.
    pub(super) const fn other_problem(&self) -> Option<&'static str> {
        if self.survey.has_failed {
            Some("a program or cluster object has failed")
        } else if self.overdue.is_some() {
            Some("a rule has not ended on time")
        } else {
            None
        }
    }

    pub(super) fn is_healthy(&self) -> bool {
        !self.statuses.iter().any(differs) && self.other_problem().is_none()
    }
}

fn set_downlinks(nodes: &[Node], statuses: &[Result<NodeStatus, String>]) -> Vec<DownlinkOverride> {
    nodes
        .iter()
        .zip(statuses)
        .filter_map(|(node, status)| {
            let intent = &status.as_ref().ok()?.intent;
            DownlinkOverride::between(node, intent.base(), intent.row())
        })
        .collect()
}

/// Returns the paths of all nodes that were overridden with `longhaul set`.
fn set_paths(
    scope: &NameScope,
    rules: &Rules,
    statuses: &[Result<NodeStatus, String>],
) -> Vec<PathOverride> {
    let uncut = rules
        .partitions()
        .next()
        .map(|_| rules.without_partitions());
    statuses
        .iter()
        .enumerate()
        .filter_map(|(from, status)| Some((from, status.as_ref().ok()?)))
        .flat_map(|(from, status)| {
            let base = status.intent.base();
            let uncut = uncut.as_ref().map(|rules| rules.row(scope, from, base));
            let row = uncut.as_ref().unwrap_or_else(|| status.row());
            row.set_paths(base, &scope.nodes, from)
        })
        .collect()
}
