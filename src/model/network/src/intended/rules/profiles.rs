//! Turns the profiles that `set` has given to nodes into effects on a path.

use std::collections::BTreeMap;

use super::{NameScope, PathSetting, Rules, SettingEffect};
use crate::intended::resolved_rule::NodePair;
use crate::intended::{AccessProfile, LinkChange, PathChanges, PathRule, RateOrNone};
use longhaul_core::topology::NodeIndex;
use longhaul_shaping::Row;

impl PathSetting {
    /// Returns the profile that this setting gives to `node`.
    fn profile_of(&self, scope: &NameScope, node: NodeIndex) -> Option<AccessProfile> {
        match self.effect {
            SettingEffect::Profile(profile) if self.paths.from.contains(&scope.members[node]) => {
                Some(profile)
            }
            _ => None,
        }
    }

    /// Returns the profile, if this setting gives it to `node` for all its paths.
    fn whole_profile_of(&self, scope: &NameScope, node: NodeIndex) -> Option<AccessProfile> {
        self.profile_of(scope, node)
            .filter(|_| self.paths.to.is_everyone() && self.service.is_none())
    }

    /// Returns the changes of the uplink and downlink of `node` that a profile makes.
    pub(super) fn profile_links(&self, scope: &NameScope, node: NodeIndex) -> Option<PathRule> {
        let [uplink, downlink] = self.whole_profile_of(scope, node)?.rates().map(|rate| {
            Some(LinkChange {
                rate: Some(RateOrNone(Some(rate))),
                queue: None,
            })
        });
        Some(rule(&PathChanges {
            uplink,
            downlink,
            ..PathChanges::default()
        }))
    }
}

fn rule(changes: &PathChanges) -> PathRule {
    PathRule::new(["*"; 2], false, changes)
}

/// Replaces the profiles among the `settings` of a path with their effects. The last profile of
/// each end counts, and takes the place of the one that the end has `in_base`.
pub(super) fn expand(
    settings: &[&PathSetting],
    scope: &NameScope,
    (from, to): NodePair,
    in_base: &BTreeMap<String, AccessProfile>,
) -> Vec<PathSetting> {
    let mut expanded = Vec::new();
    for (index, setting) in settings.iter().enumerate() {
        if !matches!(setting.effect, SettingEffect::Profile(_)) {
            expanded.push((*setting).clone());
        }
        for (direction, end) in [from, to].into_iter().enumerate() {
            let mut later = settings[index + 1..]
                .iter()
                .filter(|later| later.replaces_profile(setting));
            let profile = setting.profile_of(scope, end);
            let Some(profile) =
                profile.filter(|_| later.all(|later| later.profile_of(scope, end).is_none()))
            else {
                continue;
            };
            if let Some(replaced) = in_base.get(scope.members[end].name.as_str())
                && setting.service.is_none()
            {
                // It must leave the base, and not a value that a setting has put in its place.
                let effect = SettingEffect::WithoutProfile(*replaced);
                expanded.insert(
                    0,
                    PathSetting {
                        effect,
                        ..(*setting).clone()
                    },
                );
            }
            let mut effects = vec![SettingEffect::Profile(profile)];
            if setting.whole_profile_of(scope, end).is_none() {
                effects.push(SettingEffect::Fields(Box::new(rule(&PathChanges {
                    rate: Some(RateOrNone(Some(profile.rates()[direction]))),
                    ..PathChanges::default()
                }))));
            }
            expanded.extend(effects.into_iter().map(|effect| PathSetting {
                effect,
                ..(*setting).clone()
            }));
        }
    }
    expanded
}

impl Rules {
    /// Returns rows in which the effects of the rules are part of the base, as if a file had them,
    /// and the definitions of that file.
    pub fn as_base(&self, scope: &NameScope, base: &[Row]) -> (Vec<Row>, Self) {
        let mut rules = Self::default();
        for (node, member) in scope.members.iter().enumerate() {
            let mut settings = self.settings.iter().rev();
            let profile = settings.find_map(|setting| setting.whole_profile_of(scope, node));
            rules
                .profiles
                .extend(profile.map(|profile| (member.name.to_string(), profile)));
        }
        (self.rows(scope, base), rules)
    }
}
