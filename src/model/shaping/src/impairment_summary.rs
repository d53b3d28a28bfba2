//! One-line summary of the impairments other than delay.

use super::{CorrelatedProbability, Impairment, Jitter, LossModel};

/// The name of an effect, and a test of whether a path has it.
type NamedImpairmentPredicate = (&'static str, fn(&Impairment) -> bool);

/// Counts the paths with each effect other than delay: `jitter on 6 paths, loss on 2`. Returns
/// `None` if there are none.
pub fn beyond_delay(impairments: impl IntoIterator<Item = Impairment>) -> Option<String> {
    let predicates: [NamedImpairmentPredicate; 12] = [
        ("jitter", |path| path.jitter != Jitter::default()),
        ("spread", |path| path.spread.is_some()),
        ("loss", |path| path.loss != LossModel::None),
        ("hanging data", |path| path.hang.is_some()),
        ("duplicates", |path| {
            path.duplicate != CorrelatedProbability::default()
        }),
        ("corruption", |path| {
            path.corrupt != CorrelatedProbability::default()
        }),
        ("reordering", |path| path.reorder.is_some()),
        ("in-order delivery", |path| path.keep_order == Some(true)),
        ("per-packet handling", |path| path.per_packet),
        ("a rate", |path| path.rate.is_some()),
        ("a queue", |path| path.queue.is_some()),
        ("an uplink", |path| path.uplink.is_some()),
    ];
    let mut counts = [0; 12];
    for impairment in impairments {
        for (count, (_, is_set)) in counts.iter_mut().zip(&predicates) {
            *count += usize::from(is_set(&impairment));
        }
    }
    let parts: Vec<String> = predicates
        .iter()
        .zip(counts)
        .filter(|(_, count)| *count > 0)
        .enumerate()
        .map(|(index, ((what, _), count))| {
            let unit = match (index, count) {
                (0, 1) => " path",
                (0, _) => " paths",
                _ => "",
            };
            format!("{what} on {count}{unit}")
        })
        .collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::units::Delay;

    #[test]
    fn counts_each_effect() {
        let plain = Impairment::delay(Delay::from_millis(10));
        let lossy = Impairment {
            loss: LossModel::Random(CorrelatedProbability::new("1%".parse().unwrap())),
            ..plain.clone()
        };
        let slow = Impairment {
            rate: Some("1mbit".parse().unwrap()),
            ..lossy.clone()
        };
        assert_eq!(beyond_delay([plain.clone()]), None);
        assert_eq!(
            beyond_delay([lossy.clone(), plain]).unwrap(),
            "loss on 1 path"
        );
        let found = beyond_delay([lossy, slow.clone(), slow]).unwrap();
        assert_eq!(found, "loss on 3 paths, a rate on 2");
    }
}
