//! The lines of a trace that change links, and the state of the links as they are applied.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::super::trace_error::TraceErrorKind;
use crate::intended::{PathRule, converge};
use longhaul_core::units::Span;
use longhaul_shaping::Topology;

/// A trace line that changes a link. Values that it leaves empty stay as they are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LinkTraceLine {
    pub(super) line: u64,
    pub(super) at: Span,
    pub(super) rule: PathRule,
}

/// The links of a trace's base, after the lines applied so far.
pub(super) struct LinkStates<'a> {
    lines: &'a [LinkTraceLine],
    base: Option<&'a Topology>,
    now: Option<Arc<Topology>>,
    /// The times at which routes take notice of links, in order.
    converging: VecDeque<(Span, &'a str)>,
}

impl<'a> LinkStates<'a> {
    pub(super) fn new(lines: &'a [LinkTraceLine], base: Option<&'a Arc<Topology>>) -> Self {
        let convergence = base.map_or(Span::ZERO, |base| base.convergence);
        let mut failed = BTreeSet::new();
        // A line that repeats the state of its link is not an event that routes follow.
        let converging = lines
            .iter()
            .filter(|line| line.rule.changes_state() && convergence != Span::ZERO)
            .filter(|line| match line.rule.link() {
                link if line.rule.fails_link() => failed.insert(link),
                link => failed.remove(&link),
            })
            .filter_map(|line| Some((line.at + convergence, line.rule.link()?)));
        Self {
            lines,
            base: base.map(|base| &**base),
            now: base.cloned(),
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
        let Some((base, now)) = self.base.zip(self.now.as_mut()) else {
            return due
                .first()
                .map_or(Ok(false), |line| Err((line.line, TraceErrorKind::NoLinks)));
        };
        let before = Arc::clone(now);
        while let Some((_, name)) = self.converging.front().filter(|(time, _)| *time == at) {
            converge(Arc::make_mut(now), name);
            self.converging.pop_front();
        }
        let mut seen = BTreeMap::new();
        for line in due {
            let first = *seen
                .entry((line.rule.link(), line.rule.link_start()))
                .or_insert(line);
            if first.rule != line.rule {
                let link = line.rule.link().unwrap_or_default().to_owned();
                return Err((
                    line.line,
                    TraceErrorKind::LinkTwice {
                        link,
                        first: first.line,
                    },
                ));
            }
            (line.rule.on_link(Arc::make_mut(now), base))
                .map_err(|(_, problem)| (line.line, problem.into()))?;
        }
        Ok(*now != before)
    }
}
