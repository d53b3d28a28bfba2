//! Builds the workload that longhaul drives through a user's adapter.

use super::super::history::ConsistencyCheck;
use super::super::plan_schema::{CommandDocument, WorkloadDocument};
use super::super::{ProgramsScenario, Workload};
use super::{commands, invalid};
use crate::shared_plan_fields::{MAX_DURATION, bounded};
use longhaul_core::units::Span;
use longhaul_core::yaml::Located;
use longhaul_experiment::plan::{LocatedPlanError, Topology, out_of_range};
use longhaul_external_policies::workload::{DataType, WorkloadSettings};

const DEFAULT_INTERVAL: Span = Span::from_millis(200);
const DEFAULT_TIMEOUT: Span = Span::from_secs(1);
const DEFAULT_RECOVERY: Span = Span::from_secs(30);

/// Adds the workload to a scenario, whose checks select the types of its keys.
pub(super) fn add(
    built: &mut ProgramsScenario,
    Located { value, spot }: &Located<WorkloadDocument>,
    topologies: &[Topology],
) -> Result<(), LocatedPlanError> {
    let types = [
        (ConsistencyCheck::Linearizable, DataType::Register),
        (ConsistencyCheck::NoLostWrites, DataType::Set),
    ];
    let types: Vec<_> = types
        .into_iter()
        .filter(|(check, _)| built.consistency_checks.contains(check))
        .map(|(_, kind)| kind)
        .collect();
    if types.is_empty() {
        return Err(invalid(
            *spot,
            "a workload needs `check: linearizable` for registers, or `check: noLostWrites` for sets",
        ));
    }
    if built.start.is_empty() {
        return Err(invalid(
            *spot,
            "a workload needs servers; list them under `start`",
        ));
    }
    let count = |at: Option<Located<usize>>, name| match at {
        Some(at) if !(1..=100).contains(&at.value) => {
            Err(out_of_range(at.spot, name, &at.value, "from 1 to 100"))
        }
        _ => Ok(at.map_or(1, |at| at.value)),
    };
    let time = |at: Option<_>, name, default| {
        at.map_or(Ok(default), |at| {
            bounded(
                at,
                name,
                (Span::from_millis(1), MAX_DURATION),
                "at least 1ms",
            )
        })
        .map(Span::as_duration)
    };
    let document = CommandDocument {
        on: value.on.clone(),
        run: value.run.clone(),
        shell: value.shell,
        env: value.env.clone(),
        user: value.user.clone(),
        files: value.files.clone(),
        ..CommandDocument::default()
    };
    built
        .files
        .extend(commands::files([&document].into_iter())?);
    let of_programs: Option<Vec<_>> = built
        .start
        .iter()
        .map(|service| service.command.on.clone())
        .collect();
    let servers = commands::resolve_nodes(value.servers.as_ref(), topologies)?
        .or(of_programs.map(|nodes| nodes.concat()));
    let mut adapter = commands::command(&document, *spot, "workload", topologies)?;
    adapter.on = adapter.on.or_else(|| servers.clone());
    let settings = WorkloadSettings {
        types,
        clients: count(value.clients, "clients")?,
        keys: count(value.keys, "keys")?,
        interval: time(value.interval.as_ref(), "interval", DEFAULT_INTERVAL)?,
        timeout: time(value.timeout.as_ref(), "timeout", DEFAULT_TIMEOUT)?,
        recovery: time(value.recovery.as_ref(), "recovery", DEFAULT_RECOVERY)?,
    };
    built.workload = Some(Workload {
        adapter,
        servers,
        settings,
    });
    Ok(())
}
