//! Formats an impairment as one line.

use std::fmt;

use super::{CorrelatedProbability, Impairment, LossModel, ReorderSettings, write_correlation};
use longhaul_core::units::Span;

impl fmt::Display for Impairment {
    /// Writes the delay and all non-default fields: `10ms jitter 1ms normal loss 0.5%`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.delay)?;
        if self.jitter.span != Span::ZERO {
            write!(f, " jitter {}", self.jitter)?;
        }
        if let Some(spread) = &self.spread {
            write!(f, " spread {spread}")?;
        }
        match self.loss {
            LossModel::None => {}
            LossModel::Random(probability) => write_share(f, "loss", probability)?,
            chain => write!(f, " loss {chain}")?,
        }
        if self.hang.is_some() {
            f.write_str(" hang")?;
        }
        write_share(f, "duplicate", self.duplicate)?;
        write_share(f, "corrupt", self.corrupt)?;
        if let Some(ReorderSettings { share, gap }) = self.reorder {
            write_share(f, "reorder", share)?;
            write!(f, " gap {gap}")?;
        }
        match self.keep_order {
            Some(true) => f.write_str(" in order")?,
            Some(false) if self.jitter.span != Span::ZERO => f.write_str(" out of order")?,
            _ => {}
        }
        // A queue implies the setting.
        if self.per_packet && self.queue.is_none() {
            f.write_str(" per packet")?;
        } else if self.hits_whole_segments() {
            f.write_str(" per segment")?;
        }
        if let Some(rate) = self.rate {
            write!(f, " rate {rate}")?;
        }
        if let Some(queue) = self.queue {
            write!(f, " queue {queue}")?;
        }
        if let Some(times) = &self.deliveries {
            write!(f, " by a trace of {}", times.length())?;
        }
        if let Some(link) = self.uplink {
            write!(f, " uplink {link}")?;
        }
        self.route
            .as_ref()
            .map_or(Ok(()), |route| write!(f, " {route}"))
    }
}

fn write_share(
    f: &mut fmt::Formatter<'_>,
    what: &str,
    probability: CorrelatedProbability,
) -> fmt::Result {
    if probability == CorrelatedProbability::default() {
        return Ok(());
    }
    write!(f, " {what} {}", probability.probability)?;
    write_correlation(f, probability.correlation)
}
