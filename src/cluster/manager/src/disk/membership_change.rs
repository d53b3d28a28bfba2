//! Adapts a stored state to changes in the configured list of managers.

use longhaul_consensus::raft::RaftMemberId;

/// The configured managers differ too much from those in the stored state.
#[derive(Debug, thiserror::Error)]
#[error(
    "the state file was written for the managers {}, but the configuration lists {}; add or \
     remove one manager at a time, and start all managers after each change",
    .before.join(", "),
    .current.join(", ")
)]
pub(super) struct MembershipChangeError {
    before: Vec<String>,
    current: Vec<String>,
}

/// Counts the `names` that are not in `others`.
fn count_missing(names: &[String], others: &[String]) -> usize {
    names.iter().filter(|name| !others.contains(name)).count()
}

/// Translates the election vote stored by manager `own` to a one-based position in the current list
/// of managers.
///
/// At most one manager may be added or removed. Otherwise the old and the new majorities might not
/// overlap, and could decide independently.
pub(super) fn remap_vote(
    vote: RaftMemberId,
    before: &[String],
    current: &[String],
    own: usize,
) -> Result<RaftMemberId, MembershipChangeError> {
    let renamed = before
        .iter()
        .zip(current)
        .filter(|(old, new)| old != new)
        .count();
    if before.len() == current.len() && renamed <= 1 {
        return Ok(vote);
    }
    if count_missing(before, current) + count_missing(current, before) > 1 {
        return Err(MembershipChangeError {
            before: before.to_vec(),
            current: current.to_vec(),
        });
    }
    let voted = usize::try_from(vote)
        .ok()
        .and_then(|vote| before.get(vote.checked_sub(1)?));
    let index = voted.map(|name| {
        current
            .iter()
            .position(|other| other == name)
            .unwrap_or(own)
    });
    // A vote for a removed manager becomes a vote for `own`, which prevents a second vote in that
    // term.
    Ok(index.map_or(0, |index| index as RaftMemberId + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split_names(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect::<Vec<_>>()
    }

    #[test]
    fn remap_vote_matches_managers_by_name() {
        for (vote, before, current, expected) in [
            (2, "a b c", "a b c", Ok(2)),
            (0, "a b c", "c b a", Ok(0)),
            (1, "a b c", "c b a", Ok(3)),
            (2, "a b c", "new a b c", Ok(3)),
            (3, "a b c", "a c", Ok(2)),
            (2, "a b c", "a c", Ok(1)),
            (2, "a b c", "a x c", Ok(2)),
            (2, "a b c", "a", Err(())),
            (2, "a b c", "a b x y", Err(())),
        ] {
            let found = remap_vote(vote, &split_names(before), &split_names(current), 0);
            assert_eq!(
                found.map_err(|error| assert!(
                    error.to_string().contains("one manager at a time"),
                    "{error}"
                )),
                expected,
                "{before}, {current}"
            );
        }
    }
}
