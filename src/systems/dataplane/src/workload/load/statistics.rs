//! [`LoadSummary`]: aggregate statistics of a load run. Performs no I/O.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use serde::Serialize;

use super::{RequestLogEntry, RequestOutcome, WindowedQos, quality};
use longhaul_core::units::Span;
use longhaul_policies::balance::Qos;

/// Quantiles of a set of durations in milliseconds, to three significant digits.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Quantiles {
    pub count: u64,
    pub mean_ms: f64,
    pub p50_ms: f64,
    pub p90_ms: f64,
    pub p99_ms: f64,
    pub p999_ms: f64,
    pub max_ms: f64,
}

impl Quantiles {
    /// Computes the quantiles, or returns `None` if `spans` is empty.
    fn from_spans(spans: impl Iterator<Item = Span>) -> Option<Self> {
        let histogram = histogram(spans)?;
        Some(Self {
            count: histogram.len(),
            mean_ms: histogram.mean() / 1e6,
            p50_ms: value_at(&histogram, 0.5),
            p90_ms: value_at(&histogram, 0.9),
            p99_ms: value_at(&histogram, 0.99),
            p999_ms: value_at(&histogram, 0.999),
            max_ms: value_at(&histogram, 1.0),
        })
    }
}

/// Records `spans` in nanoseconds, to three significant digits. Returns `None` if there are none.
fn histogram(spans: impl Iterator<Item = Span>) -> Option<Histogram<u64>> {
    // The histogram resizes itself, so no value is out of range.
    let mut histogram = Histogram::<u64>::new(3).ok()?;
    for span in spans {
        histogram.record(span.as_nanos()).ok()?;
    }
    (!histogram.is_empty()).then_some(histogram)
}

/// Returns a quantile in milliseconds.
fn value_at(histogram: &Histogram<u64>, quantile: f64) -> f64 {
    Span::from_nanos(histogram.value_at_quantile(quantile)).as_millis_f64()
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ClientStats {
    /// Zero-based index of the client.
    pub client: u32,
    pub requests: usize,
    #[serde(flatten)]
    pub quality: WindowedQos,
    /// Latency quantiles of this client's answered requests.
    pub latency: Option<Quantiles>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct InstanceStats {
    pub instance: String,
    /// Number of requests that the instance answered.
    pub requests: usize,
    /// Fraction of all answered requests that this instance answered.
    pub share: f64,
    pub processing: Option<Quantiles>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct RequestKindStats {
    pub request: String,
    pub requests: usize,
    /// Fraction of this kind's requests that succeeded within the latency bound.
    pub good: f64,
    /// Latency of this kind's answered requests.
    pub latency: Option<RequestKindLatency>,
}

/// Latency of one request kind in milliseconds, to three significant digits.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct RequestKindLatency {
    pub mean_ms: f64,
    pub p50_ms: f64,
    pub p95_ms: f64,
    pub p99_ms: f64,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct LoadSummary {
    /// Number of scheduled requests.
    pub requests: usize,
    /// Number of requests by outcome.
    pub endings: BTreeMap<&'static str, usize>,
    pub statuses: BTreeMap<u16, usize>,
    /// Fraction of all requests that succeeded within the latency bound.
    pub good: f64,
    /// Time from a request's scheduled send time to the end of its response.
    pub latency: Option<Quantiles>,
    pub lateness: Option<Quantiles>,
    /// Processing times as reported by the services.
    pub processing: Option<Quantiles>,
    /// Latency minus the reported processing time, which leaves transmission and queueing.
    pub network: Option<Quantiles>,
    pub clients: Vec<ClientStats>,
    pub instances: Vec<InstanceStats>,
    /// Statistics by request kind; empty unless the load mixes an application's request kinds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<RequestKindStats>,
    /// Number of failures by cause.
    pub failures: BTreeMap<String, usize>,
}

/// Summarises `records`, which may be in any order.
pub fn summarise(records: &[RequestLogEntry], qos: &Qos) -> LoadSummary {
    let mut endings = BTreeMap::new();
    let mut statuses = BTreeMap::new();
    let mut failures = BTreeMap::new();
    for record in records {
        *endings.entry(record.ending.name()).or_default() += 1;
        match &record.ending {
            RequestOutcome::Answered(status) => *statuses.entry(*status).or_default() += 1,
            RequestOutcome::Failed(what) => *failures.entry(what.clone()).or_default() += 1,
            RequestOutcome::TimedOut | RequestOutcome::NotSent => {}
        }
    }
    let sent = records
        .iter()
        .filter(|record| record.ending != RequestOutcome::NotSent);
    let network = answered(records)
        .filter_map(|record| Some(record.latency.saturating_sub(record.processing?)));
    LoadSummary {
        requests: records.len(),
        endings,
        statuses,
        good: share_of_good(records.iter(), qos),
        latency: Quantiles::from_spans(latencies(records)),
        lateness: Quantiles::from_spans(sent.map(RequestLogEntry::lateness)),
        processing: Quantiles::from_spans(answered(records).filter_map(|record| record.processing)),
        network: Quantiles::from_spans(network),
        clients: clients(records, qos),
        instances: instances(records),
        kinds: kinds(records, qos),
        failures,
    }
}

/// Groups records by `key`, skipping those for which it returns `None`.
fn grouped<'a, K: Ord>(
    records: &'a [RequestLogEntry],
    key: impl Fn(&'a RequestLogEntry) -> Option<K>,
) -> BTreeMap<K, Vec<&'a RequestLogEntry>> {
    let mut groups: BTreeMap<K, Vec<&RequestLogEntry>> = BTreeMap::new();
    for record in records {
        if let Some(key) = key(record) {
            groups.entry(key).or_default().push(record);
        }
    }
    groups
}

fn answered<'a>(
    records: impl IntoIterator<Item = &'a RequestLogEntry>,
) -> impl Iterator<Item = &'a RequestLogEntry> {
    records.into_iter().filter(|record| record.is_answered())
}

/// Returns the latencies of the answered requests.
fn latencies<'a>(
    records: impl IntoIterator<Item = &'a RequestLogEntry>,
) -> impl Iterator<Item = Span> {
    answered(records).map(|record| record.latency)
}

fn share_of_good<'a>(
    records: impl ExactSizeIterator<Item = &'a RequestLogEntry>,
    qos: &Qos,
) -> f64 {
    let all = records.len().max(1);
    records.filter(|record| record.is_good(qos)).count() as f64 / all as f64
}

fn clients(records: &[RequestLogEntry], qos: &Qos) -> Vec<ClientStats> {
    grouped(records, |record| Some(record.client))
        .into_iter()
        .filter_map(|(client, mut own)| {
            own.sort_by_key(|record| record.intended);
            let judged = own
                .iter()
                .map(|record| (record.intended, record.is_good(qos)));
            Some(ClientStats {
                client,
                requests: own.len(),
                quality: quality(&judged.collect::<Vec<_>>(), qos)?,
                latency: Quantiles::from_spans(latencies(own)),
            })
        })
        .collect()
}

fn kinds(records: &[RequestLogEntry], qos: &Qos) -> Vec<RequestKindStats> {
    grouped(records, |record| record.request.as_deref())
        .into_iter()
        .map(|(kind, own)| RequestKindStats {
            request: kind.to_owned(),
            requests: own.len(),
            good: share_of_good(own.iter().copied(), qos),
            latency: histogram(latencies(own)).map(|histogram| RequestKindLatency {
                mean_ms: histogram.mean() / 1e6,
                p50_ms: value_at(&histogram, 0.5),
                p95_ms: value_at(&histogram, 0.95),
                p99_ms: value_at(&histogram, 0.99),
            }),
        })
        .collect()
}

fn instances(records: &[RequestLogEntry]) -> Vec<InstanceStats> {
    let by_instance = grouped(records, |record| {
        record.instance.as_deref().filter(|_| record.is_answered())
    });
    let all: usize = by_instance.values().map(Vec::len).sum();
    by_instance
        .into_iter()
        .map(|(instance, own)| InstanceStats {
            instance: instance.to_owned(),
            requests: own.len(),
            share: own.len() as f64 / all as f64,
            processing: Quantiles::from_spans(own.iter().filter_map(|record| record.processing)),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::float_cmp)]
    use super::*;
    use longhaul_core::units::Moment;

    fn record(client: u32, ms: u64, latency: u64, outcome: RequestOutcome) -> RequestLogEntry {
        RequestLogEntry {
            client,
            intended: Moment::from_millis(ms),
            begun: Moment::from_millis(ms + 1),
            latency: Span::from_millis(latency),
            ending: outcome,
            instance: None,
            processing: Some(Span::from_millis(latency / 2)),
            request: None,
        }
    }

    #[test]
    fn summary_matches_records() {
        let qos = Qos {
            within: Span::from_millis(80),
            at_least: 0.9,
            window: Span::from_secs(10),
        };
        let mut records: Vec<RequestLogEntry> = (1..=98)
            .map(|n| {
                record(
                    n % 2,
                    10 * u64::from(n),
                    u64::from(n),
                    RequestOutcome::Answered(200),
                )
            })
            .collect();
        records[0].instance = Some("a".into());
        records[1].instance = Some("b".into());
        records[2].request = Some("read".into());
        records.push(record(0, 5, 1_000, RequestOutcome::TimedOut));
        records[98].request = Some("read".into());
        let refused = RequestOutcome::Failed("connection refused".to_owned());
        records.push(record(1, 6, 2, refused));
        let summary = summarise(&records, &qos);
        assert_eq!((summary.requests, summary.good), (100, 0.8));
        assert_eq!(
            summary.endings,
            BTreeMap::from([("ok", 98), ("timed out", 1), ("failed", 1)])
        );
        let latency = summary.latency.unwrap();
        assert!(
            (latency.p50_ms - 49.0).abs() < 0.1 && (latency.max_ms - 98.0).abs() < 0.1,
            "{latency:?}"
        );
        assert!((summary.lateness.unwrap().p99_ms - 1.0).abs() < 0.01);
        assert!((summary.network.unwrap().max_ms - 49.0).abs() < 0.1);
        assert_eq!(
            summary
                .clients
                .iter()
                .map(|client| client.requests)
                .collect::<Vec<_>>(),
            [50, 50]
        );
        assert_eq!(
            summary
                .instances
                .iter()
                .map(|instance| instance.share)
                .collect::<Vec<_>>(),
            [0.5, 0.5]
        );
        assert_eq!(summary.statuses, BTreeMap::from([(200, 98)]));
        assert_eq!(
            summary.failures,
            BTreeMap::from([("connection refused".to_owned(), 1)])
        );
        let [read] = &summary.kinds[..] else {
            panic!("one kind: {:?}", summary.kinds)
        };
        assert_eq!(
            (read.request.as_str(), read.requests, read.good),
            ("read", 2, 0.5)
        );
        assert!(
            (read.latency.unwrap().p95_ms - 3.0).abs() < 0.01,
            "{read:?}"
        );
        assert_eq!(summarise(&[], &qos).latency, None);
    }
}
