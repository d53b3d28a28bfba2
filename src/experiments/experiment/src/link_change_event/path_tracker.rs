//! [`PathTracker`]: computes the effect of each event of a plan on the paths of its topologies.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use rand_chacha::ChaCha8Rng;

use super::{ChangeLifetime, ChangedPath, EventPathEffect, LinkChangeEvent};
use crate::plan::{NodeDraw, PlanBuildError, PlanErrorKind, ScenarioInput, can_be_simulated};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::ReadError;
use longhaul_matrix::DelayMatrix;
use longhaul_network::intended::{
    ImpairmentFileErrorKind, IntendedNetwork, NetworkLoadError, PathRule,
};
use longhaul_sim::{RandomStreams, unit_interval};

/// A function that reads a file named in a link rule.
type RuleFileReader<'a> = &'a dyn Fn(&Path) -> Result<Vec<u8>, ReadError>;

/// Number of recent path lists that are cached, so that events can share them.
const RECENT_LISTS: usize = 8;

/// Tracks the paths of all topologies through a plan's events, in plan time. Later events override
/// earlier ones.
///
/// Events must be passed in the order in which they take effect, because each is computed from the
/// state that the previous one has left.
pub struct PathTracker<'a> {
    input: &'a ScenarioInput<'a>,
    states: Vec<TopologyPathState>,
    /// Number of links chosen at random so far.
    drawn: u64,
}

/// The state of one topology's paths while events are applied.
struct TopologyPathState {
    first: IntendedNetwork,
    now: IntendedNetwork,
    /// The paths before any of the changes in `since`.
    before: IntendedNetwork,
    /// The changes since the oldest active temporary change, excluding those that have ended.
    since: Vec<AppliedEvent>,
    recent: VecDeque<Arc<[ChangedPath]>>,
}

/// An applied event with its source location.
struct AppliedEvent {
    effect: EventEffect,
    location: YamlLocation,
    temporary: Option<TemporaryChange>,
}

enum EventEffect {
    Delays(Box<DelayMatrix>),
    Rule(Box<PathRule>),
}

/// The ID of a temporary change and the paths that it affects.
struct TemporaryChange {
    number: usize,
    paths: Vec<(NodeIndex, NodeIndex)>,
}

impl<'a> PathTracker<'a> {
    /// Creates the state before the first event.
    pub fn new(input: &'a ScenarioInput) -> Self {
        let states = input.topologies.iter().map(|topology| {
            let intended = topology
                .impaired
                .clone()
                .unwrap_or_else(|| IntendedNetwork::plain(topology.matrix.clone()));
            TopologyPathState::new(intended.with_regions(topology.regions.clone()))
        });
        Self {
            input,
            states: states.collect(),
            drawn: 0,
        }
    }

    /// Applies the next timeline event. `location` is its location in the plan.
    pub fn follow(
        &mut self,
        event: EventPathEffect,
        location: YamlLocation,
    ) -> Result<(), PlanBuildError> {
        match event {
            EventPathEffect::Nothing => Ok(()),
            EventPathEffect::Delays(matrices) => {
                for (state, matrix) in self.states.iter_mut().zip(matrices.iter().cycle()) {
                    state
                        .set_delays(matrix, location)
                        .map_err(|problem| (location, problem.into()))?;
                }
                Ok(())
            }
            EventPathEffect::Link(link) => self.change(link, location),
        }
    }

    fn change(
        &mut self,
        link: &mut LinkChangeEvent,
        location: YamlLocation,
    ) -> Result<(), PlanBuildError> {
        let input = self.input;
        let is_drawn = link.rule.is_random() && !matches!(link.lasts, ChangeLifetime::Until(_));
        for (index, topology) in input.topologies.iter().enumerate() {
            let mut rule = PathRule::clone(&link.rule);
            if is_drawn {
                input.draws(NodeDraw::Links);
                let streams = RandomStreams::new(input.seed).below("topology", index as u64);
                let [first, second] =
                    draw_two_nodes(&topology.matrix, &mut streams.stream("link", self.drawn));
                rule = rule.between(first, second);
                link.drawn.push(rule.to_string());
            }
            let state = &mut self.states[index];
            if let ChangeLifetime::Until(number) = link.lasts {
                let is_random = link.rule.is_random();
                let ended = state.temporary(number).filter(|_| is_random);
                link.drawn.extend(ended.map(ToString::to_string));
            }
            let paths = state
                .change(&rule, link.lasts, location, &|path: &Path| {
                    (input.read)(path)
                })
                .map_err(|error| in_topology(&topology.name, error))?;
            if !matches!(link.lasts, ChangeLifetime::Until(_)) {
                if state.now.is_burst_length_unused(&rule, &paths) {
                    input.warn("`burstLength` of an event has no effect without `loss`");
                }
                for note in state.now.notes_on_rule(&rule, &paths) {
                    input.warn(&format!(
                        "topology {}: after a `link` event, {note}",
                        topology.name
                    ));
                }
            }
            if input.document.time_scale.is_some() && state.now.loses_packets() {
                input.loses_packets();
            }
            if let Some(simulator) = input.simulator {
                can_be_simulated(simulator, &state.now, &paths)
                    .map_err(|problem| (location, problem))?;
            }
            link.changed.push(state.changed(&paths));
            link.links.push(state.now.topology().cloned());
        }
        if input.redraws {
            link.drawn.clear();
        }
        self.drawn += u64::from(is_drawn);
        Ok(())
    }
}

impl TopologyPathState {
    /// Creates the state before the first event.
    fn new(first: IntendedNetwork) -> Self {
        Self {
            now: first.clone(),
            before: first.clone(),
            first,
            since: Vec::new(),
            recent: VecDeque::new(),
        }
    }

    fn set_delays(
        &mut self,
        matrix: &DelayMatrix,
        location: YamlLocation,
    ) -> Result<(), ImpairmentFileErrorKind> {
        self.now = self.now.clone().with_delays(matrix)?;
        self.remember(EventEffect::Delays(Box::new(matrix.clone())), location);
        Ok(())
    }

    /// Applies a rule or ends a temporary change, and returns the affected paths.
    fn change(
        &mut self,
        rule: &PathRule,
        lasts: ChangeLifetime,
        location: YamlLocation,
        read: RuleFileReader,
    ) -> Result<Vec<(NodeIndex, NodeIndex)>, NetworkLoadError> {
        match lasts {
            ChangeLifetime::Always => {
                let paths = self.now.apply_rule(rule, location, &self.first, read)?;
                self.remember(EventEffect::Rule(Box::new(rule.clone())), location);
                Ok(paths)
            }
            ChangeLifetime::From(number) => {
                if self.since.is_empty() {
                    self.before = self.now.clone();
                }
                let paths = self.now.apply_rule(rule, location, &self.first, read)?;
                let temporary = TemporaryChange {
                    number,
                    paths: paths.clone(),
                };
                self.since.push(AppliedEvent {
                    effect: EventEffect::Rule(Box::new(rule.clone())),
                    location,
                    temporary: Some(temporary),
                });
                Ok(paths)
            }
            ChangeLifetime::Until(number) => {
                let previous = self.now.topology().is_some().then(|| self.now.clone());
                let mut paths = self.end(number, read)?;
                if let Some(previous) = previous {
                    paths.extend(
                        self.now
                            .keep_routes_of(&previous)
                            .map_err(in_plan(location))?,
                    );
                    paths.sort_unstable();
                    paths.dedup();
                }
                Ok(paths)
            }
            ChangeLifetime::Converged(time) => {
                let is_due = self
                    .now
                    .topology()
                    .is_some_and(|links| links.convergence == time);
                match rule.link().filter(|_| is_due) {
                    Some(name) => self.now.converge(name).map_err(in_plan(location)),
                    None => Ok(Vec::new()),
                }
            }
        }
    }

    /// Records a permanent event while a temporary change is active, so that ending the change does
    /// not undo the event.
    fn remember(&mut self, effect: EventEffect, location: YamlLocation) {
        if !self.since.is_empty() {
            self.since.push(AppliedEvent {
                effect,
                location,
                temporary: None,
            });
        }
    }

    /// Returns the rule of the temporary change with ID `number`, if it is still active.
    fn temporary(&self, number: usize) -> Option<&PathRule> {
        let applied = self
            .since
            .iter()
            .find(|applied| applied.is_temporary(number))?;
        match &applied.effect {
            EventEffect::Rule(rule) => Some(rule),
            EventEffect::Delays(_) => None,
        }
    }

    /// Ends a temporary change by replaying the remaining events in order.
    fn end(
        &mut self,
        number: usize,
        read: RuleFileReader,
    ) -> Result<Vec<(NodeIndex, NodeIndex)>, NetworkLoadError> {
        let mut others = std::mem::take(&mut self.since);
        let Some(index) = others
            .iter()
            .position(|applied| applied.is_temporary(number))
        else {
            self.since = others;
            return Ok(Vec::new());
        };
        let ended = others.remove(index).temporary;
        let oldest = others
            .iter()
            .position(|applied| applied.temporary.is_some());
        let rest = others.split_off(oldest.unwrap_or(others.len()));
        for applied in &others {
            applied.replay(&mut self.before, &self.first, read)?;
        }
        self.now = self.before.clone();
        for applied in &rest {
            applied.replay(&mut self.now, &self.first, read)?;
        }
        self.since = rest;
        Ok(ended.map_or_else(Vec::new, |ended| ended.paths))
    }

    /// Returns the current impairments of `paths`, reusing an equal recent list.
    fn changed(&mut self, paths: &[(NodeIndex, NodeIndex)]) -> Arc<[ChangedPath]> {
        let changed: Arc<[ChangedPath]> = paths
            .iter()
            .map(|path| (*path, self.now.path_intent(path.0, path.1)))
            .collect();
        if let Some(known) = self.recent.iter().find(|known| **known == changed) {
            return Arc::clone(known);
        }
        if self.recent.len() == RECENT_LISTS {
            self.recent.pop_front();
        }
        self.recent.push_back(Arc::clone(&changed));
        changed
    }
}

impl AppliedEvent {
    fn is_temporary(&self, number: usize) -> bool {
        let temporary = self.temporary.as_ref();
        temporary.is_some_and(|temporary| temporary.number == number)
    }

    /// Applies this event's recorded effect to `paths` again.
    fn replay(
        &self,
        paths: &mut IntendedNetwork,
        first: &IntendedNetwork,
        read: RuleFileReader,
    ) -> Result<(), NetworkLoadError> {
        match &self.effect {
            EventEffect::Rule(rule) => {
                paths.apply_rule(rule, self.location, first, read)?;
            }
            EventEffect::Delays(matrix) => {
                let changed = paths.clone().with_delays(matrix);
                *paths = changed.map_err(in_plan(self.location))?;
            }
        }
        Ok(())
    }
}

fn in_plan(location: YamlLocation) -> impl Fn(ImpairmentFileErrorKind) -> NetworkLoadError {
    move |problem| NetworkLoadError::File {
        file: String::new(),
        spot: location,
        problem: Box::new(problem),
    }
}

/// Picks two nodes at random.
fn draw_two_nodes<'a>(matrix: &'a DelayMatrix, rng: &mut ChaCha8Rng) -> [&'a NodeName; 2] {
    let names = matrix.names();
    let first = random_index(rng, names.len());
    let second = random_index(rng, names.len() - 1);
    [&names[first], &names[second + usize::from(second >= first)]]
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // below the factor
fn random_index(rng: &mut ChaCha8Rng, count: usize) -> usize {
    (unit_interval(rng) * count as f64) as usize
}

/// Adds a source location to an error: the plan for an inline rule, otherwise the file that the
/// rule names.
fn in_topology(topology: &str, error: NetworkLoadError) -> PlanBuildError {
    match error {
        NetworkLoadError::File {
            file,
            spot,
            problem,
        } if file.is_empty() => {
            let topology = topology.to_owned();
            (spot, PlanErrorKind::In { topology, problem }).into()
        }
        error => error.into(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_formats::{ReadOptions, parse, read_bytes};

    fn matrix(text: &str) -> DelayMatrix {
        parse("m", text.as_bytes(), ReadOptions::default()).unwrap()
    }

    /// Returns the initial state of a topology with two nodes 10 ms apart.
    fn state() -> TopologyPathState {
        TopologyPathState::new(IntendedNetwork::plain(matrix("0,10\n10,0\n")))
    }

    fn change(
        state: &mut TopologyPathState,
        rule: &str,
        lasts: ChangeLifetime,
    ) -> Arc<[ChangedPath]> {
        let rule: PathRule = longhaul_core::yaml::parse(rule.as_bytes()).unwrap();
        let paths = state
            .change(&rule, lasts, YamlLocation::File, &|path: &Path| {
                read_bytes(path)
            })
            .unwrap();
        state.changed(&paths)
    }

    #[test]
    fn ending_temporary_change_keeps_later_ones() {
        let mut state = state();
        change(&mut state, "{loss: 100%}", ChangeLifetime::From(0));
        change(&mut state, "{}", ChangeLifetime::Always);
        change(&mut state, "{delay: +5ms}", ChangeLifetime::From(1));
        assert_eq!(state.now.impairment(0, 1).to_string(), "15ms");
        change(&mut state, "{delay: +5ms}", ChangeLifetime::Until(1));
        assert_eq!(state.now.impairment(0, 1).to_string(), "10ms");
        change(&mut state, "{loss: 100%}", ChangeLifetime::Until(0));
        assert_eq!(state.now.impairment(0, 1).to_string(), "10ms");
        assert!(state.since.is_empty());
    }

    #[test]
    fn new_delays_outlast_temporary_changes() {
        let mut state = state();
        change(&mut state, "{delay: 50ms}", ChangeLifetime::From(0));
        let delays = matrix("0,20\n20,0\n");
        state.set_delays(&delays, YamlLocation::File).unwrap();
        change(&mut state, "{loss: 1%}", ChangeLifetime::From(1));
        change(&mut state, "{loss: 1%}", ChangeLifetime::Until(1));
        assert_eq!(state.now.impairment(0, 1).to_string(), "20ms");
        change(&mut state, "{delay: 50ms}", ChangeLifetime::Until(0));
        assert_eq!(state.now.impairment(0, 1).to_string(), "20ms");
    }

    #[test]
    fn equal_events_share_path_lists() {
        let mut state = state();
        let once = change(&mut state, "{loss: 1%}", ChangeLifetime::From(0));
        change(&mut state, "{loss: 1%}", ChangeLifetime::Until(0));
        let again = change(&mut state, "{loss: 1%}", ChangeLifetime::From(1));
        assert!(Arc::ptr_eq(&once, &again));
    }
}
