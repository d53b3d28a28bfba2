//! Tests of the faults that trials draw, and of the plans that fix them.
#![allow(clippy::unwrap_used)]

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

use super::ProgramsScenario;
use super::active_faults::{ActiveFault, ActiveFaults};
use super::events::{ExpectedProgramState, TimelineEvent};
use super::fault::{FaultEffect, FaultTarget};
use super::random_faults::{FaultCandidates, ScheduledFault};
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::plan::{FixedFault, PlanError};
use longhaul_experiment::trials::Plan;

const PLAN: &str = "\
apiVersion: longhaul/v1
name: store
question: Does it survive?
testbed: virtual
repetitions: 300
topologies: [{uniform: {nodes: 5, delay: 1ms}}]
strategies: [{name: default}]
programs:
  duration: 8s
  start: [{name: db, on: [n1, n2, n3, n4], run: db}, {name: cache, on: n1, run: cache}]
  load: [{on: n5, run: client}]
  roles: [{name: leader, run: leader}]
";
const ALL: &str = "[partition, kill, pause, powerLoss, skew]";

fn load(more: &str) -> Result<Plan, PlanError> {
    Plan::load(Path::new("plan.yaml"), |_| {
        Ok(format!("{PLAN}{more}\n").into_bytes())
    })
}

fn programs(plan: &Plan) -> &ProgramsScenario {
    let scenario: &dyn Any = &*plan.points[0].scenario;
    scenario.downcast_ref().unwrap()
}

/// Returns the faults of each trial.
fn draws(plan: &Plan) -> Vec<Vec<ScheduledFault>> {
    let programs = programs(plan);
    let candidates = FaultCandidates {
        programs: &programs.start,
        nodes: plan.points[0].topologies[0].matrix.names(),
    };
    let limits = programs.faults.as_ref().unwrap();
    plan.trials()
        .map(|trial| limits.draw(candidates, &mut trial.streams.stream("faults", 0)))
        .collect()
}

#[test]
fn seeds_draw_all_kinds_and_shapes_and_heal_before_the_end() {
    let plan = load(&format!("faults: {ALL}")).unwrap();
    let trials = draws(&plan);
    let counts: BTreeSet<usize> = trials.iter().map(Vec::len).collect();
    assert!(
        (1..=10).all(|count| counts.contains(&count)) && counts.last() <= Some(&16),
        "{counts:?}"
    );
    let mut events = BTreeSet::new();
    for ScheduledFault { at, lasts, fault } in trials.iter().flatten() {
        assert!(*lasts >= Span::from_millis(100) && *at + *lasts <= Span::from_secs(6));
        events.insert(fault.describe(&programs(&plan).start, &[]));
    }
    assert!(
        events.iter().all(|event| !event.contains("n5")),
        "{events:?}"
    );
    for event in [
        "partition between n2 and n1, n3, n4",
        "partition between n1, n2 and n3, n4",
        "partition from n3 to n1, n2, n4",
        "kill cache on n1",
        "stop db on n4",
        "power loss on n1, n2, n3, n4",
        "clock skew of -",
    ] {
        assert!(
            events.iter().any(|drawn| drawn.starts_with(event)),
            "{event}: {events:?}"
        );
    }
}

/// Returns `true` if a fault begins while another holds one of its programs down.
fn has_masked_victim(faults: &[ScheduledFault]) -> bool {
    let mut down: Vec<((usize, &FaultTarget), Span)> = Vec::new();
    for ScheduledFault { at, lasts, fault } in faults {
        down.retain(|(_, until)| until >= at);
        let programs = match fault.effect {
            FaultEffect::Kill(program) | FaultEffect::Pause(program) => vec![program],
            FaultEffect::PowerLoss => vec![0, 1],
            _ => continue,
        };
        for program in programs {
            for victim in &fault.victims {
                if down.iter().any(|(known, _)| *known == (program, victim)) {
                    return true;
                }
                down.push(((program, victim), *at + *lasts));
            }
        }
    }
    false
}

#[test]
fn no_fault_hits_a_program_that_is_down() {
    let drawn = draws(&load(&format!("faults: {ALL}")).unwrap());
    assert!(drawn.concat().len() > 2 * drawn.len());
    for faults in drawn {
        assert!(!has_masked_victim(&faults), "{faults:?}");
    }
}

#[test]
fn long_form_limits_the_faults() {
    let plan = load(
        "faults: {kinds: [kill, pause], programs: db, on: [leader, n2], count: [2, 3], \
         for: [500ms, 1s], from: 2s, until: 7s, victims: 1, overlap: false}",
    )
    .unwrap();
    let allowed = [
        FaultTarget::Role(0),
        FaultTarget::Node("n2".parse().unwrap()),
    ]
    .map(|one| vec![one]);
    for faults in draws(&plan) {
        assert!((2..=3).contains(&faults.len()));
        let mut free = Span::from_millis(1_999);
        for ScheduledFault { at, lasts, fault } in faults {
            assert!(at > free && (Span::from_millis(500)..=Span::from_secs(1)).contains(&lasts));
            assert!(matches!(
                fault.effect,
                FaultEffect::Kill(0) | FaultEffect::Pause(0)
            ));
            assert!(allowed.contains(&fault.victims));
            free = at + lasts;
        }
        assert!(free <= Span::from_secs(7));
    }
}

#[test]
fn drawn_faults_read_back_from_a_timeline() {
    read_back(&format!("{{kinds: {ALL}, on: [leader, n1, n2, n5]}}"), PLAN);
    read_back(
        "{kinds: partition, on: leader}",
        &PLAN.replace("on: [n1, n2, n3, n4], ", ""),
    );
}

fn read_back(faults: &str, head: &str) {
    let load = |more: &str| {
        Plan::load(Path::new("plan.yaml"), |_| {
            Ok(format!("{head}{more}\n").into_bytes())
        })
    };
    let plan = load(&format!("faults: {faults}")).unwrap();
    let ProgramsScenario { start, roles, .. } = programs(&plan);
    for faults in draws(&plan).into_iter().take(100) {
        let mut timeline = "timeline:\n".to_owned();
        let mut expected = Vec::new();
        for ScheduledFault { at, lasts, fault } in faults {
            let event = fault.to_event(start, roles);
            writeln!(timeline, "  - {}", FixedFault { at, lasts, event }).unwrap();
            expected.push((Moment::START + at, true, fault.clone()));
            expected.push((Moment::START + at + lasts, false, fault));
        }
        expected.sort_by_key(|(at, ..)| *at);
        let fixed = load(&timeline).unwrap_or_else(|error| panic!("{error}: {timeline}"));
        let events = programs(&fixed).events.iter().cloned();
        let found = events.filter_map(|(at, change)| match change {
            TimelineEvent::Begin(_, fault) => Some((at, true, fault)),
            TimelineEvent::End(_, fault) => Some((at, false, fault)),
            _ => None,
        });
        assert_eq!(found.collect::<Vec<_>>(), expected, "{timeline}");
    }
}

#[test]
fn overlapping_faults_hold_until_the_last_one_ends() {
    let partition = FaultEffect::Partition {
        others: None,
        is_one_way: true,
    };
    let effects = [
        FaultEffect::Pause(0),
        FaultEffect::Kill(0),
        FaultEffect::PowerLoss,
        partition.clone(),
        partition,
    ];
    let mut active_faults = ActiveFaults::default();
    for (number, effect) in effects.into_iter().enumerate() {
        let fault = ActiveFault {
            effect,
            victims: vec![1],
            others: vec![2],
        };
        active_faults.faults.insert(number, fault);
    }
    assert_eq!(active_faults.state((0, 2)), ExpectedProgramState::Running);
    for (ended, states, paths) in [
        (
            3,
            [ExpectedProgramState::Killed, ExpectedProgramState::Killed],
            1,
        ),
        (
            2,
            [ExpectedProgramState::Killed, ExpectedProgramState::Running],
            1,
        ),
        (
            1,
            [ExpectedProgramState::Stopped, ExpectedProgramState::Running],
            1,
        ),
        (
            4,
            [ExpectedProgramState::Stopped, ExpectedProgramState::Running],
            0,
        ),
    ] {
        active_faults.faults.remove(&ended);
        assert_eq!(
            [active_faults.state((0, 1)), active_faults.state((1, 1))],
            states
        );
        assert_eq!(active_faults.cut_paths().len(), paths);
    }
}

#[test]
fn invalid_faults_and_checks_are_refused() {
    for case in [
        "faults: [crash] => no fault `crash`; expected one of partition, kill, pause, powerLoss, skew",
        "  faults: [kill] => belongs at the top level",
        "  workload: {run: adapter} => needs `check: linearizable`",
        "faults: {count: 2} => `faults` needs `kinds`",
        "faults: {kinds: kill, on: n5} => a kill fault needs a program from `start`",
        "faults: {kinds: kill, programs: web} => no program `web`",
        "faults: {kinds: kill, for: [7s, 8s]} => a fault that lasts 7s does not fit into the 6s",
        "faults: {kinds: kill, count: [3, 1]} => `count` must be one value, or a minimum and a maximum",
        "faults: {kinds: kill, until: 9s} => at most the duration",
        "faults: {kinds: kill, from: 6s} => the fault window from 6s to 6s is empty",
        "faults: {kinds: kill, count: 7, for: 1s, overlap: false} => 7 faults that last 1s each do not fit",
        "timeline: [{at: 1s, do: {partition: [n1, n2, n3]}}] => one or two sides",
        "timeline: [{at: 1s, do: {partition: [n1, [n1, n2]]}}] => must not share a node",
        "timeline: [{at: 1s, do: {powerLoss: n5}}] => no program from `start` runs on n5",
        "timeline: [{at: 1s, for: 1s, do: {kill: cache, on: n2}}] => on n2: the `start` section does not run it there",
        "timeline: [{at: 1s, do: {start: db, on: leader}}] => `start` cannot target a role",
        "timeline: [{at: 1s, do: {skew: soon, on: n1}}] => expected a clock skew of at most a year, such as +5s",
        "timeline: [{at: 1s, for: 1s, do: {run: ls}}] => for applies only to link, partition, kill",
        "  check: {run: ls, restart: on-failure} => restart",
        "  check: serializable => no check `serializable`; expected noLostWrites, linearizable",
        "  check: [linearizable, {run: 'ls {allResult}'}] => {allResult} has no value",
    ] {
        let (text, message) = case.split_once(" => ").unwrap();
        let error = load(text).unwrap_err().to_string();
        assert!(error.contains(message), "{text}: {error}");
    }
}
