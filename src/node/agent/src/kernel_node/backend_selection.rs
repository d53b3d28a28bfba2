//! Chooses the backend of an interface, given what it is doing already. Performs no I/O.

use crate::protocol::ReplayRequest;
use longhaul_shaping::timeline::RepeatCount;
use longhaul_shaping::{
    Backend, BackendChoice, BackendChoiceError, KernelCapabilities, NetemDeviation, Row,
    choose_for, choose_with, has_netem_caveats,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BackendDecision {
    pub(super) backend: Backend,
    pub(super) reason: String,
    /// True if `reason` lists netem's deviations for a fixed row.
    pub(super) has_caveats: bool,
    pub(super) is_automatic: bool,
}

pub(super) struct BackendSelector<'a> {
    pub(super) choice: BackendChoice,
    pub(super) abilities: &'a KernelCapabilities,
    /// The row that is in force, with its backend.
    pub(super) current: Option<(&'a Row, &'a BackendDecision)>,
}

impl BackendSelector<'_> {
    pub(super) fn for_row(&self, row: &Row) -> Result<BackendDecision, BackendChoiceError> {
        if let Some(line) = self.running_line() {
            return Ok(line);
        }
        let change = self
            .current
            .and_then(|(before, _)| NetemDeviation::in_change(before, row));
        let chosen = choose_with(self.choice, self.abilities, row, change)?;
        Ok(BackendDecision {
            has_caveats: chosen.0 == Backend::Netem && has_netem_caveats(row, change),
            ..self.complete(chosen)
        })
    }

    /// Chooses one backend for all steps of a timeline.
    pub(super) fn for_timeline(
        &self,
        order: &ReplayRequest,
    ) -> Result<BackendDecision, BackendChoiceError> {
        if let Some(line) = self.running_line() {
            return Ok(line);
        }
        let mut row = Row::default();
        let mut chosen = choose_for(self.choice, self.abilities, &row)?;
        let start = self.current.zip(order.steps.first());
        let mut change = start.and_then(|((before, _), first)| {
            NetemDeviation::in_change(before, &first.change.on(&row))
        });
        let passes = 1 + usize::from(order.pace.repeat != RepeatCount::Times(1));
        for step in (0..passes)
            .flat_map(|_| order.steps.iter())
            .filter(|step| !step.change.is_empty())
        {
            if chosen.0 == Backend::Userspace {
                break;
            }
            let next = step.change.on(&row);
            change = change.or_else(|| NetemDeviation::in_change(&row, &next));
            row = next;
            let for_step = choose_with(self.choice, self.abilities, &row, change)?;
            // For netem, keep the reason that lists the most deviations.
            if for_step.0 == Backend::Userspace || for_step.1.len() > chosen.1.len() {
                chosen = for_step;
            }
        }
        Ok(self.complete(chosen))
    }

    /// Returns the delay line if it runs and the choice is free. Returning to netem would lose its
    /// queues and its random state.
    fn running_line(&self) -> Option<BackendDecision> {
        let (_, decision) = self.current?;
        (self.choice == BackendChoice::Auto && decision.backend == Backend::Userspace)
            .then(|| decision.clone())
    }

    fn complete(&self, (backend, reason): (Backend, String)) -> BackendDecision {
        BackendDecision {
            backend,
            reason,
            has_caveats: false,
            is_automatic: self.choice == BackendChoice::Auto,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::units::Delay;
    use longhaul_shaping::{CorrelatedProbability, Impairment, LossModel, RowPath};

    fn row(selector: &str, impairment: Impairment) -> Row {
        Row::from_iter([RowPath {
            selectors: vec![selector.parse().unwrap()],
            impairment,
        }])
    }

    fn lossy(millis: u64, seed: Option<u64>) -> Impairment {
        let mut path = Impairment::delay(Delay::from_millis(millis));
        path.set_per_packet(false);
        path.with_loss(LossModel::Random(CorrelatedProbability::new(
            "2%".parse().unwrap(),
        )))
        .with_seed(seed)
    }

    fn choose(
        choice: BackendChoice,
        current: Option<(&Row, &BackendDecision)>,
        row: &Row,
    ) -> BackendDecision {
        BackendSelector {
            choice,
            abilities: &KernelCapabilities::all(),
            current,
        }
        .for_row(row)
        .unwrap()
    }

    #[test]
    fn auto_leaves_netem_for_good_where_it_deviates() {
        let first = row("10.0.0.2", lossy(10, Some(1)));
        let netem = choose(BackendChoice::Auto, None, &first);
        assert_eq!(netem.backend, Backend::Netem);
        assert_eq!(
            choose(BackendChoice::Auto, Some((&first, &netem)), &first),
            netem
        );
        for (next, current, cause) in [
            (
                row("10.0.0.2", lossy(20, Some(1))),
                Some((&first, &netem)),
                "resets seeded random sequences",
            ),
            (
                row("10.0.0.2", lossy(9, Some(2))),
                Some((&first, &netem)),
                "overtake",
            ),
            (
                Row::from_iter(
                    [&first, &row("10.0.0.2 tcp:80", lossy(9, None))]
                        .map(|row| row.paths[0].clone()),
                ),
                Some((&first, &netem)),
                "overtake",
            ),
            (row("10.0.0.2", lossy(1_001, None)), None, "over 1 s"),
            (row("10.0.0.2 udp:7000", lossy(10, None)), None, "fragments"),
            (
                row("10.0.0.2", lossy(10, None).with_rate("1mbit".parse().ok())),
                None,
                "in flight",
            ),
        ] {
            let line = choose(BackendChoice::Auto, current, &next);
            let forced = choose(BackendChoice::Netem, current, &next);
            assert_eq!(
                (line.backend, forced.backend),
                (Backend::Userspace, Backend::Netem)
            );
            assert!(
                line.reason.contains(cause)
                    && forced.reason.contains(cause)
                    && forced.has_caveats
                    && !line.has_caveats,
                "{cause}"
            );
            assert_eq!(
                choose(BackendChoice::Auto, Some((&next, &line)), &first),
                line
            );
        }
    }
}
