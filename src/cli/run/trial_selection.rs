//! Selects the trials of `longhaul run` by its options.

use std::collections::BTreeSet;

use anyhow::Context;

use super::RunArgs;
use longhaul_core::limited_reader::LimitedReader;
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::trials::Plan;

impl RunArgs {
    /// Reads the file of `--skip`, which may be a pipe.
    pub(super) fn skipped(&self) -> anyhow::Result<BTreeSet<String>> {
        let Some(file) = &self.skip else {
            return Ok(BTreeSet::new());
        };
        let text = LimitedReader::open(file)
            .and_then(std::io::read_to_string)
            .with_context(|| format!("cannot read {}", file.display()))?;
        Ok(text.lines().map(str::to_owned).collect())
    }

    /// Returns the trials that the options select.
    pub(super) fn trials<'a>(
        &self,
        plan: &'a Plan,
        skipped: &BTreeSet<String>,
    ) -> anyhow::Result<Vec<Trial<'a>>> {
        check_names(plan, &self.only)?;
        let mut trials = self
            .shard
            .map_or_else(|| plan.trials().collect(), |shard| shard.trials(plan));
        trials.retain(|trial| self.only.is_empty() || self.only.contains(&trial.strategy.name));
        select(&mut trials, &self.trial)?;
        trials.retain(|trial| !skipped.contains(&trial.id.to_string()));
        Ok(trials)
    }
}

/// Keeps only the trials with these names, if any are given.
fn select(trials: &mut Vec<Trial>, names: &[String]) -> anyhow::Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    let last = trials
        .last()
        .map(|trial| trial.id.to_string())
        .unwrap_or_default();
    trials.retain(|trial| names.contains(&trial.id.to_string()));
    match names
        .iter()
        .find(|name| trials.iter().all(|trial| trial.id.to_string() != **name))
    {
        Some(name) => anyhow::bail!(
            "the plan has no trial `{name}`; its trial IDs range from p0-t0-r0-s0 to {last}"
        ),
        None => Ok(()),
    }
}

fn check_names(plan: &Plan, only: &[String]) -> anyhow::Result<()> {
    let names: Vec<&str> = plan
        .points
        .iter()
        .flat_map(|point| &point.strategies)
        .map(|strategy| strategy.name.as_str())
        .collect();
    match only.iter().find(|name| !names.contains(&name.as_str())) {
        Some(name) => {
            let mut known = names;
            known.dedup();
            anyhow::bail!(
                "the plan has no strategy `{name}`; its strategies are {}",
                known.join(", ")
            )
        }
        None => Ok(()),
    }
}
