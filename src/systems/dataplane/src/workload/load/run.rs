//! [`run`]: sends scheduled requests and records their outcomes.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::header::{HeaderMap, HeaderValue};
use hyper::{Method, Request, Response, Uri};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::{
    RequestLogEntry, RequestMix, RequestOutcome, RequestSource, ScheduledRequest, request_pacer,
};
use crate::serving::{self, Clock};
use crate::workload::connection_pool::{ConnectionPool, SendError};
use crate::workload::{INSTANCE_HEADER, PROCESSING_HEADER, WORK_HEADER};
use longhaul_core::units::{Moment, Span};

/// Lead time between start-up and the first request.
const LEAD: Span = Span::from_millis(50);

/// Polling interval of the stop flag.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Grace period for requests in flight when a load is stopped early.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum length of an instance name that is recorded, in bytes.
const MAX_NAME_LEN: usize = 64;

#[derive(Debug, Clone)]
pub struct LoadOptions {
    pub source: RequestSource,
    /// Addresses of the server; the first that answers gets the requests.
    pub targets: Vec<SocketAddr>,
    /// Request URI. For HTTP/1.1 it holds only the path.
    pub uri: Uri,
    pub method: Method,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// True if requests use HTTP/2 with prior knowledge.
    pub http2: bool,
    /// Timeout from the scheduled send time to the end of the response.
    pub timeout: Span,
    /// Maximum connections per client or, for HTTP/2, concurrent requests per client.
    pub connections: usize,
    /// Maximum requests in flight across all clients; further ones are not sent.
    pub in_flight: usize,
    /// Request kinds of an application. If set, they determine method, service and body.
    pub mix: Option<RequestMix>,
}

#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("cannot start the load generator: {0}")]
    System(#[from] io::Error),
}

/// Sends all requests and returns their records once the last has finished or timed out.
pub fn run(options: &LoadOptions) -> Result<Vec<RequestLogEntry>, LoadError> {
    let clock = Clock::start();
    run_from(options, clock, clock.now() + LEAD)
}

/// Like [`run`], but the schedule begins when `clock` reaches `start`.
pub fn run_from(
    options: &LoadOptions,
    clock: Clock,
    start: Moment,
) -> Result<Vec<RequestLogEntry>, LoadError> {
    run_until(options, clock, start, &AtomicBool::new(false)).map(|load| load.records)
}

/// The request records of a load run, and whether it was stopped early.
#[derive(Debug)]
pub struct LoadResult {
    pub records: Vec<RequestLogEntry>,
    /// Set if the load was stopped early.
    pub cut_short: Option<EarlyStop>,
}

/// Details of a load run that was stopped early.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EarlyStop {
    /// Time from the start of the load to the stop.
    pub after: Span,
    /// Number of requests still in flight when the run ended. These requests are not recorded.
    pub under_way: usize,
}

/// Like [`run_from`], but stops early when `stop` is set. Requests in flight then get a short grace
/// period.
pub fn run_until(
    options: &LoadOptions,
    clock: Clock,
    start: Moment,
    stop: &AtomicBool,
) -> Result<LoadResult, LoadError> {
    let sending = send(options, clock, start, stop);
    let mut load = serving::runtime()?.block_on(sending)?;
    load.records
        .sort_by_key(|record| (record.intended, record.client));
    for record in &mut load.records {
        record.intended = Moment::START + record.intended.since(start);
        record.begun = Moment::START + record.begun.since(start);
    }
    Ok(load)
}

/// Sends requests until `stop` and collects their records, with times on `clock`.
async fn send(
    options: &LoadOptions,
    clock: Clock,
    start: Moment,
    stop: &AtomicBool,
) -> io::Result<LoadResult> {
    let options = Arc::new(options.clone());
    let mut clients = Vec::new();
    for _ in 0..options.source.clients() {
        let targets = options.targets.clone();
        let connections = ConnectionPool::new(targets, options.http2, options.connections);
        clients.push(Arc::new(connections));
    }
    let (sender, mut slots) = mpsc::unbounded_channel();
    request_pacer::start(options.source.clone(), clock, start, sender)?;
    let mut records = Vec::new();
    let mut under_way = JoinSet::new();
    let mut draw = options.mix.as_ref().map(RequestMix::draws);
    let mut stopped = pin!(stopped(stop));
    let mut cut_short = None;
    loop {
        let slot = tokio::select! {
            biased;
            slot = slots.recv(), if !stop.load(Ordering::Relaxed) => slot,
            () = &mut stopped => {
                cut_short = Some(EarlyStop { after: clock.now().since(start), under_way: 0 });
                None
            }
        };
        let Some(mut scheduled) = slot else { break };
        scheduled.request = scheduled
            .request
            .or_else(|| draw.as_mut().map(|draw| draw()));
        while let Some(Ok(record)) = under_way.try_join_next() {
            records.push(record);
        }
        if under_way.len() >= options.in_flight {
            records.push(new_record(
                &options,
                scheduled,
                clock.now(),
                RequestOutcome::NotSent,
            ));
            continue;
        }
        let options = Arc::clone(&options);
        let connections = Arc::clone(&clients[scheduled.client as usize]);
        under_way.spawn(async move { request(&options, &connections, clock, scheduled).await });
    }
    let mut drain_timeout = pin!(tokio::time::sleep(DRAIN_TIMEOUT));
    loop {
        tokio::select! {
            answer = under_way.join_next() => match answer {
                Some(Ok(record)) => records.push(record),
                _ => break,
            },
            () = &mut drain_timeout, if cut_short.is_some() => break,
        }
    }
    if let Some(cut) = &mut cut_short {
        cut.under_way = under_way.len();
    }
    Ok(LoadResult { records, cut_short })
}

/// Returns soon after `stop` is set.
async fn stopped(stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        tokio::time::sleep(STOP_POLL_INTERVAL).await;
    }
}

fn new_record(
    options: &LoadOptions,
    scheduled: ScheduledRequest,
    begun: Moment,
    outcome: RequestOutcome,
) -> RequestLogEntry {
    let request = options.mix.as_ref().zip(scheduled.request);
    RequestLogEntry {
        client: scheduled.client,
        intended: scheduled.at,
        begun,
        latency: Span::ZERO,
        ending: outcome,
        instance: None,
        processing: None,
        request: request.and_then(|(mix, kind)| mix.name(kind)),
    }
}

async fn request(
    options: &LoadOptions,
    connections: &ConnectionPool,
    clock: Clock,
    request: ScheduledRequest,
) -> RequestLogEntry {
    let deadline = request.at + options.timeout;
    let mut record = new_record(options, request, clock.now(), RequestOutcome::TimedOut);
    let exchanged = exchange(options, connections, clock, request, &mut record);
    match tokio::time::timeout_at(clock.instant(deadline).into(), exchanged).await {
        Ok(Ok(status)) => record.ending = RequestOutcome::Answered(status),
        Ok(Err(error)) => record.ending = RequestOutcome::Failed(error.to_string()),
        Err(_) => {}
    }
    record.latency = match record.ending {
        RequestOutcome::TimedOut => options.timeout,
        _ => clock.now().since(request.at),
    };
    record
}

async fn exchange(
    options: &LoadOptions,
    connections: &ConnectionPool,
    clock: Clock,
    scheduled: ScheduledRequest,
    record: &mut RequestLogEntry,
) -> Result<u16, SendError> {
    let Some(mut lease) = connections.acquire().await else {
        return Ok(0);
    };
    record.begun = clock.now();
    let mut request = Request::new(Full::new(options.body.clone()));
    *request.method_mut() = options.method.clone();
    *request.uri_mut() = options.uri.clone();
    request.headers_mut().clone_from(&options.headers);
    if let (Some(mix), Some(kind)) = (&options.mix, scheduled.request) {
        mix.apply_kind(kind, &mut request);
    }
    if let Some(work) = scheduled.work
        && let Ok(work) = HeaderValue::try_from(work.to_string())
    {
        request.headers_mut().insert(WORK_HEADER, work);
    }
    let response = lease.send(request).await?;
    record_headers(&response, record);
    let status = response.status().as_u16();
    let mut body = response.into_body();
    while let Some(frame) = body.frame().await {
        frame?;
    }
    lease.release();
    Ok(status)
}

/// Copies the instance name and the processing time from the response headers into `record`.
fn record_headers<B>(response: &Response<B>, record: &mut RequestLogEntry) {
    let [instance, processing] = [INSTANCE_HEADER, PROCESSING_HEADER]
        .map(|name| response.headers().get(name)?.to_str().ok());
    record.instance = instance
        .filter(|name| name.len() <= MAX_NAME_LEN)
        .map(Into::into);
    record.processing = processing.and_then(|text| text.parse().ok());
}
