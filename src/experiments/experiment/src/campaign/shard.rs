//! Splits the trials of a plan into parts for separate machines.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::kind_traits::Trial;
use crate::trials::{CampaignMetadata, Plan};

/// One of `count` disjoint subsets of a plan's trials, to be run on its own machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shard {
    /// The shard's number, from 1 to `count`.
    number: usize,
    count: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected N/COUNT with N from 1 to COUNT, such as 3/20")]
pub struct InvalidShard;

impl Shard {
    /// Returns the trials of this shard. Trials that differ only in strategy are in the same shard,
    /// as they are compared in pairs.
    pub fn trials(self, plan: &Plan) -> Vec<Trial<'_>> {
        groups(plan)
            .filter(|(group, _)| group % self.count == self.number - 1)
            .map(|(_, trial)| trial)
            .collect()
    }

    /// Returns the largest shard count for which no shard is empty.
    pub fn max_count(plan: &Plan) -> usize {
        groups(plan).map(|(group, _)| group + 1).max().unwrap_or(1)
    }
}

/// Returns each trial with a group index, which is shared by trials that differ only in strategy.
fn groups(plan: &Plan) -> impl Iterator<Item = (usize, Trial<'_>)> {
    let metadata = CampaignMetadata::new(plan, &BTreeMap::new());
    let mut groups = BTreeMap::new();
    plan.trials().map(move |trial| {
        let id = metadata.original(trial.id);
        let next = groups.len();
        (
            *groups
                .entry((id.point, id.topology, id.repetition))
                .or_insert(next),
            trial,
        )
    })
}

impl FromStr for Shard {
    type Err = InvalidShard;

    fn from_str(text: &str) -> Result<Self, InvalidShard> {
        match text
            .split_once('/')
            .map(|(number, count)| (number.parse(), count.parse()))
        {
            Some((Ok(number), Ok(count))) if (1..=count).contains(&number) => {
                Ok(Self { number, count })
            }
            _ => Err(InvalidShard),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_numbers_start_at_one() {
        assert_eq!(
            "20/20".parse::<Shard>().map(|shard| shard.to_string()),
            Ok("20/20".to_owned())
        );
        for text in ["0/20", "21/20", "1/0", "3", "-1/2", "a/b"] {
            assert_eq!(text.parse::<Shard>(), Err(InvalidShard), "{text}");
        }
    }
}
