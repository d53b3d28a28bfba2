//! The `--trace` of `longhaul wrap`: a replay between its two nodes.

use std::path::Path;
use std::time::Duration;

use super::TimelineLoadError;
use super::rate_trace::{self, ParseTargetError, RateTrace, parse_path};
use longhaul_agent::intent::NodeIntent;
use longhaul_core::topology::NodeName;
use longhaul_formats::RttSplit;
use longhaul_network::intended::{NameScope, Rules};
use longhaul_network::timeline::{
    ReplaySchedule, Timeline, Trace, TraceInput, TraceOptions, TraceSelection, TraceTarget,
    parse_deliveries,
};
use longhaul_shaping::{BackendChoice, Row};
use longhaul_testbed::{OperationError, Testbed};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub fn parse_ends(text: &str) -> Result<[NodeName; 2], ParseTargetError> {
    match parse_path(text)? {
        TraceTarget::Path(from, to) => Ok([from, to]),
        TraceTarget::Link { .. } => Err(ParseTargetError::NoPath),
    }
}

/// Parses a `window` of `file` as the timeline of both directions. `ends` selects two of its nodes.
pub fn load(
    file: &Path,
    input: TraceInput<'_>,
    window: TraceSelection,
    ends: Option<[NodeName; 2]>,
    scope: &NameScope,
    on_note: &dyn Fn(&str),
) -> Result<Timeline, TimelineLoadError> {
    let names = [0, 1].map(|node| scope.nodes[node].name.clone());
    let [client, server] = names.clone();
    let name = file.display().to_string();
    let table = match input {
        TraceInput::Table(text) => Some(text),
        TraceInput::Recording(_) => None,
    };
    if table.is_some_and(|text| parse_deliveries(&name, text).is_ok()) {
        if window.is_given() {
            return Err(TimelineLoadError::WindowForDeliveries { name });
        }
        if ends.is_some() {
            return Err(TimelineLoadError::PathForDeliveries { name });
        }
        let directions = [(client.clone(), server.clone()), (server, client)];
        let options = directions.map(|(from, to)| RateTrace {
            target: TraceTarget::Path(from, to),
            file: file.to_owned(),
        });
        let mut trace = Trace::empty(&name);
        let schedule = ReplaySchedule {
            length: Some(rate_trace::add(&options, &mut trace, None, on_note)?),
            ..ReplaySchedule::default()
        };
        return Ok(Timeline::from_trace(names.to_vec(), &trace)?.paced(schedule)?);
    }
    let nameless = TraceTarget::Path(client, server);
    let mut options = TraceOptions {
        file: &name,
        split: Some(RttSplit::Halves),
        selection: window,
        ..TraceOptions::default()
    };
    let trace = match (input.parse(&options), table) {
        (Err(error), Some(text)) if error.lacks_names() => {
            options.target = Some(&nameless);
            TraceInput::Table(text).parse(&options)?
        }
        (Err(error), _) if error.is_no_trace() => {
            return Err(TimelineLoadError::MissingTime { name });
        }
        (Err(error), _) if error.is_too_long() => return Err(TimelineLoadError::TooLong(error)),
        (trace, _) => trace?,
    };
    for note in trace.notes() {
        on_note(&format!("{name}: {note}"));
    }
    let trace = trace
        .between(ends, &names)
        .map_err(|source| TimelineLoadError::Ends {
            name: name.clone(),
            source,
        })?;
    if let Some(warning) = trace.burst_length_warning(None) {
        on_note(&warning);
    }
    for series in trace.delay_series() {
        let first = series.samples.iter().find(|(_, delay)| delay.is_some());
        if let Some((at, _)) = first.filter(|(at, _)| at.as_nanos() > 0) {
            on_note(&format!(
                "{name} has no delay from {} to {} before {at}; unless an option sets one, add a line at time 0",
                series.from, series.to
            ));
        }
    }
    Ok(Timeline::from_trace(names.to_vec(), &trace)?)
}

/// Returns the rows of the timeline's first step.
pub fn first_rows(timeline: &Timeline, scope: &NameScope) -> Vec<Row> {
    let first = timeline.intents().next().unwrap_or_default();
    (0..scope.nodes.len())
        .map(|node| first.row(&scope.nodes, node))
        .collect()
}

/// Starts the replay beneath `rules`, and waits until its first step is in force.
pub fn start(
    testbed: &mut dyn Testbed,
    timeline: &Timeline,
    rules: &Rules,
    scope: &NameScope,
    backends: &[BackendChoice],
) -> Result<(), OperationError> {
    // The rules hold from the start, even if the trace's first line comes later.
    testbed.apply(
        NodeIntent::for_all(vec![Row::default(); backends.len()], rules, scope),
        backends,
    )?;
    testbed.order_replay(rules, scope, "--trace", timeline, backends)?;
    let start = testbed.begin_replay()?;
    let starts_at_once = timeline
        .steps()
        .first()
        .is_some_and(|step| step.at.as_nanos() == 0);
    std::thread::sleep(Duration::from_nanos(
        start.start_ns.saturating_sub(testbed.now_ns()),
    ));
    loop {
        let statuses = testbed.status()?;
        let mut replays = statuses.iter().filter_map(|status| status.replay.as_ref());
        if !starts_at_once || replays.all(|replay| replay.last.is_some()) {
            return Ok(());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
