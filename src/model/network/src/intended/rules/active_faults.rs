//! Lists the rules in force, each with the paths whose packets it affects. Performs no I/O.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::affected_services::{AffectedServices, Treatment, drops_all, impairment_of};
use super::setting::{PathSetting, SettingEffect};
use super::{Expiry, NameScope, NodePair, Rules, paths_cut_by};
use longhaul_shaping::{ProtocolPorts, Row};

/// The command that has caused a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultCommand {
    Partition,
    Set,
    Timeline,
    Reject,
    Kill,
    Pause,
    Stop,
    Restart,
}

/// A partition, a rejection, or one effect of a `set` command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActiveFault {
    pub command: FaultCommand,
    /// Identifies the rule for as long as it lasts, even if further changes are added to it.
    pub key: String,
    /// The paths or link as the user stated them, such as `from a to b`.
    pub target: String,
    /// The change, such as `loss 1%`, unless `target` includes it.
    pub effect: Option<String>,
    pub paths: BTreeMap<NodePair, AffectedServices>,
    /// The services that the user named with `--only`.
    pub only: Vec<ProtocolPorts>,
    /// The end of a temporary partition or rejection. That of a `set` is in its key.
    pub until: Option<Expiry>,
}

impl Rules {
    /// Returns the faults on top of the base `rows`, without rules that restore the base.
    pub fn active_faults(&self, scope: &NameScope, rows: &[Row]) -> Vec<ActiveFault> {
        let mut faults = Vec::new();
        let current = self.without_partitions().listing_rows(scope, rows);
        for (index, setting) in self.settings.iter().enumerate() {
            let is_waiting = || {
                !scope
                    .paths()
                    .any(|path| setting.paths.contains(scope, path))
            };
            if !self.changes_base(setting, scope, rows) && !is_waiting() {
                continue;
            }
            let ports = super::PortFilter {
                only: Vec::from_iter(setting.service),
                except: setting.except.clone(),
                hang: false,
            };
            let effect = setting.effect.to_string();
            let is_sum = matches!(setting.effect, SettingEffect::Shift(_));
            faults.push(ActiveFault {
                command: FaultCommand::Set,
                key: format!(
                    "{:?}",
                    (
                        &setting.paths,
                        &ports,
                        setting.until,
                        setting.tag,
                        (!is_sum).then_some(&effect)
                    )
                ),
                target: format!("{}{ports}", setting.paths),
                effect: Some(effect),
                paths: self.affected_paths(index, scope, rows, &current),
                only: ports.only,
                until: None,
            });
        }
        faults.extend(self.link_faults(scope, rows, &current));
        for cut in self.lossy_cuts() {
            let paths: BTreeMap<_, _> = paths_cut_by(std::slice::from_ref(cut), scope)
                .into_iter()
                .map(|path| (path, AffectedServices::filtered(&cut.ports)))
                .collect();
            for hidden in faults
                .iter_mut()
                .filter(|fault| fault.command == FaultCommand::Set && cut.ports.is_empty())
            {
                hidden.paths.retain(|path, _| !paths.contains_key(path));
            }
            faults.push(ActiveFault {
                command: FaultCommand::Partition,
                key: cut.to_string(),
                target: cut.to_string(),
                effect: None,
                paths,
                only: cut.ports.only.clone(),
                until: cut.until,
            });
        }
        faults.extend(self.rejections().map(|rejection| ActiveFault {
            command: FaultCommand::Reject,
            key: rejection.key,
            target: rejection.description,
            effect: None,
            paths: BTreeMap::new(),
            only: rejection.only,
            until: rejection.until,
        }));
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

    /// Returns `true` if `setting` alone makes any row differ from its base.
    fn changes_base(&self, setting: &PathSetting, scope: &NameScope, rows: &[Row]) -> bool {
        let alone = self.with_only([setting].into_iter());
        rows.iter()
            .enumerate()
            .filter(|(from, _)| setting.paths.starts_at(scope, *from))
            .any(|(from, row)| {
                let changed = alone.row(scope, from, row);
                changed.downlink != row.downlink
                    || !changed.set_paths(row, &scope.nodes, from).is_empty()
            })
    }

    /// Returns the packets for which the setting at `index` makes a difference despite the later
    /// ones. The `current` rows have all rules but partitions.
    fn affected_paths(
        &self,
        index: usize,
        scope: &NameScope,
        rows: &[Row],
        current: &[Row],
    ) -> BTreeMap<NodePair, AffectedServices> {
        let settings = &self.settings[index..];
        let mut paths = BTreeMap::new();
        for (from, row) in rows
            .iter()
            .enumerate()
            .filter(|(from, _)| settings[0].paths.starts_at(scope, *from))
        {
            let [with, without, alone] = [settings, &settings[1..], &settings[..1]].map(|part| {
                let own = part.iter().filter(|one| one.paths.starts_at(scope, from));
                self.with_only(own).listing_row(scope, from, row)
            });
            for path in with.set_paths(row, &scope.nodes, from) {
                let receiver = &scope.nodes[path.to];
                let services =
                    AffectedServices::select(&current[from], receiver, |service, treatment| {
                        let [base, with, without, alone] = [row, &with, &without, &alone]
                            .map(|row| impairment_of(row, receiver, service));
                        let is_changed = with != base && with != without;
                        match treatment {
                            Treatment::Exempt | Treatment::Blocked => false,
                            // Only the cause of a total loss has an effect.
                            Treatment::Dropped => {
                                is_changed && drops_all(&alone) && !drops_all(&base)
                            }
                            Treatment::Carried => is_changed,
                        }
                    });
                add(&mut paths, (from, path.to), services);
            }
            if with.downlink != without.downlink {
                for peer in scope.peers(from) {
                    let services = AffectedServices::select(
                        &current[peer],
                        &scope.nodes[from],
                        |_, treatment| matches!(treatment, Treatment::Exempt | Treatment::Carried),
                    );
                    add(&mut paths, (peer, from), services);
                }
            }
        }
        paths
    }
}

fn add(
    paths: &mut BTreeMap<NodePair, AffectedServices>,
    path: NodePair,
    services: AffectedServices,
) {
    paths
        .entry(path)
        .and_modify(|known| known.merge(&services))
        .or_insert(services);
}
