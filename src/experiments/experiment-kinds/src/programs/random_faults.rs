//! Draws the faults of a trial from its seed. Performs no I/O.

mod mix;
mod running_victims;

use std::ops::RangeInclusive;

pub(super) use self::mix::FaultMix;

use super::fault::{ClockSkew, Fault, FaultEffect, FaultKind, FaultTarget, names};
use super::{LongRunningProgram, NodeRoleQuery};
use longhaul_core::random::{ChaCha8Rng, below, unit_interval};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;

/// The smallest skew that is drawn, unless the largest is smaller.
const MIN_SKEW: Span = Span::from_millis(100);

/// The field `faults` of a plan: the bounds within which trials draw.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FaultLimits {
    pub(super) kinds: Vec<FaultKind>,
    /// The programs that may be killed or paused, as indices in `start`.
    pub(super) programs: Vec<usize>,
    /// The possible victims; `None` for the nodes that run one of `programs`.
    pub(super) on: Option<Vec<FaultTarget>>,
    pub(super) count: RangeInclusive<usize>,
    pub(super) lengths: RangeInclusive<Span>,
    /// The time in which faults begin and end.
    pub(super) window: RangeInclusive<Span>,
    /// Maximum number of victims of one fault.
    pub(super) max_victims: usize,
    pub(super) may_overlap: bool,
    pub(super) mix: FaultMix,
    pub(super) max_skew: Span,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ScheduledFault {
    pub(super) at: Span,
    pub(super) lasts: Span,
    pub(super) fault: Fault,
}

/// The programs and nodes of a trial.
#[derive(Clone, Copy)]
pub(super) struct FaultCandidates<'a> {
    pub(super) programs: &'a [LongRunningProgram],
    pub(super) nodes: &'a [NodeName],
}

impl FaultCandidates<'_> {
    /// Returns `true` if the target runs one of `programs`, or may do so.
    fn runs(&self, target: &FaultTarget, programs: &[usize]) -> bool {
        programs.iter().any(
            |program| match (target, &self.programs[*program].command.on) {
                (FaultTarget::Node(name), Some(on)) => on.contains(name),
                _ => true,
            },
        )
    }

    fn all(&self) -> Vec<FaultTarget> {
        self.nodes.iter().cloned().map(FaultTarget::Node).collect()
    }

    fn running(&self, programs: &[usize]) -> Vec<FaultTarget> {
        let mut nodes = self.all();
        nodes.retain(|node| self.runs(node, programs));
        nodes
    }
}

fn millis(span: Span) -> usize {
    usize::try_from(span.as_nanos() / 1_000_000).unwrap_or(usize::MAX)
}

fn span(millis: usize) -> Span {
    Span::from_millis(millis as u64)
}

fn uniform(rng: &mut ChaCha8Rng, low: usize, high: usize) -> usize {
    low + below(rng, high.saturating_sub(low) + 1)
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // between the bounds
fn log_uniform(rng: &mut ChaCha8Rng, low: usize, high: usize) -> usize {
    let factor = libm::pow(high as f64 / low as f64, unit_interval(rng));
    (low as f64 * factor) as usize
}

/// Draws so that timeouts of any size meet faults that are somewhat longer.
fn draw_length(rng: &mut ChaCha8Rng, shortest: usize, longest: usize) -> usize {
    if below(rng, 2) == 0 {
        uniform(rng, shortest, longest)
    } else {
        log_uniform(rng, shortest, longest)
    }
}

/// Picks one of `items` half of the time, and else any number up to `max`. Keeps their order.
fn some<T: Clone>(rng: &mut ChaCha8Rng, items: &[T], max: usize) -> Vec<T> {
    let most = if below(rng, 2) == 0 { 1 } else { max };
    let count = uniform(rng, most.min(2), most).min(items.len());
    let mut picked = items.to_vec();
    while picked.len() > count {
        picked.remove(below(rng, picked.len()));
    }
    picked
}

impl FaultLimits {
    /// Returns the possible victims of a kind of fault.
    pub(super) fn candidates(
        &self,
        kind: FaultKind,
        candidates: FaultCandidates,
    ) -> Vec<FaultTarget> {
        let mut targets = match &self.on {
            Some(on) => on.clone(),
            None if self.programs.is_empty() => candidates.all(),
            None => candidates.running(&self.programs),
        };
        if kind != FaultKind::Partition {
            targets.retain(|target| candidates.runs(target, &self.programs));
        }
        targets
    }

    /// Returns faults in the order of their beginnings.
    pub(super) fn draw(
        &self,
        candidates: FaultCandidates,
        rng: &mut ChaCha8Rng,
    ) -> Vec<ScheduledFault> {
        let faults = self.mix.draw(self, candidates, rng);
        self.separate(faults, rng)
    }

    fn draw_independent(
        &self,
        candidates: FaultCandidates,
        rng: &mut ChaCha8Rng,
    ) -> Vec<ScheduledFault> {
        let [start, end] = [self.window.start(), self.window.end()].map(|time| millis(*time));
        let [shortest, longest] = [self.lengths.start(), self.lengths.end()].map(|at| millis(*at));
        let mut count = uniform(rng, *self.count.start(), *self.count.end());
        if !self.may_overlap {
            // A millisecond separates one fault from the next.
            count = count.min((end - start + 1) / (shortest + 1));
        }
        let mut faults = Vec::new();
        for index in 0..count {
            let (first, room) = if self.may_overlap {
                (start, end - start)
            } else {
                let slot = (end - start + 1) / count;
                (start + index * slot, slot - 1)
            };
            let mut length = draw_length(rng, shortest, longest.min(room));
            if self.mix.may_add {
                // Bursts need long faults to fall into. With a given count, they replace the
                // shorter half anyway.
                length = length.max(draw_length(rng, shortest, longest.min(room)));
            }
            faults.push(ScheduledFault {
                at: span(uniform(rng, first, first + room - length)),
                lasts: span(length),
                fault: self.fault(candidates, rng),
            });
        }
        faults.sort_by_key(|scheduled| scheduled.at);
        faults
    }

    fn fault(&self, fault_candidates: FaultCandidates, rng: &mut ChaCha8Rng) -> Fault {
        let kind = self.kinds[below(rng, self.kinds.len())];
        let mut candidates = self.candidates(kind, fault_candidates);
        let effect = match kind {
            FaultKind::Partition => return self.partition(&candidates, fault_candidates, rng),
            FaultKind::Kill => {
                FaultEffect::Kill(self.program(&mut candidates, fault_candidates, rng))
            }
            FaultKind::Pause => {
                FaultEffect::Pause(self.program(&mut candidates, fault_candidates, rng))
            }
            FaultKind::PowerLoss => FaultEffect::PowerLoss,
            FaultKind::Skew => {
                let [low, high] = [MIN_SKEW.min(self.max_skew), self.max_skew].map(millis);
                FaultEffect::Skew(ClockSkew {
                    size: span(log_uniform(rng, low, high)),
                    is_behind: below(rng, 2) == 0,
                })
            }
        };
        let victims = some(rng, &candidates, self.max_victims.min(candidates.len()));
        Fault { effect, victims }
    }

    /// Picks a program, and keeps the candidates that run it.
    fn program(
        &self,
        candidates: &mut Vec<FaultTarget>,
        fault_candidates: FaultCandidates,
        rng: &mut ChaCha8Rng,
    ) -> usize {
        let mut programs = self.programs.clone();
        programs.retain(|program| {
            candidates
                .iter()
                .any(|node| fault_candidates.runs(node, &[*program]))
        });
        let program = programs[below(rng, programs.len())];
        candidates.retain(|node| fault_candidates.runs(node, &[program]));
        program
    }

    /// Draws a partition between the nodes that run servers. Nodes with only clients still reach
    /// both sides, unless they are needed for a second side.
    fn partition(
        &self,
        candidates: &[FaultTarget],
        fault_candidates: FaultCandidates,
        rng: &mut ChaCha8Rng,
    ) -> Fault {
        let programs: Vec<usize> = (0..fault_candidates.programs.len()).collect();
        let mut others = fault_candidates.running(&programs);
        if others.len() < 2 {
            others = fault_candidates.all();
        }
        let max = self.max_victims.min(candidates.len()).min(others.len() / 2);
        let mut victims = some(rng, candidates, max.max(1));
        others.retain(|node| !victims.contains(node));
        // Half of the partitions are complete. The others leave a bridge, or cut one direction.
        let shape = below(rng, 4);
        if shape == 0 && others.len() > 1 {
            others = some(rng, &others, others.len() - 1);
        }
        let is_one_way = shape == 1;
        if is_one_way && below(rng, 2) == 0 {
            std::mem::swap(&mut victims, &mut others);
        }
        let others = Some(others);
        Fault {
            effect: FaultEffect::Partition { others, is_one_way },
            victims,
        }
    }

    /// Describes the limits in a phrase.
    pub(super) fn describe(
        &self,
        servers: &[LongRunningProgram],
        roles: &[NodeRoleQuery],
    ) -> String {
        let kinds: Vec<&str> = self.kinds.iter().map(|kind| kind.noun()).collect();
        let mut parts = vec![
            format!("{} to {}", self.count.start(), self.count.end()),
            kinds.join(", "),
            format!("lasting {} to {}", self.lengths.start(), self.lengths.end()),
            format!("between {} and {}", self.window.start(), self.window.end()),
        ];
        if self.programs.len() < servers.len() {
            let programs = self.programs.iter().map(|index| &*servers[*index].name);
            parts.push(format!("in {}", programs.collect::<Vec<_>>().join(", ")));
        }
        let on = self.on.iter();
        parts.extend(on.map(|on| format!("on {}", names(on, roles).join(", "))));
        if self.max_victims < usize::MAX {
            parts.push(format!(
                "at most {} of the nodes per fault",
                self.max_victims
            ));
        }
        parts.extend((!self.may_overlap).then(|| "one at a time".to_owned()));
        parts.push(self.mix.describe().to_owned());
        parts.join("; ")
    }
}
