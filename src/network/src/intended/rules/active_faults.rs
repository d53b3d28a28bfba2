//! Lists the rules in force, each with the paths whose packets it affects. Performs no I/O.

use std::collections::BTreeSet;
use std::convert::identity;

use serde::{Deserialize, Serialize};

use super::setting::{PathSetting, SettingEffect};
use super::{NameScope, NodePair, Rules, link_rules, paths_cut_by};
use longhaul_shaping::{PathImpairments, PathOverride, Row};

/// The command that has caused a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultCommand {
    Partition,
    Set,
}

/// A partition, or one effect of a `set` command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActiveFault {
    pub command: FaultCommand,
    /// Identifies the rule for as long as it lasts, even if further changes are added to it.
    pub key: String,
    /// The paths or link as the user stated them, such as `from a to b`.
    pub target: String,
    /// The change, such as `loss 1%`, unless `target` includes it.
    pub effect: Option<String>,
    pub paths: BTreeSet<NodePair>,
    /// Marks a fault on a path that drops all packets of some services.
    pub is_partly_hidden: bool,
}

impl Rules {
    /// Returns the faults on top of the base of `rows`, without rules that restore the base.
    pub fn active_faults(&self, scope: &NameScope, rows: &[Row]) -> Vec<ActiveFault> {
        let mut faults = Vec::new();
        let overrides = self.path_overrides(scope, rows);
        let dropped = ends(&overrides, |path| drops(&path.now).all(identity));
        let filtered = ends(&overrides, |path| {
            drops(&path.now).any(identity) && !drops(&path.now).all(identity)
        });
        for (index, setting) in self.settings.iter().enumerate() {
            let is_waiting = || {
                setting.effect != SettingEffect::Reset
                    && !scope
                        .paths()
                        .any(|path| setting.paths.contains(scope, path))
            };
            if self.changed_paths(setting, &[], scope, rows).is_empty() && !is_waiting() {
                continue;
            }
            let mut paths = self.changed_paths(setting, &self.settings[index + 1..], scope, rows);
            if !paths.is_disjoint(&dropped) {
                // On a path that drops every packet, only the cause of that has an effect.
                let alone = self
                    .with_only([setting].into_iter())
                    .path_overrides(scope, rows);
                let caused = ends(&alone, |path| {
                    drops(&path.now).all(identity) && !drops(&path.before).all(identity)
                });
                paths.retain(|path| !dropped.contains(path) || caused.contains(path));
            }
            let effect = setting.effect.to_string();
            let is_sum = matches!(setting.effect, SettingEffect::Shift(_));
            faults.push(ActiveFault {
                command: FaultCommand::Set,
                key: format!(
                    "{:?}",
                    (
                        &setting.paths,
                        setting.until,
                        setting.tag,
                        (!is_sum).then_some(&effect)
                    )
                ),
                target: setting.paths.to_string(),
                effect: Some(effect),
                is_partly_hidden: !paths.is_disjoint(&filtered),
                paths,
            });
        }
        faults.extend(self.link_faults(scope, rows));
        for cut in &self.cuts {
            let paths = BTreeSet::from_iter(paths_cut_by(std::slice::from_ref(cut), scope));
            for hidden in faults
                .iter_mut()
                .filter(|fault| fault.command == FaultCommand::Set)
            {
                hidden.paths.retain(|path| !paths.contains(path));
            }
            faults.push(ActiveFault {
                command: FaultCommand::Partition,
                key: cut.stated.to_string(),
                target: cut.stated.to_string(),
                is_partly_hidden: false,
                effect: None,
                paths,
            });
        }
        faults
    }

    /// Returns rules with these settings, and without partitions or changes of links.
    fn with_only<'a>(&self, settings: impl Iterator<Item = &'a PathSetting>) -> Self {
        Self {
            settings: settings.cloned().collect(),
            profiles: self.profiles.clone(),
            ..Self::default()
        }
    }

    /// Returns the paths that differ from the base, if any path has a setting.
    fn path_overrides(&self, scope: &NameScope, rows: &[Row]) -> Vec<PathOverride> {
        if self.settings.is_empty() {
            return Vec::new();
        }
        self.rows(scope, rows)
            .iter()
            .enumerate()
            .flat_map(|(from, row)| row.set_paths(&scope.nodes, from))
            .collect()
    }

    /// Returns the paths on which `setting` makes a difference if only the `later` ones follow it.
    fn changed_paths(
        &self,
        setting: &PathSetting,
        later: &[PathSetting],
        scope: &NameScope,
        rows: &[Row],
    ) -> BTreeSet<NodePair> {
        let mut paths = BTreeSet::new();
        for (from, row) in rows
            .iter()
            .enumerate()
            .filter(|(from, _)| setting.paths.starts_at(scope, *from))
        {
            let [with, without] = [Some(setting), None].map(|first| {
                let own = first
                    .into_iter()
                    .chain(later)
                    .filter(|one| one.paths.starts_at(scope, from));
                self.with_only(own).row(scope, from, row)
            });
            let others = without.set_paths(&scope.nodes, from);
            let changed = with.set_paths(&scope.nodes, from).into_iter();
            paths.extend(
                changed
                    .filter(|path| !others.contains(path))
                    .map(|path| (from, path.to)),
            );
            if with.downlink != without.downlink {
                paths.extend(scope.peers(from).map(|peer| (peer, from)));
            }
        }
        paths
    }

    /// Returns the changes of links. They affect the paths that use the link with or without them.
    fn link_faults(&self, scope: &NameScope, rows: &[Row]) -> Vec<ActiveFault> {
        let base = rows
            .iter()
            .find_map(|row| row.as_applied().topology.as_deref());
        let Some(base) = base.filter(|_| !self.links.is_empty()) else {
            return Vec::new();
        };
        let mut routes = Vec::new();
        let now = self.links.on(base);
        for topology in [base, &now] {
            for from in 0..scope.nodes.len() {
                let all = link_rules::routes(topology, scope, from)
                    .into_iter()
                    .enumerate();
                routes.extend(all.filter_map(|(to, route)| Some(((from, to), route?))));
            }
        }
        let hops = |part| self.links.part_on(base, part).hops;
        let changes = self
            .links
            .all()
            .enumerate()
            .filter(|&(index, _)| hops(index..index + 1) != hops(0..0));
        changes
            .map(|(index, (rule, until))| {
                let is_replaced = hops(index..usize::MAX) == hops(index + 1..usize::MAX);
                let is_idle = rule.state().is_none()
                    && now
                        .hops
                        .iter()
                        .all(|hop| hop.is_failed || !rule.selects(hop));
                // The links that are down because of one node make one fault.
                let failed_end = self.failed_ends().find(|end| {
                    rule.state().is_some()
                        && base
                            .hops
                            .iter()
                            .any(|hop| rule.selects(hop) && hop.from == **end)
                });
                let using = routes.iter().filter(|(_, route)| {
                    !is_replaced && !is_idle && route.hops.iter().any(|hop| rule.selects(hop))
                });
                ActiveFault {
                    command: FaultCommand::Set,
                    key: format!("{rule} {until:?}"),
                    target: failed_end.map_or_else(
                        || format!("link {rule}"),
                        |end| format!("node {end}: failed"),
                    ),
                    effect: None,
                    paths: using.map(|(path, _)| *path).collect(),
                    is_partly_hidden: false,
                }
            })
            .collect()
    }
}

/// Returns the sender and receiver of each selected path.
fn ends(paths: &[PathOverride], is_selected: impl Fn(&PathOverride) -> bool) -> BTreeSet<NodePair> {
    paths
        .iter()
        .filter(|path| is_selected(path))
        .map(|path| (path.from, path.to))
        .collect()
}

/// Returns for each service of `path`, and for its other traffic, whether every packet is dropped.
fn drops(path: &PathImpairments) -> impl Iterator<Item = bool> {
    let services = path.ports.iter().map(|(_, impairment)| impairment);
    services
        .chain([&path.all])
        .map(|impairment| impairment.expected_loss() >= 1.0)
}
