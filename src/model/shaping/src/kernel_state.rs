//! [`KernelState`]: the actual or desired longhaul objects in a node's kernel.

use std::collections::BTreeMap;

use super::{
    AccessLink, CaptureAction, ClassId, DeviceKind, HtbClassParams, Impairment, KernelObjectKey,
    NetemOptions, PacketSelector, PortDecisions,
};

/// The longhaul objects in one node's kernel, each with its setting.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KernelState(BTreeMap<KernelObjectKey, KernelObjectConfig>);

#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum KernelObjectConfig {
    /// An object without parameters.
    Present,
    Class(HtbClassParams),
    Leaf(NetemOptions),
    Rule(FilterTarget),
    Line(Impairment),

    /// The rate and queue of the downlink.
    Downlink(AccessLink),
    /// The downlink, if any, and the impairments of received packets by their sender.
    Incoming(Option<AccessLink>, BTreeMap<PacketSelector, Impairment>),
    /// The BPF capture program's action for a destination prefix.
    Caught(CaptureAction),
    /// The BPF capture program's verdicts for a protocol and port rule.
    Service(PortDecisions),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FilterTarget {
    /// Assign packets to this HTB class. Used by filter rules on longhaul's device.
    Class(ClassId),
    /// Redirect packets to longhaul's device. Used by filter rules on the node's interface.
    Detour,
    /// A target that longhaul did not create. Only occurs in state read from the kernel.
    Elsewhere,
}

impl KernelState {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn get(&self, key: &KernelObjectKey) -> Option<&KernelObjectConfig> {
        self.0.get(key)
    }

    pub fn contains(&self, key: &KernelObjectKey) -> bool {
        self.0.contains_key(key)
    }

    /// Inserts or updates an object, returning its previous setting.
    pub fn insert(
        &mut self,
        key: KernelObjectKey,
        config: KernelObjectConfig,
    ) -> Option<KernelObjectConfig> {
        self.0.insert(key, config)
    }

    /// Removes an object, returning its setting.
    pub fn remove(&mut self, key: &KernelObjectKey) -> Option<KernelObjectConfig> {
        self.0.remove(key)
    }

    /// Returns the kind of the device that captured packets are sent to.
    pub(super) fn device_kind(&self) -> Option<DeviceKind> {
        match self.0.first_key_value() {
            Some((KernelObjectKey::Device(kind), _)) => Some(*kind),
            _ => None,
        }
    }

    /// Iterates over all objects in dependency order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&KernelObjectKey, &KernelObjectConfig)> {
        self.0.iter()
    }

    /// Returns the first key at which `self` and `other` differ, with its setting in each.
    pub fn first_difference<'a>(
        &'a self,
        other: &'a Self,
    ) -> Option<(
        &'a KernelObjectKey,
        Option<&'a KernelObjectConfig>,
        Option<&'a KernelObjectConfig>,
    )> {
        if self == other {
            return None;
        }
        let key = self
            .0
            .keys()
            .chain(other.0.keys())
            .filter(|key| self.get(key) != other.get(key))
            .min()?;
        Some((key, self.get(key), other.get(key)))
    }
}

impl FromIterator<(KernelObjectKey, KernelObjectConfig)> for KernelState {
    fn from_iter<I: IntoIterator<Item = (KernelObjectKey, KernelObjectConfig)>>(items: I) -> Self {
        Self(items.into_iter().collect())
    }
}

impl Extend<(KernelObjectKey, KernelObjectConfig)> for KernelState {
    fn extend<I: IntoIterator<Item = (KernelObjectKey, KernelObjectConfig)>>(&mut self, items: I) {
        self.0.extend(items);
    }
}
