//! Builds [`PlacementScenario`] from its plan section and validates it against every topology.

use crate::node_capacities::{capacities, slack};
use longhaul_application::Application;
use longhaul_core::units::{Delay, Span};
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_experiment::plan::{
    LocatedPlanError, PlanBuildError, PlanErrorKind, ScenarioInput, both, check_all, failure_of,
    out_of_range,
};
use longhaul_policies::placement::problem::{MAX_SERVICES, Weights};

use super::plan_schema::{
    IdenticalServicesDocument, PlacementDocument, RandomServicesDocument, ServicesDocument,
};
use super::{Capacity, InitialPlacement, PlacementScenario, RandomGraphSettings, ServiceSource};

pub(super) const STARTS: [(&str, InitialPlacement); 4] = [
    ("spread", InitialPlacement::Spread),
    ("random", InitialPlacement::Random),
    ("fitting", InitialPlacement::Fitting),
    ("nowhere", InitialPlacement::Nowhere),
];

/// Maximum number of services in a fully connected graph.
const MAX_MESHED: usize = 2_000;

/// Builds the placement scenario from a plan. Fails if any topology does not support it.
pub(super) fn placing(
    document: &PlacementDocument,
    input: &ScenarioInput,
) -> Result<PlacementScenario, PlanBuildError> {
    let overload_price = document
        .overload_price
        .as_ref()
        .map(|at| amount(at.value, at.spot, "overloadPrice"));
    let fields = check_all([
        failure_of(start(document.start.as_ref())),
        failure_of(time(document)),
        failure_of(weights(document)),
    ]);
    let capacity = both(capacity(document, input), fields);
    let (services, (overload_price, (capacity, ()))) = both(
        services(document, input),
        both(overload_price.transpose(), capacity),
    )?;
    Ok(PlacementScenario {
        services,
        capacity,
        start: start(document.start.as_ref())?,
        time: time(document)?,
        overload_price,
        weights: weights(document)?,
        round_trips: document.round_trips,
        same_node: document.same_node.map_or(Delay::ZERO, |text| text.0),
    })
}

fn capacity(
    document: &PlacementDocument,
    input: &ScenarioInput,
) -> Result<Capacity, PlanBuildError> {
    Ok(match slack(&document.nodes)? {
        Some(slack) => Capacity::Slack(slack),
        None => Capacity::Fixed(capacities(&document.nodes, input)?),
    })
}

fn services(
    document: &PlacementDocument,
    input: &ScenarioInput,
) -> Result<ServiceSource, PlanBuildError> {
    let Located { value, spot } = &document.services;
    match value {
        ServicesDocument::Graph(path) => {
            let file = path.file_name().unwrap_or_default();
            let name = path.display().to_string();
            let application = Application::parse(&name, &input.read(path)?)?;
            Ok(ServiceSource::Graph {
                file: file.to_string_lossy().into_owned(),
                graph: application.graph,
                pinned: application.pinned,
            })
        }
        ServicesDocument::Generated(generated) => {
            Ok(ServiceSource::Generated(drawn(generated, *spot)?))
        }
        ServicesDocument::Alike(alike) => Ok(equal(alike, input.topologies.len(), *spot)?),
    }
}

fn drawn(
    document: &RandomServicesDocument,
    location: YamlLocation,
) -> Result<RandomGraphSettings, LocatedPlanError> {
    let services = document.services;
    let callers = document.callers.0.0;
    let (max, wanted) = match callers {
        None => (
            MAX_MESHED,
            "from 1 to 2000 if every service calls every other",
        ),
        Some(_) => (MAX_SERVICES, "from 1 to 100000"),
    };
    if !(1..=max).contains(&services) {
        return Err(out_of_range(location, "services", &services, wanted));
    }
    if document.cpu == 0 {
        return Err(out_of_range(location, "cpu", &0, "at least 1"));
    }
    let application = document.application.unwrap_or(services);
    if application == 0 {
        return Err(out_of_range(location, "application", &0, "at least 1"));
    }
    Ok(RandomGraphSettings {
        services,
        application,
        callers,
        kilobytes: document.kilobytes,
        cpu: document.cpu,
    })
}

fn equal(
    document: &IdenticalServicesDocument,
    topologies: usize,
    location: YamlLocation,
) -> Result<ServiceSource, LocatedPlanError> {
    let Located {
        value,
        spot: count_location,
    } = &document.count;
    let counts = match value.as_slice() {
        [count] => vec![*count; topologies],
        each if each.len() == topologies => each.to_vec(),
        other => {
            let found = format!("a list of {}", other.len());
            let wanted = "one number, or one for each topology";
            return Err(out_of_range(*count_location, "count", &found, wanted));
        }
    };
    let (max, wanted) = if document.kilobytes > 0 {
        (
            MAX_MESHED,
            "from 1 to 2000 if every service sends traffic to every other",
        )
    } else {
        (MAX_SERVICES, "from 1 to 100000")
    };
    if let Some(count) = counts.iter().find(|count| !(1..=max).contains(*count)) {
        return Err(out_of_range(*count_location, "count", count, wanted));
    }
    if document.cpu == 0 {
        return Err(out_of_range(location, "cpu", &0, "at least 1"));
    }
    Ok(ServiceSource::Alike {
        counts,
        cpu: document.cpu,
        memory: document.memory,
        kilobytes: document.kilobytes,
    })
}

fn start(at: Option<&Located<String>>) -> Result<InitialPlacement, LocatedPlanError> {
    let Some(Located { value: name, spot }) = at else {
        return Ok(InitialPlacement::Spread);
    };
    if let Some((_, start)) = STARTS.into_iter().find(|(known, _)| known == name) {
        return Ok(start);
    }
    let [others @ .., last] = STARTS.map(|(known, _)| known);
    let problem = PlanErrorKind::Unknown {
        what: "start",
        name: name.clone(),
        known: format!("; expected {} or {last}", others.join(", ")),
    };
    Err((*spot, problem))
}

fn time(document: &PlacementDocument) -> Result<Option<Span>, LocatedPlanError> {
    let Some(at) = &document.time else {
        return Ok(None);
    };
    let time = at.value.0;
    if (Span::from_micros(1)..=Span::from_secs(86_400)).contains(&time) {
        Ok(Some(time))
    } else {
        Err(out_of_range(at.spot, "time", &time, "from 1us to 86400s"))
    }
}

fn amount(value: f64, location: YamlLocation, what: &'static str) -> Result<f64, LocatedPlanError> {
    if (0.0..=1e15).contains(&value) {
        Ok(value)
    } else {
        Err(out_of_range(location, what, &value, "from 0 to 1e15"))
    }
}

fn weights(document: &PlacementDocument) -> Result<Weights, LocatedPlanError> {
    let Some(Located { value, spot }) = &document.weights else {
        return Ok(Weights::default());
    };
    Ok(Weights {
        request: amount(value.request, *spot, "a weight")?,
        response: amount(value.response, *spot, "a weight")?,
    })
}
