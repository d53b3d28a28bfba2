//! [`Clearing`]: `set --clear`, which removes the whole rules that it names.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::journal::Operation;
use super::node_selection::{PathSelection, RuleEndpoint};
use super::{NameScope, NodePair, PathSetting, PortFilter, Rules};
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::{NodeIndex, NodeName};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Clearing {
    pub(super) paths: PathSelection,
    #[serde(default, skip_serializing_if = "PortFilter::is_empty")]
    ports: PortFilter,
}

impl Clearing {
    /// Returns `true` if this removes `setting`, whichever nodes exist.
    pub(super) fn names(&self, setting: &PathSetting) -> bool {
        self.named_sides(setting, RuleEndpoint::covers).is_some()
    }

    /// Returns the sides of `setting` in the order in which the own ones `include` them. A rule for
    /// both directions is named by either.
    fn named_sides<'a>(
        &self,
        setting: &'a PathSetting,
        include: impl Fn(&RuleEndpoint, &RuleEndpoint) -> bool,
    ) -> Option<[&'a RuleEndpoint; 2]> {
        let PathSelection { from, to, .. } = &setting.paths;
        if !self.names_ports(setting) || !self.paths.shares_hosts(&setting.paths) {
            return None;
        }
        let reverse = (self.paths.both_ways || setting.paths.both_ways).then_some([to, from]);
        let mut orders = [[from, to]].into_iter().chain(reverse);
        orders.find(|[from, to]| include(&self.paths.from, from) && include(&self.paths.to, to))
    }

    fn names_ports(&self, setting: &PathSetting) -> bool {
        let PortFilter { only, except, .. } = &self.ports;
        match setting.service {
            Some(_) if only.is_empty() => except.is_empty(),
            Some(service) => self.ports.selects(service),
            None => only.is_empty() && except.iter().all(|own| setting.except.contains(own)),
        }
    }
}

impl Rules {
    /// Removes the settings whose sides and ports are among the given ones. Returns their paths and
    /// the given ones.
    pub(super) fn clear_settings(
        &mut self,
        paths: PathSelection,
        ports: &PortFilter,
        scope: &NameScope,
    ) -> Vec<NodePair> {
        let stated = Clearing {
            paths,
            ports: ports.clone(),
        };
        let before = self.settings.clone();
        self.perform(Operation::Clear(stated.clone()));

        // A side may also have another spelling, such as a node of the named region.
        while let Some([from, to]) = self.settings.iter().find_map(|setting| {
            stated.named_sides(setting, |outer, inner| outer.includes(inner, scope))
        }) {
            let mut spelled = stated.clone();
            spelled.paths.from.clone_from(from);
            spelled.paths.to.clone_from(to);
            self.perform(Operation::Clear(spelled));
        }

        let mut selections = vec![&stated.paths];
        selections.extend(self.lacking(&before).map(|setting| &setting.paths));
        let is_selected = |path: &NodePair| selections.iter().any(|it| it.contains(scope, *path));
        scope.paths().filter(is_selected).collect()
    }

    fn lacking<'a>(&self, settings: &'a [PathSetting]) -> impl Iterator<Item = &'a PathSetting> {
        settings.iter().filter(|it| !self.settings.contains(it))
    }

    /// Returns the nodes that act on a `set` rule which `earlier` has, but these rules lack.
    pub fn senders_of_removed(&self, earlier: &Self, scope: &NameScope) -> BTreeSet<NodeIndex> {
        let removed: Vec<_> = self.lacking(&earlier.settings).collect();
        let is_sender = |from: &NodeIndex| {
            let mut settings = removed.iter();
            settings.any(|setting| setting.paths.starts_at(scope, *from))
        };
        (0..scope.nodes.len()).filter(is_sender).collect()
    }

    /// Returns the hosts to which `set` rules are confined.
    pub fn hosts_of_settings(&self) -> BTreeSet<&NodeName> {
        let lists = self
            .settings
            .iter()
            .filter_map(|it| it.paths.among.as_ref());
        lists.flatten().collect()
    }

    /// Describes the `set` rules that change `ports` on any of the `paths`, each with the command
    /// that removes it.
    pub fn overrides_on(
        &self,
        paths: &BTreeSet<NodePair>,
        ports: &PortFilter,
        scope: &NameScope,
    ) -> Vec<String> {
        let settings = self.settings.iter().filter(|setting| {
            setting.changes_ports(ports)
                && paths.iter().any(|it| setting.paths.contains(scope, *it))
        });
        let descriptions = settings.map(|setting| {
            let PathSelection { from, to, .. } = &setting.paths;
            let only = setting
                .service
                .map_or_default(|own| format!(" --only {own}"));
            let command = format!("longhaul set '{from}' '{to}'{only} --clear");
            let text = format!("the rule `{setting}` stays until `{command}`");
            OneLine(text).to_string()
        });
        descriptions.collect()
    }
}

impl PathSetting {
    fn changes_ports(&self, ports: &PortFilter) -> bool {
        let own = PortFilter {
            only: Vec::from_iter(self.service),
            except: self.except.clone(),
            hang: false,
        };
        let mut services = own.only.iter().chain(&ports.only).peekable();
        services.peek().is_none() || services.any(|it| own.selects(*it) && ports.selects(*it))
    }
}
