//! Verifies the delays that a testbed has against a file, and changes nothing.

use super::live_measurement::{lacks_delays, real_grace};
use super::own_latency::own_latency_notes;
use super::verify_steps::{check_surroundings, fastest};
use super::{VerificationInput, VerifyOutcome, VerifySettings, verify_applied};
use crate::judgement::TestbedStatus;
use longhaul_agent::protocol::ApplyOutcome;
use longhaul_core::message::Message;
use longhaul_measure::Verdict;
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::Row;
use longhaul_testbed::port::ConnectedTestbed;
use longhaul_testbed::real_delays::RealDelays;
use longhaul_testbed::{MeasureOptions, MeasurementData, TestbedError};

/// Measures every path, and compares it with `intended`, which is the file `source` matched to the
/// nodes. Any setting in which the nodes differ from the file fails too, as probes miss some.
/// Nodes without delays fail whatever the file has.
pub fn verify_in_force(
    testbed: &mut ConnectedTestbed,
    intended: &IntendedNetwork,
    source: &str,
    settings: &VerifySettings<'_>,
) -> Result<VerifyOutcome, TestbedError> {
    let status = TestbedStatus::query(testbed.testbed())?;
    let abilities = testbed.testbed().present()?.testbed().abilities()?;
    let failures = if lacks_delays(&status.statuses) {
        vec![format!(
            "{testbed} has no delays; run `longhaul apply` with {source} first"
        )]
    } else {
        differences(testbed, &status, intended, source)?
    };

    let real = RealDelays::recorded(testbed, &status.statuses);
    let mut base = MeasurementData::empty();
    base.collected.samples.clone_from(&real.samples);
    let interval = fastest(testbed.testbed(), settings, true);
    let verification = VerificationInput {
        intended,
        base: &base,
        tolerance: settings.tolerance,
        subtract_base: !real.is_empty(),
        is_interval_fixed: settings.is_interval_fixed,
        fastest: interval,
        listener: settings.listener,
    };
    let options = MeasureOptions {
        interval,
        grace: real_grace(testbed.testbed(), None).max(settings.probes.grace),
        ..settings.probes
    };
    let mut outcome = verify_applied(testbed.testbed(), &verification, options, settings.progress)?;

    let mut notes = check_surroundings(testbed, intended, settings, &mut outcome)?;
    let has_other_settings = !failures.is_empty();
    if failures.is_empty() {
        notes.extend(own_latency_notes(testbed, &real, &outcome.comparison));
    } else {
        outcome.comparison.verdict = Verdict::Fail;
        // A loss that the file lacks would be blamed on the size of the packets.
        outcome.check.large.clear();
        notes.extend(failures.into_iter().map(Message::failure));
    }
    Ok(VerifyOutcome {
        apply_outcomes: backends(&status),
        abilities,
        base: None,
        has_other_settings,
        outcome,
        notes,
    })
}

/// Describes the settings in which the nodes that answer differ from the file, and their drift.
fn differences(
    testbed: &mut ConnectedTestbed,
    status: &TestbedStatus,
    intended: &IntendedNetwork,
    source: &str,
) -> Result<Vec<String>, TestbedError> {
    let nodes = testbed.nodes().to_vec();
    let mut rows = intended.to_rows(&nodes);
    for (from, row) in rows.iter_mut().enumerate() {
        if status.silent.contains_key(&from) {
            *row = Row::default();
            continue;
        }
        // A node that does not answer fails by itself, and its peers need not delay it.
        for &to in status.silent.keys() {
            let actual = status.statuses[from].row().to_node(&nodes[to]);
            row.set_to_node(&nodes, (from, to), &actual);
        }
    }

    let [extra, other, lacking] = testbed.changes_to(&rows)?.lists();
    let lists = [
        ("also has", extra),
        ("has another", other),
        ("lacks", lacking),
    ];
    let settings = lists.into_iter().filter_map(|(verb, list)| {
        Some(format!(
            "compared with {source}, the testbed {verb} {}",
            list?
        ))
    });

    let survey = testbed.survey()?;
    let drift = testbed.differences(&survey, status.answers()).into_iter();
    let reported = status.statuses.iter().enumerate();
    let reported =
        reported.filter_map(|(node, status)| Some((node, status.differences.first()?.clone())));
    let drift = drift
        .chain(reported)
        .map(|(node, why)| format!("drift on `{}`: {why}", nodes[node].name));
    let stopped = survey.stopped.iter();
    let stopped = stopped.map(|(node, why)| format!("missing: `{node}`: {why}"));
    Ok(settings.chain(drift).chain(stopped).collect())
}

fn backends(status: &TestbedStatus) -> Vec<(usize, ApplyOutcome)> {
    let nodes = status.statuses.iter().enumerate();
    nodes
        .filter_map(|(node, status)| {
            let outcome = ApplyOutcome {
                backend: status.backend?,
                reason: "it was in use already".to_owned(),
                has_caveats: false,
                leak: None,
                operations: 0,
            };
            Some((node, outcome))
        })
        .collect()
}
