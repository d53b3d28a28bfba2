//! A small set of steps, which the search for a linearization copies and compares at every turn.

/// The numbers of steps, in ascending order. Sets are ordered lexicographically.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StepSet(Vec<usize>);

impl StepSet {
    pub(super) fn as_slice(&self) -> &[usize] {
        &self.0
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn contains(&self, step: usize) -> bool {
        self.0.binary_search(&step).is_ok()
    }

    pub(super) fn insert(&mut self, step: usize) {
        if let Err(index) = self.0.binary_search(&step) {
            self.0.insert(index, step);
        }
    }

    /// Returns `true` if the set had the step.
    pub(super) fn remove(&mut self, step: usize) -> bool {
        self.0
            .binary_search(&step)
            .map(|index| self.0.remove(index))
            .is_ok()
    }

    pub(super) fn is_subset(&self, other: &Self) -> bool {
        let mut own = self.as_slice();
        let mut other = other.as_slice();
        // Ways share their early steps, so a difference shows sooner from the end.
        while let ([earlier @ .., step], [rest @ .., candidate]) = (own, other) {
            if *step > *candidate || earlier.len() > rest.len() {
                return false;
            }
            if *step == *candidate {
                own = earlier;
            }
            other = rest;
        }
        own.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from_bits(bits: u8) -> StepSet {
        let mut set = StepSet::default();
        for step in [3, 0, 4, 1, 2, 3] {
            if bits >> step & 1 == 1 {
                set.insert(step);
            }
        }
        set
    }

    #[test]
    fn subsets_agree_with_bit_masks() {
        for a in 0..32 {
            for b in 0..32 {
                assert_eq!(
                    from_bits(a).is_subset(&from_bits(b)),
                    a & !b == 0,
                    "{a} {b}"
                );
            }
        }
    }
}
