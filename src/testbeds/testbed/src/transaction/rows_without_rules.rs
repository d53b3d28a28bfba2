//! Edits the rows that a version before 0.4.0 has changed, which carry no rules. Performs no I/O.

use super::draft::NodePair;
use crate::port::mismatch;
use crate::{ErrorKind, TestbedError};
use longhaul_network::intended::{NameScope, Regions, RuleChange};
use longhaul_shaping::Row;

/// Returns `true` if `rows` differ from their base, and no rules say why.
pub(super) fn are_in_use(rows: &[Row]) -> bool {
    rows.iter().any(|row| row.applied.is_some())
        && rows
            .iter()
            .all(|row| row.rules.as_ref().is_none_or(|rules| rules.version == 0))
}

/// Returns the rows after `change`, and the paths that it selects.
pub(super) fn edit(
    (change, regions): (&RuleChange, &Regions),
    scope: &NameScope,
    before: &[Row],
) -> Result<(Vec<Row>, Vec<NodePair>), TestbedError> {
    let rule = match change {
        RuleChange::Set(rule) => rule,
        RuleChange::Heal(None) | RuleChange::Converge(_) | RuleChange::Expire(_) => {
            return Ok((before.to_vec(), Vec::new()));
        }
        _ => {
            let message = "this testbed has changes that an older longhaul made with `set`; \
                           update the agents, and apply the delays again";
            return Err(TestbedError::new(ErrorKind::Unsupported, message));
        }
    };

    let set = rule
        .on_rows(&scope.nodes, before, regions)
        .map_err(mismatch)?
        .protecting(before, &scope.protected);
    let paths = set.paths.iter().map(|path| (path.from, path.to)).collect();
    Ok((set.rows, paths))
}
