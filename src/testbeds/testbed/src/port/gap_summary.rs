//! [`GapSummary`]: a bounded record of the periods without delays.

use super::DelayGap;

/// Maximum number of gaps that a summary lists.
const LISTED_GAPS: usize = 10;

#[derive(Debug, Default)]
pub struct GapSummary {
    pub first: Vec<DelayGap>,
    /// The number of gaps after those in `first`.
    pub others: u64,
}

impl GapSummary {
    pub(super) fn add(&mut self, gap: &DelayGap) {
        if self.first.len() < LISTED_GAPS {
            self.first.push(gap.clone());
        } else {
            self.others += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::topology::NodeName;

    #[test]
    fn later_gaps_are_only_counted() {
        let mut gaps = GapSummary::default();
        for number in 0..100 {
            gaps.add(&DelayGap::now(NodeName::numbered(1), number.to_string()));
        }
        assert_eq!(gaps.first.len(), LISTED_GAPS);
        assert_eq!(gaps.first[0].cause, "0");
        assert_eq!(gaps.others, 90);
    }
}
