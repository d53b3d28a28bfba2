//! Builds the events of a timeline.

use serde_json::Value;

use super::super::events::{ActionKind, ProgramEvent, TimelineEvent};
use super::super::fault::{Fault, FaultEffect, FaultTarget};
use super::super::plan_schema::{CommandDocument, EventDocument, NodeNameList, WordList};
use super::commands::{command, distinct_names, resolve_nodes};
use super::{EventScope, invalid, service};
use crate::node_selection::{add_new, select};
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_experiment::link_change_event::LinkChangeEvent;
use longhaul_experiment::plan::{LocatedPlanError, plain_text};

/// Builds the timeline event with this number.
pub(super) fn change(
    event: &EventDocument,
    number: usize,
    location: YamlLocation,
    scope: &EventScope,
) -> Result<TimelineEvent, LocatedPlanError> {
    check_fields(event, location)?;
    let verbs = [
        (ActionKind::Kill, &event.kill),
        (ActionKind::Stop, &event.pause),
        (ActionKind::Stop, &event.stop),
        (ActionKind::Restart, &event.restart),
        (ActionKind::Continue, &event.resume),
        (ActionKind::Start, &event.start),
    ];
    let mut changes = Vec::new();
    for (kind, name) in verbs {
        if let Some(name) = name {
            changes.push(action(kind, name, event.on.as_ref(), scope)?);
        }
    }
    let links = event.link.iter();
    changes.extend(links.map(|rule| TimelineEvent::Link(Box::new(LinkChangeEvent::new(rule)))));
    if let Some(run) = &event.run {
        changes.push(run_command(event, run, number, scope)?);
    }
    if let Some(sides) = &event.partition {
        let is_one_way = event.one_way.as_ref().is_some_and(|at| at.value);
        changes.push(TimelineEvent::Begin(
            None,
            partition(sides, is_one_way, scope)?,
        ));
    }
    if let Some(nodes) = &event.power_loss {
        changes.push(begin(FaultEffect::PowerLoss, Some(nodes), scope)?);
    }
    if let Some(skew) = &event.skew {
        changes.push(begin(FaultEffect::Skew(skew.0), event.on.as_ref(), scope)?);
    }
    let Ok([change]) = <[_; 1]>::try_from(changes) else {
        let kinds = "link, partition, kill, pause, resume, restart, start, powerLoss, skew or run";
        return Err(invalid(
            location,
            format!("an event needs exactly one of {kinds}"),
        ));
    };
    Ok(change)
}

fn check_fields(event: &EventDocument, location: YamlLocation) -> Result<(), LocatedPlanError> {
    let has_more = event.shell || event.user.is_some() || !event.env.0.is_empty();
    let has_nodes = event.partition.is_some() || event.power_loss.is_some();
    let message = if has_more && event.run.is_none() {
        "`shell`, `env` and `user` apply only to events with `run`"
    } else if event.may_fail.is_some() && event.run.is_none() {
        "`mayFail` applies only to events with `run`"
    } else if event.one_way.is_some() && event.partition.is_none() {
        "`oneWay` applies only to events with `partition`"
    } else if event.link.is_some() && event.on.is_some() {
        "a link event names its nodes in `from`, `to` or `between`; remove `on`"
    } else if has_nodes && event.on.is_some() {
        "`partition` and `powerLoss` list their nodes directly, as in `powerLoss: [a]`; remove `on`"
    } else if event.skew.is_some() && event.on.is_none() {
        "`skew` needs the nodes whose clocks it shifts; add `on`"
    } else {
        return Ok(());
    };
    Err(invalid(location, message))
}

fn action(
    kind: ActionKind,
    name: &Located<String>,
    on: Option<&Located<NodeNameList>>,
    scope: &EventScope,
) -> Result<TimelineEvent, LocatedPlanError> {
    let program = service(name, scope.programs)?;
    let mut names = on.iter().flat_map(|on| &on.value.0);
    let has_role = names.any(|name| role(name, scope).is_some());
    match kind {
        ActionKind::Kill if has_role => begin(FaultEffect::Kill(program), on, scope),
        ActionKind::Stop if has_role => begin(FaultEffect::Pause(program), on, scope),
        _ if has_role => Err(invalid(
            name.spot,
            format!(
                "`{kind}` cannot target a role; add a duration with `for` to the `kill` or `pause` event instead"
            ),
        )),
        _ => {
            let on = resolve_nodes(on, scope.topologies)?;
            Ok(TimelineEvent::Do(ProgramEvent { kind, program, on }))
        }
    }
}

fn run_command(
    event: &EventDocument,
    run: &Located<String>,
    number: usize,
    scope: &EventScope,
) -> Result<TimelineEvent, LocatedPlanError> {
    let document = CommandDocument {
        run: Some(run.clone()),
        shell: event.shell,
        user: event.user.clone(),
        env: event.env.clone(),
        on: event.on.clone(),
        may_fail: event.may_fail,
        ..CommandDocument::default()
    };
    let name = format!("event-{number}");
    let command = command(&document, run.spot, &name, scope.topologies)?;
    Ok(TimelineEvent::Run(command, run.value.trim().to_owned()))
}

fn begin(
    effect: FaultEffect,
    on: Option<&Located<NodeNameList>>,
    scope: &EventScope,
) -> Result<TimelineEvent, LocatedPlanError> {
    let victims = on
        .map(|on| targets(on, scope))
        .transpose()?
        .unwrap_or_default();
    Ok(TimelineEvent::Begin(None, Fault { effect, victims }))
}

fn partition(
    Located { value, spot }: &Located<Value>,
    is_one_way: bool,
    scope: &EventScope,
) -> Result<Fault, LocatedPlanError> {
    let sides = entries(value).iter().map(|side| {
        let value = WordList(entries(side).iter().map(plain_text).collect());
        targets(&Located { value, spot: *spot }, scope)
    });
    let mut sides = sides.collect::<Result<Vec<_>, _>>()?.into_iter();
    let (Some(victims), others, None) = (sides.next(), sides.next(), sides.next()) else {
        let message = "a partition needs one or two sides: [[a, b]] cuts a and b from all others, \
            [a, [b, c]] cuts a from b and c";
        return Err(invalid(*spot, message));
    };
    let is_everyone = scope.topologies.iter().any(|topology| {
        let nodes = victims
            .iter()
            .filter(|one| matches!(one, FaultTarget::Node(_)));
        nodes.count() == topology.matrix.len()
    });
    // The node of a role leaves the first side when the fault begins.
    if (is_everyone && others.is_none())
        || others.iter().flatten().any(|other| victims.contains(other))
    {
        return Err(invalid(
            *spot,
            "the two sides of a partition must be non-empty and must not share a node",
        ));
    }
    let effect = FaultEffect::Partition { others, is_one_way };
    Ok(Fault { effect, victims })
}

/// Returns the entries of a list, or any other value by itself.
fn entries(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn role(name: &str, scope: &EventScope) -> Option<usize> {
    scope.roles.iter().position(|role| role.name == name)
}

/// Resolves the names of roles, nodes and regions.
pub(super) fn targets(
    at: &Located<NodeNameList>,
    scope: &EventScope,
) -> Result<Vec<FaultTarget>, LocatedPlanError> {
    let mut targets = Vec::new();
    for name in distinct_names(at)? {
        if let Some(role) = role(name, scope) {
            targets.push(FaultTarget::Role(role));
        } else {
            let nodes = select(name, at.spot, scope.topologies)?;
            add_new(&mut targets, nodes.into_iter().map(FaultTarget::Node));
        }
    }
    Ok(targets)
}
