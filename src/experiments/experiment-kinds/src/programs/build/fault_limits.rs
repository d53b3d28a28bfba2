//! Builds the bounds within which trials draw their faults.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

use super::super::LongRunningProgram;
use super::super::fault::{FaultKind, MAX_FAULTS, MAX_SKEW};
use super::super::plan_schema::{FaultsDocument, NamesOrFields, WordList};
use super::super::random_faults::{FaultCandidates, FaultLimits, FaultMix};
use super::events::targets;
use super::{EventScope, invalid, service};
use crate::shared_plan_fields::{MAX_DURATION, bounded, unknown};
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::Span;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_experiment::plan::{LocatedPlanError, out_of_range};

const MILLISECOND: Span = Span::from_millis(1);
/// By default a trial has up to one fault for each such time, within [`DEFAULT_MAX_COUNT`].
const TIME_PER_FAULT: Span = Span::from_secs(5);
const DEFAULT_MAX_COUNT: RangeInclusive<u64> = 4..=20;
const DEFAULT_LENGTHS: RangeInclusive<Span> = Span::from_millis(100)..=Span::from_secs(60);
const DEFAULT_SKEW: Span = Span::from_secs(60);

/// Returns `None` if the list of kinds is empty.
pub(super) fn limits(
    Located { value, spot }: &Located<NamesOrFields<FaultsDocument>>,
    duration: Span,
    servers: &[LongRunningProgram],
    scope: &EventScope,
) -> Result<Option<FaultLimits>, LocatedPlanError> {
    let short;
    let document = match value {
        NamesOrFields::Fields(document) => &**document,
        NamesOrFields::Names(names) => {
            let (value, location) = (names.clone(), *spot);
            short = FaultsDocument {
                kinds: Some(Located {
                    value,
                    spot: location,
                }),
                ..FaultsDocument::default()
            };
            &short
        }
    };
    let kinds = kinds(document, *spot)?;
    if kinds.is_empty() {
        return Ok(None);
    }
    let window = window(document, duration, *spot)?;
    let room = window.end().saturating_sub(*window.start());
    let on = document.on.as_ref();
    let skew = document.skew.as_ref();
    let limits = FaultLimits {
        kinds,
        programs: programs(document, scope)?,
        on: on.map(|on| targets(on, scope)).transpose()?,
        count: count(document, room)?,
        lengths: lengths(document, room)?,
        window,
        max_victims: match &document.victims {
            Some(Located { value: 0, spot }) => {
                return Err(out_of_range(*spot, "victims", &0, "at least 1"));
            }
            victims => victims.as_ref().map_or(usize::MAX, |at| at.value),
        },
        mix: FaultMix {
            may_add: document.count.is_none(),
        },
        may_overlap: document.overlap.unwrap_or(true),
        max_skew: skew.map_or(Ok(DEFAULT_SKEW), |at| {
            bounded(at, "skew", (MILLISECOND, MAX_SKEW), "from 1ms to a year")
        })?,
    };
    match problem(&limits, servers, scope) {
        Some(message) => Err(invalid(*spot, message)),
        None => Ok(Some(limits)),
    }
}

fn kinds(
    document: &FaultsDocument,
    location: YamlLocation,
) -> Result<Vec<FaultKind>, LocatedPlanError> {
    let known = FaultKind::ALL.map(|(name, _)| name).join(", ");
    let Some(at) = &document.kinds else {
        return Err(invalid(
            location,
            format!("`faults` needs `kinds`; choose from {known}"),
        ));
    };
    let kinds = at.value.0.iter().map(|name| {
        let kind = FaultKind::ALL.into_iter().find(|(known, _)| known == name);
        kind.map(|(_, kind)| kind)
            .ok_or_else(|| unknown(at.spot, "fault", name, format!("; expected one of {known}")))
    });
    kinds.collect()
}

fn programs(document: &FaultsDocument, scope: &EventScope) -> Result<Vec<usize>, LocatedPlanError> {
    let Some(Located { value, spot }) = &document.programs else {
        return Ok((0..scope.programs.len()).collect());
    };
    let names = value.0.iter().cloned();
    names
        .map(|value| service(&Located { value, spot: *spot }, scope.programs))
        .collect()
}

/// Returns the time for faults, in whole milliseconds. By default the last quarter of a trial is
/// left for recovery.
fn window(
    document: &FaultsDocument,
    duration: Span,
    location: YamlLocation,
) -> Result<RangeInclusive<Span>, LocatedPlanError> {
    let from = document.from.as_ref().map_or(Span::ZERO, |at| at.value.0);
    let until = match &document.until {
        Some(at) => bounded(at, "until", (Span::ZERO, duration), "at most the duration")?,
        None => Span::from_nanos(duration.as_nanos() / 4 * 3),
    };
    let from = Span::from_millis(from.as_nanos().div_ceil(1_000_000));
    let until = Span::from_millis(until.as_nanos() / 1_000_000);
    if from >= until {
        let message =
            format!("the fault window from {from} to {until} is empty; change `from` or `until`");
        return Err(invalid(location, message));
    }
    Ok(from..=until)
}

fn count(document: &FaultsDocument, room: Span) -> Result<RangeInclusive<usize>, LocatedPlanError> {
    let Some(at) = &document.count else {
        let (low, high) = DEFAULT_MAX_COUNT.into_inner();
        let most = (room.as_nanos() / TIME_PER_FAULT.as_nanos()).clamp(low, high);
        return Ok(1..=usize::try_from(most).unwrap_or(1));
    };
    range(at, "count", &(0..=MAX_FAULTS), "[1, 4]")
}

fn lengths(
    document: &FaultsDocument,
    room: Span,
) -> Result<RangeInclusive<Span>, LocatedPlanError> {
    let Some(at) = &document.lengths else {
        let (low, high) = DEFAULT_LENGTHS.into_inner();
        return Ok(low.min(room)..=high.min(room));
    };
    let (low, high) = range(at, "for", &(MILLISECOND..=MAX_DURATION), "[200ms, 2s]")?.into_inner();
    if low > room {
        let message = format!(
            "a fault that lasts {low} does not fit into the {room} between `from` and `until`"
        );
        return Err(invalid(at.spot, message));
    }
    Ok(low..=high.min(room))
}

/// Parses one value, or the least and the greatest.
fn range<T: FromStr + Ord + Copy + Display>(
    at: &Located<WordList>,
    field: &str,
    bounds: &RangeInclusive<T>,
    example: &str,
) -> Result<RangeInclusive<T>, LocatedPlanError> {
    let values = at.value.0.iter().map(|text| {
        let value = text.parse().ok().filter(|value| bounds.contains(value));
        value.ok_or_else(|| {
            let (text, low, high) = (excerpt(text), bounds.start(), bounds.end());
            let message = format!("{field} is `{text}`, but must be from {low} to {high}");
            invalid(at.spot, message)
        })
    });
    match values.collect::<Result<Vec<T>, _>>()?[..] {
        [only] => Ok(only..=only),
        [low, high] if low <= high => Ok(low..=high),
        _ => Err(invalid(
            at.spot,
            format!("`{field}` must be one value, or a minimum and a maximum such as {example}"),
        )),
    }
}

/// Returns an error message if a kind has no victims in a topology, or too few faults fit.
fn problem(
    limits: &FaultLimits,
    programs: &[LongRunningProgram],
    scope: &EventScope,
) -> Option<String> {
    for topology in scope.topologies {
        let nodes = topology.matrix.names();
        for kind in &limits.kinds {
            if *kind == FaultKind::Partition && nodes.len() < 2 {
                return Some(format!(
                    "a partition needs two nodes, but topology {} has only one",
                    topology.name
                ));
            }
            if limits
                .candidates(*kind, FaultCandidates { programs, nodes })
                .is_empty()
            {
                let noun = kind.noun();
                return Some(format!(
                    "a {noun} fault needs a program from `start` on at least one of its target nodes"
                ));
            }
        }
    }
    let room = limits.window.end().saturating_sub(*limits.window.start()) + MILLISECOND;
    let (count, length) = (limits.count.start(), limits.lengths.start());
    let fitting = room.as_nanos() / (*length + MILLISECOND).as_nanos();
    if !limits.may_overlap && fitting < *count as u64 {
        return Some(format!(
            "{count} faults that last {length} each do not fit without overlap; lower `count` or `for`"
        ));
    }
    None
}
