//! A recorded trace as the input of plots, plans and `longhaul wrap`.

use std::collections::BTreeMap;

use super::{PathLine, Trace};
use crate::intended::{DelayChange, PathChanges, PathRule};
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Span};
use longhaul_matrix::{DelayMatrix, MatrixError};

#[derive(Debug, thiserror::Error)]
pub enum TraceViewError {
    #[error("only `longhaul replay` takes a trace with {0}; remove that")]
    Unsupported(&'static str),
    #[error(
        "only `longhaul replay` takes a trace with `# base:`; replace that line by lines at time 0 \
         with the base's delays, in both directions"
    )]
    Base,
    #[error(
        "the trace has no delay from `{0}` to `{1}`; record it, or remove the lines of one of the two"
    )]
    NoDelay(NodeName, NodeName),
    #[error("the trace has {0} nodes; choose two with `--path CLIENT,SERVER`")]
    Ambiguous(usize),
    #[error("the trace has no line for a path between `{0}` and `{1}`")]
    NoPath(NodeName, NodeName),
    #[error(transparent)]
    Matrix(#[from] MatrixError),
}

/// The delays of one path over time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DelaySeries {
    pub from: NodeName,
    pub to: NodeName,
    /// The time of each line, and its delay unless the sample is missing.
    pub samples: Vec<(Span, Option<Delay>)>,
}

impl Trace {
    /// Returns the delays of each path that has any.
    pub fn delay_series(&self) -> Vec<DelaySeries> {
        let mut paths: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for line in &self.paths {
            let delay = line
                .values
                .delay
                .filter(|_| !self.without_delay.contains(&line.line));
            paths
                .entry((&line.from, &line.to))
                .or_default()
                .push((line.at, delay));
        }
        paths.retain(|_, samples| samples.iter().any(|(_, delay)| delay.is_some()));
        let series = paths.into_iter().map(|((from, to), samples)| DelaySeries {
            from: from.clone(),
            to: to.clone(),
            samples,
        });
        series.collect()
    }

    /// Fails if the trace is more than the values of paths.
    fn require_only_paths(&self) -> Result<(), TraceViewError> {
        if self.base.is_some() {
            return Err(TraceViewError::Base);
        }
        let others = [
            (!self.links.is_empty(), "lines for nodes"),
            (!self.shared_links.is_empty(), "lines for links"),
        ];
        let found = others.into_iter().find(|(is_present, _)| *is_present);
        found.map_or(Ok(()), |(_, what)| Err(TraceViewError::Unsupported(what)))
    }

    /// Returns the first delay of each path, and the rules that change the paths from there on.
    pub fn as_rules(&self) -> Result<(DelayMatrix, Vec<(Span, PathRule)>), TraceViewError> {
        self.require_only_paths()?;
        let mut first = BTreeMap::new();
        let mut current: BTreeMap<_, PathChanges> = BTreeMap::new();
        let mut rules = Vec::new();
        for PathLine {
            at,
            from,
            to,
            values,
            ..
        } in &self.paths
        {
            if values.rule.is_some() || values.is_jitter_deviation {
                return Err(TraceViewError::Unsupported(
                    "columns other than delay, jitter, loss, rate and queue",
                ));
            }
            let known = current.entry((from, to)).or_default();
            if let (None, Some(delay)) = (known.delay, values.delay) {
                first.insert((from, to), delay);
                known.delay = Some(DelayChange::To(delay));
            }
            let changes = PathChanges {
                delay: update(&mut known.delay, values.delay.map(DelayChange::To), None),
                jitter: update(&mut known.jitter, values.jitter, Some(Span::ZERO)),
                loss: update(
                    &mut known.loss,
                    values.loss,
                    Some(longhaul_core::units::Probability::ZERO),
                ),
                rate: update(
                    &mut known.rate,
                    values.rate,
                    Some(crate::intended::RateOrNone(None)),
                ),
                queue: update(&mut known.queue, values.queue, None),
                ..PathChanges::default()
            };
            if changes != PathChanges::default() {
                rules.push((*at, PathRule::for_path(from, to, &changes)));
            }
        }
        let mut delays = Vec::new();
        for from in &self.names {
            for to in &self.names {
                let delay = first
                    .get(&(from, to))
                    .copied()
                    .or((from == to).then_some(Delay::ZERO));
                delays
                    .push(delay.ok_or_else(|| TraceViewError::NoDelay(from.clone(), to.clone()))?);
            }
        }
        Ok((DelayMatrix::new(self.names.clone(), delays)?, rules))
    }

    /// Keeps the paths between `ends`, or between the only two nodes, and gives them new `names`.
    /// A direction without lines gets those of the other.
    pub fn between(
        mut self,
        ends: Option<[NodeName; 2]>,
        names: &[NodeName; 2],
    ) -> Result<Self, TraceViewError> {
        let ends = match (ends, &self.names[..]) {
            (Some(ends), _) => ends,
            (None, all) if all.iter().all(|name| names.contains(name)) => names.clone(),
            (None, [first, second]) => [first.clone(), second.clone()],
            (None, all) => return Err(TraceViewError::Ambiguous(all.len())),
        };
        // Lines for the access links of the final nodes need no translation.
        let access = if ends == *names {
            std::mem::take(&mut self.links)
        } else {
            Vec::new()
        };
        self.require_only_paths()?;
        let mut paths = std::mem::take(&mut self.paths);
        let mut has_lines = [false; 2];
        paths.retain_mut(|line| {
            let direction =
                (0..2_usize).find(|from| line.from == ends[*from] && line.to == ends[1 - *from]);
            let Some(from) = direction.filter(|_| !line.is_implied) else {
                return false;
            };
            has_lines[from] = true;
            line.from.clone_from(&names[from]);
            line.to.clone_from(&names[1 - from]);
            true
        });
        if has_lines.contains(&false) {
            let count = paths.len();
            paths.extend_from_within(..);
            for line in &mut paths[count..] {
                std::mem::swap(&mut line.from, &mut line.to);
                // The loss of round trips includes both directions.
                line.values.loss = line.values.loss.filter(|_| !self.has_round_trips);
            }
        }
        if paths.is_empty() && access.is_empty() {
            let [first, second] = ends;
            return Err(TraceViewError::NoPath(first, second));
        }
        paths.sort_unstable_by_key(|line| (line.at, line.from != names[0], line.line));
        paths.shrink_to_fit();
        Ok(Self {
            paths,
            links: access,
            names: names.to_vec(),
            ..self
        })
    }
}

/// Stores a `new` value, and returns it if it differs from the `known` one or else the `initial`.
fn update<T: Copy + PartialEq>(
    known: &mut Option<T>,
    new: Option<T>,
    initial: Option<T>,
) -> Option<T> {
    let changed = new.filter(|_| new != known.or(initial));
    *known = new.or(*known);
    changed
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::parse_trace;

    const DAY: &str = "time,from,to,delay,loss\n0,a,b,5,0%\n0,b,a,NaN,NaN\n1,a,b,NaN,NaN\n1,b,a,7,0%\n2,a,b,9,1%\n2,b,a,7,0%\n";

    #[test]
    fn rules_hold_only_the_changes() {
        let trace = parse_trace("day.csv", DAY).unwrap();
        let (first, rules) = trace.as_rules().unwrap();
        assert_eq!(
            [first.delay(0, 1), first.delay(1, 0)].map(|delay| delay.to_string()),
            ["5ms", "7ms"]
        );
        let rules: Vec<String> = rules
            .iter()
            .map(|(at, rule)| format!("{at} {rule}"))
            .collect();
        assert_eq!(rules, ["2s from a to b: delay 9ms, loss 1%"]);
        let gaps: Vec<bool> = trace.delay_series()[0]
            .samples
            .iter()
            .map(|(_, delay)| delay.is_none())
            .collect();
        assert_eq!(gaps, [false, true, false]);
    }

    #[test]
    fn loss_of_round_trips_applies_once() {
        let names = ["client", "server"].map(|name| name.parse().unwrap());
        let (text, split) = (
            "time,from,to,rtt,loss\n0,a,b,10,20%\n",
            longhaul_formats::RttSplit::Halves,
        );
        let trace = super::super::parse_trace_with("t.csv", text, Some(split)).unwrap();
        let entries = trace.between(None, &names).unwrap().entries();
        let lines: Vec<String> = entries.iter().map(|entry| entry.does.to_string()).collect();
        assert_eq!(lines, ["5ms loss 20%", "5ms"]);
    }

    #[test]
    fn a_single_direction_stands_for_both() {
        let names = ["client", "server"].map(|name| name.parse().unwrap());
        let trace = parse_trace("t.csv", "time,from,to,delay\n0,a,b,5\n0,a,c,9\n").unwrap();
        assert!(trace.clone().between(None, &names).is_err());
        let ends = ["c", "a"].map(|name| name.parse().unwrap());
        let entries = trace.between(Some(ends), &names).unwrap().entries();
        let lines: Vec<String> = entries
            .iter()
            .map(|entry| format!("{} {}", entry.from, entry.does))
            .collect();
        assert_eq!(lines, ["client 9ms", "server 9ms"]);
    }
}
