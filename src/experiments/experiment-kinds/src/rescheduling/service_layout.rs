//! Per-service settings, the nodes of the clients, and the routing to replicas.
//!
//! Policies place *replicas*. The first replica of a service has the same index as the service.
//! Additional replicas are numbered after all first replicas.

use std::collections::BTreeMap;

use longhaul_application::{CallTimes, ServiceGraph};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Probability, Span};
use longhaul_core::yaml::{FromStrValue, Located, YamlLocation};
use longhaul_dataplane::workload::ServiceTime;
use longhaul_policies::placement::problem::ServiceIndex;

use super::ReschedulingScenario;
use super::plan_schema::{ClientsDocument, ReschedulingDocument, ServiceSettingsDocument};
use crate::node_capacities::known;
use crate::shared_plan_fields::{cores, describe_time, service_time, unknown, word};
use longhaul_experiment::kind_traits::ScenarioDescription;
use longhaul_experiment::plan::{LocatedPlanError, PlanErrorKind, ScenarioInput, out_of_range};

const MAX_REPLICAS: usize = 100;

pub(super) const ROUTINGS: [(&str, Routing); 2] = [
    ("round-robin", Routing::InTurn),
    ("nearest", Routing::Nearest),
];

/// The choice of the replica that receives a call.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Routing {
    #[default]
    InTurn,
    /// The replica with the shortest round trip from the caller.
    Nearest,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ServiceLayout {
    services: BTreeMap<ServiceIndex, ServiceSettings>,
    /// The nodes of the clients, with their shares of the requests.
    clients: Vec<(NodeName, f64)>,
    pub(super) routing: Routing,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct ServiceSettings {
    extra_replicas: usize,
    time: Option<ServiceTime>,
    cores: Option<usize>,
    cpu_share: Option<Probability>,
    /// Initial nodes, assigned to the replicas round-robin.
    start: Vec<NodeName>,
    /// The nodes that the service may run on; empty means all nodes.
    nodes: Vec<NodeName>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Replica {
    pub(super) service: ServiceIndex,
    /// Index of this replica among those of its service.
    pub(super) number: usize,
    pub(super) start: Option<NodeIndex>,
    pub(super) allowed: Option<Vec<NodeIndex>>,
}

pub(super) fn service(
    name: &str,
    location: YamlLocation,
    graph: &ServiceGraph,
) -> Result<usize, LocatedPlanError> {
    graph
        .services
        .iter()
        .position(|service| service.name == name)
        .ok_or_else(|| unknown(location, "service", name, String::new()))
}

pub(super) fn node(
    name: &Located<String>,
    input: &ScenarioInput,
) -> Result<NodeName, LocatedPlanError> {
    let parsed = name
        .value
        .parse()
        .map_err(|_| unknown(name.spot, "node", &name.value, String::new()))?;
    known(&parsed, name.spot, input.topologies)?;
    Ok(parsed)
}

/// Returns the nodes of the clients, with shares that sum to 1.
fn clients(
    at: &Located<ClientsDocument>,
    input: &ScenarioInput,
) -> Result<Vec<(NodeName, f64)>, LocatedPlanError> {
    let mut clients = Vec::new();
    for (name, weight) in &at.value.0 {
        if !(0.0..=1e6).contains(weight) {
            return Err(out_of_range(
                at.spot,
                "a weight",
                weight,
                "from 0 to 1000000",
            ));
        }
        let name = Located {
            value: name.clone(),
            spot: at.spot,
        };
        clients.push((node(&name, input)?, *weight));
    }

    let sum: f64 = clients.iter().map(|(_, weight)| weight).sum();
    if sum <= 0.0 {
        return Err((
            at.spot,
            PlanErrorKind::NoneOf("node with a weight in `clients`"),
        ));
    }
    Ok(clients
        .into_iter()
        .map(|(name, weight)| (name, weight / sum))
        .collect())
}

/// Reads a `cpuShare`, which needs calls with `times`.
pub(super) fn cpu_share(
    given: Option<&Located<FromStrValue<Probability>>>,
    times: &CallTimes,
) -> Result<Option<Probability>, LocatedPlanError> {
    if let Some(share) = given.filter(|_| times.is_empty()) {
        let message = "`cpuShare` needs calls with a `time`, but the application has none; remove \
                       it, as a service's `time` is all computing";
        return Err((share.spot, PlanErrorKind::Form(message.to_owned())));
    }
    Ok(given.map(|share| share.value.0))
}

fn position(nodes: &[NodeName], name: &NodeName) -> Option<NodeIndex> {
    nodes.iter().position(|node| node == name)
}

impl ServiceSettings {
    fn read(
        document: &ServiceSettingsDocument,
        times: &CallTimes,
        input: &ScenarioInput,
    ) -> Result<Self, LocatedPlanError> {
        let replicas = match &document.replicas {
            None => 1,
            Some(at) if (1..=MAX_REPLICAS).contains(&at.value) => at.value,
            Some(at) => {
                return Err(out_of_range(
                    at.spot,
                    "replicas",
                    &at.value,
                    "from 1 to 100",
                ));
            }
        };
        let mut settings = Self {
            extra_replicas: replicas - 1,
            time: document.time.as_ref().map(service_time).transpose()?,
            cores: document
                .cores
                .as_ref()
                .map(|at| cores(Some(at)))
                .transpose()?,
            cpu_share: cpu_share(document.cpu_share.as_ref(), times)?,
            start: Vec::new(),
            nodes: document
                .nodes
                .iter()
                .map(|name| node(name, input))
                .collect::<Result<_, _>>()?,
        };
        for name in document
            .start
            .iter()
            .flat_map(|start| start.value.names(start.spot))
        {
            settings.add_start(&name, input)?;
        }
        Ok(settings)
    }

    fn add_start(
        &mut self,
        name: &Located<String>,
        input: &ScenarioInput,
    ) -> Result<(), LocatedPlanError> {
        let start = node(name, input)?;
        let message = if self.start.len() > self.extra_replicas {
            "`start` lists more nodes than this service has replicas"
        } else if !self.nodes.is_empty() && !self.nodes.contains(&start) {
            "this node is in the service's `start`, but not among its allowed `nodes`"
        } else {
            self.start.push(start);
            return Ok(());
        };
        Err((name.spot, PlanErrorKind::Form(message.to_owned())))
    }
}

impl ReschedulingScenario {
    pub(super) fn service_time(&self, service: ServiceIndex) -> ServiceTime {
        self.layout
            .services
            .get(&service)
            .and_then(|settings| settings.time)
            .unwrap_or(self.time)
    }

    pub(super) fn service_cores(&self, service: ServiceIndex) -> usize {
        self.layout
            .services
            .get(&service)
            .and_then(|settings| settings.cores)
            .unwrap_or(self.cores)
    }

    pub(super) fn cpu_share(&self, service: ServiceIndex) -> Probability {
        self.layout
            .services
            .get(&service)
            .and_then(|settings| settings.cpu_share)
            .unwrap_or(self.cpu_share)
    }

    /// Returns `true` if any service takes processor time.
    pub(super) fn computes(&self) -> bool {
        (0..self.application.services.len()).any(|service| {
            self.service_time(service).mean() > Span::ZERO
                || self.cpu_share(service) != Probability::ZERO
        })
    }
}

impl ServiceLayout {
    pub(super) fn read(
        document: &ReschedulingDocument,
        plan: &ReschedulingScenario,
        input: &ScenarioInput,
    ) -> Result<Self, LocatedPlanError> {
        let graph = &plan.application;
        let mut layout = Self {
            services: BTreeMap::new(),
            clients: (document.clients.as_ref()).map_or(Ok(Vec::new()), |at| clients(at, input))?,
            routing: word(document.routing.as_ref(), "routing", &ROUTINGS)?,
        };
        for (name, settings) in &document.services.0 {
            let index = service(&name.value, name.spot, graph)?;
            layout.services.insert(
                index,
                ServiceSettings::read(settings, &plan.call_times, input)?,
            );
        }
        for (name, start) in &document.pinned.0 {
            if let Some(start) = start {
                let index = service(&name.value, name.spot, graph)?;
                let settings = layout.services.entry(index).or_default();
                if settings.start.len() > settings.extra_replicas {
                    let message = "this service also has a `start` under `services`; name its node \
                                   in only one place";
                    return Err((start.spot, PlanErrorKind::Form(message.to_owned())));
                }
                settings.add_start(start, input)?;
            }
        }
        Ok(layout)
    }

    pub(super) fn replica_count(&self, service: ServiceIndex) -> usize {
        1 + self
            .services
            .get(&service)
            .map_or(0, |settings| settings.extra_replicas)
    }

    pub(super) fn replicas(&self, services: usize, nodes: &[NodeName]) -> Vec<Replica> {
        let first = (0..services).map(|service| (service, 0));
        let further = (0..services).flat_map(|service| {
            (1..self.replica_count(service)).map(move |number| (service, number))
        });
        first
            .chain(further)
            .map(|(service, number)| {
                let settings = self.services.get(&service);
                let start = settings.and_then(|settings| settings.start.iter().cycle().nth(number));
                let allowed = settings
                    .map(|settings| &settings.nodes)
                    .filter(|names| !names.is_empty());
                Replica {
                    service,
                    number,
                    start: start.and_then(|name| position(nodes, name)),
                    allowed: allowed.map(|names| {
                        names
                            .iter()
                            .filter_map(|name| position(nodes, name))
                            .collect()
                    }),
                }
            })
            .collect()
    }

    /// Returns the nodes that the plan names for the clients, and their shares.
    pub(super) fn client_shares(&self, nodes: &[NodeName]) -> (Vec<NodeIndex>, Vec<f64>) {
        let clients = self.clients.iter();
        clients
            .filter_map(|(name, share)| Some((position(nodes, name)?, *share)))
            .unzip()
    }

    pub(super) fn describe(&self, graph: &ServiceGraph, description: &mut ScenarioDescription) {
        match self.clients.as_slice() {
            [] => {}
            [(node, _)] => description.add("clients run on", node),
            several => {
                let shares = several
                    .iter()
                    .map(|(node, share)| format!("{node} ({:.0} %)", share * 100.0));
                description.add("clients run on", shares.collect::<Vec<_>>().join(", "));
            }
        }
        if self.routing == Routing::Nearest {
            description.add("calls go to", "the nearest replica");
        }
        for (service, settings) in &self.services {
            let mut parts = Vec::new();
            if settings.extra_replicas > 0 {
                parts.push(format!("{} replicas", 1 + settings.extra_replicas));
            }
            parts.extend(
                settings
                    .time
                    .map(|time| format!("takes {}", describe_time(time))),
            );
            parts.extend(settings.cores.map(|cores| format!("{cores} cores")));
            parts.extend(
                settings
                    .cpu_share
                    .map(|share| format!("computes for {share} of its calls' times")),
            );
            for (what, names) in [
                ("starts on", &settings.start),
                ("runs only on", &settings.nodes),
            ] {
                if !names.is_empty() {
                    let names: Vec<&str> = names.iter().map(NodeName::as_str).collect();
                    parts.push(format!("{what} {}", names.join(", ")));
                }
            }
            description.add(
                &format!("service {}", graph.services[*service].name),
                parts.join("; "),
            );
        }
    }
}
