//! Plan fields shared by several experiment kinds.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Deserialize;

use longhaul_core::text_decoding::decode;
use longhaul_core::topology::{NodeName, lookup};
use longhaul_core::units::Span;
use longhaul_core::yaml::{FromStrValue, Located, YamlLocation};
use longhaul_dataplane::workload::load::{RequestTrace, TraceError};
use longhaul_dataplane::workload::{
    ArrivalProcess, RateProfile, RateRamp, RequestRate, ServiceTime,
};
use longhaul_experiment::plan::{
    LocatedPlanError, PlanBuildError, PlanErrorKind, ScenarioInput, Topology, out_of_range,
};
use longhaul_experiment::time_scale::TimeScale;
use longhaul_formats::{ReadOptions, parse};
use longhaul_matrix::DelayMatrix;

pub(crate) const ARRIVALS: [(&str, ArrivalProcess); 2] = [
    ("poisson", ArrivalProcess::Poisson),
    ("fixed", ArrivalProcess::Fixed),
];

/// Maximum duration of an experiment.
pub(crate) const MAX_DURATION: Span = Span::from_secs(1_000_000);

/// A service time distribution as written in a plan.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) enum ServiceTimeDocument {
    /// Constant time, such as 5ms.
    Fixed(FromStrValue<Span>),
    /// Log-normally distributed times.
    LogNormal(LogNormalDocument),
    /// Mean of exponentially distributed times.
    Exponential(FromStrValue<Span>),
    /// Times that are drawn from a file. Only for load balancing.
    Measured(MeasuredTimesDocument),
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct MeasuredTimesDocument {
    /// Table with a column of times, such as `work_ms`.
    pub(crate) file: Located<PathBuf>,
    /// The mean to which the times are scaled.
    pub(crate) mean: Option<Located<FromStrValue<Span>>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct LogNormalDocument {
    /// Mean of the times, such as 5ms.
    mean: FromStrValue<Span>,
    /// Coefficient of variation of the times, from 0 to 10.
    cv: f64,
}

pub(crate) fn service_time(
    at: &Located<ServiceTimeDocument>,
) -> Result<ServiceTime, LocatedPlanError> {
    match &at.value {
        ServiceTimeDocument::Measured(_) => {
            let to = "balancing";
            Err((
                at.spot,
                PlanErrorKind::Belongs {
                    field: "measured",
                    to,
                },
            ))
        }
        ServiceTimeDocument::Fixed(time) => Ok(ServiceTime::Fixed(time.0)),
        ServiceTimeDocument::Exponential(mean) => Ok(ServiceTime::Exponential(mean.0)),
        ServiceTimeDocument::LogNormal(LogNormalDocument { mean, cv }) => {
            if !(0.0..=10.0).contains(cv) {
                return Err(out_of_range(at.spot, "cv", cv, "from 0 to 10"));
            }
            Ok(ServiceTime::LogNormal {
                mean: mean.0,
                cv: *cv,
            })
        }
    }
}

/// Describes a service time in a phrase.
pub(crate) fn describe_time(time: ServiceTime) -> String {
    match time {
        ServiceTime::Fixed(time) => format!("{time}, constant"),
        ServiceTime::LogNormal { mean, cv } => {
            format!("log-normal, mean {mean}, coefficient of variation {cv}")
        }
        ServiceTime::Exponential(mean) => format!("exponential, mean {mean}"),
    }
}

/// A load stage as written in a plan.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct LoadStageDocument {
    /// Duration of the ramp. 0s makes a step.
    #[serde(rename = "for")]
    span: FromStrValue<Span>,
    /// Rate at the end of the ramp, such as 100/s.
    to: FromStrValue<RequestRate>,
}

/// Maximum number of stages of a load.
const MAX_STAGES: usize = 1_000;

/// Builds a load profile from an initial `rate` and `stages`, which must start by `end`.
pub(crate) fn profile(
    rate: RequestRate,
    kind: Option<&Located<String>>,
    stages: &[Located<LoadStageDocument>],
    end: Span,
) -> Result<RateProfile, LocatedPlanError> {
    let mut begin = Span::ZERO;
    for (index, stage) in stages.iter().enumerate() {
        if index == MAX_STAGES {
            let wanted = "at most 1000";
            return Err(out_of_range(
                stage.spot,
                "number of stages",
                &stages.len(),
                wanted,
            ));
        }
        if begin > end {
            return Err((stage.spot, PlanErrorKind::AfterEnd { at: begin, end }));
        }
        begin = begin + stage.value.span.0;
    }
    let stages = stages.iter().map(|stage| RateRamp {
        span: stage.value.span.0,
        to: stage.value.to.0,
    });
    Ok(RateProfile {
        pace: rate,
        arrivals: arrivals(kind)?,
        stages: stages.collect(),
    })
}

/// Describes a load profile in a phrase such as `10/s, Poisson, to 100/s within 60s`.
pub(crate) fn describe_profile(profile: &RateProfile) -> String {
    let arrivals = match profile.arrivals {
        ArrivalProcess::Fixed => "evenly",
        ArrivalProcess::Poisson => "Poisson",
    };
    let mut text = format!("{}, {arrivals}", profile.pace);
    for RateRamp { span, to } in &profile.stages {
        let stage = if *span == Span::ZERO {
            format!(", then a step to {to}")
        } else {
            format!(", then a ramp to {to} over {span}")
        };
        text.push_str(&stage);
    }
    text
}

/// Reads a trace file and returns its name and requests. Request kinds must be among `kinds`.
pub(crate) fn trace(
    at: &Located<PathBuf>,
    kinds: &[Arc<str>],
    input: &ScenarioInput,
) -> Result<(String, RequestTrace), PlanBuildError> {
    let file = at.value.display().to_string();
    let bytes = input.read(&at.value)?;
    let text = decode(&bytes).map_err(|problem| {
        let message = format!("{file}: {problem}");
        (at.spot, PlanErrorKind::Form(message))
    })?;
    let trace = RequestTrace::parse(&text, kinds).map_err(|problem| {
        let field = "the trace column `request`";
        let to = "rescheduling";
        let file = file.clone();
        let problem = match problem {
            TraceError::NoApplication => PlanErrorKind::Belongs { field, to },
            problem => PlanErrorKind::Trace { file, problem },
        };
        (at.spot, problem)
    })?;
    if trace.slots().is_empty() {
        return Err((at.spot, PlanErrorKind::NoneOf("request in the trace")).into());
    }
    Ok((file, trace))
}

/// Validates the number of cores of a service, which defaults to 1.
pub(crate) fn cores(at: Option<&Located<u32>>) -> Result<usize, LocatedPlanError> {
    match at {
        None => Ok(1),
        Some(at) if (1..=1_024).contains(&at.value) => Ok(at.value as usize),
        Some(at) => Err(out_of_range(at.spot, "cores", &at.value, "from 1 to 1024")),
    }
}

fn arrivals(at: Option<&Located<String>>) -> Result<ArrivalProcess, LocatedPlanError> {
    word(at, "arrival process", &ARRIVALS)
}

/// Looks up a keyword in a table of choices. If no keyword is given, the first choice is used.
pub(crate) fn word<T: Copy>(
    given: Option<&Located<String>>,
    what: &'static str,
    keywords: &[(&str, T)],
) -> Result<T, LocatedPlanError> {
    let Some(at) = given else {
        return Ok(keywords[0].1);
    };
    if let Some((_, meaning)) = keywords.iter().find(|(word, _)| *word == at.value) {
        return Ok(*meaning);
    }
    let known: Vec<&str> = keywords.iter().map(|(word, _)| *word).collect();
    let known = format!("; expected {}", known.join(" or "));
    Err(unknown(at.spot, what, &at.value, known))
}

/// Returns an error for an unknown name. `known` is appended to the message, and lists the valid
/// names or says where to find them.
pub(crate) fn unknown(
    location: YamlLocation,
    what: &'static str,
    name: &str,
    known: String,
) -> LocatedPlanError {
    let name = name.to_owned();
    (location, PlanErrorKind::Unknown { what, name, known })
}

/// Checks that a duration is within bounds. `wanted` describes the bounds in the error message.
pub(crate) fn bounded(
    at: &Located<FromStrValue<Span>>,
    what: &'static str,
    (min, max): (Span, Span),
    wanted: &'static str,
) -> Result<Span, LocatedPlanError> {
    let span = at.value.0;
    if (min..=max).contains(&span) {
        Ok(span)
    } else {
        Err(out_of_range(at.spot, what, &span, wanted))
    }
}

/// Reads the delay matrix of an event and checks that its nodes match every topology.
pub(crate) fn event_matrix(
    input: &ScenarioInput,
    path: &Path,
    location: YamlLocation,
) -> Result<ReplacementMatrix, PlanBuildError> {
    let name = path.display().to_string();
    let matrix = parse(&name, &input.read(path)?, ReadOptions::default())?;
    for topology in input.topologies {
        if topology.matrix.names() != matrix.names() {
            let known = format!(" with the same nodes as topology {}", topology.name);
            return Err(unknown(location, "matrix", &name, known).into());
        }
    }
    let file = path
        .file_name()
        .unwrap_or(path.as_os_str())
        .to_string_lossy()
        .into_owned();
    let mut by_topology = input.event_delays(&matrix)?;
    let matrix = by_topology.first().cloned().unwrap_or(matrix);
    if by_topology.iter().all(|own| *own == matrix) {
        by_topology.clear();
    }
    Ok(ReplacementMatrix {
        file,
        matrix,
        by_topology,
    })
}

/// Delays that replace those of the topology.
#[derive(Debug, Clone, PartialEq)]
pub struct ReplacementMatrix {
    /// Name of the file that the delays were read from.
    pub file: String,
    /// The delays in the first topology.
    pub matrix: DelayMatrix,
    /// Empty unless the topologies scale the delays differently.
    by_topology: Vec<DelayMatrix>,
}

impl ReplacementMatrix {
    pub(crate) fn in_topology(&self, index: usize) -> &DelayMatrix {
        self.by_topology.get(index).unwrap_or(&self.matrix)
    }

    /// Returns one matrix for each topology, or one for all.
    pub(crate) fn matrices(&self) -> &[DelayMatrix] {
        if self.by_topology.is_empty() {
            std::slice::from_ref(&self.matrix)
        } else {
            &self.by_topology
        }
    }

    /// Fails if a testbed cannot emulate the delays at this time scale.
    pub(crate) fn check(&self, scale: TimeScale) -> Result<(), PlanErrorKind> {
        self.matrices()
            .iter()
            .try_for_each(|matrix| scale.check(matrix))
    }

    /// Returns the name of [`Self::matrix`] in a report.
    pub(crate) fn label(&self) -> String {
        if self.by_topology.is_empty() {
            self.file.clone()
        } else {
            format!("{} in the first topology", self.file)
        }
    }

    pub(crate) fn describe(&self) -> String {
        format!("the delays of {}", self.file)
    }
}

/// Fails if a topology has more than delays, which a deployed application does not support.
pub(crate) fn delays_only(input: &ScenarioInput) -> Result<(), PlanBuildError> {
    if input
        .topologies
        .iter()
        .all(|topology| !topology.has_impairments())
    {
        return Ok(());
    }
    let problem = PlanErrorKind::Belongs {
        field: "a topology with more than delays",
        to: "synthetic applications, and not to one that is deployed in a cluster",
    };
    Err((input.spot("topologies"), problem).into())
}

/// Completes the message that there is no node `name` with the topology and the nodes that it has.
pub(crate) fn node_hint(topology: &Topology, name: &str) -> String {
    let known: Vec<&str> = topology
        .matrix
        .names()
        .iter()
        .map(NodeName::as_str)
        .collect();
    format!(
        " in {}; {}",
        topology.name,
        lookup::suggest_or_list(name, &known)
    )
}
