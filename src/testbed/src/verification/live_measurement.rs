//! Measures a testbed against the delays that its nodes report.

use std::net::IpAddr;

use ipnet::IpNet;

use super::remeasurement::{Remeasurement, repeats};
use super::{Measurement, MeasurementListener};
use crate::judgement::{ExpectedResults, TestbedStatus, caveats, drops_note};
use crate::port::ConnectedTestbed;
use crate::{ErrorKind, MeasureOptions, TestbedError};
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::Node;
use longhaul_core::units::Delay;
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{DelayComparison, ImpairmentCheck, Tolerance, Verdict};
use longhaul_shaping::{Impairment, NetworkImpairments, PathImpairments, ProtocolPorts, Row};

/// A measurement of the currently applied delays.
pub struct LiveMeasurement {
    pub applied: DelayMatrix,
    pub statuses: Vec<NodeStatus>,
    pub expectation: ExpectedResults,
    pub comparison: DelayComparison,
    pub beyond: ImpairmentCheck,
    /// True if some paths cannot be measured: those of nodes without an agent, and those between
    /// containers without a common network.
    pub is_partial: bool,
    pub notes: Vec<String>,
}

impl LiveMeasurement {
    /// Returns `true` if neither a matrix nor `set` has given the testbed any delays.
    pub fn lacks_delays(&self) -> bool {
        lacks_delays(&self.statuses)
    }
}

fn lacks_delays(statuses: &[NodeStatus]) -> bool {
    statuses.iter().all(|status| {
        // `partition`, `heal` and `set` start a backend even if no matrix is applied.
        let row = &status.row;
        let has_only_rules = row.rules.is_some()
            && row.as_applied().paths.is_empty()
            && row
                .paths
                .iter()
                .all(|path| path.impairment.delay == Delay::ZERO);
        status.backend.is_none() || has_only_rules
    })
}

/// Measures every path. Nodes that match the selection but lack their delays fail the measurement.
pub fn measure_in_force(
    target: &mut ConnectedTestbed,
    options: impl FnOnce(&DelayMatrix) -> MeasureOptions,
    tolerance: Tolerance,
    listener: &MeasurementListener<'_>,
) -> Result<LiveMeasurement, TestbedError> {
    if target.nodes().len() < 2 {
        let message =
            format!("{target} has only one available node, so there is no path to measure");
        return Err(TestbedError::new(ErrorKind::NoNodes, message));
    }
    let mut before = TestbedStatus::query(target.testbed())?;
    let survey = target.survey()?;
    let undelayed = target.undelayed(&survey, before.answers());
    before.silent.extend(undelayed);
    let applied = applied_matrix(target.nodes(), &before.statuses)?;
    let options = options(&applied);
    let all = (0..applied.len()).collect();
    let mut measurement = Measurement::take(
        target.testbed(),
        &all,
        "measure",
        options,
        &before,
        listener,
    )?;
    let expectation = expectation(&applied, target.nodes(), &before.statuses, options);
    let judge = |Measurement { measured, late, .. }: &Measurement| {
        let samples = &measured.collected.samples;
        expectation.judge(&applied, samples, measured, late, tolerance)
    };
    let (mut comparison, mut beyond) = judge(&measurement);
    for attempt in repeats(applied.len()) {
        let Some(repeat) = Remeasurement::after(&comparison, attempt, listener) else {
            break;
        };
        measurement = repeat.take(target.testbed(), &measurement, options, listener)?;
        (comparison, beyond) = judge(&measurement);
    }
    let measured = measurement.measured;
    let mut comparison = comparison.without(before.missing(&measured));
    if (listener.is_interrupted)() {
        comparison = comparison.cut_short();
    }
    let mut notes = caveats(&measured, measurement.faults);
    notes.extend(drops_note(&measurement.known.statuses));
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
    if lacks_delays(&before.statuses) {
        notes.push("note: no delays are applied, so the paths are compared with 0 ms".to_owned());
    }
    Ok(LiveMeasurement {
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
        .map_err(|error| format!("cannot combine the nodes' delays into a matrix: {error}").into())
}

/// Returns the expected results of a measurement, according to the impairments that the nodes
/// report.
pub fn expectation(
    applied: &DelayMatrix,
    nodes: &[Node],
    statuses: &[NodeStatus],
    options: MeasureOptions,
) -> ExpectedResults {
    let count = applied.len();
    let mut network = NetworkImpairments {
        paths: vec![PathImpairments::default(); count * count],
        ..NetworkImpairments::default()
    };
    for (from, to) in applied.paths() {
        let address = nodes.get(to).and_then(|node| node.address(options.ipv6));
        network.paths[from * count + to] = match address.zip(statuses.get(from)) {
            Some((address, status)) => intent_toward(&status.row, address),
            None => PathImpairments::all(Impairment::delay(applied.delay(from, to))),
        };
    }
    for (node, status) in statuses.iter().enumerate() {
        network.topology = network.topology.or_else(|| status.row.topology.clone());
        if let Some(downlink) = &status.row.downlink {
            network.downlinks.insert(node, downlink.link);
        }
    }
    ExpectedResults::from_network(applied, network, options)
}

/// Collects the rules of `row` for one address.
fn intent_toward(row: &Row, address: IpAddr) -> PathImpairments {
    let mut intent = PathImpairments::all(row.pings_to(address));
    if !row.has_rules_for_services_to(address) {
        return intent;
    }
    let prefix = IpNet::from(address);
    for path in &row.paths {
        for selector in path
            .selectors
            .iter()
            .filter(|selector| selector.canonical().prefix == prefix)
        {
            match selector.service {
                ProtocolPorts::All => intent.all = path.impairment.clone(),
                service => intent.services.push((service, path.impairment.clone())),
            }
        }
    }
    let exclusions = row
        .exclusions
        .iter()
        .filter(|selector| selector.canonical().prefix == prefix);
    intent.except = exclusions.map(|selector| selector.service).collect();
    intent
}
