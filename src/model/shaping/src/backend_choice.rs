//! Chooses the backend for a node's impairments.

use crate::htb_classes::MAX_CLASSES;
use crate::{
    Backend, BackendChoice, BackendChoiceError, KernelCapabilities, KernelState, NetemDeviation,
    Row, ShapingError, choose, desired,
};

/// Warning for seeded impairments that netem cannot reproduce exactly.
const SEED_CAVEAT: &str = "with netem, a seed does not make correlated random values or corrupted bits repeatable (use the user-space backend for that)";

/// Selects the backend for a node's impairments, and returns it with a human-readable reason.
///
/// Like [`choose`], but `auto` falls back to user space if netem cannot implement the impairments.
pub fn choose_for(
    choice: BackendChoice,
    abilities: &KernelCapabilities,
    row: &Row,
) -> Result<(Backend, String), BackendChoiceError> {
    choose_with(choice, abilities, row, None)
}

/// Like [`choose_for`], with a further deviation that arises from changes over time. If netem is
/// used despite deviations, the reason lists them.
pub fn choose_with(
    choice: BackendChoice,
    abilities: &KernelCapabilities,
    row: &Row,
    change: Option<NetemDeviation>,
) -> Result<(Backend, String), BackendChoiceError> {
    let (backend, mut reason) = choose(choice, abilities)?;
    if backend == Backend::Userspace {
        return Ok((backend, reason));
    }
    let deviations: Vec<NetemDeviation> = change
        .into_iter()
        .chain(NetemDeviation::in_row(row))
        .collect();
    if choice == BackendChoice::Auto && abilities.lacks(Backend::Userspace).is_empty() {
        let refusal = desired(row, backend, abilities, &KernelState::default()).err();
        if let Some(why) = refusal.and_then(|error| error.netem_limitation()) {
            let reason = format!("netem cannot apply these impairments: {why}");
            return Ok((Backend::Userspace, reason));
        }
        if let Some(deviation) = deviations.first() {
            return Ok((Backend::Userspace, deviation.to_string()));
        }
    }
    for deviation in deviations {
        reason = format!("{reason}; {deviation}");
    }
    if escapes_seed(row) {
        reason = format!("{reason}; {SEED_CAVEAT}");
    }
    Ok((backend, reason))
}

/// Returns `true` if [`choose_with`] adds caveats to the reason for netem.
pub fn has_netem_caveats(row: &Row, change: Option<NetemDeviation>) -> bool {
    change.is_some() || !NetemDeviation::in_row(row).is_empty() || escapes_seed(row)
}

fn escapes_seed(row: &Row) -> bool {
    row.paths
        .iter()
        .any(|path| path.impairment.escapes_seed_in_netem())
}

impl ShapingError {
    /// Briefly describes a limitation specific to netem. Returns `None` for errors that apply to
    /// both backends.
    fn netem_limitation(&self) -> Option<String> {
        Some(match self {
            Self::NoDuplicate { .. } => {
                "on this kernel, it can duplicate packets only if the node has a single path"
                    .to_owned()
            }
            Self::NoQueue { link, .. } => format!("they include {link}"),
            Self::NoSeed { kernel, .. } => {
                format!("seeds need Linux 6.6 or later, but this is {kernel}")
            }
            Self::TooMany { count } => {
                format!(
                    "one node has {count} different impairments, but the limit is {MAX_CLASSES}"
                )
            }
            _ => return None,
        })
    }
}
