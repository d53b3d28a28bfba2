//! Checks a plan against its testbed. Rejects lab-only fields in a simulation, and features that a
//! lab does not support.

use std::fmt::Display;

use crate::kind_traits::SweepPoint;
use crate::plan::document::PlanDocument;
use crate::plan::{
    LocatedPlanError, PlanBuildError, PlanErrorKind, ScenarioInput, TestbedKind, both,
};
use crate::time_scale::TimeScale;

use super::resolved_plan::Plan;
use longhaul_core::yaml::YamlLocation;

/// Rejects `timeScale` and `crossCheck` in a simulation.
pub(super) fn check_clock(
    document: &PlanDocument,
    testbed: TestbedKind,
    time_scale: TimeScale,
) -> Result<(), PlanBuildError> {
    if !testbed.is_simulated() {
        return Ok(());
    }
    let scale = document
        .time_scale
        .as_ref()
        .map(|at| at.spot)
        .filter(|_| !time_scale.is_one());
    let bounds = document.cross_check.as_ref().map(|at| at.spot);
    both(
        reject_in_simulation("timeScale", scale),
        reject_in_simulation("crossCheck", bounds),
    )
    .map(|_| ())
}

/// Rejects `tcp` on testbeds that cannot apply it.
pub(super) fn check_tcp(
    document: &PlanDocument,
    testbed: TestbedKind,
) -> Result<(), LocatedPlanError> {
    let topologies = document.topologies.iter().flat_map(|list| &list.value);
    let mut all = document
        .tcp
        .iter()
        .chain(topologies.filter_map(|topology| topology.tcp.as_ref()));
    match all.find(|tcp| !tcp.value.is_empty()) {
        Some(tcp) if !testbed.is_lab() => {
            let to = "the testbeds `lab` and `virtual`; remove it, or set it with sysctl on real machines";
            Err((tcp.spot, PlanErrorKind::Belongs { field: "tcp", to }))
        }
        _ => Ok(()),
    }
}

/// Refuses the settings of impairment files that the testbed would ignore or distort.
pub(super) fn check_topologies(input: &ScenarioInput) {
    let is_lab = matches!(input.document.testbed(), Ok(Some(testbed)) if testbed.is_lab());
    let is_remote = matches!(input.document.testbed(), Ok(Some(testbed)) if testbed.is_remote());
    for topology in input.topologies {
        if let Some(reason) = &topology.refusal {
            input.refuse_if_new(reason);
        }
        let Some(intended) = &topology.impaired else {
            continue;
        };
        if intended.loses_packets() {
            input.loses_packets();
        }
        if is_remote && intended.needs_shared_links() {
            input.refuse_if_new(&format!(
                "topology {}: paths share the rates of links only in the testbeds `lab` and \
                 `virtual`; give the rates to `paths` instead",
                topology.name
            ));
        }
        for (field, is_set) in [
            ("mtu", intended.mtu().is_some()),
            ("tcp", topology.tcp().is_some()),
        ] {
            if is_set && !is_lab {
                input.refuse_if_new(&format!(
                    "topology {}: `{field}:` applies only to the testbeds `lab` and `virtual`; \
                     remove it",
                    topology.name
                ));
            }
        }
    }
}

fn reject_in_simulation(
    field: &'static str,
    location: Option<YamlLocation>,
) -> Result<(), LocatedPlanError> {
    match location {
        Some(location) => Err((location, PlanErrorKind::VirtualTime { field })),
        None => Ok(()),
    }
}

/// Checks that the plan's testbed can run it.
pub(super) fn check(document: &PlanDocument, plan: &Plan) -> Result<(), LocatedPlanError> {
    let testbed = document.testbed.as_ref().map_or_default(|at| at.spot);
    let scale = document.time_scale.as_ref().map(|at| at.spot);
    let strategies = document.strategies.as_ref().map(|at| at.spot);
    for point in &plan.points {
        for strategy in &point.strategies {
            let checked = point.scenario.check(strategy);
            checked.map_err(|problem| (strategies.unwrap_or_default(), problem))?;
        }
        if let Some(why) = point.scenario.unsupported(plan.testbed.labels()) {
            return Err((testbed, PlanErrorKind::Unplayable(why)));
        }
        let refusal = point.scenario.unsupported(TestbedKind::Simulation.labels());
        if let (Some(at), Some(_)) = (&document.cross_check, refusal) {
            return Err((at.spot, PlanErrorKind::NotCompared));
        }
    }
    if plan.testbed.is_simulated() {
        return Ok(());
    }
    plan.points.iter().try_for_each(|point| {
        check_point(point, plan.time_scale).map_err(|problem| match problem {
            // A different time scale would fix this.
            PlanErrorKind::Pace { .. } => (scale.unwrap_or(testbed), problem),
            _ => (testbed, problem),
        })
    })
}

fn check_point(point: &SweepPoint, scale: TimeScale) -> Result<(), PlanErrorKind> {
    let live = point
        .scenario
        .real_processes()
        .ok_or(PlanErrorKind::Computed)?;
    live.check(scale)?;
    for strategy in &point.strategies {
        scale
            .parameters_on_testbed(strategy.policy, &strategy.parameters)
            .map_err(|error| unfit(&strategy.name, &error))?;
    }
    for topology in &point.topologies {
        scale
            .matrix_on_testbed(&topology.matrix)
            .map_err(|error| unfit(&topology.name, &error))?;
    }
    Ok(())
}

fn unfit(name: &str, error: &dyn Display) -> PlanErrorKind {
    let what = format!("{name}: {error}");
    PlanErrorKind::Pace { what }
}
