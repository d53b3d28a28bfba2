//! [`PackedImpairment`]: compact storage for the many similar impairments of a timeline.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::Impairment;
use longhaul_core::units::{Delay, Rate, Span};

/// The values of an [`Impairment`] that differ in most lines of a trace, and the shared rest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackedImpairment {
    delay: Delay,
    jitter: Span,
    rate: Option<Rate>,
    rest: Arc<Impairment>,
}

impl PackedImpairment {
    pub fn unpack(&self) -> Impairment {
        let mut impairment = Impairment::clone(&self.rest);
        impairment.delay = self.delay;
        impairment.jitter.span = self.jitter;
        impairment.rate = self.rate;
        impairment
    }
}

/// Packs impairments, so that equal settings are stored once.
#[derive(Debug, Default)]
pub struct ImpairmentPool(BTreeSet<Arc<Impairment>>);

impl ImpairmentPool {
    pub fn pack(&mut self, mut impairment: Impairment) -> PackedImpairment {
        PackedImpairment {
            delay: std::mem::take(&mut impairment.delay),
            jitter: std::mem::take(&mut impairment.jitter.span),
            rate: impairment.rate.take(),
            rest: self.intern(impairment),
        }
    }

    fn intern(&mut self, rest: Impairment) -> Arc<Impairment> {
        if let Some(known) = self.0.get(&rest) {
            return Arc::clone(known);
        }
        let rest = Arc::new(rest);
        self.0.insert(Arc::clone(&rest));
        rest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packing_is_lossless_and_shares_settings() {
        let mut pool = ImpairmentPool::default();
        for number in 0..100 {
            let mut impairment = Impairment::delay(Delay::from_millis(number));
            impairment.jitter.span = Span::from_nanos(number);
            impairment.rate = Some(Rate::from_bits_per_second(8_000 + number));
            impairment.seed = Some(number % 2);
            assert_eq!(pool.pack(impairment.clone()).unpack(), impairment);
        }
        assert_eq!(pool.0.len(), 2);
        assert!(size_of::<PackedImpairment>() <= 40);
    }
}
