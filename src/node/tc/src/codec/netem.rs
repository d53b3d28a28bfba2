//! Encodes and decodes netem qdisc options. All options are always sent, because the kernel keeps
//! the old value of an omitted one.

use super::attributes::{AttributeWriter, StructReader, find, long_number, words};
use super::{TICK_NS, TruncatedError};
use longhaul_core::units::{Delay, Rate, Span};
use longhaul_shaping::{LossChain, NetemOptions, NetemProbability, NetemRate};

pub(crate) const KIND: &str = "netem";

const TCA_NETEM_CORR: u16 = 1;
const TCA_NETEM_DELAY_DIST: u16 = 2;
const TCA_NETEM_REORDER: u16 = 3;
const TCA_NETEM_CORRUPT: u16 = 4;
const TCA_NETEM_LOSS: u16 = 5;
const TCA_NETEM_RATE: u16 = 6;
const TCA_NETEM_RATE64: u16 = 8;
const TCA_NETEM_LATENCY64: u16 = 10;
const TCA_NETEM_JITTER64: u16 = 11;
const TCA_NETEM_PRNG_SEED: u16 = 14;

/// Attributes nested in `TCA_NETEM_LOSS`: the four-state and the Gilbert–Elliott model.
const NETEM_LOSS_GI: u16 = 1;
const NETEM_LOSS_GE: u16 = 2;

/// Size of `struct tc_netem_qopt`, which precedes the attributes.
const QOPT_SIZE: usize = 24;

fn ticks(ns: u64) -> u32 {
    u32::try_from(ns / TICK_NS).unwrap_or(u32::MAX)
}

pub(crate) fn options(netem: &NetemOptions) -> Vec<u8> {
    let delay = netem.delay.as_nanos();
    let jitter = netem.jitter.as_nanos();
    let mut writer = AttributeWriter::default()
        .raw(&words([
            ticks(delay),
            netem.limit,
            netem.loss.share,
            netem.gap,
            netem.duplicate.share,
            ticks(jitter),
        ]))
        .attribute(
            TCA_NETEM_CORR,
            &words([
                netem.delay_correlation,
                netem.loss.correlation,
                netem.duplicate.correlation,
            ]),
        )
        .attribute(
            TCA_NETEM_REORDER,
            &words([netem.reorder.share, netem.reorder.correlation]),
        )
        .attribute(
            TCA_NETEM_CORRUPT,
            &words([netem.corrupt.share, netem.corrupt.correlation]),
        )
        .attribute(TCA_NETEM_RATE, &rate_structure(netem.rate, netem.mark()))
        .attribute(TCA_NETEM_LATENCY64, &delay.to_ne_bytes())
        .attribute(TCA_NETEM_JITTER64, &jitter.to_ne_bytes());
    if let Some(NetemRate { rate, .. }) = netem.rate
        && rate.bytes_per_second() > u64::from(u32::MAX)
    {
        writer = writer.attribute(TCA_NETEM_RATE64, &rate.bytes_per_second().to_ne_bytes());
    }
    if let Some(chain) = netem.chain {
        writer = writer.nest(TCA_NETEM_LOSS, &loss_model(chain));
    }
    if jitter != 0 {
        // The uniform table is sent too, or the qdisc would keep a previous table.
        let table: Vec<u8> = netem
            .distribution
            .table()
            .iter()
            .flat_map(|entry| entry.to_ne_bytes())
            .collect();
        writer = writer.attribute(TCA_NETEM_DELAY_DIST, &table);
    }
    if let Some(seed) = netem.seed {
        writer = writer.attribute(TCA_NETEM_PRNG_SEED, &seed.to_ne_bytes());
    }
    writer.finish()
}

fn loss_model(chain: LossChain) -> AttributeWriter {
    match chain {
        LossChain::Gilbert(chain) => {
            AttributeWriter::default().attribute(NETEM_LOSS_GE, &words(chain))
        }
        LossChain::FourState(chain) => {
            AttributeWriter::default().attribute(NETEM_LOSS_GI, &words(chain))
        }
    }
}

/// Encodes `struct tc_netem_rate`; a rate of zero means no limit.
///
/// If the cell size is zero, the kernel stores but ignores the cell overhead. That field then
/// carries `mark`, which encodes settings that the kernel does not report back.
fn rate_structure(shape: Option<NetemRate>, mark: u32) -> Vec<u8> {
    let Some(NetemRate {
        rate,
        packet_overhead,
        cell_size,
        cell_overhead,
    }) = shape
    else {
        return words([0, 0, 0, mark]);
    };
    let narrow = u32::try_from(rate.bytes_per_second()).unwrap_or(u32::MAX);
    let last = if cell_size == 0 {
        mark
    } else {
        cell_overhead.cast_unsigned()
    };
    words([narrow, packet_overhead.cast_unsigned(), cell_size, last])
}

/// Parses the options. Kernels from 6.6 also report a seed that they chose themselves; it is
/// dropped.
pub(crate) fn parse(options: &[u8]) -> Result<NetemOptions, TruncatedError> {
    let mut fields = StructReader::new("struct tc_netem_qopt", options);
    let [delay, limit, loss, gap, duplicate, jitter] = fields.numbers()?;
    let attributes = &options[QOPT_SIZE..];
    let correlations = find(attributes, TCA_NETEM_CORR).unwrap_or(&[0; 12]);
    let mut correlations = StructReader::new("struct tc_netem_corr", correlations);
    let [delay_correlation, loss_correlation, duplicate_correlation] = correlations.numbers()?;
    let (rate, mark) = parse_rate(attributes)?;
    let netem = NetemOptions {
        delay: Delay::from_nanos(nanos(attributes, TCA_NETEM_LATENCY64, delay)),
        jitter: Span::from_nanos(nanos(attributes, TCA_NETEM_JITTER64, jitter)),
        delay_correlation,
        limit,
        loss: NetemProbability {
            share: loss,
            correlation: loss_correlation,
        },
        duplicate: NetemProbability {
            share: duplicate,
            correlation: duplicate_correlation,
        },
        reorder: share(attributes, TCA_NETEM_REORDER)?,
        gap,
        corrupt: share(attributes, TCA_NETEM_CORRUPT)?,
        rate,
        seed: find(attributes, TCA_NETEM_PRNG_SEED).and_then(long_number),
        chain: chain(attributes)?,
        ..NetemOptions::default()
    };
    Ok(netem.marked(mark))
}

/// Returns the nanoseconds in attribute `kind`, falling back to the 32-bit `ticks`.
fn nanos(attributes: &[u8], kind: u16, ticks: u32) -> u64 {
    find(attributes, kind)
        .and_then(long_number)
        .unwrap_or(u64::from(ticks) * TICK_NS)
}

fn chain(attributes: &[u8]) -> Result<Option<LossChain>, TruncatedError> {
    let Some(models) = find(attributes, TCA_NETEM_LOSS) else {
        return Ok(None);
    };
    if let Some(chain) = find(models, NETEM_LOSS_GE) {
        let numbers = StructReader::new("struct tc_netem_gemodel", chain).numbers()?;
        return Ok(Some(LossChain::Gilbert(numbers)));
    }
    let Some(chain) = find(models, NETEM_LOSS_GI) else {
        return Ok(None);
    };
    let numbers = StructReader::new("struct tc_netem_gimodel", chain).numbers()?;
    Ok(Some(LossChain::FourState(numbers)))
}

fn share(attributes: &[u8], kind: u16) -> Result<NetemProbability, TruncatedError> {
    let value = find(attributes, kind).unwrap_or(&[0; 8]);
    let [share, correlation] = StructReader::new("a netem probability", value).numbers()?;
    Ok(NetemProbability { share, correlation })
}

fn parse_rate(attributes: &[u8]) -> Result<(Option<NetemRate>, u32), TruncatedError> {
    let Some(value) = find(attributes, TCA_NETEM_RATE) else {
        return Ok((None, 0));
    };
    let mut fields = StructReader::new("struct tc_netem_rate", value);
    let narrow = u64::from(fields.number()?);
    let bytes = find(attributes, TCA_NETEM_RATE64)
        .and_then(long_number)
        .map_or(narrow, |wide| wide.max(narrow));
    let packet_overhead = fields.signed()?;
    let cell_size = fields.number()?;
    let last = fields.signed()?;
    let (cell_overhead, mark) = if cell_size == 0 {
        (0, last.cast_unsigned())
    } else {
        (last, 0)
    };
    let rate = Rate::from_bits_per_second(bytes.saturating_mul(8));
    let shape = NetemRate {
        rate,
        packet_overhead,
        cell_size,
        cell_overhead,
    };
    Ok(((bytes != 0).then_some(shape), mark))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_shaping::{CustomQuantileTable, Distribution};
    use proptest::prelude::*;

    fn any_share() -> impl Strategy<Value = NetemProbability> {
        any::<(u32, u32)>().prop_map(|(share, correlation)| NetemProbability { share, correlation })
    }

    fn any_rate() -> impl Strategy<Value = Option<NetemRate>> {
        prop::option::of(
            (1u64..1 << 60, any::<i32>()).prop_map(|(bytes, po)| NetemRate {
                rate: Rate::from_bits_per_second(bytes * 8),
                packet_overhead: po,
                cell_size: 0,
                cell_overhead: 0,
            }),
        )
    }

    fn any_chain() -> impl Strategy<Value = Option<LossChain>> {
        prop::option::of(prop_oneof![
            any::<[u32; 4]>().prop_map(LossChain::Gilbert),
            any::<[u32; 5]>().prop_map(LossChain::FourState),
        ])
    }

    fn any_distribution() -> impl Strategy<Value = Distribution> {
        // The kernel reports only the tag of a table.
        let own = Distribution::Own(CustomQuantileTable::from_digest(500));
        prop::sample::select([Distribution::ALL.as_slice(), &[own]].concat())
    }

    proptest! {
        #[test]
        fn options_round_trip(
            (delay, jitter, delay_correlation, limit, gap) in any::<(u64, u64, u32, u32, u32)>(),
            (loss, duplicate, reorder, corrupt) in (any_share(), any_share(), any_share(), any_share()),
            rate in any_rate(),
            (seed, stream) in any::<(Option<u64>, u16)>(),
            chain in any_chain(),
            distribution in any_distribution(),
        ) {
            let netem = NetemOptions {
                delay: Delay::from_nanos(delay), jitter: Span::from_nanos(jitter), delay_correlation, limit,
                loss, duplicate, reorder, gap, corrupt, rate, seed, chain, stream, distribution,
            };
            prop_assert_eq!(parse(&options(&netem)), Ok(netem));
        }

        #[test]
        fn parser_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            let _ = parse(&bytes);
        }
    }
}
