//! [`PathSetting`]: one effect of a `set` command, as the rules store it.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::change::until_suffix;
use super::journal::Operation;
use super::node_selection::PathSelection;
use super::tags::UNDECIDED;
use super::{Expiry, PortFilter, Rules, rule_text};
use crate::intended::rule_fields::Rule;
use crate::intended::{AccessProfile, DelayChange, PathRule};
use longhaul_core::units::Delay;
use longhaul_shaping::ProtocolPorts;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PathSetting {
    pub(super) paths: PathSelection,
    pub(super) service: Option<ProtocolPorts>,
    /// The services that stay as they are.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) except: Vec<ProtocolPorts>,
    pub(super) effect: SettingEffect,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) until: Option<Expiry>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) tag: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SettingEffect {
    Delay(Delay),
    /// Adds this many nanoseconds to the delay.
    Shift(i64),
    /// Sets fields other than the delay.
    Fields(#[serde(with = "rule_text")] Box<PathRule>),
    /// Adds the access network of the nodes at the start of the paths.
    Profile(AccessProfile),
    /// Takes an access network out of the base. Only evaluation produces this.
    #[serde(skip)]
    WithoutProfile(AccessProfile),
}

impl PathSetting {
    /// Returns `true` if the two differ at most in their ends.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let is_symmetric =
            self.paths.both_ways && !matches!(self.effect, SettingEffect::Profile(_));
        let swapped = PathSelection {
            from: other.paths.to.clone(),
            to: other.paths.from.clone(),
            ..other.paths.clone()
        };
        (self.paths == other.paths || is_symmetric && self.paths == swapped)
            && self.has_same_ports(other)
            && (&self.effect, self.tag) == (&other.effect, other.tag)
    }

    pub(super) fn has_same_ports(&self, other: &Self) -> bool {
        self.service == other.service && self.except == other.except
    }

    /// Returns `true` if this profile takes the place of an `earlier` one of the same node.
    pub(super) fn replaces_profile(&self, earlier: &Self) -> bool {
        self.service.is_none() || self.has_same_ports(earlier)
    }
}

impl Rules {
    /// Adds `effect` for each service that `ports` selects, or else for the rule's `own`.
    pub(super) fn add_settings(
        &mut self,
        paths: &PathSelection,
        ports: &PortFilter,
        own: Option<ProtocolPorts>,
        effect: &SettingEffect,
        until: Option<Expiry>,
    ) {
        for service in ports.services(own) {
            let setting = PathSetting {
                paths: paths.clone(),
                service,
                except: ports.except.clone(),
                effect: effect.clone(),
                until,
                tag: None,
            };
            // Changes of the delay add up, and a client takes back its own.
            let is_timed = until.is_some_and(|end| end != UNDECIDED);
            if is_timed && !matches!(effect, SettingEffect::Shift(_)) {
                self.perform(Operation::Unset(setting.clone()));
            }
            self.perform(Operation::Set(setting));
        }
    }
}

/// Formats the setting, as in `from a to b: delay +5ms`.
impl fmt::Display for PathSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.paths)?;
        if let Some(service) = self.service {
            write!(f, "for {service}, ")?;
        }
        for service in &self.except {
            write!(f, "except {service}, ")?;
        }
        write!(f, "{}{}", self.effect, until_suffix(self.until))
    }
}

impl fmt::Display for SettingEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Delay(delay) => write!(f, "delay {delay}"),
            Self::Shift(nanos) => {
                let sign = if *nanos < 0 { '-' } else { '+' };
                write!(f, "delay {sign}{}", Delay::from_nanos(nanos.unsigned_abs()))
            }
            Self::Fields(fields) => f.write_str(&fields.0.changes().join(", ")),
            Self::Profile(profile) => write!(f, "profile {profile}"),
            Self::WithoutProfile(profile) => write!(f, "without profile {profile}"),
        }
    }
}

/// Splits a rule into its change of the delay and that of the other fields.
pub(super) fn effects(rule: &PathRule) -> Vec<SettingEffect> {
    let delay = rule.0.delay.map(|change| match change.value.0 {
        DelayChange::To(delay) => SettingEffect::Delay(delay),
        DelayChange::Plus(more) => SettingEffect::Shift(signed(more)),
        DelayChange::Minus(less) => SettingEffect::Shift(-signed(less)),
    });
    let fields = PathRule(Rule {
        from: None,
        to: None,
        between: None,
        service: None,
        except: Vec::new(),
        delay: None,
        name: None,
        state: None,
        ..rule.0.clone()
    });
    let fields = (!fields.puts_back()).then(|| SettingEffect::Fields(Box::new(fields)));
    delay.into_iter().chain(fields).collect()
}

pub(super) fn signed(delay: Delay) -> i64 {
    i64::try_from(delay.as_nanos()).unwrap_or(i64::MAX)
}
