//! [`TrialSelection`]: the part of a plan's trials that a command runs.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::error::SessionError;
use crate::campaign::Shard;
use crate::kind_traits::Trial;
use crate::plan::TrialId;
use crate::trials::Plan;
use longhaul_core::limited_reader::LimitedReader;

/// The conditions that a trial must all meet. The default selects every trial.
#[derive(Debug, Clone, Default)]
pub struct TrialSelection {
    /// The names of strategies.
    pub only: Vec<String>,
    /// The IDs of trials.
    pub trial: Vec<String>,
    pub shard: Option<Shard>,
    /// A file with the IDs of trials to leave out, one per line.
    pub skip: Option<PathBuf>,
}

impl TrialSelection {
    /// Reads the file of `--skip`, which may be a pipe.
    pub(super) fn skipped(&self) -> Result<BTreeSet<String>, SessionError> {
        let Some(file) = &self.skip else {
            return Ok(BTreeSet::new());
        };
        let text = LimitedReader::open(file)
            .and_then(std::io::read_to_string)
            .map_err(|source| SessionError::SkipList {
                file: file.clone(),
                source,
            })?;
        Ok(text.lines().map(str::to_owned).collect())
    }

    /// Returns the selected trials.
    pub(super) fn trials<'a>(
        &self,
        plan: &'a Plan,
        skipped: &BTreeSet<String>,
    ) -> Result<Vec<Trial<'a>>, SessionError> {
        let strategies = plan.points.iter().flat_map(|point| &point.strategies);
        check_names(
            strategies.map(|strategy| strategy.name.clone()).collect(),
            &self.only,
        )?;
        let mut trials = self
            .shard
            .map_or_else(|| plan.trials().collect(), |shard| shard.trials(plan));
        trials.retain(|trial| self.only.is_empty() || self.only.contains(&trial.strategy.name));
        if !self.trial.is_empty() {
            check_ids(trials.iter().map(|trial| trial.id), &self.trial)?;
            trials.retain(|trial| self.trial.contains(&trial.id.to_string()));
        }
        trials.retain(|trial| !skipped.contains(&trial.id.to_string()));
        Ok(trials)
    }
}

fn check_ids(known: impl Iterator<Item = TrialId>, names: &[String]) -> Result<(), SessionError> {
    let mut known: Vec<String> = known.map(|id| id.to_string()).collect();
    let Some(name) = names.iter().find(|name| !known.contains(name)) else {
        return Ok(());
    };
    Err(SessionError::UnknownTrial {
        name: name.clone(),
        last: known.pop().unwrap_or_default(),
    })
}

fn check_names(mut known: Vec<String>, only: &[String]) -> Result<(), SessionError> {
    let Some(name) = only.iter().find(|name| !known.contains(name)) else {
        return Ok(());
    };
    known.dedup();
    Err(SessionError::UnknownStrategy {
        name: name.clone(),
        known,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_trial_is_reported_with_the_last_one() {
        let ids = (0..3).map(|repetition| TrialId {
            point: 0,
            topology: 0,
            repetition,
            strategy: 0,
        });
        let names = ["p0-t0-r1-s0", "p0-t0-r3-s0"].map(String::from);
        assert!(check_ids(ids.clone(), &names[..1]).is_ok());
        assert!(matches!(
            check_ids(ids, &names),
            Err(SessionError::UnknownTrial { name, last })
                if name == names[1] && last == "p0-t0-r2-s0"
        ));
    }

    #[test]
    fn unknown_strategy_is_reported_with_the_known_ones() {
        let strategies = vec!["a".to_owned(); 2];
        assert!(check_names(strategies.clone(), &["a".to_owned()]).is_ok());
        assert!(matches!(
            check_names(strategies, &["b".to_owned()]),
            Err(SessionError::UnknownStrategy { name, known }) if name == "b" && known == ["a"]
        ));
    }
}
