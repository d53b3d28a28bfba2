//! Notes on results with wide statistical bounds.

use std::collections::BTreeMap;

use longhaul_core::message::Message;
use longhaul_core::topology::NodeIndex;
use longhaul_measure::{ImpairmentCheck, MeasuredFraction, PathImpairmentCheck};
use longhaul_shaping::{ExpectedStats, FractionRange};

/// A kind of packet ratio, such as loss: its name, its total, and accessors for its measured and
/// expected value on a path.
type PacketRatioKind = (
    &'static str,
    Option<MeasuredFraction>,
    fn(&PathImpairmentCheck) -> Option<MeasuredFraction>,
    fn(&ExpectedStats) -> FractionRange,
);

/// Returns a note with the acceptance bounds for each packet ratio, such as loss, whose 95 %
/// confidence interval seems to contradict the verdict.
pub(super) fn bounds_notes(
    expected: &BTreeMap<(NodeIndex, NodeIndex), ExpectedStats>,
    check: &ImpairmentCheck,
) -> Vec<Message> {
    let kinds: [PacketRatioKind; 3] = [
        ("loss", check.lost, |path| path.lost, |all| all.lost),
        (
            "duplicates",
            check.doubled,
            |path| path.doubled,
            |all| all.doubled,
        ),
        (
            "reordering",
            check.ahead,
            |path| path.ahead,
            |all| all.ahead,
        ),
    ];
    kinds
        .into_iter()
        .filter_map(|(what, total, of_path, intended)| {
            let single: Vec<(MeasuredFraction, f64)> = check
                .paths
                .iter()
                .filter_map(|path| {
                    let inflation = expected
                        .get(&(path.from, path.to))
                        .map_or(1.0, |expected| intended(expected).inflation);
                    Some((of_path(path)?, inflation.max(1.0)))
                })
                .collect();
            let probes: f64 = single.iter().map(|(found, _)| found.of as f64).sum();
            let inflated: f64 = single
                .iter()
                .map(|(found, inflation)| found.of as f64 * inflation)
                .sum();
            let all = total
                .map(|total| (total, inflated / probes.max(1.0)))
                .into_iter()
                .chain(single);
            let (found, inflation) = all
                .into_iter()
                .find(|(found, _)| found.is_inside_by_chance())?;
            let (low, high) = found.judged_bounds(inflation);
            let measured = found.count as f64 / found.of as f64;
            let [measured, low, high] =
                [measured, low, high].map(|share| format!("{:.1}", share * 100.0));
            Some(Message::note(format!(
                "{what}: the measured {measured} % is consistent with any intended share of \
                 {low}–{high} %. This range is wider than the 95 % confidence interval, so that \
                 only 1 in 16,000 checks fails by chance"
            )))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_measure::RangeVerdict;

    fn notes(intended: f64) -> Vec<String> {
        let lost = MeasuredFraction {
            count: 179,
            of: 360,
            intended,
            intended_most: intended,
            low: 0.445_88,
            high: 0.548_63,
            judgement: RangeVerdict::Inside,
        };
        let check = ImpairmentCheck {
            lost: Some(lost),
            ..ImpairmentCheck::default()
        };
        longhaul_core::message::texts(bounds_notes(&BTreeMap::new(), &check))
    }

    #[test]
    fn ratio_outside_confidence_interval_adds_note() {
        assert_eq!(notes(0.5), [""; 0]);
        assert_eq!(
            notes(0.6),
            [
                "note: loss: the measured 49.7 % is consistent with any intended share of \
                 38.3–61.2 %. This range is wider than the 95 % confidence interval, so that only \
                 1 in 16,000 checks fails by chance"
            ]
        );
    }
}
