//! HTB classes, one per distinct impairment, numbered so that an update disturbs few paths.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;

use super::{
    FilterKey, FilterPattern, FilterTarget, Impairment, KernelObjectConfig, KernelObjectKey,
    KernelState, NetemOptions,
};
use longhaul_core::units::Rate;

/// Maximum number of classes: class numbers are non-zero 16-bit multiples of 16.
pub(super) const MAX_CLASSES: usize = 0xfff;

/// Minor number of an HTB class under longhaul's root qdisc. It is a multiple of 16 in every
/// release, so releases recognise each other's classes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClassId(u16);

impl ClassId {
    /// Returns the class with the given one-based index, or `None` outside `1..=4095`.
    pub fn nth(index: usize) -> Option<Self> {
        let index = u16::try_from(index).ok()?;
        (1..=0xfff).contains(&index).then_some(Self(index << 4))
    }

    /// Converts a kernel minor number. Returns `None` if longhaul does not use that number.
    pub fn from_minor(minor: u16) -> Option<Self> {
        (minor != 0 && minor.is_multiple_of(16)).then_some(Self(minor))
    }

    pub const fn minor(self) -> u16 {
        self.0
    }
}

impl fmt::Display for ClassId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

/// HTB parameters of a class. longhaul only uses classes to classify packets, so their rate and
/// burst exceed what a node can send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HtbClassParams {
    pub rate: Rate,
    /// Maximum rate, including borrowed bandwidth.
    pub ceil: Rate,
    /// Token bucket size as transmission time at `rate`, in kernel ticks of 64 ns.
    pub buffer_ticks: u32,
    /// Token bucket size for `ceil`, in the same unit.
    pub ceil_buffer_ticks: u32,
    /// Bytes served per round. Set explicitly because the kernel's default is out of range at such
    /// rates.
    pub quantum: u32,
}

impl HtbClassParams {
    /// Parameters that impose no practical limit: 100 Gbit/s with a token bucket of 1.25 MB (100
    /// µs).
    pub const UNLIMITED: Self = Self {
        rate: Rate::from_gigabits(100),
        ceil: Rate::from_gigabits(100),
        buffer_ticks: 1_562,
        ceil_buffer_ticks: 1_562,
        quantum: 60_000,
    };
}

/// Assigns a class to each wanted impairment, reusing the classes in `current` where possible.
///
/// 1. An impairment that already has a class keeps it, so its paths are undisturbed.
/// 2. Otherwise it takes over the class of one of its patterns, if no other path needs that
///    class. The delay then changes in place.
/// 3. The rest take the lowest free numbers, including those of idle classes.
///
/// Idle classes are kept for later reuse, because deleting one would drop its queued packets.
/// Returns `None` if there are more distinct impairments than classes.
pub(super) fn number(
    wanted: &BTreeMap<FilterPattern, Impairment>,
    current: &KernelState,
) -> Option<ClassIdAllocator> {
    let impairments: BTreeSet<Impairment> = wanted.values().cloned().collect();
    let mut leaves = leaves_of(current);
    let now = class_of_pattern(current);
    let mut classes = unchanged(&impairments, &leaves, &now);
    let mut taken: BTreeSet<ClassId> = classes.values().copied().collect();
    for (pattern, impairment) in wanted {
        let Some(class) = now.get(pattern) else {
            continue;
        };
        if !classes.contains_key(impairment) && taken.insert(*class) {
            classes.insert(impairment.clone(), *class);
        }
    }
    let mut free = (1..=MAX_CLASSES).filter_map(ClassId::nth);
    for impairment in &impairments {
        if !classes.contains_key(impairment) {
            classes.insert(
                impairment.clone(),
                free.find(|class| !taken.contains(class))?,
            );
        }
    }
    for (impairment, class) in &classes {
        leaves.insert(*class, impairment.netem());
    }
    Some(ClassIdAllocator { classes, leaves })
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClassIdAllocator {
    pub(super) classes: BTreeMap<Impairment, ClassId>,
    /// The netem qdisc of each class, including idle classes.
    pub(super) leaves: BTreeMap<ClassId, NetemOptions>,
}

/// Finds the impairments that already have a class, preferring classes in use to idle ones.
fn unchanged(
    impairments: &BTreeSet<Impairment>,
    leaves: &BTreeMap<ClassId, NetemOptions>,
    now: &BTreeMap<FilterPattern, ClassId>,
) -> BTreeMap<Impairment, ClassId> {
    let mut by_netem: HashMap<NetemOptions, ClassId> = leaves
        .iter()
        .map(|(class, netem)| (netem.clone(), *class))
        .collect();
    let in_use: BTreeSet<&ClassId> = now.values().collect();
    for class in in_use {
        if let Some(netem) = leaves.get(class) {
            by_netem.insert(netem.clone(), *class);
        }
    }
    let mut classes = BTreeMap::new();
    for impairment in impairments {
        if let Some(class) = by_netem.get(&impairment.netem()) {
            classes.insert(impairment.clone(), *class);
        }
    }
    classes
}

fn leaves_of(state: &KernelState) -> BTreeMap<ClassId, NetemOptions> {
    let mut leaves = BTreeMap::new();
    for (key, setting) in state.iter() {
        if let (KernelObjectKey::Leaf(class), KernelObjectConfig::Leaf(netem)) = (key, setting) {
            leaves.insert(*class, netem.clone());
        }
    }
    leaves
}

/// Returns the HTB class that each packet pattern is currently assigned to, according to the
/// classifier.
fn class_of_pattern(state: &KernelState) -> BTreeMap<FilterPattern, ClassId> {
    let mut classes = BTreeMap::new();
    for (key, setting) in state.iter() {
        if let KernelObjectKey::Classify(FilterKey::Rule(_, pattern, _)) = key
            && let KernelObjectConfig::Rule(FilterTarget::Class(class)) = setting
        {
            classes.insert(*pattern, *class);
        }
    }
    classes
}
