//! Starts the measured proxies and puts load on them, sequentially or interleaved.

use std::collections::BTreeMap;
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use hyper::header::{HOST, HeaderMap, HeaderValue};
use hyper::{Method, Uri};

use super::interleaved_load::in_turns;
use super::proxy_kind::ProxyKind;
use super::server_process::ServerProcess;
use longhaul_console::progress::Progress;
use longhaul_core::units::Span;
use longhaul_dataplane::serving::Clock;
use longhaul_dataplane::workload::ArrivalProcess;
use longhaul_dataplane::workload::load::{
    self, LoadOptions, RequestLogEntry, RequestSchedule, RequestSource, summarise,
};
use longhaul_policies::balance::Qos;

/// Interval between samples of a proxy's resource usage while it is under load.
const INTERVAL: Duration = Duration::from_secs(1);

/// Delay before the first request of interleaved loads.
const LEAD: Span = Span::from_millis(100);

/// Parameters shared by all proxies.
#[derive(Debug, Clone, Copy)]
pub(super) struct LoadSettings {
    /// Number of services behind each proxy.
    pub(super) services: usize,
    /// Number of clients, each with its own connections.
    pub(super) clients: u32,
    /// Duration of the load in one repetition.
    pub(super) length: Span,
}

#[derive(Debug)]
pub(super) struct ProxyTestbed {
    proxies: BTreeMap<ProxyKind, ServerProcess>,
    services: Vec<ServerProcess>,
    _folder: tempfile::TempDir,
    setting: LoadSettings,
}

/// The measurements of one proxy in one repetition.
#[derive(Debug, Clone, Default)]
pub(super) struct ProxyMeasurement {
    /// Requests per second of CPU time.
    pub(super) per_core: f64,
    /// CPU time divided by wall time.
    pub(super) core_share: f64,
    pub(super) p50_us: f64,
    pub(super) p99_us: f64,
    /// 99th percentile of how late the load generator sent its requests, in microseconds.
    pub(super) lateness_us: f64,
    pub(super) resident_mb: f64,
    /// Number of requests sent, which the services' own counts confirm.
    pub(super) requests: u64,
    pub(super) samples: Vec<UsageSample>,
}

/// A proxy's resource usage since the previous sample, or since the first request for the first
/// sample.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct UsageSample {
    /// Seconds since the first request.
    pub(super) at_s: f64,
    /// CPU time divided by wall time.
    pub(super) core: f64,
    pub(super) resident_mb: f64,
}

/// The results of each installed proxy, by repetition.
pub(super) type ProxyMeasurements = BTreeMap<ProxyKind, Vec<ProxyMeasurement>>;

impl ProxyTestbed {
    /// Starts all proxies that are installed.
    pub(super) fn start(policy: &str, setting: LoadSettings) -> anyhow::Result<Self> {
        let folder = tempfile::TempDir::with_prefix("longhaul-bench-")
            .context("cannot create a temporary folder")?;
        let mut services = Vec::new();
        for number in 0..setting.services {
            services.push(ServerProcess::service(&format!("i{number}"))?);
        }
        let addresses: Vec<_> = services.iter().map(|service| service.address).collect();
        let mut proxies = BTreeMap::new();
        for kind in ProxyKind::ALL
            .into_iter()
            .filter(|kind| kind.is_installed())
        {
            proxies.insert(kind, kind.start(folder.path(), &addresses, policy)?);
        }
        Ok(Self {
            proxies,
            services,
            _folder: folder,
            setting,
        })
    }

    /// Puts a load of `rate` requests per second on each proxy in turn, after one warm-up
    /// repetition that is not counted.
    pub(super) fn slices(
        &self,
        repeat: u32,
        rate: u32,
        progress: &Progress,
    ) -> anyhow::Result<ProxyMeasurements> {
        let mut measurements = ProxyMeasurements::new();
        let mut proxies: Vec<(&ProxyKind, &ServerProcess)> = self.proxies.iter().collect();
        for repetition in 0..=repeat {
            for (kind, process) in &proxies {
                progress.set_step(&format!(
                    "{rate} requests/s, repetition {} of {repeat}: {}",
                    repetition.max(1),
                    kind.name()
                ));
                let slice = self.slice(**kind, process, rate, u64::from(repetition))?;
                if repetition > 0 {
                    measurements.entry(**kind).or_default().push(slice);
                }
            }
            proxies.rotate_left(1);
        }
        Ok(measurements)
    }

    /// Like [`slices`](Self::slices), but interleaves the loads in turns of 100 ms.
    pub(super) fn turns(
        &self,
        repeat: u32,
        rate: u32,
        progress: &Progress,
    ) -> anyhow::Result<ProxyMeasurements> {
        let mut measurements = ProxyMeasurements::new();
        for repetition in 0..=repeat {
            let number = repetition.max(1);
            progress.set_step(&format!(
                "{rate} requests/s, repetition {number} of {repeat}"
            ));
            let round = self.round(rate, u64::from(repetition))?;
            if repetition > 0 {
                for (peer, slice) in round {
                    measurements.entry(peer).or_default().push(slice);
                }
            }
        }
        Ok(measurements)
    }

    /// Runs one repetition in which the proxies take turns receiving load, and returns each proxy's
    /// result.
    fn round(&self, rate: u32, seed: u64) -> anyhow::Result<BTreeMap<ProxyKind, ProxyMeasurement>> {
        let schedules = vec![self.schedule(rate, seed)?; self.proxies.len()];
        let mut loads = Vec::new();
        for (process, trace) in self.proxies.values().zip(in_turns(&schedules, seed)) {
            loads.push(options(process, RequestSource::Traced(trace))?);
        }
        let answered = [ProxyKind::Direct, ProxyKind::Longhaul].map(|kind| self.answered(kind));
        let used: Vec<Duration> = self.proxies.values().map(ServerProcess::used).collect();
        let started = Instant::now();
        let clock = Clock::start();
        let start = clock.now() + LEAD;
        let records: Vec<_> = std::thread::scope(|scope| {
            let running: Vec<_> = loads
                .iter()
                .map(|load| scope.spawn(move || load::run_from(load, clock, start)))
                .collect();
            running.into_iter().map(ScopedJoinHandle::join).collect()
        });
        let elapsed = started.elapsed();
        let used: Vec<Duration> = self
            .proxies
            .values()
            .zip(used)
            .map(|(process, before)| process.used().saturating_sub(before))
            .collect();
        let mut slices = BTreeMap::new();
        for (((kind, process), records), used) in self.proxies.iter().zip(records).zip(used) {
            let records =
                records.map_err(|_| anyhow::anyhow!("a load generator thread panicked"))??;
            let slice = evaluate(&records, used, elapsed).context(kind.name())?;
            let resident_mb = process.resident_mb()?;
            slices.insert(
                *kind,
                ProxyMeasurement {
                    resident_mb,
                    ..slice
                },
            );
        }
        for (kind, before) in [ProxyKind::Direct, ProxyKind::Longhaul]
            .into_iter()
            .zip(answered)
        {
            let sent = slices
                .iter()
                .filter(|(other, _)| (**other == ProxyKind::Direct) == (kind == ProxyKind::Direct))
                .map(|(_, slice)| slice.requests)
                .sum();
            ensure_counted(sent, self.answered(kind)? - before?)?;
        }
        Ok(slices)
    }

    fn slice(
        &self,
        kind: ProxyKind,
        process: &ServerProcess,
        rate: u32,
        seed: u64,
    ) -> anyhow::Result<ProxyMeasurement> {
        let options = options(process, RequestSource::Drawn(self.schedule(rate, seed)?))?;
        let answered = self.answered(kind)?;
        let before = process.used();
        let started = Instant::now();
        let (records, observations) = std::thread::scope(|scope| {
            let observer = scope.spawn(|| observe(process, self.setting.length));
            (load::run(&options), observer.join())
        });
        let elapsed = started.elapsed();
        let used = process.used().saturating_sub(before);
        let slice = evaluate(&records?, used, elapsed).context(kind.name())?;
        ensure_counted(slice.requests, self.answered(kind)? - answered).context(kind.name())?;
        Ok(ProxyMeasurement {
            resident_mb: process.resident_mb()?,
            samples: observations.map_err(|_| {
                anyhow::anyhow!("the thread that samples CPU and memory use panicked")
            })??,
            ..slice
        })
    }

    /// Returns how many requests the services behind `kind` have answered, by their own count.
    fn answered(&self, kind: ProxyKind) -> anyhow::Result<u64> {
        match self.proxies.get(&kind) {
            Some(alone) if kind == ProxyKind::Direct => alone.answered(),
            _ => self.services.iter().map(ServerProcess::answered).sum(),
        }
    }

    fn schedule(&self, rate: u32, seed: u64) -> anyhow::Result<RequestSchedule> {
        let clients = self.setting.clients;
        let pace = format!("{}/s", f64::from(rate) / f64::from(clients)).parse()?;
        Ok(RequestSchedule {
            clients,
            pace,
            arrivals: ArrivalProcess::Poisson,
            duration: self.setting.length,
            seed,
        })
    }
}

fn options(process: &ServerProcess, source: RequestSource) -> anyhow::Result<LoadOptions> {
    let host = HeaderValue::try_from(process.address.to_string())?;
    Ok(LoadOptions {
        source,
        targets: vec![process.address],
        uri: Uri::from_static("/x"),
        method: Method::GET,
        headers: HeaderMap::from_iter([(HOST, host)]),
        body: bytes::Bytes::new(),
        http2: false,
        timeout: Span::from_secs(5),
        connections: 64,
        in_flight: 10_000,
        mix: None,
    })
}

/// Checks that the services counted exactly the requests that were sent.
fn ensure_counted(requests: u64, counted: u64) -> anyhow::Result<()> {
    ensure!(
        counted == requests,
        "{requests} requests were sent, but the services counted {counted}"
    );
    Ok(())
}

/// Summarises the records of a load during which a program `used` this much CPU time.
fn evaluate(
    records: &[RequestLogEntry],
    used: Duration,
    elapsed: Duration,
) -> anyhow::Result<ProxyMeasurement> {
    let qos = Qos {
        within: Span::from_secs(1),
        at_least: 0.0,
        window: Span::from_secs(10),
    };
    let summary = summarise(records, &qos);
    // Errors are fast and would distort the results.
    let endings = &summary.endings;
    ensure!(
        endings.get("ok").copied().unwrap_or(0) == summary.requests,
        "not all requests were answered: {endings:?}"
    );
    let latency = summary.latency.context("no latency was measured")?;
    let lateness = summary
        .lateness
        .context("the load generator did not report how far it lagged behind its schedule")?;
    Ok(ProxyMeasurement {
        per_core: summary.requests as f64 / used.as_secs_f64(),
        core_share: used.as_secs_f64() / elapsed.as_secs_f64(),
        p50_us: latency.p50_ms * 1e3,
        p99_us: latency.p99_ms * 1e3,
        lateness_us: lateness.p99_ms * 1e3,
        requests: summary.requests as u64,
        ..ProxyMeasurement::default()
    })
}

/// Samples a program's resource usage every second for `length`.
fn observe(process: &ServerProcess, length: Span) -> anyhow::Result<Vec<UsageSample>> {
    let started = Instant::now();
    let mut observations = Vec::new();
    let mut before = (process.used(), Duration::ZERO);
    let mut next = INTERVAL;
    while next <= length.as_duration() {
        std::thread::sleep(next.saturating_sub(started.elapsed()));
        next += INTERVAL;
        let now = (process.used(), started.elapsed());
        let used = now.0.saturating_sub(before.0).as_secs_f64();
        observations.push(UsageSample {
            at_s: now.1.as_secs_f64(),
            core: used / now.1.saturating_sub(before.1).as_secs_f64(),
            resident_mb: process.resident_mb()?,
        });
        before = now;
    }
    Ok(observations)
}
