//! The words recognized in column headers, notes and top-left cells, shared by all table readers.

use std::collections::{HashMap, HashSet};
use std::sync::LazyLock;

use super::ColumnMeaning;
use super::words::lower;

/// The kind of delay that the values represent: one-way or round-trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DelayKind {
    /// From the sender to the receiver.
    OneWay,
    RoundTrip,
}

/// Header synonyms for each field. The first is the canonical name used in messages.
pub(crate) const WORDS: [(ColumnMeaning, &str); 23] = [
    (
        ColumnMeaning::From,
        "from, src, source, sender, origin, start, client, caller, von, quelle, absender, de, desde, \
         sending",
    ),
    (
        ColumnMeaning::To,
        "to, dst, dest, destination, target, receiver, end, server, towards, nach, zu, ziel, empfänger, vers, \
         hasta, receiving",
    ),
    (
        ColumnMeaning::Delay,
        "delay, latency, there, one way, oneway, owd, value, latenz, latence, latencia, lag, avg, average, \
         mean, median, p50, propagation, transit time, travel time",
    ),
    (
        ColumnMeaning::Rtt,
        "rtt, round trip, roundtrip, ping, response time",
    ),
    (ColumnMeaning::Back, "back, way back, return, reverse"),
    (
        ColumnMeaning::Jitter,
        "jitter, mdev, stddev, std dev, std, sd, stdev, deviation, standard deviation, variation, variance",
    ),
    (
        ColumnMeaning::Loss,
        "loss, packet loss, loss rate, lost, packetloss, plr, drop, drops, losses",
    ),
    (
        ColumnMeaning::Rate,
        "rate, bandwidth, throughput, capacity, bw, speed, bitrate, bit rate, data rate",
    ),
    (
        ColumnMeaning::Time,
        "time, timestamp, t, at, date, datetime, when, zeit, temps, tiempo, start time, end time, \
         measured at, recorded at, created at, sent unix",
    ),
    (
        ColumnMeaning::Name,
        "name, node, city, host, hostname, site, place, location, loc, label, service",
    ),
    (
        ColumnMeaning::Region,
        "region, zone, area, group, cluster, datacenter, datacentre",
    ),
    (
        ColumnMeaning::Latitude,
        "latitude, lat, breite, breitengrad, latitud",
    ),
    (
        ColumnMeaning::Longitude,
        "longitude, lon, lng, long, länge, laenge, längengrad, longitud",
    ),
    (
        ColumnMeaning::Address,
        "address, ip, ip address, addr, ipv4, ipv6",
    ),
    (ColumnMeaning::Request, "request, requests, sent bytes, tx"),
    (
        ColumnMeaning::Response,
        "response, responses, received bytes, rx",
    ),
    (ColumnMeaning::Stress, "stress, traffic"),
    (ColumnMeaning::Work, "work"),
    (ColumnMeaning::Unit, "unit, units, uom"),
    (
        ColumnMeaning::Count,
        "count, samples, n, packets, probes, nodes, sent, received, seq, sequence",
    ),
    (ColumnMeaning::Hops, "hops, hop count, ttl"),
    (
        ColumnMeaning::Extreme,
        "min, max, minimum, maximum, p90, p95, p99, best, worst",
    ),
    (
        ColumnMeaning::Remark,
        "id, provider, cloud, isp, operator, carrier, network, run, no, nr, index, key, row, comment, \
         comments, note, notes, remark, remarks, protocol, tool, country, continent, asn, switch, step, \
         straddles, overtaken, description, memo, attempt, trial, iteration, repetition",
    ),
];

/// Words of a header that do not change its meaning.
const FILLERS: [&str; 18] = [
    "avg", "average", "mean", "median", "p50", "measured", "typical", "network", "the", "in", "of",
    "time", "times", "node", "region", "host", "city", "values",
];

/// Words that may accompany `source` or `dst` in a header, as in `source_host`. Columns with
/// earlier words are preferred for node names.
pub(crate) const NAMINGS: &str = ", name, label, node, host, hostname, machine, pod, service, server, probe, site, city, location, loc, \
     place, region, zone, datacenter, datacentre, dc, cluster, rack, id, ip, address, addr";

/// Words that identify values as delays, in addition to the header synonyms.
const DELAYS: &str =
    "delay, delays, latency, latencies, lag, lags, rtt, rtts, latenz, latenzen, latence, latencia";

/// Words that may occur in a note that only describes the table's values.
const SENTENCE: &str = "all, and, are, as, between, both, cell, cells, data, each, e2e, edge, edges, entries, entry, every, \
     expressed, figures, file, given, http, icmp, is, link, links, matrix, nodes, number, numbers, one, pair, \
     pairs, path, paths, ping, pings, round, rows, shown, sites, stated, table, tcp, these, this, trip, trips, \
     two, udp, unit, units, value, wan, way, ways, with, written, utc, gmt, unix, epoch";

pub(crate) const ONE_WAY: &str =
    "one way, oneway, 1 way, 1way, owd, half, halves, halved, unidirectional, rtt 2";

pub(crate) const ROUND_TRIP: &str = "rtt, rtts, rtd, round trip, round trips, roundtrip, roundtrips, two way, twoway, 2 way, 2way, both ways, \
     there and back, rt";

/// Names of programs and protocols that imply that the values are round-trip times.
const PINGS: &str = "ping, pings, icmp";

/// Splits a comma-separated word list into its phrases.
pub(crate) fn phrases(list: &'static str) -> impl Iterator<Item = &'static str> {
    list.split(", ")
}

/// Returns the field that `phrase` names exactly.
pub(crate) fn find(phrase: &str) -> Option<ColumnMeaning> {
    static FIELDS: LazyLock<HashMap<&str, ColumnMeaning>> = LazyLock::new(|| {
        let mut fields = HashMap::new();
        for (field, list) in WORDS {
            for phrase in phrases(list) {
                // The first field that lists a phrase wins.
                fields.entry(phrase).or_insert(field);
            }
        }
        fields
    });
    FIELDS.get(phrase).copied()
}

pub(crate) fn is_filler(word: &str) -> bool {
    FILLERS.contains(&word)
}

/// Returns `true` if `word` denotes delays.
pub(crate) fn is_delay(word: &str) -> bool {
    phrases(DELAYS).any(|known| known == word)
}

/// Returns `true` if `word` describes a table's values, rather than a location or other context.
pub(crate) fn is_of_values(word: &str) -> bool {
    is_delay(word)
        || is_filler(word)
        || phrases(SENTENCE).any(|known| known == word)
        || find(word) == Some(ColumnMeaning::Delay)
}

/// Words that make a delay header denote a different quantity, regardless of its unit.
const QUALIFIERS: &str =
    "ci, rank, ratio, score, error, err, diff, difference, delta, change, sum, total, log, offset";

/// Returns the first unknown word of a header, which may be a unit or a different quantity. If the
/// header has a unit, only words that change the quantity count.
pub(crate) fn strange(words: &[String], has_unit: bool) -> Option<&String> {
    words
        .iter()
        .find(|word| !is_known(word) && !is_year(word) && (!has_unit || changes_quantity(word)))
}

fn is_year(word: &str) -> bool {
    word.len() == 4 && (word.starts_with("19") || word.starts_with("20"))
}

fn changes_quantity(word: &str) -> bool {
    phrases(QUALIFIERS).any(|known| known == word)
        || word.contains(|c: char| c.is_ascii_digit()) && !is_year(word)
}

/// Returns `true` if `word` occurs anywhere in the vocabulary.
fn is_known(word: &str) -> bool {
    static PARTS: LazyLock<HashSet<&str>> = LazyLock::new(|| {
        WORDS
            .map(|(_, list)| list)
            .into_iter()
            .chain([ONE_WAY, ROUND_TRIP, NAMINGS, PINGS])
            .flat_map(phrases)
            .flat_map(|phrase| phrase.split(' '))
            .collect()
    });
    PARTS.contains(word) || is_of_values(word)
}

/// Returns `true` if `words` contains any phrase of `list`.
pub(crate) fn has(words: &[String], list: &'static str) -> bool {
    phrases(list)
        .any(|phrase| (0..words.len()).any(|start| starts_with_phrase(&words[start..], phrase)))
}

fn starts_with_phrase(words: &[String], phrase: &str) -> bool {
    let mut parts = phrase.split(' ');
    let is_same = words
        .iter()
        .zip(&mut parts)
        .all(|(word, part)| word == part);
    is_same && parts.next().is_none()
}

pub(crate) fn way(words: &[String]) -> Option<DelayKind> {
    if has(words, ONE_WAY) {
        return Some(DelayKind::OneWay);
    }
    (has(words, ROUND_TRIP) || has(words, PINGS)).then_some(DelayKind::RoundTrip)
}

/// Returns the delay kind (one-way or round-trip) that `text` mentions, as in `one-way`, `RTT` or
/// `round trips`.
pub fn way_of(text: &str) -> Option<DelayKind> {
    way(&lower(text))
}

/// Returns the field for a header's lowercase words, or `None` if no known word matches.
pub(crate) fn field(words: &[String]) -> Option<ColumnMeaning> {
    let core: Vec<&str> = words
        .iter()
        .map(String::as_str)
        .filter(|word| !is_filler(word))
        .collect();
    if let Some(field) = find(&words.join(" ")) {
        return Some(field);
    }
    if let Some((end, _)) = end(words) {
        return Some(end);
    }
    if core.is_empty() {
        return words.last().and_then(|last| find(last));
    }
    core.iter()
        .find_map(|word| overriding_field(word))
        // `start time` is not a sender: endpoints are only recognized by `end` above.
        .or_else(|| {
            find(&core.join(" "))
                .filter(|field| !matches!(field, ColumnMeaning::From | ColumnMeaning::To))
        })
        .or_else(|| match way(words) {
            Some(DelayKind::RoundTrip) => Some(ColumnMeaning::Rtt),
            Some(DelayKind::OneWay) => Some(ColumnMeaning::Delay),
            None => core
                .iter()
                .any(|word| is_delay(word))
                .then_some(ColumnMeaning::Delay),
        })
}

/// Returns the field for a word that determines a header's meaning regardless of the other words,
/// such as `min` in `min_rtt`.
fn overriding_field(word: &str) -> Option<ColumnMeaning> {
    match word {
        "id" => Some(ColumnMeaning::Remark),
        "unit" | "units" | "uom" => Some(ColumnMeaning::Unit),
        "timestamp" | "date" | "datetime" => Some(ColumnMeaning::Time),
        _ => find(word).filter(|field| {
            matches!(
                field,
                ColumnMeaning::Extreme
                    | ColumnMeaning::Jitter
                    | ColumnMeaning::Count
                    | ColumnMeaning::Hops
                    | ColumnMeaning::Loss
            )
        }),
    }
}

/// Returns the path endpoint named by a header such as `source_location` or `dst ip`, and the
/// column's priority for supplying node names (0 is highest).
pub(crate) fn end(words: &[String]) -> Option<(ColumnMeaning, usize)> {
    let (index, field) = words.iter().enumerate().find_map(|(index, word)| {
        let field =
            find(word).filter(|field| matches!(field, ColumnMeaning::From | ColumnMeaning::To))?;
        Some((index, field))
    })?;
    words
        .iter()
        .enumerate()
        .filter(|(other, _)| *other != index)
        .map(|(_, word)| phrases(NAMINGS).position(|known| known == word))
        .sum::<Option<usize>>()
        .map(|rank| (field, rank))
}
