//! The `--rate-trace` option, which makes the rate of a path or link follow a Mahimahi trace.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use super::TimelineLoadError;
use longhaul_agent::replay::now_ns;
use longhaul_core::limited_reader;
use longhaul_core::topology::{NameError, NodeName, lookup};
use longhaul_core::units::Span;
use longhaul_network::timeline::{
    DeliveryTrace, MAX_TRACE_RATIO, Trace, TraceTarget, parse_delivery_instants,
};
use longhaul_shaping::DeliveryTimes;

/// A path or link and its trace file, written as `phone,server=up.trace`.
#[derive(Debug, Clone)]
pub struct RateTrace {
    pub(super) target: TraceTarget,
    pub(super) file: PathBuf,
}

#[derive(Debug, thiserror::Error)]
pub enum ParseTargetError {
    #[error("expected FROM,TO=FILE, such as phone,server=up.trace")]
    NoFile,
    #[error("expected FROM,TO, such as phone,server")]
    NoPath,
    #[error(transparent)]
    Name(#[from] NameError),
}

pub fn parse_path(text: &str) -> Result<TraceTarget, ParseTargetError> {
    let (from, to) = text.split_once(',').ok_or(ParseTargetError::NoPath)?;
    Ok(TraceTarget::Path(from.parse()?, to.parse()?))
}

pub fn parse_link(text: &str) -> Result<TraceTarget, ParseTargetError> {
    let (name, from) = text
        .split_once('@')
        .map_or((text, None), |(name, from)| (name, Some(from)));
    Ok(TraceTarget::Link {
        name: name.parse::<NodeName>()?.to_string(),
        from: from.map(str::to_owned),
    })
}

impl FromStr for RateTrace {
    type Err = ParseTargetError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (target, file) = text.split_once('=').ok_or(ParseTargetError::NoFile)?;
        let parse = if target.contains(',') {
            parse_path
        } else {
            parse_link
        };
        Ok(Self {
            target: parse(target)?,
            file: file.into(),
        })
    }
}

/// Checks that each option names another link, or another path between the `known` nodes and
/// regions of `file`.
pub(super) fn check(
    options: &[RateTrace],
    file: &Path,
    known: &[&str],
) -> Result<(), TimelineLoadError> {
    for (index, option) in options.iter().enumerate() {
        let what = match &option.target {
            TraceTarget::Link { name, .. } => format!("link `{name}`"),
            TraceTarget::Path(from, to) => {
                for name in [from, to] {
                    if !known.contains(&name.as_str()) {
                        return Err(TimelineLoadError::UnknownNode {
                            node: name.clone(),
                            file: file.to_owned(),
                            hint: lookup::suggest_or_list(name.as_str(), known),
                        });
                    }
                }
                if from == to {
                    return Err(TimelineLoadError::SameEnds(from.clone()));
                }
                format!("the path from `{from}` to `{to}`")
            }
        };
        let mut earlier = options[..index].iter();
        if earlier.any(|earlier| earlier.target == option.target && earlier.file != option.file) {
            return Err(TimelineLoadError::DuplicateTarget(what));
        }
    }
    Ok(())
}

/// Adds the delivery traces to `trace`, and returns the length of the longest of all. If
/// `needs_rates` gives a reason, deliveries are converted to rates.
pub(super) fn add(
    options: &[RateTrace],
    trace: &mut Trace,
    needs_rates: Option<&str>,
    on_note: &dyn Fn(&str),
) -> Result<Span, TimelineLoadError> {
    let mut files = Vec::new();
    for RateTrace { file, .. } in options {
        files.push(parse_delivery_instants(
            &file.display().to_string(),
            &read_text(file)?,
        )?);
    }
    let length = files
        .iter()
        .filter_map(|instants| instants.last().copied())
        .map(Span::from_millis)
        .fold(trace.length(), Span::max);
    // JSON numbers are exact up to 2^53, so microseconds identify the run.
    let run = now_ns() / 1_000;
    let times: Result<Vec<_>, _> = files
        .iter()
        .map(|instants| DeliveryTimes::new(instants, run))
        .collect();
    let mut targets = options.iter().map(|option| &option.target);
    let has_link = targets.any(|target| matches!(target, TraceTarget::Link { .. }));
    let needs_rates =
        needs_rates.or(has_link.then_some("a link cannot replay individual packet deliveries"));
    if let (None, Ok(times)) = (needs_rates, times) {
        for (option, times) in options.iter().zip(times) {
            if let TraceTarget::Path(from, to) = &option.target {
                trace.add_deliveries([from.clone(), to.clone()], times, length);
            }
        }
        return Ok(length);
    }
    let reason =
        needs_rates.unwrap_or("a --rate-trace file is too long to replay packet by packet");
    on_note(&format!(
        "{reason}, so the bandwidth is averaged over 100 ms"
    ));
    for (option, instants) in options.iter().zip(&files) {
        let deliveries = DeliveryTrace::from_instants(instants);
        // A constant rate does not need to be repeated.
        if deliveries.rates.len() != 1
            && length.as_nanos() / deliveries.length.as_nanos() > MAX_TRACE_RATIO
        {
            return Err(TimelineLoadError::UnequalLengths);
        }
        match &option.target {
            TraceTarget::Path(from, to) => {
                trace.add_rates(&[from.clone(), to.clone()], &deliveries, length);
            }
            TraceTarget::Link { name, from } => {
                trace.add_link_rates((name, from.as_deref()), &deliveries, length);
            }
        }
    }
    Ok(length)
}

fn read_text(file: &Path) -> Result<String, TimelineLoadError> {
    limited_reader::read(file).map_err(|problem| TimelineLoadError::RateFile {
        file: file.to_owned(),
        problem,
    })
}
