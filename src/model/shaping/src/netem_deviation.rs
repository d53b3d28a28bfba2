//! [`NetemDeviation`]: settings that netem accepts, but implements differently from their
//! definition.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use crate::{Impairment, LossModel, PacketSelector, ProtocolPorts, Row, RowPath};
use longhaul_core::units::{Delay, Probability, Rate, Span};

/// Rate above which the delay line may be too slow, so that netem is the better approximation.
const MAX_LINE_RATE: Rate = Rate::from_gigabits(2);

/// The longest delay for whose packets a node waits when it is cleared. The line sends later ones
/// at once, which netem cannot do.
pub const MAX_AWAITED_DELAY: Delay = Delay::from_millis(1_000);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum NetemDeviation {
    SharedWithService,
    Fragments,
    ReorderingWithRate,
    Queue,
    Jitter,
    JitterCorrelation,
    RateChange,
    RandomStateChange,
    WholeSegments,
    LongDelay,
    ShorterDelay,
}

impl NetemDeviation {
    /// Returns the ways in which netem would deviate from `row`.
    pub fn in_row(row: &Row) -> Vec<Self> {
        let row = &*collapsed(row);
        let misses_fragments = row
            .paths
            .iter()
            .flat_map(|path| &path.selectors)
            .any(|selector| selector.misses_fragments(true))
            || row
                .exclusions
                .iter()
                .any(|selector| selector.misses_fragments(false));
        let mut impairments = row.paths.iter().map(|path| &path.impairment);
        [
            (Self::SharedWithService, shares_with_service(row)),
            (Self::Fragments, !row.paths.is_empty() && misses_fragments),
            (
                Self::ReorderingWithRate,
                impairments
                    .clone()
                    .any(|path| path.rate.is_some() && path.reorder.is_some()),
            ),
            (
                Self::Queue,
                impairments
                    .clone()
                    .any(|path| path.rate.is_some_and(|rate| rate <= MAX_LINE_RATE)),
            ),
            (Self::Jitter, impairments.clone().any(distorts_jitter)),
            (
                Self::JitterCorrelation,
                impairments.any(|path| path.jitter.correlation != Probability::ZERO),
            ),
            (Self::WholeSegments, row.splits_on_hit()),
            (Self::LongDelay, longest_delay(row) > MAX_AWAITED_DELAY),
        ]
        .into_iter()
        .filter_map(|(deviation, applies)| applies.then_some(deviation))
        .collect()
    }

    /// Returns a way in which netem would deviate when `before` is replaced by `after`.
    pub fn in_change(before: &Row, after: &Row) -> Option<Self> {
        let [before, after] = [before, after].map(collapsed);
        let paths = by_selector(&after);
        let found = by_selector(&before)
            .into_iter()
            .find_map(|(selector, old)| {
                let new = paths.get(&selector).copied();
                let is_reseeded = new.is_some_and(|new| new.seed.is_some() && new.seed != old.seed);
                if old.rate.is_some() && new.is_none_or(|new| new.rate != old.rate) {
                    Some(Self::RateChange)
                } else if new != Some(old)
                    && !is_reseeded
                    && (old.seed.is_some() || depends_on_earlier_packets(old))
                {
                    Some(Self::RandomStateChange)
                } else {
                    None
                }
            });
        found.or_else(|| (largest_fall(&before, &after) > Span::ZERO).then_some(Self::ShorterDelay))
    }
}

/// Returns the longest delay of any packet of `row`, without its time in queues.
pub fn longest_delay(row: &Row) -> Delay {
    let delays = row
        .paths
        .iter()
        .map(|path| path.impairment.collapsed().longest_delay());
    delays.max().unwrap_or(Delay::ZERO)
}

/// Returns the time by which a packet under `after` could overtake one under `before`, to a
/// destination that both impair.
pub fn largest_fall(before: &Row, after: &Row) -> Span {
    let [before, after] = [before, after].map(by_selector);
    let falls = before.keys().chain(after.keys()).filter_map(|selector| {
        // A service without a rule of its own takes the path.
        let [old, new] = [&before, &after].map(|paths| {
            (paths.get(selector)).or_else(|| paths.get(&PacketSelector::all(selector.prefix)))
        });
        let new = new.filter(|new| new.delay > Delay::ZERO || new.expected_loss() < 1.0)?;
        old?.delay.as_nanos().checked_sub(new.delay.as_nanos())
    });
    Span::from_nanos(falls.max().unwrap_or(0))
}

fn by_selector(row: &Row) -> BTreeMap<PacketSelector, &Impairment> {
    let paths = row.paths.iter().flat_map(|path| {
        let selectors = path.selectors.iter();
        selectors.map(|selector| (*selector, &path.impairment))
    });
    paths.collect()
}

/// Returns `row` with the impairments that netem would implement in place of routes.
fn collapsed(row: &Row) -> Cow<'_, Row> {
    if row.paths.iter().all(|path| path.impairment.route.is_none()) {
        return Cow::Borrowed(row);
    }
    let mut row = row.clone();
    for path in &mut row.paths {
        path.impairment = path.impairment.collapsed();
    }
    Cow::Owned(row)
}

/// Returns `true` if a service has a rule of its own on a path whose packets affect each other.
fn shares_with_service(row: &Row) -> bool {
    let mut by_prefix: BTreeMap<_, Vec<(ProtocolPorts, &Impairment)>> = BTreeMap::new();
    for RowPath {
        selectors,
        impairment,
    } in &row.paths
    {
        for selector in selectors {
            by_prefix
                .entry(selector.prefix)
                .or_default()
                .push((selector.service, impairment));
        }
    }
    by_prefix.values().any(|services| {
        services.iter().any(|(wider, path)| {
            (path.rate.is_some()
                || path.keep_order == Some(true)
                || depends_on_earlier_packets(path))
                && services
                    .iter()
                    .any(|(service, _)| service != wider && wider.covers(service))
        })
    })
}

/// Returns `true` unless a path has no jitter, or independent draws that no rate puts in order.
fn distorts_jitter(path: &Impairment) -> bool {
    path.wanders() || (path.jitter.span != Span::ZERO && path.rate.is_some())
}

fn depends_on_earlier_packets(impairment: &Impairment) -> bool {
    matches!(
        impairment.loss,
        LossModel::Gilbert(_) | LossModel::States(_)
    ) || impairment.reorder.is_some_and(|reorder| reorder.gap > 1)
        || impairment
            .shares()
            .iter()
            .any(|(_, share)| share.correlation != Probability::ZERO)
}

impl fmt::Display for NetemDeviation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SharedWithService => "netem applies rate limits, packet order and loss bursts to each protocol or port rule separately, not to the whole path",
            Self::Fragments => {
                "netem applies a protocol or port rule to only some fragments of a fragmented datagram"
            }
            Self::ReorderingWithRate => "netem lets reordered packets exceed the rate limit",
            Self::Queue => "netem has a longer queue on rate-limited paths, because it also counts packets in flight",
            Self::Jitter => "netem's jitter reorders packets, or with a rate or `keepOrder: true` lengthens the delays of a dense stream",
            Self::JitterCorrelation => "in netem, a correlation of the jitter has almost no effect",
            Self::WholeSegments => "netem decides loss, duplication and corruption for whole segments of up to 64 KiB, so TCP runs too fast",
            Self::LongDelay => "when a delay of over 1 s ends, netem cannot send its packets early, and drops those that it still holds after 5 s",
            Self::ShorterDelay => "when a delay falls, netem lets later packets overtake earlier ones",
            Self::RateChange => "when a rate changes, netem keeps the old rate for queued packets",
            Self::RandomStateChange => {
                "netem resets seeded random sequences and loss bursts whenever a path changes"
            }
        })
    }
}
