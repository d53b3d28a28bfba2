//! Expands a plan's timeline into events, including repetitions and the ends of temporary changes.

use crate::shared_plan_fields::MAX_DURATION;
use longhaul_core::units::{Moment, Span};
use longhaul_core::yaml::{FromStrValue, Located, YamlLocation};
use longhaul_experiment::link_change_event::{
    EventPathEffect, LinkChangeEvent, PathTracker, PlanEvent,
};
use longhaul_experiment::plan::{
    LocatedPlanError, PlanBuildError, PlanErrorKind, ScenarioInput, TimelineEntryDocument, both,
    check_all, failure_of, label, out_of_range,
};

/// Maximum number of times that one timeline entry may repeat.
const MAX_OCCURRENCES: u64 = longhaul_experiment::plan::MAX_REPETITIONS as u64;

/// Returns a plan's events up to `end`, sorted by time and with their effects on paths resolved.
pub(crate) fn timeline<E, C: PlanEvent>(
    input: &ScenarioInput,
    entries: &[Located<TimelineEntryDocument<E>>],
    end: Span,
    mut change: impl FnMut(&E, YamlLocation) -> Result<C, PlanBuildError>,
) -> Result<Vec<(Moment, C)>, PlanBuildError> {
    let recorded = input.recorded.iter().filter(|change| change.value.0 <= end);
    let mut events: Vec<_> = recorded
        .map(
            |Located {
                 value: (at, rule),
                 spot,
             }| (*at, *spot, C::from_link(LinkChangeEvent::new(rule))),
        )
        .collect();
    let mut errors = Vec::new();
    for entry in entries {
        match expand(input, entry, end, events.len(), &mut change) {
            Ok(own) => events.extend(own),
            Err(error) => errors.push(Some(error)),
        }
    }
    check_all(errors)?;
    let mut convergence = Vec::new();
    for (at, location, change) in &mut events {
        if let EventPathEffect::Link(link) = change.on_paths() {
            let later = link.convergence(input).into_iter();
            convergence
                .extend(later.map(|(after, link)| (*at + after, *location, C::from_link(link))));
        }
    }
    events.extend(convergence.into_iter().filter(|(at, ..)| *at <= end));
    events.sort_by_key(|(at, ..)| *at);
    let mut paths = PathTracker::new(input);
    let followed = events
        .iter_mut()
        .map(|(_, location, change)| failure_of(paths.follow(change.on_paths(), *location)));
    check_all(followed)?;
    let events = events
        .into_iter()
        .map(|(at, _, change)| (Moment::START + at, change));
    Ok(events.collect())
}

/// Expands a timeline entry into one event per occurrence, plus the events that end temporary
/// changes. `number` is the count of earlier events.
fn expand<E, C: PlanEvent>(
    input: &ScenarioInput,
    entry: &Located<TimelineEntryDocument<E>>,
    end: Span,
    number: usize,
    change: &mut impl FnMut(&E, YamlLocation) -> Result<C, PlanBuildError>,
) -> Result<Vec<(Span, YamlLocation, C)>, PlanBuildError> {
    let Located { value, spot } = &entry.value.event;
    let (times, first) = both(moments(entry, end), change(value, *spot))?;
    let label = entry.value.label.as_ref().map(label).transpose()?;

    let mut first = Some(first);
    let mut events = Vec::new();
    for at in times {
        let mut current = match first.take() {
            Some(first) => first,
            None => change(value, *spot)?,
        };
        let last = match &entry.value.lasts {
            Some(lasts) => Some(ending(&mut current, number + events.len(), lasts)?),
            None => None,
        };
        events.push((at, *spot, current));
        let last = last.map(|(lasts, change)| (at + lasts, *spot, change));
        let last = last.filter(|(at, ..)| *at <= end);
        if let Some(label) = &label {
            input.label_event(Moment::START + at, label.clone());
            if let Some((at, ..)) = last {
                input.label_event(Moment::START + at, format!("end of {label}"));
            }
        }
        events.extend(last);
    }
    Ok(events)
}

/// Makes a change temporary. Returns its duration and the event that ends it.
fn ending<C: PlanEvent>(
    change: &mut C,
    number: usize,
    lasts: &Located<FromStrValue<Span>>,
) -> Result<(Span, C), LocatedPlanError> {
    if let Some(end) = change.end(number) {
        return Ok((lasts.value.0, end));
    }
    let EventPathEffect::Link(link) = change.on_paths() else {
        let field = "for";
        let to = C::TEMPORARY;
        return Err((lasts.spot, PlanErrorKind::Belongs { field, to }));
    };
    let end = C::from_link(link.until(number));
    Ok((lasts.value.0, end))
}

/// Returns the times at which an entry occurs.
fn moments<E>(
    entry: &Located<TimelineEntryDocument<E>>,
    end: Span,
) -> Result<Vec<Span>, LocatedPlanError> {
    let TimelineEntryDocument {
        at,
        every,
        from,
        until,
        event,
        ..
    } = &entry.value;
    let (first, every) = match (at, every) {
        (Some(at), None) => (at.0, None),
        (None, Some(every)) => {
            let first = from.as_ref().map_or(every.value.0, |from| from.value.0);
            (first, Some(every))
        }
        _ => return Err((entry.spot, PlanErrorKind::When)),
    };
    if first > end {
        return Err((event.spot, PlanErrorKind::AfterEnd { at: first, end }));
    }
    let Some(every) = every else {
        for (field, at) in [("from", from), ("until", until)] {
            if let Some(at) = at {
                return Err((at.spot, PlanErrorKind::Belongs { field, to: "every" }));
            }
        }
        return Ok(vec![first]);
    };
    let last = until.as_ref().map_or(end, |until| until.value.0.min(end));
    if last < first {
        let location = until.as_ref().map_or(every.spot, |until| until.spot);
        return Err(out_of_range(
            location,
            "until",
            &last,
            "no earlier than the event's first occurrence",
        ));
    }
    let time = last.saturating_sub(first).as_nanos();
    let period = every.value.0;
    if period == Span::ZERO || period > MAX_DURATION || time / period.as_nanos() >= MAX_OCCURRENCES
    {
        let wanted = "long enough for at most 10000 repetitions";
        return Err(out_of_range(every.spot, "every", &period, wanted));
    }
    let times = 0..=time / period.as_nanos();
    Ok(times
        .map(|time| first + Span::from_nanos(time * period.as_nanos()))
        .collect())
}
