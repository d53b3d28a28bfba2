//! Rescheduling experiments in which the real controller moves a user's application in a Kubernetes
//! cluster.

mod external_policy;
mod run_trial;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use longhaul_application::{Application, GraphService, RequestKind, ServiceCall, ServiceGraph};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Probability, Rtt, Span};
use longhaul_core::yaml::{FromStrValue, Located, OrderedMap, YamlLocation};
use longhaul_dataplane::workload::ServiceTime;
use longhaul_matrix::DelayMatrix;
use longhaul_rescheduler::time::DurationWithUnit;

#[cfg(feature = "schema")]
use super::build_scenario::{STARTS, TRAFFIC_UNITS};
use super::build_scenario::{load, start, times, watch};
use super::load_test::{self, LoadTest, LoadTestDocument, Step};
use super::metrics::METRICS;
use super::plan_schema::{
    EventDocument, LoadDocument, OneOrMoreNames, PinnedServices, TriggerDocument,
};
use super::service_layout::{ServiceLayout, node};
use super::{InitialPlacement, NodeCapacities, ReschedulingScenario, TimelineEvent, TrafficUnit};
use crate::drawn_order::TrialOrder;
use crate::shared_plan_fields::{delays_only, event_matrix};
use crate::timeline::timeline;
use longhaul_experiment::kind_traits::{
    RealProcessScenario, ReportParameters, Scenario, ScenarioDescription, SimulationResult, Trial,
    TrialClock, TrialError,
};
use longhaul_experiment::link_change_event::LinkChangeEvent;
use longhaul_experiment::plan::{
    LocatedPlanError, NodeDraw, PlanBuildError, PlanErrorKind, ScenarioInput, Strategy,
    TestbedKind, TestbedLabels, TimelineEntryDocument,
};
use longhaul_experiment::trial_outcome::{MetricSpec, MetricUnit};

const ONLY_IN_CLUSTERS: &str = "manifests run only in a cluster; set `testbed: kubernetes`";

/// Number of metrics, from the start of the simulation's list, that trials in a cluster also
/// report.
const SHARED_METRICS: usize = 10;

const OWN_METRICS: [MetricSpec; 3] = [
    MetricUnit::Seconds.less("moveTime", "mean duration of a move"),
    MetricUnit::Count.less("rollbacks", "rescheduling rounds that were rolled back"),
    MetricUnit::Share.less(
        "predictionError",
        "error of the gain predicted for the last rescheduling round",
    ),
];

#[derive(Deserialize)]
struct PlanSections {
    rescheduling: Located<ClusterSectionDocument>,
    #[serde(default)]
    timeline: Vec<Located<TimelineEntryDocument<EventDocument>>>,
}

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[cfg_attr(feature = "schema", schemars(title = "with manifests"))]
pub(super) struct ClusterSectionDocument {
    /// Application to deploy in the cluster.
    application: ApplicationDocument,
    /// Services that must not move, as a list or with their nodes, such as `{shop: n1}`.
    #[serde(default)]
    pinned: PinnedServices,
    /// Initial placement: `kubernetes`, `spread` or `random`. Default: `kubernetes`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = STARTS.map(|it| it.0))))]
    start: Option<Located<String>>,
    /// Node of the clients.
    clients: Option<Located<String>>,
    /// Duration of a trial, such as 60s.
    duration: Located<FromStrValue<Span>>,
    /// Initial period that is excluded from the results.
    warm_up: Option<Located<FromStrValue<Span>>>,
    /// Requests that the clients send.
    load: Located<LoadDocument>,
    /// Steps of load that measure the throughput after `duration`.
    load_test: Option<Located<LoadTestDocument>>,
    /// Time until a client gives up on a request.
    timeout: Option<FromStrValue<Span>>,
    /// Conditions under which the policy runs.
    trigger: TriggerDocument,
    /// Measure of the traffic that policies see: `bytes` or `calls`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = TRAFFIC_UNITS.map(|it| it.0))))]
    traffic: Option<Located<String>>,
}

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct ApplicationDocument {
    /// Files or folders of namespaced Kubernetes objects.
    manifests: Located<OneOrMoreNames>,
    /// Service that receives the load.
    entry: String,
    /// Port of the `entry` Service.
    port: Option<u16>,
    /// Path to GET for each kind of request. The trigger probes the first.
    #[serde(default)]
    requests: OrderedMap<Located<String>>,
}

/// Returns `true` if the plan's application is given as Kubernetes manifests.
pub(super) fn has_manifests(input: &ScenarioInput) -> bool {
    #[derive(Deserialize)]
    struct Plan {
        rescheduling: Section,
    }
    #[derive(Deserialize)]
    struct Section {
        application: Application,
    }
    #[derive(Deserialize)]
    struct Application {
        manifests: Option<IgnoredAny>,
    }
    input
        .parse::<Plan>()
        .is_ok_and(|plan| plan.rescheduling.application.manifests.is_some())
}

#[derive(Debug)]
pub(super) struct ClusterScenario {
    /// The scenario's load, rescheduling trigger and timeline. Its service graph contains only the
    /// entry service.
    plan: ReschedulingScenario,
    /// The steps of the load test, if there is one.
    steps: Vec<Step>,
    /// The name and content of each manifest file.
    manifests: Vec<(PathBuf, String)>,
    entry: String,
    port: Option<u16>,
    /// The URL path of each request kind.
    paths: Vec<String>,
    pinned: BTreeMap<String, Option<NodeName>>,
    clients: Option<NodeName>,
    metrics: Vec<MetricSpec>,
}

fn invalid<T>(at: &Located<T>, message: &str) -> LocatedPlanError {
    (at.spot, PlanErrorKind::Form(message.to_owned()))
}

impl ApplicationDocument {
    /// Returns the service graph, which has one request kind per URL path, together with the paths.
    fn requests(&self) -> Result<(ServiceGraph, Vec<String>), LocatedPlanError> {
        let mut requests = Vec::new();
        for (name, path) in &self.requests.0 {
            if !path.value.starts_with('/')
                || !path.value.bytes().all(|byte| byte.is_ascii_graphic())
            {
                return Err(invalid(
                    path,
                    "expected a URL path without spaces, such as /cart",
                ));
            }
            requests.push((name.value.clone(), path.value.clone()));
        }
        if requests.is_empty() {
            requests.push(("get".to_owned(), "/".to_owned()));
        }
        let (names, paths): (Vec<String>, _) = requests.into_iter().unzip();
        let graph = ServiceGraph {
            services: vec![workload(self.entry.clone())],
            edges: Vec::new(),
            requests: (names.into_iter())
                .map(|name| RequestKind {
                    name,
                    variant_of: None,
                    calls: vec![ServiceCall::new(0)],
                })
                .collect(),
        };
        Ok((graph, paths))
    }
}

/// Reads the named files and, from named folders, the files that `kubectl apply --filename` would
/// read.
fn read_manifests(
    input: &ScenarioInput,
    names: &[Located<String>],
) -> Result<Vec<(PathBuf, String)>, PlanBuildError> {
    let mut manifests = Vec::new();
    for name in names {
        let path = PathBuf::from(&name.value);
        let files = match input.list(&path) {
            Some(files) => files.into_iter().filter(|file| is_manifest(file)).collect(),
            None => vec![path],
        };
        if files.is_empty() {
            return Err(invalid(name, "this folder has no .yaml, .yml or .json file").into());
        }
        for file in files {
            let text = String::from_utf8(input.read(&file)?)
                .map_err(|_| invalid(name, &format!("{} is not UTF-8", file.display())))?;
            manifests.push((file, text));
        }
    }
    Ok(manifests)
}

fn is_manifest(file: &Path) -> bool {
    file.extension().is_some_and(|extension| {
        ["yaml", "yml", "json"]
            .iter()
            .any(|known| extension == *known)
    })
}

fn workload(name: String) -> GraphService {
    GraphService {
        name,
        cpu: 0,
        memory: 0,
    }
}

fn timeline_event(
    event: &EventDocument,
    location: YamlLocation,
    input: &ScenarioInput,
) -> Result<TimelineEvent, PlanBuildError> {
    match event {
        EventDocument::Matrix(path) => {
            Ok(TimelineEvent::Delays(event_matrix(input, path, location)?))
        }
        EventDocument::Link(rule) => Ok(TimelineEvent::Link(LinkChangeEvent::new(rule))),
        EventDocument::FailMove(_) => {
            let message = "`failMove` works only with synthetic services, not with manifests";
            Err((location, PlanErrorKind::Form(message.to_owned())).into())
        }
    }
}

impl ClusterScenario {
    pub(super) fn read(input: &ScenarioInput) -> Result<Self, PlanBuildError> {
        let own: PlanSections = input.parse()?;
        let document = &own.rescheduling.value;
        let application = &document.application;
        delays_only(input)?;
        let (duration, warm_up) = times(&document.duration, document.warm_up.as_ref())?;
        let (graph, paths) = application.requests()?;
        let application_model = Application::from(graph);
        let trigger = watch(&document.trigger, document.traffic.as_ref())?;
        if !(Span::from_secs(5)..=Span::from_secs(3_600)).contains(&trigger.window) {
            return Err(invalid(
                &document.trigger.window,
                "in a cluster, `window` must be from 5s to 1h",
            )
            .into());
        }
        let names: Vec<Located<String>> = application
            .manifests
            .value
            .names(application.manifests.spot)
            .collect();
        let manifests = read_manifests(input, &names)?;
        let names: Vec<String> = names.into_iter().map(|name| name.value).collect();
        let changes = timeline(input, &own.timeline, duration, |event, location| {
            timeline_event(event, location, input)
        })?;
        let mut pinned = BTreeMap::new();
        for (name, start) in &document.pinned.0 {
            pinned.insert(
                name.value.clone(),
                start.as_ref().map(|name| node(name, input)).transpose()?,
            );
        }
        let initial = start(document.start.as_ref())?;
        if initial == InitialPlacement::Spread {
            input.draws(NodeDraw::Order);
        }
        let plan = ReschedulingScenario {
            layout: ServiceLayout::default(),
            load_test: LoadTest::default(),
            is_in_cluster: true,
            is_estimate: false,
            call_times: application_model.times.clone(),
            cpu_share: Probability::ZERO,
            ignores_load: false,
            weights: application_model.weights.clone(),
            duration,
            warm_up,
            file: names.join(", "),
            text: String::new(),
            capacities: NodeCapacities::default(),
            pinned: Vec::new(),
            initial,
            load: load(&document.load, duration, &application_model, input)?,
            application: application_model.graph,
            time: ServiceTime::Fixed(Span::ZERO),
            cores: 1,
            timeout: document.timeout.map_or(Span::from_secs(3), |text| text.0),
            local_rtt: Rtt::from_nanos(0),
            start_time: Span::ZERO,
            trigger,
            changes,
        };
        let mut metrics = [&METRICS[..SHARED_METRICS], &OWN_METRICS].concat();
        let mut steps = Vec::new();
        if let Some(test) = &document.load_test {
            if let Some(limit) = &test.value.in_flight {
                let message = "`inFlight` is for synthetic services; remove it, and limit the requests in your application";
                return Err(invalid(limit, message).into());
            }
            steps = load_test::steps(test, document.load.value.arrivals.as_ref(), &plan)?;
            metrics.extend(load_test::METRICS);
        }
        Ok(Self {
            plan,
            steps,
            manifests,
            entry: application.entry.clone(),
            port: application.port,
            paths,
            pinned,
            clients: document
                .clients
                .as_ref()
                .map(|name| node(name, input))
                .transpose()?,
            metrics,
        })
    }

    /// Returns the initial nodes of each Deployment whose placement is not left to the Kubernetes
    /// scheduler.
    fn start_nodes(
        &self,
        deployments: &[(String, usize)],
        trial: &Trial,
    ) -> BTreeMap<String, Vec<NodeIndex>> {
        let names = trial.topology.matrix.names();
        let mut random = trial.streams.stream("start", 0);
        let mut start = BTreeMap::new();
        let order = match self.plan.initial {
            InitialPlacement::Spread => TrialOrder::new(trial),
            InitialPlacement::Kubernetes | InitialPlacement::Random => TrialOrder::Listed,
        };
        let positions = order.service_positions(deployments.iter().map(|(name, _)| name.as_str()));
        let ordered_nodes = order.nodes(names.iter());
        for (index, (name, replicas)) in positions.into_iter().zip(deployments) {
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Below the length.
            let first = match self.plan.initial {
                InitialPlacement::Kubernetes => None,
                InitialPlacement::Spread => Some(index),
                InitialPlacement::Random => {
                    Some((longhaul_sim::unit_interval(&mut random) * names.len() as f64) as usize)
                }
            };
            let pinned = self.pinned.get(name).and_then(Option::as_ref);
            let nodes = match (names.iter().position(|node| Some(node) == pinned), first) {
                (Some(node), _) => vec![node],
                (None, Some(first)) => (first..first + replicas)
                    .map(|position| ordered_nodes[position % names.len()])
                    .collect(),
                (None, None) => continue,
            };
            start.insert(name.clone(), nodes);
        }
        start
    }

    /// Returns the spec of the `Rescheduler` resource for a strategy. Its budget of moves is so
    /// large that in practice only the trigger conditions limit them.
    fn spec(&self, strategy: &Strategy) -> Value {
        let trigger = self.plan.trigger;
        let [every, window, target, cool_down] = [
            trigger.every,
            trigger.window,
            trigger.rule.target,
            trigger.rule.cool_down,
        ]
        .map(|span| DurationWithUnit(span.as_duration()));
        let parameters: BTreeMap<&str, String> = strategy
            .parameters
            .iter()
            .map(|(name, value)| (name, value.to_string()))
            .collect();
        let mut entry = json!({"service": self.entry, "probe": self.paths[0]});
        if let Some(port) = self.port {
            entry["port"] = json!(port);
        }
        let mut spec = json!({
            "mode": "Move",
            "entry": entry,
            "policy": strategy.policy.name,
            "parameters": parameters,
            "by": if trigger.traffic == TrafficUnit::Calls { "calls" } else { "bytes" },
            "pinned": self.pinned.keys().collect::<Vec<_>>(),
            "trigger": {
                "every": every,
                "window": window,
                "target": target,
                "coolDown": cool_down,
                "leastGain": format!("{:.3}%", 100.0 * trigger.rule.least_gain),
            },
            "budget": {"perRound": 100, "perHour": 1_000, "samePodAfter": "0s"},
        });
        if strategy.program.is_some() {
            // The controller then only measures.
            spec["mode"] = json!("Recommend");
            spec["policy"] = json!("stay");
        } else if trigger.rule.errors < 1.0 {
            spec["rollback"]["errors"] = json!(format!("{:.3}%", 100.0 * trigger.rule.errors));
        }
        spec
    }
}

impl Scenario for ClusterScenario {
    fn metrics(&self) -> &[MetricSpec] {
        &self.metrics
    }

    fn describe(&self) -> Vec<(String, String)> {
        let plan = &self.plan;
        let mut description = ScenarioDescription::default();
        description.add("duration", plan.duration);
        description.add(
            "application",
            format!("{}, with entry point {}", plan.file, self.entry),
        );
        description.add("requests", plan.describe_requests());
        description.add("rescheduling trigger", plan.describe_trigger());
        description.add("client timeout", plan.timeout);
        description.add("initial placement", plan.initial.describe());
        description.add("traffic measured in", plan.trigger.traffic.describe());
        plan.add_optional_settings(&mut description);
        load_test::describe_steps(&self.steps, &mut description);
        if !self.pinned.is_empty() {
            let names: Vec<&str> = self.pinned.keys().map(String::as_str).collect();
            description.add("pinned services", names.join(", "));
        }
        description.0
    }

    fn report_parameters(&self) -> ReportParameters {
        self.plan.report_parameters()
    }

    fn unsupported(&self, testbed: TestbedLabels) -> Option<&'static str> {
        (TestbedKind::from(testbed) != TestbedKind::Kubernetes).then_some(ONLY_IN_CLUSTERS)
    }

    fn later_delays(&self) -> Vec<(String, &DelayMatrix)> {
        self.plan.later_delays()
    }

    fn simulate(&self, _: &Trial, _: TrialClock) -> Result<SimulationResult, TrialError> {
        Err(TrialError::NotSimulated(ONLY_IN_CLUSTERS))
    }

    fn real_processes(&self) -> Option<&dyn RealProcessScenario> {
        Some(self)
    }
}
