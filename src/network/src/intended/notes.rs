//! Warnings about correlation settings that make an effect's actual probability differ from the
//! configured one.

use std::collections::BTreeMap;

use super::Intended;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Probability;
use longhaul_shaping::Share;

/// Paths grouped by effect name (such as loss) and by configured probability and correlation.
type CorrelatedShares = BTreeMap<(&'static str, Share), Vec<(NodeIndex, NodeIndex)>>;

impl Intended {
    /// Returns one warning for each configured probability whose effective value is very different
    /// because of its correlation setting.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for ((what, share), paths) in self.correlated_shares() {
            let Some(effective) = share.effective() else {
                continue;
            };
            let or_bursts = if what == "loss" {
                ", or use `bursts`"
            } else {
                ""
            };
            notes.push(format!(
                "note: {what} of {} with a correlation of {} is {effective} in effect on {}; leave the correlation out{or_bursts}",
                share.probability,
                share.correlation,
                self.describe_paths(&paths)
            ));
        }
        notes
    }

    /// Returns the remarks of the file's reader and the [`notes`](Self::notes), without a prefix.
    #[doc(hidden)]
    pub fn input_notes(&self) -> Vec<String> {
        let mut all = self.matrix.remarks().to_vec();
        all.extend(
            self.notes()
                .iter()
                .map(|note| note.trim_start_matches("note: ").to_owned()),
        );
        all
    }

    fn correlated_shares(&self) -> CorrelatedShares {
        let mut shares = CorrelatedShares::new();
        for (path, intent) in &self.paths {
            let services = intent.services.iter().map(|(_, impairment)| impairment);
            for impairment in services.chain([&intent.all]) {
                for (what, share) in impairment.shares() {
                    if share.correlation == Probability::ZERO {
                        continue;
                    }
                    let paths = shares.entry((what, share)).or_default();
                    if paths.last() != Some(path) {
                        paths.push(*path);
                    }
                }
            }
        }
        shares
    }

    /// Formats paths as `a → b`, or `a → b and 3 more paths`.
    fn describe_paths(&self, paths: &[(NodeIndex, NodeIndex)]) -> String {
        let (from, to) = paths[0];
        let names = self.matrix.names();
        let first = format!("{} → {}", names[from], names[to]);
        match paths.len() {
            1 => first,
            2 => format!("{first} and 1 more path"),
            count => format!("{first} and {} more paths", count - 1),
        }
    }
}
