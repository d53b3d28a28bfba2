//! Measures the response time of the application's entry point, a Service, with HTTP probes.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use super::custom_resource::EntryPoint;
use super::error::PeriodicCheckError;
use super::response_stats::{MeasurementWindow, ResponseStats, RollbackThresholds, judge};
use crate::cluster::Service;
use crate::http_client;
use crate::time::Timestamp;

const TIMEOUT: Duration = Duration::from_secs(5);

/// Number of probes per observation window. The rate stays between one and four per second.
const PROBES_PER_WINDOW: u32 = 120;
const MIN_INTERVAL: Duration = Duration::from_millis(250);
const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// The time for which results are kept. This is the longest observation window.
const RETENTION: Duration = Duration::from_secs(3_600);

/// A running series of requests to one URL.
pub trait RunningProbe {
    /// Returns the response times in milliseconds of the requests sent since `start`, oldest first.
    /// `None` is a failure.
    fn since(&self, start: Timestamp) -> Vec<Option<f64>>;
}

/// The start time of each probe, and its response time in milliseconds if it succeeded.
type ProbeSamples = Mutex<VecDeque<(Timestamp, Option<f64>)>>;

/// Returns the URL to probe. Only a Service that selects pods qualifies, so that a `Rescheduler`
/// object cannot make the controller call a host outside its namespace.
pub(super) fn url(
    entry: &EntryPoint,
    path: &str,
    services: &[Service],
) -> Result<String, PeriodicCheckError> {
    let name = &entry.service;
    let service = services
        .iter()
        .find(|service| service.metadata.name == *name && !service.spec.selector.is_empty())
        .ok_or_else(|| PeriodicCheckError::NoService(name.clone()))?;
    let address: IpAddr = service
        .spec
        .cluster_ip
        .parse()
        .map_err(|_| PeriodicCheckError::NoClusterIp(name.clone()))?;
    let port = service
        .spec
        .ports
        .iter()
        .map(|port| port.port)
        .find(|port| entry.port.is_none_or(|wanted| wanted == *port))
        .ok_or_else(|| PeriodicCheckError::NoPort(name.clone()))?;
    let path = path.trim_start_matches('/');
    Ok(format!("http://{}/{path}", SocketAddr::new(address, port)))
}

/// A background thread that sends probes until this handle is dropped.
#[derive(Debug)]
pub(super) struct Prober {
    samples: Arc<ProbeSamples>,
}

impl Prober {
    pub(super) fn start(url: String, window: Duration) -> Self {
        let samples = Arc::default();
        let shared = Arc::downgrade(&samples);
        thread::spawn(move || probe_until_dropped(&url, window, &shared));
        Self { samples }
    }
}

impl RunningProbe for Prober {
    fn since(&self, start: Timestamp) -> Vec<Option<f64>> {
        let samples = self.samples.lock();
        let first = samples.partition_point(|(at, _)| *at < start);
        samples.range(first..).map(|(_, time)| *time).collect()
    }
}

/// Sends one HTTP probe and returns the response time in milliseconds, or `None` on failure. The
/// network round trip to the Service, measured by the TCP handshake, is subtracted.
fn probe(url: &str) -> Option<f64> {
    let response = http_client::get(url, TIMEOUT)
        .ok()
        .filter(|response| response.status < 400)?;
    Some(
        response
            .exchange_time
            .saturating_sub(response.connect_time)
            .as_secs_f64()
            * 1e3,
    )
}

/// A deterioration of the responses that calls for a rollback.
#[derive(Debug, thiserror::Error)]
pub enum ResponseRegression {
    #[error("all requests to {0} fail")]
    Unreachable(String),
    /// The response time or the failure rate rose. Holds a description.
    #[error("{0}")]
    Worse(String),
}

/// Response statistics of a URL, measured before a change.
#[derive(Debug, Clone, Copy)]
pub struct ResponseBaseline(Option<ResponseStats>);

impl ResponseBaseline {
    const PROBES: usize = 20;

    /// Sends a series of probes, which takes five seconds or more.
    pub fn measure(url: &str) -> Self {
        let samples: Vec<Option<f64>> = std::iter::repeat_with(|| {
            thread::sleep(MIN_INTERVAL);
            probe(url)
        })
        .take(Self::PROBES)
        .collect();
        Self(ResponseStats::from_samples(&samples))
    }

    /// Probes `url` again, and returns an error if the responses are so much worse than `before`
    /// that the controller would roll back. Without a baseline, only failed requests are
    /// considered.
    pub fn compare(before: Option<&Self>, url: &str) -> Result<(), ResponseRegression> {
        let after = Self::measure(url)
            .0
            .filter(|after| after.good > 0.0)
            .ok_or_else(|| ResponseRegression::Unreachable(url.to_owned()))?;
        let before = before.and_then(|before| before.0).unwrap_or(ResponseStats {
            failed: 0.0,
            ..after
        });
        match judge(
            MeasurementWindow::from_responses(before),
            MeasurementWindow::from_responses(after),
            RollbackThresholds::default(),
        ) {
            (verdict, change) if verdict.is_harmful() => Err(ResponseRegression::Worse(change)),
            _ => Ok(()),
        }
    }
}

fn probe_until_dropped(url: &str, window: Duration, samples: &Weak<ProbeSamples>) {
    let interval = (window / PROBES_PER_WINDOW).clamp(MIN_INTERVAL, MAX_INTERVAL);
    loop {
        let start = Instant::now();
        let sent = Timestamp(SystemTime::now());
        let time = probe(url);
        let Some(samples) = samples.upgrade() else {
            return;
        };
        // The upper bound keeps the samples in order if the clock is set back.
        samples
            .lock()
            .retain(|(at, _)| (sent - RETENTION..=sent).contains(at));
        samples.lock().push_back((sent, time));
        drop(samples);
        thread::sleep(interval.saturating_sub(start.elapsed()));
    }
}
