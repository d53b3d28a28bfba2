//! Builds [`ReschedulingScenario`] from its plan section and validates it against every topology.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::sync::Arc;

use longhaul_application::{Application, ServiceGraph};
use longhaul_core::units::{Rtt, Span};
use longhaul_core::yaml::{FromStrValue, Located, OrderedMap};
use longhaul_dataplane::workload::ServiceTime;
use longhaul_policies::placement::trade::rescheduling_trigger::Rule;

use super::plan_schema::{
    ApplicationDocument, EventDocument, LoadDocument, PlanSections, ReschedulingDocument,
    TriggerDocument,
};
use super::service_layout::{ServiceLayout, cpu_share, service};
use super::{
    InitialPlacement, Load, LoadTest, RequestSource, ReschedulingScenario, TimelineEvent,
    TrafficUnit, TriggerSettings,
};
use crate::node_capacities::capacities;
use crate::shared_plan_fields::{
    MAX_DURATION, bounded, cores, event_matrix, profile, service_time, trace, unknown, word,
};
use crate::timeline::timeline;
use longhaul_experiment::link_change_event::LinkChangeEvent;
use longhaul_experiment::plan::{
    LocatedPlanError, NodeDraw, PlanBuildError, PlanErrorKind, ScenarioInput, all, both, check_all,
    failure_of, out_of_range,
};

pub(super) const STARTS: [(&str, InitialPlacement); 3] = [
    ("kubernetes", InitialPlacement::Kubernetes),
    ("spread", InitialPlacement::Spread),
    ("random", InitialPlacement::Random),
];

pub(super) const TRAFFIC_UNITS: [(&str, TrafficUnit); 2] =
    [("bytes", TrafficUnit::Bytes), ("calls", TrafficUnit::Calls)];

/// Builds the scenario from a plan. Fails if any topology does not support it.
pub(super) fn rescheduling(input: &ScenarioInput) -> Result<ReschedulingScenario, PlanBuildError> {
    let own: PlanSections = input.parse()?;
    let document = &own.rescheduling.value;
    let speed = document.service.as_ref();
    let independent = check_all([
        failure_of(times(&document.duration, document.warm_up.as_ref())),
        failure_of(start(document.start.as_ref())),
        failure_of(speed.map(|speed| service_time(&speed.time)).transpose()),
        failure_of(cores(speed.and_then(|speed| speed.cores.as_ref()))),
        failure_of(watch(&document.trigger, document.traffic.as_ref())),
    ]);
    let ((), (application, text)) = both(independent, application(&document.application, input))?;
    refuse_unplaced_stores(document, &application, input);
    let mut built = without_events(document, application, input)?;
    built.text = text;
    built.changes = timeline(input, &own.timeline, built.duration, |event, location| {
        Ok(match event {
            EventDocument::Matrix(path) => {
                TimelineEvent::Delays(event_matrix(input, path, location)?)
            }
            EventDocument::Link(rule) => TimelineEvent::Link(LinkChangeEvent::new(rule)),
            EventDocument::FailMove(name) => {
                TimelineEvent::FailMove(service(name, location, &built.application)?)
            }
        })
    })?;
    built.layout = ServiceLayout::read(document, &built, input)?;
    if let Some(test) = &document.load_test {
        built.load_test = LoadTest::read(test, document.load.value.arrivals.as_ref(), &built)?;
    }
    let load = &document.load.value;
    let varies_load = !load.stages.is_empty()
        || document.load_test.is_some()
        || ["rate", "stages", "trace"]
            .iter()
            .any(|field| input.sweeps(&format!("rescheduling.load.{field}")));
    built.ignores_load = varies_load && !built.call_times.is_empty() && !built.computes();
    Ok(built)
}

/// Parses the application definition and returns it with its source text.
fn application(
    Located { value, spot }: &Located<ApplicationDocument>,
    input: &ScenarioInput,
) -> Result<(Application, String), PlanBuildError> {
    let (application, text) = match value {
        ApplicationDocument::File(path) => {
            let bytes = input.read(path)?;
            let application = Application::parse(&path.display().to_string(), &bytes)?;
            (application, String::from_utf8_lossy(&bytes).into_owned())
        }
        ApplicationDocument::Inline(fields) => {
            let mut fields = fields.clone();
            fields.insert("apiVersion", "longhaul/v1".into());
            let text = fields.to_string();
            let application = Application::parse("application", text.as_bytes());
            // Locations in the generated text would mean nothing to the plan's author.
            let application = application
                .map_err(|error| (*spot, PlanErrorKind::Form(error.message().to_owned())))?;
            (application, text)
        }
    };
    if application.graph.requests.is_empty() {
        let what = "request type in the application's `requests`";
        return Err((*spot, PlanErrorKind::NoneOf(what)).into());
    }
    Ok((application, text))
}

/// Returns the duration and the warm-up.
pub(super) fn times(
    duration: &Located<FromStrValue<Span>>,
    warm_up: Option<&Located<FromStrValue<Span>>>,
) -> Result<(Span, Span), LocatedPlanError> {
    let second = Span::from_secs(1);
    let duration = bounded(
        duration,
        "duration",
        (second, MAX_DURATION),
        "from 1s to 1000000s",
    )?;
    let warm_up = match warm_up {
        None => Span::ZERO,
        Some(at) => {
            let bounds = (Span::ZERO, duration.saturating_sub(second));
            let wanted = "at least 1s less than the duration";
            bounded(at, "warmUp", bounds, wanted)?
        }
    };
    Ok((duration, warm_up))
}

pub(super) fn start(given: Option<&Located<String>>) -> Result<InitialPlacement, LocatedPlanError> {
    word(given, "start", &STARTS)
}

/// Refuses services that the application pins, but whose node the plan does not mention.
fn refuse_unplaced_stores(
    document: &ReschedulingDocument,
    application: &Application,
    input: &ScenarioInput,
) {
    let started = document
        .services
        .0
        .iter()
        .filter(|(_, settings)| settings.start.is_some());
    let named: Vec<&str> = (document.pinned.0.iter().map(|(name, _)| name))
        .chain(started.map(|(name, _)| name))
        .map(|name| name.value.as_str())
        .collect();

    let mut stores = application.pinned_names();
    stores.retain(|store| !named.contains(store));
    if let Some(first) = stores.first() {
        input.refuse_if_new(&format!(
            "the application pins {}, but the plan does not say where; name their nodes, as in \
             `pinned: {{{first}: NODE}}`",
            stores.join(", ")
        ));
    }
}

/// Returns the processing time of all services, which is zero if the calls have their own times.
fn processing_time(
    document: &ReschedulingDocument,
    application: &Application,
) -> Result<ServiceTime, LocatedPlanError> {
    if let Some(speed) = &document.service {
        return service_time(&speed.time);
    }

    let calls: usize = application
        .graph
        .requests
        .iter()
        .map(|kind| kind.calls.len())
        .sum();
    match calls - application.times.len() {
        0 => Ok(ServiceTime::Fixed(Span::ZERO)),
        untimed => {
            let message = format!(
                "missing field `service`, as {untimed} of the application's {calls} calls have no \
                 `time`; add `service: {{time: {{fixed: 1ms}}}}`"
            );
            Err((document.application.spot, PlanErrorKind::Form(message)))
        }
    }
}

/// Builds the scenario without its events.
fn without_events(
    document: &ReschedulingDocument,
    mut application: Application,
    input: &ScenarioInput,
) -> Result<ReschedulingScenario, PlanBuildError> {
    let (duration, warm_up) = times(&document.duration, document.warm_up.as_ref())?;
    let pinned = document
        .pinned
        .0
        .iter()
        .map(|(at, _)| service(&at.value, at.spot, &application.graph));
    let load = load(&document.load, duration, &application, input);
    let time = processing_time(document, &application);
    let ((capacities, time), (mut pinned, load)) = both(
        both(capacities(&document.nodes, input), time),
        both(all(pinned), load),
    )?;
    for service in &application.pinned {
        if !pinned.contains(service) {
            pinned.push(*service);
        }
    }
    if let Some(cpu) = document.service.as_ref().and_then(|speed| speed.cpu) {
        for service in &mut application.graph.services {
            service.cpu = cpu.into();
        }
    }
    // The time of a call includes its way within a node.
    let local_rtt = Rtt::from_micros(if application.times.is_empty() { 500 } else { 0 });
    let file = match &document.application.value {
        ApplicationDocument::File(path) => path.file_name().unwrap_or_default(),
        ApplicationDocument::Inline(_) => OsStr::new("defined in the plan"),
    };
    input.draws(NodeDraw::Order);
    Ok(ReschedulingScenario {
        layout: ServiceLayout::default(),
        load_test: LoadTest::default(),
        is_in_cluster: false,
        is_estimate: application.is_estimate,
        duration,
        warm_up,
        file: file.to_string_lossy().into_owned(),
        capacities,
        pinned,
        initial: start(document.start.as_ref())?,
        load,
        time,
        cores: cores(
            document
                .service
                .as_ref()
                .and_then(|speed| speed.cores.as_ref()),
        )?,
        timeout: document.timeout.map_or(Span::from_secs(3), |text| text.0),
        local_rtt: document.local_rtt.map_or(local_rtt, |text| text.0),
        start_time: document
            .start_time
            .map_or(Span::from_secs(2), |text| text.0),
        trigger: watch(&document.trigger, document.traffic.as_ref())?,
        cpu_share: cpu_share(document.cpu_share.as_ref(), &application.times)?.unwrap_or_default(),
        ignores_load: false,
        weights: application.weights,
        application: application.graph,
        call_times: application.times,
        text: String::new(),
        changes: Vec::new(),
    })
}

pub(super) fn load(
    at: &Located<LoadDocument>,
    duration: Span,
    application: &Application,
    input: &ScenarioInput,
) -> Result<Load, PlanBuildError> {
    let document = &at.value;
    let graph = &application.graph;
    let is_timed = document.arrivals.is_some() || !document.stages.is_empty();
    let source = match (document.rate, &document.trace) {
        (Some(rate), None) => {
            let kind = document.arrivals.as_ref();
            RequestSource::Drawn(profile(rate.0, kind, &document.stages, duration)?)
        }
        (None, Some(file)) if !is_timed => traced(file, document.mix.as_ref(), graph, input)?,
        _ => return Err((at.spot, PlanErrorKind::Load).into()),
    };
    Ok(Load {
        source,
        mix: match &document.mix {
            None => application.mix(),
            Some(at) => mix(at, application)?,
        },
    })
}

fn traced(
    file: &Located<PathBuf>,
    mix: Option<&Located<OrderedMap<f64>>>,
    graph: &ServiceGraph,
    input: &ScenarioInput,
) -> Result<RequestSource, PlanBuildError> {
    let kinds: Vec<Arc<str>> = graph
        .requests
        .iter()
        .map(|kind| kind.name.as_str().into())
        .collect();
    let (name, trace) = trace(file, &kinds, input)?;
    let to = "balancing experiments; in rescheduling, `service: {time: …}` sets the processing time of all services";
    if trace.slots().iter().any(|slot| slot.work.is_some()) {
        let field = "a processing time in a trace";
        return Err((file.spot, PlanErrorKind::Belongs { field, to }).into());
    }
    if let Some(mix) = mix.filter(|_| trace.has_kinds()) {
        let to = "traces without the column `request`";
        return Err((mix.spot, PlanErrorKind::Belongs { field: "mix", to }).into());
    }
    Ok(RequestSource::Traced { file: name, trace })
}

/// Normalizes the weights of the request kinds into fractions that sum to 1.
fn mix(
    at: &Located<OrderedMap<f64>>,
    application: &Application,
) -> Result<Vec<f64>, LocatedPlanError> {
    let graph = &application.graph;
    let kinds = &graph.requests;
    let mut mix = vec![0.0; kinds.len()];
    for (name, weight) in &at.value.0 {
        let Some(kind) = kinds.iter().position(|kind| kind.name == name.value) else {
            let known = format!("; expected one of {}", graph.operations().0.join(", "));
            return Err(unknown(name.spot, "request type", &name.value, known));
        };
        if !(0.0..=1e6).contains(weight) {
            return Err(out_of_range(
                name.spot,
                "a weight",
                weight,
                "from 0 to 1000000",
            ));
        }
        for (variant, share) in application.variants(kind) {
            mix[variant] += weight * share;
        }
    }
    let sum: f64 = mix.iter().sum();
    if sum <= 0.0 {
        let what = "the sum of all weights";
        return Err(out_of_range(at.spot, what, &sum, "more than 0"));
    }
    Ok(mix.into_iter().map(|weight| weight / sum).collect())
}

pub(super) fn watch(
    document: &TriggerDocument,
    traffic: Option<&Located<String>>,
) -> Result<TriggerSettings, LocatedPlanError> {
    let every = bounded(
        &document.every,
        "every",
        (Span::from_millis(100), MAX_DURATION),
        "at least 100ms",
    )?;
    let window = bounded(
        &document.window,
        "window",
        (every, MAX_DURATION),
        "at least as long as `every`",
    )?;
    // A shorter cool-down would use traffic from before the last moves.
    let cool_down = bounded(
        &document.cool_down,
        "coolDown",
        (window, MAX_DURATION),
        "at least as long as `window`",
    )?;
    Ok(TriggerSettings {
        every,
        window,
        rule: Rule {
            target: document.target.0,
            errors: document.errors.map_or(1.0, |text| text.0.as_f64()),
            cool_down,
            least_gain: document.least_gain.map_or(0.0, |text| text.0.as_f64()),
        },
        traffic: word(traffic, "traffic", &TRAFFIC_UNITS)?,
    })
}
