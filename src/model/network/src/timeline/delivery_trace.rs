//! Packet-delivery traces in Mahimahi's format.
//!
//! Each line is a time in milliseconds at which the link can deliver 1,500 bytes. The user-space
//! delay line follows these times exactly. Where that is impossible, they are converted into an
//! average rate per 100 ms window.

use std::str::FromStr;

use super::time_offset::LATEST;
use super::trace::{LinkTraceLine, PathValues, RateEntry, Trace};
use super::trace_error::{TraceError, TraceErrorKind};
use crate::intended::{PathRule, RateOrNone};
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Rate, Span};
use longhaul_shaping::DeliveryTimes;

/// Bits that the link can send at each entry of a delivery trace.
const BITS: u64 = 8 * 1_500;

/// Length in milliseconds of the window over which deliveries are averaged.
const WINDOW: u64 = 100;

/// Time between the last switch of a pass, which only marks its end, and the start of the next
/// pass.
const END_MARGIN: Span = Span::from_millis(100);

/// A delivery trace as rates with their start times, and the length after which it repeats.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeliveryTrace {
    pub rates: Vec<(Span, Rate)>,
    pub length: Span,
}

/// Parses a delivery trace into rates; `file` is the name used in error messages.
pub fn parse_deliveries(file: &str, text: &str) -> Result<DeliveryTrace, TraceError> {
    Ok(DeliveryTrace::from_instants(&parse_delivery_instants(
        file, text,
    )?))
}

impl DeliveryTrace {
    /// Converts the result of [`parse_delivery_instants`] into rates.
    pub fn from_instants(instants: &[u64]) -> Self {
        let length = instants.last().copied().unwrap_or_default();
        Self {
            rates: rates(instants, length),
            length: Span::from_millis(length),
        }
    }
}

/// Parses the delivery times of a trace, in milliseconds. They must be in ascending order, and the
/// last must not be 0.
pub fn parse_delivery_instants(file: &str, text: &str) -> Result<Vec<u64>, TraceError> {
    let mut instants: Vec<u64> = Vec::new();
    for (line, number) in text.trim_end().lines().zip(1u64..) {
        let instant = u64::from_str(line.trim()).ok();
        let latest = LATEST.as_nanos() / 1_000_000;
        let Some(instant) = instant.filter(|instant| {
            *instant <= latest && instants.last().is_none_or(|before| before <= instant)
        }) else {
            let problem = TraceErrorKind::Delivery(line.to_owned());
            return Err(TraceError::at_line(file, number, problem));
        };
        instants.push(instant);
    }
    match instants.last() {
        None | Some(0) => Err(TraceError::in_file(file, TraceErrorKind::NoDeliveries)),
        Some(_) => Ok(instants),
    }
}

/// Returns the rate of each window, counting a delivery at the end of a window as part of it. A
/// longer pause becomes a separate window, whose rate delivers one packet at its end.
fn rates(instants: &[u64], length: u64) -> Vec<(Span, Rate)> {
    let mut rates: Vec<(Span, Rate)> = Vec::new();
    let mut start = 0;
    let mut left = instants;
    while let Some(next) = left.first() {
        let is_pause = *next > start + WINDOW;
        let end = if is_pause {
            *next
        } else {
            (start + WINDOW).min(length)
        };
        let count = if is_pause && end < length {
            1
        } else {
            left.partition_point(|instant| *instant <= end)
        };
        left = &left[count..];
        let rate = Rate::from_bits_per_second(count as u64 * BITS * 1_000 / (end - start));
        if rates.last().is_none_or(|(_, before)| *before != rate) {
            rates.push((Span::from_millis(start), rate));
        }
        start = end;
    }
    rates
}

impl DeliveryTrace {
    /// Returns the changes of the rate before `end`, repeating the trace as needed.
    fn repeated_until(&self, end: Span) -> impl Iterator<Item = (Span, Rate)> {
        let passes = if self.rates.len() > 1 { u64::MAX } else { 1 };
        let mut before = None;
        (0..passes)
            .map(|pass| pass * self.length.as_nanos())
            .flat_map(|start| {
                self.rates
                    .iter()
                    .map(move |(at, rate)| (Span::from_nanos(start + at.as_nanos()), *rate))
            })
            .take_while(move |(at, _)| *at < end)
            .filter(move |(_, rate)| before.replace(*rate) != Some(*rate))
    }
}

impl Trace {
    /// Returns the length of the trace if its last step lasts as long as the one before.
    pub fn length(&self) -> Span {
        Span::from_nanos(match self.instants()[..] {
            [] => 0,
            [only] => 2 * only.as_nanos(),
            [.., before, last] => 2 * last.as_nanos() - before.as_nanos(),
        })
    }

    /// Makes the packets of a path leave at `times`, in a pass of `length`.
    pub fn add_deliveries(
        &mut self,
        [from, to]: [NodeName; 2],
        times: DeliveryTimes,
        length: Span,
    ) {
        let entry = RateEntry {
            at: Span::ZERO,
            from,
            to,
            rate: times.mean_rate(),
            deliveries: Some(times),
        };
        // A replay ends with its last switch, so one that changes nothing marks the end of the
        // pass.
        let at = Span::from_nanos(length.as_nanos().saturating_sub(END_MARGIN.as_nanos()));
        self.rates.insert(0, entry.clone());
        if self.instants().last() < Some(&at) {
            self.rates.push(RateEntry { at, ..entry });
        }
    }

    /// Makes the rate of a path follow the averages of a delivery trace, in a pass of `length`.
    pub fn add_rates(
        &mut self,
        [from, to]: &[NodeName; 2],
        deliveries: &DeliveryTrace,
        length: Span,
    ) {
        self.rates.extend(
            deliveries
                .repeated_until(length)
                .map(|(at, rate)| RateEntry {
                    at,
                    from: from.clone(),
                    to: to.clone(),
                    rate,
                    deliveries: None,
                }),
        );
        self.rates.sort_by_key(|entry| entry.at);
    }

    /// Like [`add_rates`](Self::add_rates), for a link or its direction that starts at `from`.
    pub fn add_link_rates(
        &mut self,
        (name, from): (&str, Option<&str>),
        deliveries: &DeliveryTrace,
        length: Span,
    ) {
        let lines = deliveries
            .repeated_until(length)
            .map(|(at, rate)| LinkTraceLine {
                line: 0,
                at,
                target: PathRule::everywhere().for_link(name, from, None),
                values: PathValues {
                    rate: Some(RateOrNone(Some(rate))),
                    ..PathValues::default()
                },
                is_round_trip: false,
            });
        self.shared_links.extend(lines);
        self.shared_links.sort_by_key(|line| line.at);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    fn describe(text: &str) -> String {
        let deliveries = parse_deliveries("up", text).unwrap();
        let rates: Vec<String> = deliveries
            .rates
            .iter()
            .map(|(at, rate)| format!("{at} {rate}"))
            .collect();
        format!("{} of {}", rates.join(", "), deliveries.length)
    }

    #[test]
    fn deliveries_become_rates() {
        let each_ms = (1..=250)
            .map(|ms| ms.to_string())
            .collect::<Vec<_>>()
            .join("\n");
        assert_eq!(describe(&each_ms), "0ms 12mbit of 250ms");
        // Two deliveries in 100 ms, then one after 2.9 s, then three in the last 50 ms.
        assert_eq!(
            describe("0\n50\n3000\n3010\n3020\n3050\n"),
            "0ms 240kbit, 100ms 4.137kbit, 3s 720kbit of 3.05s"
        );
    }

    #[test]
    fn pause_gets_its_own_window() {
        let instants: Vec<u64> = (1..=1_000).chain(3_001..=3_201).collect();
        let rates = DeliveryTrace::from_instants(&instants).rates;
        let rates: Vec<String> = rates
            .iter()
            .map(|(at, rate)| format!("{at} {rate}"))
            .collect();
        assert_eq!(rates, ["0ms 12mbit", "1s 5.997kbit", "3.001s 12mbit"]);
    }

    #[test]
    fn rejects_invalid_mahimahi_traces() {
        for (text, message) in [
            ("", "up: the trace has no delivery after time 0"),
            ("0\n0\n", "up: the trace has no delivery after time 0"),
            (
                "5\n\n6\n",
                "up:2: invalid line `` in a packet-delivery trace",
            ),
            ("5\n4\n", "up:2: invalid line `4`"),
            ("1.5\n", "up:1: invalid line `1.5`"),
        ] {
            let error = parse_deliveries("up", text).unwrap_err().to_string();
            assert!(error.starts_with(message), "{error}");
        }
    }

    #[test]
    fn shorter_trace_repeats() {
        let changes = |text| -> Vec<u64> {
            let deliveries = parse_deliveries("t", text).unwrap();
            let rates = deliveries.repeated_until(Span::from_millis(500));
            rates.map(|(at, _)| at.as_nanos() / 1_000_000).collect()
        };
        assert_eq!(changes("100\n200\n200\n"), [0, 100, 200, 300, 400]);
        // Repeating the same rate does not count as a change.
        assert_eq!(changes("100\n"), [0]);
    }

    proptest! {
            /// The rates carry as many bits as the trace delivers, up to rounding.
            #[test]
            fn rates_preserve_total_bits(gaps in prop::collection::vec(0u64..400, 1..200)) {
                let mut now = 1;
                let lines: Vec<String> = gaps.iter().map(|gap| { now += gap; now.to_string() }).collect();
                let text = lines.join("\n");
                let deliveries = parse_deliveries("t", &text).unwrap();
                let ends = deliveries.rates.iter().skip(1).map(|(at, _)| *at).chain([deliveries.length]);
                let bits: f64 = deliveries.rates.iter().zip(ends).map(|((start, rate), end)| {
                    rate.bits_per_second() as f64 * (end.as_nanos() - start.as_nanos()) as f64 / 1e9
    }).sum();
                let all = (gaps.len() as u64 * BITS) as f64;
                let slack = deliveries.length.as_nanos() as f64 / 1e9 + 1.0;
                prop_assert!(bits <= all + 1.0 && bits >= all - slack, "{bits} of {all}");
            }
        }
}
