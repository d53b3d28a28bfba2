//! Settings that a client can take back one by one, in any order. Performs no I/O.

use super::{Expiry, NameScope, NodePair, RuleChange, RuleError, Rules};
use crate::intended::Regions;
use longhaul_shaping::Row;

/// The end of a tagged setting while it is recorded. Temporary settings keep those beneath them.
pub(super) const UNDECIDED: Expiry = Expiry(u64::MAX);

impl Rules {
    pub(super) fn record_tagged(
        &mut self,
        (tag, change): (u64, &RuleChange),
        until: Option<Expiry>,
        scope: &NameScope,
        regions: &Regions,
        base: &[Row],
    ) -> Result<Vec<NodePair>, RuleError> {
        let is_setting = match change {
            RuleChange::Set(rule) => rule.link().is_none(),
            RuleChange::Selected(_, inner) => !inner.cuts(),
            other => matches!(other, RuleChange::Profile { .. }),
        };
        let paths = self.record_until(
            change,
            is_setting.then_some(UNDECIDED).or(until),
            scope,
            regions,
            base,
        )?;
        for setting in self
            .settings
            .iter_mut()
            .filter(|setting| setting.until == Some(UNDECIDED))
        {
            setting.until = until;
            setting.tag = Some(tag);
        }
        Ok(paths)
    }

    pub(super) fn remove_tagged(&mut self, tag: u64) -> Vec<NodePair> {
        self.settings.retain(|setting| setting.tag != Some(tag));
        Vec::new()
    }
}
