//! The synthetic service's HTTP server, which passes requests to the queueing model
//! ([`CoreQueue`]).

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use clap::ValueEnum;
use http_body_util::{BodyExt, Full as FullBody};
use hyper::body::{Body, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{Method, Request, Response, StatusCode};
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;

use super::CoreQueue;
use super::cpu_overhead::CpuOverheadEstimator;
use super::cpu_workers::{CpuWorkerPool, thread_cpu_time};
use super::downstream_calls::{ApplicationContext, CallId, DownstreamCaller, ROUND_TRIP_PATH};
use super::metrics::{ByteCounters, Metrics};
use super::node_cpu::NodeCpu;
use crate::serving::{self, Clock, ConnectionLimits, HttpListener, PreciseTimers, ShutdownSender};
use crate::workload::{
    CALLER_HEADER, INSTANCE_HEADER, PROCESSING_HEADER, ServiceTime, WORK_HEADER,
};
use longhaul_application::{CallTimes, split_call_time};
use longhaul_core::remedy;
use longhaul_core::units::{Moment, Probability, Span};
use longhaul_sim::RandomStreams;

/// Maximum service time that a request may ask for.
const MAX_REQUESTED_WORK: Span = Span::from_secs(600);

/// Use of the service time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ServiceTimeMode {
    /// Wait on simulated cores, without using the CPU
    // Many services fit on one machine, and no neighbour slows them.
    Virtual,
    /// Keep a real CPU busy for the service time
    Cpu,
}

#[derive(Debug, Clone)]
pub struct ServiceOptions {
    pub listen: SocketAddr,
    pub name: HeaderValue,
    pub time: ServiceTime,
    /// True if requests may set their own service time.
    pub asked_work: bool,
    pub work: ServiceTimeMode,
    pub cores: usize,
    /// Maximum number of queued requests.
    pub queue: usize,
    /// Size of a response body in bytes.
    pub body: usize,
    pub seed: u64,
    pub bounds: ConnectionLimits,
    /// The application that this service belongs to, if any. It defines the downstream calls.
    pub application: Option<ApplicationContext>,
}

/// Callback that receives the bound address once the service is listening.
pub type ReadyCallback<'a> = &'a mut dyn FnMut(SocketAddr) -> io::Result<()>;

#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    /// The listen address could not be bound.
    #[error("cannot listen on {0}: {1}")]
    Listen(SocketAddr, #[source] io::Error),
    #[error("cannot run the service: {0}")]
    System(#[from] io::Error),
}

/// The settings of a service that only the command has.
#[derive(Debug, Default)]
pub(super) struct CommandSettings {
    /// The times of the application's calls, and the share of them that is computing.
    pub(super) call_times: CallTimes,
    pub(super) cpu_share: Probability,
    pub(super) node_cpu: Option<NodeCpu>,
}

struct SyntheticService {
    clock: Clock,
    timers: PreciseTimers,
    cpu_pool: Option<CpuWorkerPool>,
    queue: Mutex<CoreQueue>,
    overhead: Mutex<CpuOverheadEstimator>,
    asked_work: bool,
    metrics: Metrics,
    name: HeaderValue,
    body: Bytes,
    calls: Option<Arc<DownstreamCaller>>,
    settings: CommandSettings,
    call_time_rng: Mutex<ChaCha8Rng>,
}

/// Serves until SIGTERM or SIGINT, then drains requests in flight.
pub fn serve(options: &ServiceOptions, ready: ReadyCallback<'_>) -> Result<(), ServiceError> {
    serve_with(options, CommandSettings::default(), ready)
}

/// Like [`serve`], with further settings.
pub(super) fn serve_with(
    options: &ServiceOptions,
    settings: CommandSettings,
    ready: ReadyCallback<'_>,
) -> Result<(), ServiceError> {
    let clock = Clock::start();
    serving::runtime()?.block_on(async {
        let signalled = serving::signalled()?;
        let listener = serving::bind(options.listen)
            .map_err(|error| ServiceError::Listen(options.listen, remedy::listening(error)))?;
        let service = Arc::new(SyntheticService::new(options, settings, clock)?);
        let driver = Arc::clone(&service);
        let (shutdown, shutdown_receiver) = ShutdownSender::new();
        tokio::spawn(async move { driver.timers.run().await });
        tokio::spawn(async move {
            signalled.await;
            shutdown.stop();
        });
        ready(listener.local_addr()?)?;
        Ok(HttpListener {
            bounds: options.bounds,
            clock,
        }
        .serve(listener, shutdown_receiver, move |request, _| {
            Arc::clone(&service).answer(request)
        })
        .await?)
    })
}

impl SyntheticService {
    fn new(options: &ServiceOptions, settings: CommandSettings, clock: Clock) -> io::Result<Self> {
        let streams = RandomStreams::new(options.seed);
        let stream = streams.stream("service", 0);
        // The services of an application may share a seed.
        let own_streams = streams.below(&String::from_utf8_lossy(options.name.as_bytes()), 0);
        let cpu_pool = (options.work == ServiceTimeMode::Cpu)
            .then(|| CpuWorkerPool::start(options.cores))
            .transpose()?;
        Ok(Self {
            clock,
            timers: PreciseTimers::new(clock)?,
            cpu_pool,
            queue: Mutex::new(CoreQueue::new(
                options.cores,
                options.queue,
                options.time,
                stream,
            )),
            overhead: Mutex::new(CpuOverheadEstimator::new(thread_cpu_time())),
            asked_work: options.asked_work,
            metrics: Metrics::new(),
            name: options.name.clone(),
            body: vec![b'.'; options.body].into(),
            calls: options
                .application
                .clone()
                .map(DownstreamCaller::new)
                .map(Arc::new),
            settings,
            call_time_rng: Mutex::new(own_streams.stream("call time", 0)),
        })
    }

    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Response<FullBody<Bytes>> {
        if request.uri().path() == "/metrics" {
            let _active = ActiveRequest::begin(&self, 0);
            let mut response = Response::new(FullBody::new(self.metrics.registry.text().into()));
            let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            response
                .headers_mut()
                .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
            return response;
        }
        if request.uri().path() == ROUND_TRIP_PATH {
            return self.respond(StatusCode::OK, Bytes::new());
        }
        let caller = request
            .headers()
            .get(CALLER_HEADER)
            .map_or(&b""[..], HeaderValue::as_bytes);
        let bytes = self.metrics.exchanged(caller);
        let has_body = request.method() != Method::HEAD;
        let response = self.answer_counted(request, &bytes).await;
        if has_body {
            bytes.sent.inc_by(response.body().size_hint().lower());
        }
        response
    }

    /// Answers a request and counts the bytes of its body.
    async fn answer_counted(
        self: Arc<Self>,
        request: Request<Incoming>,
        byte_counters: &ByteCounters,
    ) -> Response<FullBody<Bytes>> {
        let work = self.asked_work(&request);
        let call = match &self.calls {
            Some(calls) => calls.identify(&request),
            None => Ok(None),
        };
        let call = match call {
            Ok(call) => call,
            Err(error) => return self.respond(StatusCode::BAD_REQUEST, error.to_string().into()),
        };
        // A request arrives when its body is complete. The body is discarded.
        let mut body = request.into_body();
        while let Some(frame) = body.frame().await {
            let Ok(frame) = frame else {
                return self.respond(StatusCode::BAD_REQUEST, Bytes::new());
            };
            let bytes = frame.data_ref().map_or(0, Bytes::len);
            byte_counters.received.inc_by(bytes as u64);
        }
        let Some(response) = self.process(work, call).await else {
            self.metrics.refused.inc();
            let text = Bytes::from_static(b"the queue is full\n");
            let mut response = self.respond(StatusCode::SERVICE_UNAVAILABLE, text);
            let seconds = HeaderValue::from_static("1");
            response.headers_mut().insert(RETRY_AFTER, seconds);
            return response;
        };
        if response.status() == StatusCode::OK {
            self.metrics.answered.inc();
        } else {
            self.metrics.failed.inc();
        }
        response
    }

    /// Queues and serves a request. Returns `None` if the queue is full. The work is done even if
    /// the client disconnects.
    async fn process(
        self: &Arc<Self>,
        requested_work: Option<Span>,
        call: Option<CallId>,
    ) -> Option<Response<FullBody<Bytes>>> {
        let call = self.calls.as_ref().zip(call);
        let downstream_calls = call.map_or(0, |(calls, call)| calls.downstream_calls(call));
        let active = ActiveRequest::begin(self, downstream_calls);
        // The server's own CPU overhead counts as service time, as if the request had arrived that
        // much earlier.
        let now = self.clock.now();
        let arrival = Moment::START + now.since(Moment::START).saturating_sub(active.overhead);
        let (computing, wait) = self.draw_call_time(call.map(|(_, call)| call));
        let (done, work) = self
            .queue
            .lock()
            .arrive(arrival, requested_work, computing)
            .ok()?;
        self.metrics.present.inc();
        let mut failed = None;
        if work > Span::ZERO || done > arrival || call.is_some() {
            let service = Arc::clone(self);
            let overhead = active.overhead;
            let call_id = call.map(|(_, call)| call);
            // Use a separate task, so that the work continues if the client disconnects. The task
            // does not panic and is never aborted.
            let spent = tokio::spawn(async move {
                let spent = service.spend(done, work, overhead).await;
                service.leave();
                let done = match spent {
                    Ok(done) => done,
                    Err(error) => return Some(format!("cannot use the node's CPU: {error}")),
                };
                let (calls, call_id) = service.calls.as_ref().zip(call_id)?;
                if wait > Span::ZERO {
                    service.timers.wait_until(done + wait).await;
                }
                let error = calls.call_downstream(call_id).await.err()?;
                Some(error.to_string())
            });
            failed = spent.await.ok().flatten();
        } else {
            self.leave();
        }
        let processing = self.clock.now().since(arrival);
        self.metrics.processing.observe(processing.as_secs_f64());
        let mut response = match (failed, call) {
            (Some(error), _) => self.respond(StatusCode::BAD_GATEWAY, format!("{error}\n").into()),
            (None, Some((calls, call))) => self.respond(StatusCode::OK, calls.response(call)),
            (None, None) => self.respond(StatusCode::OK, self.body.clone()),
        };
        if let Ok(value) = HeaderValue::try_from(processing.to_string()) {
            response.headers_mut().insert(PROCESSING_HEADER, value);
        }
        Some(response)
    }

    /// Returns the service time given in a request's header, if requests are allowed to set it.
    fn asked_work(&self, request: &Request<Incoming>) -> Option<Span> {
        let work = request
            .headers()
            .get(WORK_HEADER)
            .filter(|_| self.asked_work)?;
        let work: Span = work.to_str().ok()?.parse().ok()?;
        (work <= MAX_REQUESTED_WORK).then_some(work)
    }

    /// Does `work`, of which the server itself takes `overhead`, and returns the time of its end.
    /// That is `done` if no other service shares the cores.
    async fn spend(&self, done: Moment, work: Span, overhead: Span) -> io::Result<Moment> {
        if let Some(cpu_pool) = &self.cpu_pool {
            cpu_pool.burn(work.saturating_sub(overhead)).await;
            return Ok(self.clock.now());
        }
        if let Some(node) = &self.settings.node_cpu
            && work > Span::ZERO
        {
            return node
                .compute((work, overhead), self.clock, &self.timers)
                .await;
        }
        self.timers.wait_until(done).await;
        Ok(done)
    }

    /// Draws a call's own time: the part that computes, and the part that occupies no core.
    fn draw_call_time(&self, call: Option<CallId>) -> (Span, Span) {
        let time = call.and_then(|call| self.settings.call_times.get(&(call.kind, call.index)));
        let time = time.map(|time| ServiceTime::from(*time).draw(&mut self.call_time_rng.lock()));
        split_call_time(time.unwrap_or_default(), self.settings.cpu_share)
    }

    fn leave(&self) {
        self.queue.lock().leave();
        self.metrics.present.dec();
    }

    fn respond(&self, status: StatusCode, text: Bytes) -> Response<FullBody<Bytes>> {
        let mut response = Response::new(FullBody::new(text));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(INSTANCE_HEADER, self.name.clone());
        response
    }
}

/// A guard that attributes the server's CPU overhead to a request while it is being handled.
struct ActiveRequest {
    service: Arc<SyntheticService>,
    overhead: Span,
}

impl ActiveRequest {
    fn begin(service: &Arc<SyntheticService>, calls: usize) -> Self {
        Self {
            service: Arc::clone(service),
            overhead: service.overhead.lock().begin(calls),
        }
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.service.overhead.lock().end(thread_cpu_time());
    }
}
