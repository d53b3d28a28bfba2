//! Builds [`ChainsScenario`] from its plan section and validates it against every topology.

use longhaul_core::units::{Rate, Span};
use longhaul_core::yaml::Located;
use longhaul_dataplane::workload::RateProfile;

use super::failures::{ChainEvent, Failure};
use super::plan_schema::{ChainsDocument, EventDocument, FailureDocument, PlanSections};
use super::{ChainsScenario, LinkSettings};
use crate::shared_plan_fields::{MAX_DURATION, bounded, profile};
use crate::timeline::timeline;
use longhaul_experiment::link_change_event::LinkChangeEvent as LinkEvent;
use longhaul_experiment::plan::{
    LocatedPlanError, PlanBuildError, PlanErrorKind, ScenarioInput, Topology, both, check_all,
    failure_of, out_of_range,
};

/// Carbon intensity in g/kWh of ten North American regions on 2022-08-02 at 21:00 UTC: Arizona,
/// California, Illinois, Iowa, Ontario, Texas, Virginia, Washington, Wyoming, Quebec. From Casper's
/// public data.
const CARBON: [f64; 10] = [
    161.0, 228.5, 422.0, 451.0, 108.7, 327.0, 422.0, 24.0, 567.0, 28.0,
];

/// Power draw of a busy core in watts. A host in the mesh scheduling study draws 20 W when idle and
/// 200 W with all 24 cores busy.
const CORE_POWER: f64 = 180.0 / 24.0;

/// Maximum number of hosts.
pub const MAX_HOSTS: usize = 1_000_000;

/// Builds the service-chain scenario from a plan. Fails if it is invalid for any of the plan's
/// topologies.
pub(super) fn scenario(input: &ScenarioInput) -> Result<ChainsScenario, PlanBuildError> {
    let own: PlanSections = input.parse()?;
    let mut chains = without_events(&own.chains.value, input.topologies)?;
    let has_solver = own
        .strategies
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|strategy| strategy["parameters"]["solver"].as_str())
        .any(|solver| solver != "assumed");
    if own.chains.value.within.is_some() && !has_solver {
        input.warn("`within` has no effect unless a strategy has `solver: labels` or `milp`");
    }
    let mut draws = 0;
    let events = timeline(input, &own.timeline, chains.duration, |event, location| {
        Ok(match event {
            EventDocument::Link(rule) => ChainEvent::Link(LinkEvent::new(rule)),
            EventDocument::Fail(what) => {
                draws += 1;
                ChainEvent::Failure(Failure::new(what, location, draws, &chains, input)?)
            }
        })
    })?;
    for (at, event) in events {
        match event {
            ChainEvent::Link(link) => chains.events.push((at, link)),
            ChainEvent::Failure(failure) => chains.failures.push((at, failure)),
        }
    }
    if let Some(at) = &own.chains.value.detection {
        let mut events = own.timeline.iter().map(|entry| &entry.value.event.value);
        if !events.any(|event| {
            matches!(
                event,
                EventDocument::Fail(FailureDocument::Hosts(_) | FailureDocument::Region(_))
            )
        }) {
            let to = "plans in which hosts fail";
            return Err((
                at.spot,
                PlanErrorKind::Belongs {
                    field: "detection",
                    to,
                },
            )
                .into());
        }
        chains.detection = bounded(
            at,
            "detection",
            (Span::ZERO, MAX_DURATION),
            "at most 1000000s",
        )?;
    }
    Ok(chains)
}

/// Builds the scenario, leaving out its timeline events.
fn without_events(
    document: &ChainsDocument,
    topologies: &[Topology],
) -> Result<ChainsScenario, PlanBuildError> {
    let end = times(document).map_or(MAX_DURATION, |(duration, _)| duration);
    check_all([
        failure_of(hosts(document)),
        failure_of(cores(document)),
        failure_of(times(document)),
        failure_of(link(document, topologies)),
        failure_of(load(document, end)),
        failure_of(carbon(document.carbon.as_ref(), topologies)),
    ])?;
    let (services, replicas) = hosts(document)?;
    let (cores, actors) = cores(document)?;
    let (duration, warm_up) = times(document)?;
    Ok(ChainsScenario {
        services,
        replicas,
        cores,
        actors,
        work: document.work.0,
        message: document.message_bytes,
        link: link(document, topologies)?,
        within: document.within.map_or(Span::from_secs(1), |text| text.0),
        load: load(document, duration)?,
        duration,
        warm_up,
        carbon: carbon(document.carbon.as_ref(), topologies)?,
        core_power: document.core_power.unwrap_or(CORE_POWER),
        events: Vec::new(),
        failures: Vec::new(),
        detection: Span::from_secs(1),
    })
}

fn load(document: &ChainsDocument, duration: Span) -> Result<RateProfile, LocatedPlanError> {
    let load = &document.load;
    profile(load.rate.0, load.arrivals.as_ref(), &load.stages, duration)
}

/// Returns the number of services and the number of replicas per service.
fn hosts(document: &ChainsDocument) -> Result<(usize, usize), PlanBuildError> {
    let services = counted(&document.services, "services", 1_000, "from 1 to 1000");
    let replicas = counted(&document.replicas, "replicas", 100_000, "from 1 to 100000");
    let (services, replicas) = both(services, replicas)?;
    if services * replicas > MAX_HOSTS {
        let wanted = "small enough that services × replicas is at most 1000000";
        let location = document.replicas.spot;
        return Err(out_of_range(location, "replicas", &replicas, wanted).into());
    }
    Ok((services, replicas))
}

/// Returns a host's core count and its maximum number of concurrent requests.
fn cores(document: &ChainsDocument) -> Result<(usize, usize), LocatedPlanError> {
    let cores = counted(&document.cores, "cores", 1_024, "from 1 to 1024")?;
    let actors = match &document.actors {
        Some(at) => counted(at, "actors", 100_000, "from 1 to 100000")?,
        None => cores,
    };
    Ok((cores, actors))
}

/// Returns the duration and the warm-up.
fn times(document: &ChainsDocument) -> Result<(Span, Span), LocatedPlanError> {
    let Located { value, spot } = &document.duration;
    let duration = value.0;
    if !(Span::from_secs(1)..=Span::from_secs(100_000)).contains(&duration) {
        return Err(out_of_range(
            *spot,
            "duration",
            &duration,
            "from 1s to 100000s",
        ));
    }
    let warm_up = match &document.warm_up {
        Some(Located { value, spot }) if value.0 >= duration => {
            let wanted = "shorter than the duration";
            return Err(out_of_range(*spot, "warmUp", &value.0, wanted));
        }
        at => at.as_ref().map_or(Span::ZERO, |at| at.value.0),
    };
    Ok((duration, warm_up))
}

fn link(
    document: &ChainsDocument,
    topologies: &[Topology],
) -> Result<LinkSettings, LocatedPlanError> {
    let latency_factor = match &document.latency_factor {
        Some(Located { value, spot }) if !(0.0..=1_000.0).contains(value) => {
            return Err(out_of_range(
                *spot,
                "latencyFactor",
                value,
                "from 0 to 1000",
            ));
        }
        at => at.as_ref().map_or(1.0, |at| at.value),
    };
    let bandwidth_factor = document.bandwidth_factor;
    let gigabit = Rate::from_bits_per_second(1_000_000_000);
    Ok(LinkSettings {
        within_region: document
            .within_region
            .map_or_else(|| nearest(topologies), |text| text.0),
        rate: document.bandwidth.map_or(gigabit, |text| text.0),
        latency_factor,
        bandwidth_factor: bandwidth_factor.map_or(1.0, |text| text.0.as_f64().max(1e-6)),
    })
}

fn counted(
    at: &Located<usize>,
    what: &'static str,
    max: usize,
    wanted: &'static str,
) -> Result<usize, LocatedPlanError> {
    if (1..=max).contains(&at.value) {
        Ok(at.value)
    } else {
        Err(out_of_range(at.spot, what, &at.value, wanted))
    }
}

/// Returns the smallest delay between two regions.
fn nearest(topologies: &[Topology]) -> Span {
    topologies
        .iter()
        .flat_map(|topology| {
            topology
                .matrix
                .paths()
                .map(|(a, b)| topology.matrix.delay(a, b))
        })
        .min()
        .map_or(Span::ZERO, Span::from)
}

/// Returns the carbon intensity of each region. The default cycles through [`CARBON`].
fn carbon(
    at: Option<&Located<Vec<f64>>>,
    topologies: &[Topology],
) -> Result<Vec<f64>, LocatedPlanError> {
    let regions = topologies
        .iter()
        .map(|topology| topology.matrix.len())
        .max()
        .unwrap_or(1);
    let Some(Located { value, spot }) = at else {
        return Ok(CARBON.into_iter().cycle().take(regions).collect());
    };
    if value.len() != regions || value.iter().any(|grams| !(0.0..=10_000.0).contains(grams)) {
        let wanted = "a number from 0 to 10000 for each region";
        return Err(out_of_range(*spot, "carbon", &format!("{value:?}"), wanted));
    }
    Ok(value.clone())
}
