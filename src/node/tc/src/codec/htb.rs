//! Options of the HTB root qdisc and its classes.

use super::attributes::{AttributeWriter, StructReader, find, long_number, words};
use super::{Handle, TruncatedError};
use longhaul_core::units::Rate;
use longhaul_shaping::HtbClassParams;

pub(crate) const KIND: &str = "htb";
/// Handle of longhaul's root qdisc: "lh" in ASCII. HTB treats a packet's priority as a class if the
/// major numbers match, so this avoids common handles such as 1, 10 and 100.
pub(crate) const ROOT: Handle = Handle::new(0x6c68, 0);

const TCA_HTB_PARMS: u16 = 1;
const TCA_HTB_INIT: u16 = 2;
const TCA_HTB_RATE64: u16 = 6;
const TCA_HTB_CEIL64: u16 = 7;

const VERSION: u32 = 3;
/// Divisor for default quanta. Unused, since every class sets its own.
const RATE_TO_QUANTUM: u32 = 10;
/// `TC_LINKLAYER_ETHERNET`, with which the kernel computes rates itself and needs no rate table.
const LINKLAYER_ETHERNET: u8 = 1;

/// Encodes the options of an HTB root qdisc that sends unclassified packets without shaping them.
pub(crate) fn root_options() -> Vec<u8> {
    let init = words([VERSION, RATE_TO_QUANTUM, 0, 0, 0]);
    AttributeWriter::default()
        .attribute(TCA_HTB_INIT, &init)
        .finish()
}

pub(crate) fn class_options(shape: &HtbClassParams) -> Vec<u8> {
    let mut parms = Vec::with_capacity(44);
    for rate in [shape.rate, shape.ceil] {
        parms.extend(rate_structure(rate));
    }
    parms.extend(words([
        shape.buffer_ticks,
        shape.ceil_buffer_ticks,
        shape.quantum,
        0,
        0,
    ]));
    AttributeWriter::default()
        .attribute(TCA_HTB_RATE64, &shape.rate.bytes_per_second().to_ne_bytes())
        .attribute(TCA_HTB_CEIL64, &shape.ceil.bytes_per_second().to_ne_bytes())
        .attribute(TCA_HTB_PARMS, &parms)
        .finish()
}

/// Encodes `struct tc_ratespec`, with the cell fields as iproute2 sends them; the kernel ignores
/// those.
pub(super) fn rate_structure(rate: Rate) -> Vec<u8> {
    let mut bytes = vec![3, LINKLAYER_ETHERNET, 0, 0, 0xff, 0xff, 0, 0];
    bytes.extend(
        u32::try_from(rate.bytes_per_second())
            .unwrap_or(u32::MAX)
            .to_ne_bytes(),
    );
    bytes
}

/// Reads the options of a class; a field that the kernel left out is zero.
pub(crate) fn parse_class(options: &[u8]) -> Result<HtbClassParams, TruncatedError> {
    let mut parms = StructReader::new(
        "struct tc_htb_opt",
        find(options, TCA_HTB_PARMS).unwrap_or_default(),
    );
    let rate = parse_rate(&mut parms)?;
    let ceil = parse_rate(&mut parms)?;
    let [buffer_ticks, ceil_buffer_ticks, quantum] = parms.numbers()?;
    Ok(HtbClassParams {
        rate: wide_rate(options, TCA_HTB_RATE64, rate),
        ceil: wide_rate(options, TCA_HTB_CEIL64, ceil),
        buffer_ticks,
        ceil_buffer_ticks,
        quantum,
    })
}

/// Returns the 64-bit rate in attribute `kind`, falling back to the 32-bit rate `narrow`.
pub(super) fn wide_rate(options: &[u8], kind: u16, narrow: u32) -> Rate {
    let bytes = find(options, kind)
        .and_then(long_number)
        .unwrap_or(u64::from(narrow));
    Rate::from_bits_per_second(bytes.saturating_mul(8))
}

pub(super) fn parse_rate(fields: &mut StructReader<'_>) -> Result<u32, TruncatedError> {
    fields.numbers().map(|[_, _, rate]| rate)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn class_options_round_trip(
            rate in 0u64..1 << 60, ceil in 0u64..1 << 60, buffer_ticks: u32, ceil_buffer_ticks: u32, quantum: u32
        ) {
            let rate = Rate::from_bits_per_second(rate * 8);
            let ceil = Rate::from_bits_per_second(ceil * 8);
            let shape = HtbClassParams { rate, ceil, buffer_ticks, ceil_buffer_ticks, quantum };
            prop_assert_eq!(parse_class(&class_options(&shape)), Ok(shape));
        }

        #[test]
        fn parser_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            let _ = parse_class(&bytes);
        }
    }
}
