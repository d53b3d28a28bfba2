//! The lines of a trace that change links, and the state of the links as they are applied.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::super::TraceBaseline;
use super::super::trace_baseline::changed_link;
use super::super::trace_error::TraceErrorKind;
use super::PathValues;
use crate::intended::{LinkSet, LinkState, PathRule, converge};
use longhaul_core::units::Span;
use longhaul_shaping::{LossModel, Topology};

/// A trace line that changes a link. Values that it lacks stay as they are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::timeline) struct LinkTraceLine {
    pub(in crate::timeline) line: u64,
    pub(in crate::timeline) at: Span,
    /// The link, its direction and its state.
    pub(in crate::timeline) target: PathRule,
    pub(in crate::timeline) values: PathValues,
    pub(in crate::timeline) is_round_trip: bool,
}

impl LinkTraceLine {
    /// Returns a rule with the line's link, and with its fields beyond the usual columns.
    fn checked_rule(&self) -> PathRule {
        let rule = self.values.rule.as_deref().cloned();
        let name = self.target.link().unwrap_or_default();
        // Without a state, the name must be that of a single link.
        let state = self.target.state().filter(|_| self.values.is_empty());
        rule.unwrap_or_else(PathRule::everywhere)
            .for_link(name, self.target.link_start(), state)
    }
}

/// The links of a trace's base, after the lines applied so far.
pub(super) struct LinkStates<'a> {
    lines: &'a [LinkTraceLine],
    base: Option<&'a Topology>,
    now: Option<Arc<Topology>>,
    failures: LinkSet,
    /// For each direction, a loss model with the bursts that a new share of loss keeps.
    bursts: Vec<LossModel>,
    /// The links and sending ends that have lines of their own.
    listed: BTreeSet<(&'a str, &'a str)>,
    /// The times at which routes take notice of links, in order.
    converging: VecDeque<(Span, &'a str)>,
}

impl<'a> LinkStates<'a> {
    pub(super) fn new(lines: &'a [LinkTraceLine], baseline: &'a TraceBaseline) -> Self {
        let base = baseline.network.topology.as_ref();
        let convergence = base.map_or(Span::ZERO, |base| base.convergence);
        let mut failed = BTreeSet::new();
        // A line that repeats the state of its link is not an event that routes follow.
        let converging = lines
            .iter()
            .filter(|_| convergence != Span::ZERO)
            .filter(|line| match line.target.state() {
                Some(LinkState::Failed) => failed.insert(line.target.link()),
                Some(LinkState::Up) => failed.remove(&line.target.link()),
                None => false,
            })
            .filter_map(|line| Some((line.at + convergence, line.target.link()?)));
        let hops = base.iter().flat_map(|base| &base.hops);
        Self {
            lines,
            base: base.map(|base| &**base),
            now: base.cloned(),
            failures: LinkSet::default(),
            bursts: hops.map(|hop| baseline.bursts_of(hop)).collect(),
            listed: (lines.iter())
                .filter_map(|line| line.target.link().zip(line.target.link_start()))
                .collect(),
            converging: converging.collect(),
        }
    }

    /// Returns the times at which routes converge.
    pub(super) fn convergences(&self) -> impl Iterator<Item = Span> {
        self.converging.iter().map(|(at, _)| *at)
    }

    pub(super) fn now(&self) -> Option<&Arc<Topology>> {
        self.now.as_ref()
    }

    /// Applies everything that is due `at` a time. Returns `true` if the links have changed, or the
    /// number of the line with an error.
    pub(super) fn advance(&mut self, at: Span) -> Result<bool, (u64, TraceErrorKind)> {
        let (due, later) = self
            .lines
            .split_at(self.lines.partition_point(|line| line.at == at));
        self.lines = later;
        let Some((base, before)) = self.base.zip(self.now.clone()) else {
            return due
                .first()
                .map_or(Ok(false), |line| Err((line.line, TraceErrorKind::NoLinks)));
        };
        let mut now = Arc::clone(&before);
        while let Some((_, name)) = self.converging.front().filter(|(time, _)| *time == at) {
            converge(Arc::make_mut(&mut now), name);
            self.converging.pop_front();
        }
        let mut seen = BTreeMap::new();
        for line in due {
            let first = *seen
                .entry((line.target.link(), line.target.link_start()))
                .or_insert(line);
            if (&first.target, &first.values) != (&line.target, &line.values) {
                let problem = TraceErrorKind::LinkTwice {
                    link: line.target.link().unwrap_or_default().to_owned(),
                    first: first.line,
                };
                return Err((line.line, problem));
            }
            self.apply(line, Arc::make_mut(&mut now), base)
                .map_err(|problem| (line.line, problem))?;
        }
        Ok(self.now.insert(now) != &before)
    }

    fn apply(
        &mut self,
        line: &LinkTraceLine,
        now: &mut Topology,
        base: &Topology,
    ) -> Result<(), TraceErrorKind> {
        let LinkTraceLine { target, values, .. } = line;
        line.checked_rule()
            .checked_links(base)
            .map_err(|(_, problem)| problem)?;
        if target.state().is_some() {
            target
                .on_link(now, base, &mut self.failures)
                .map_err(|(_, problem)| problem)?;
        }
        let reversed = line.is_round_trip.then(|| values.reversed());
        for ((hop, base), bursts) in now.hops.iter_mut().zip(&base.hops).zip(&mut self.bursts) {
            let is_other_half = target.link() == Some(&base.link)
                && !self
                    .listed
                    .contains(&(base.link.as_str(), base.from.as_str()));
            let values = match &reversed {
                _ if target.selects(base) => values,
                Some(reversed) if is_other_half => reversed,
                _ => continue,
            };
            let changed = changed_link(&hop.impairment, &base.impairment, *bursts, values)?;
            if matches!(changed.loss, LossModel::Gilbert(_) | LossModel::States(_))
                && values.rule.is_some()
            {
                *bursts = changed.loss;
            }
            Arc::make_mut(hop).impairment = changed;
        }
        Ok(())
    }
}
