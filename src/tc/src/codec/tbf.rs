//! Options of a TBF (token bucket filter) qdisc.

use super::attributes::{Fields, Writer, find, words};
use super::htb::{parse_rate, rate_structure, wide_rate};
use super::{TICK_NS, Truncated};
use longhaul_core::units::Rate;
use longhaul_shaping::Bucket;

pub(crate) const KIND: &str = "tbf";

const TCA_TBF_PARMS: u16 = 1;
const TCA_TBF_RATE64: u16 = 4;
const TCA_TBF_PRATE64: u16 = 5;
const TCA_TBF_PBURST: u16 = 7;
/// A peak rate too high to delay anything. It is set only because the kernel splits segments that
/// exceed the peak rate's burst.
const PEAK: Rate = Rate::from_bits_per_second(1_000_000_000_000);
/// Size of `struct tc_ratespec`.
const RATE_STRUCTURE: usize = 12;

/// Encodes the options of a token bucket with a burst of `burst` bytes.
///
/// The burst must fit a whole packet of the interface: the kernel splits longer GSO packets and
/// drops other longer packets. `split_above` lowers that size threshold without lowering the burst.
pub(crate) fn options(bucket: &Bucket, burst: u32, split_above: Option<u32>) -> Vec<u8> {
    let bytes = bucket.rate.bytes_per_second();
    let time = u128::from(burst) * 1_000_000_000 / u128::from(bytes.max(1));
    // Round up, because otherwise the largest packet would exceed the burst.
    let ticks = u32::try_from(time / u128::from(TICK_NS) + 1).unwrap_or(u32::MAX);
    let mut parms = rate_structure(bucket.rate);
    let mut writer = Writer::default().attribute(TCA_TBF_RATE64, &bytes.to_ne_bytes());
    if let Some(length) = split_above.filter(|_| bucket.rate < PEAK) {
        parms.extend(rate_structure(PEAK));
        writer = writer
            .attribute(TCA_TBF_PRATE64, &PEAK.bytes_per_second().to_ne_bytes())
            .attribute(TCA_TBF_PBURST, &length.to_ne_bytes());
    }
    parms.resize(2 * RATE_STRUCTURE, 0);
    parms.extend(words([bucket.limit, ticks, 0]));
    writer.attribute(TCA_TBF_PARMS, &parms).finish()
}

/// Reads what [`options`] writes, without the burst.
pub(crate) fn parse(options: &[u8]) -> Result<Bucket, Truncated> {
    let parms = find(options, TCA_TBF_PARMS).unwrap_or_default();
    let mut fields = Fields::new("struct tc_tbf_qopt", parms);
    let narrow = parse_rate(&mut fields)?;
    let _peak = parse_rate(&mut fields)?;
    let [limit] = fields.numbers()?;
    Ok(Bucket {
        rate: wide_rate(options, TCA_TBF_RATE64, narrow),
        limit,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn options_round_trip(rate in 1u64..1 << 60, limit: u32, burst: u32, split_above: Option<u32>) {
            let bucket = Bucket { rate: Rate::from_bits_per_second(rate * 8), limit };
            prop_assert_eq!(parse(&options(&bucket, burst, split_above)), Ok(bucket));
        }

        #[test]
        fn parser_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            let _ = parse(&bytes);
        }
    }
}
