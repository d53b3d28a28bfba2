//! Measures a testbed against the delays that its nodes report.

use super::{Listener, in_turns};
use crate::judgement::{Expectation, Known, caveats, drops_note};
use crate::port::Target;
use crate::{ErrorKind, MeasureOptions, TestbedError};
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::Node;
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{Beyond, Comparison, Tolerance, Verdict};
use longhaul_shaping::{Impairment, Row};

/// A measurement of the currently applied delays.
pub struct InForce {
    pub applied: DelayMatrix,
    pub statuses: Vec<NodeStatus>,
    pub expectation: Expectation,
    pub comparison: Comparison,
    pub beyond: Beyond,
    /// True if some paths cannot be measured: those of nodes without an agent, and those between
    /// containers without a common network.
    pub is_partial: bool,
    pub notes: Vec<String>,
}

/// Measures every path. Nodes that match the selection but lack their delays fail the measurement.
pub fn measure_in_force(
    target: &mut Target,
    options: impl FnOnce(&DelayMatrix) -> MeasureOptions,
    tolerance: Tolerance,
    listener: &Listener<'_>,
) -> Result<InForce, TestbedError> {
    if target.nodes().len() < 2 {
        let message = format!("{target} has one node here, so there is no path to measure");
        return Err(TestbedError::new(ErrorKind::NoNodes, message));
    }
    let mut before = Known::query(target.testbed())?;
    let survey = target.survey()?;
    let undelayed = target.undelayed(&survey, before.answers());
    before.silent.extend(undelayed);
    let applied = applied_matrix(target.nodes(), &before.statuses)?;
    let options = options(&applied);
    let measured = in_turns(target.testbed(), options, "measure", listener)?;
    let after = Known::query(target.testbed())?;
    let expectation = expectation(&applied, target.nodes(), &before.statuses, options);
    let (comparison, beyond) = expectation.judge(
        &applied,
        &measured.collected.samples,
        &measured,
        &after.late_since(&before),
        tolerance,
    );
    let mut comparison = comparison.without(before.missing(&measured));
    if (listener.is_interrupted)() {
        comparison = comparison.cut_short();
    }
    let mut notes = caveats(&measured, after.faults_since(&before));
    notes.extend(drops_note(&after.statuses));
    notes.extend(survey.notes);
    notes.extend(
        survey
            .stopped
            .iter()
            .map(|(node, why)| format!("note: `{node}` is left out: {why}")),
    );
    notes.extend(expectation.notes(&comparison, &beyond));
    for (node, why) in &survey.absent {
        comparison.verdict = Verdict::Fail;
        notes.push(format!("missing: `{node}`: {why}"));
    }
    if before
        .statuses
        .iter()
        .all(|status| status.backend.is_none())
    {
        notes.push("note: no delays are applied, so the paths are compared with 0 ms".to_owned());
    }
    Ok(InForce {
        is_partial: !measured.addresses.is_empty() || !measured.apart.is_empty(),
        applied,
        statuses: before.statuses,
        expectation,
        comparison,
        beyond,
        notes,
    })
}

/// Builds the delay matrix from the impairments that the nodes report.
pub fn applied_matrix(
    nodes: &[Node],
    statuses: &[NodeStatus],
) -> Result<DelayMatrix, TestbedError> {
    let rows: Vec<Row> = statuses.iter().map(|status| status.row.clone()).collect();
    Row::to_matrix(nodes, &rows)
        .map_err(|error| format!("put the nodes' rows together: {error}").into())
}

/// Returns the expected results of a measurement, according to the impairments that the nodes
/// report.
pub fn expectation(
    applied: &DelayMatrix,
    nodes: &[Node],
    statuses: &[NodeStatus],
    options: MeasureOptions,
) -> Expectation {
    let lookup = |from: usize, to: usize| {
        let address = nodes.get(to).and_then(|node| node.address(options.ipv6));
        address.zip(statuses.get(from).map(|status| &status.row))
    };
    let with_services = applied
        .paths()
        .filter(|(from, to)| {
            lookup(*from, *to).is_some_and(|(to, row)| row.has_rules_for_services_to(to))
        })
        .count();
    Expectation::new(
        applied,
        |from, to| match lookup(from, to) {
            Some((address, row)) => row.pings_to(address),
            None => Impairment::delay(applied.delay(from, to)),
        },
        options,
    )
    .with_services(with_services)
}
