//! Drops the settings that a later one makes redundant, for any base and any set of nodes. The list
//! thus grows with the number of different selectors, and not with the number of commands.

use super::tags::UNDECIDED;
use super::{PathSetting, SettingEffect};
use crate::intended::rule_fields::Rule;
use longhaul_core::units::{Probability, Span};

/// Appends `new` to `settings`.
pub(super) fn push(settings: &mut Vec<PathSetting>, new: PathSetting) {
    match &new.effect {
        // The earlier settings count again when this one ends, unless they end first.
        SettingEffect::Profile(_) | SettingEffect::Shift(_) if new.until.is_some() => {}
        SettingEffect::Profile(_) | SettingEffect::WithoutProfile(_) => settings.retain(|old| {
            !(matches!(old.effect, SettingEffect::Profile(_))
                && old.paths == new.paths
                && new.replaces_profile(old))
        }),
        SettingEffect::Delay(_) => settings.retain(|old| {
            !(matches!(
                old.effect,
                SettingEffect::Delay(_) | SettingEffect::Shift(_)
            ) && new.replaces(old))
        }),
        SettingEffect::Shift(_) => return push_shift(settings, &new),
        SettingEffect::Fields(fields) => drop_overwritten(settings, &new, &fields.0),
    }
    settings.push(new);
}

impl PathSetting {
    fn covers(&self, other: &Self) -> bool {
        self.has_same_ports(other) && self.paths.covers(&other.paths)
    }

    fn replaces(&self, other: &Self) -> bool {
        let outlasts = self
            .until
            .is_none_or(|until| until != UNDECIDED && !until.spares(other.until));
        // `other` would count again after a `set --clear` that names only this one.
        let [own, theirs] = [&self.paths, &other.paths];
        let is_cleared_too =
            own.among == theirs.among && (own.both_ways == theirs.both_ways || own.from == own.to);
        outlasts && is_cleared_too && self.covers(other)
    }
}

/// Appends a shift, and adds up those of its paths that no absolute delay separates.
fn push_shift(settings: &mut Vec<PathSetting>, new: &PathSetting) {
    settings.push(new.clone());
    let mut sum: Option<&mut i64> = None;
    for setting in settings.iter_mut() {
        let is_same = setting.paths == new.paths
            && setting.has_same_ports(new)
            && setting.until.is_none()
            && setting.tag.is_none();
        match &mut setting.effect {
            SettingEffect::Delay(_) => sum = None,
            SettingEffect::Shift(shift) if is_same => match &mut sum {
                Some(sum) => **sum = sum.saturating_add(std::mem::take(shift)),
                None => sum = Some(shift),
            },
            _ => {}
        }
    }
    settings.retain(|setting| setting.effect != SettingEffect::Shift(0));
}

/// Drops the settings that differ from `new` only in their values, unless another builds on them.
fn drop_overwritten(settings: &mut Vec<PathSetting>, new: &PathSetting, fields: &Rule) {
    let mut is_needed = false;
    for index in (0..settings.len()).rev() {
        let SettingEffect::Fields(old) = &settings[index].effect else {
            continue;
        };
        let is_overwritten = new.replaces(&settings[index])
            && old.0.fields().eq(fields.fields())
            && switches(&old.0) == switches(fields);
        if !is_overwritten {
            is_needed |= builds_on(&old.0, fields);
        } else if !is_needed {
            settings.remove(index);
        } else if settings[index].covers(new) {
            is_needed = false;
        }
    }
}

/// Returns the properties of a rule's values that affect other fields, as `rate none` also removes
/// the queue.
pub(super) fn switches(rule: &Rule) -> impl PartialEq + use<> {
    let shares = [rule.loss, rule.duplicate, rule.corrupt, rule.reorder];
    let links = [rule.uplink, rule.downlink].map(|link| {
        link.map(|link| (link.rate.map(|rate| rate.0.is_none()), link.queue.is_none()))
    });
    (
        shares.map(|share| share.map(|share| share.value.0 == Probability::ZERO)),
        rule.jitter.map(|jitter| jitter.value.0 == Span::ZERO),
        rule.rate.map(|rate| rate.value.0.is_none()),
        rule.keep_order.map(|keep| keep.value),
        links,
    )
}

/// Returns `true` if `later` has an effect only because `earlier` has created what it refines.
fn builds_on(later: &Rule, earlier: &Rule) -> bool {
    let refines_reorder =
        later.reorder.is_none() && (later.gap.is_some() || later.reorder_correlation.is_some());
    let links = [
        later.uplink.zip(earlier.uplink),
        later.downlink.zip(earlier.downlink),
    ];
    let mut links = links.into_iter().flatten();
    refines_reorder && earlier.reorder.is_some()
        || links.any(|(later, earlier)| later.rate.is_none() && earlier.rate.is_some())
}
