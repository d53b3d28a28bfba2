//! The fast path, which forwards simple HTTP/1.1 requests without hyper.
//!
//! The client's task reads a request, writes it to the instance, reads the response and writes it
//! to the client. That takes two reads and two writes, and avoids hyper, which accounts for nearly
//! a third of a request's CPU time.
//!
//! Anything unusual (a request split across reads, a chunked response, no instance, a failing
//! instance) hands the connection to hyper, along with the bytes read so far and any request
//! already sent. The client then stays with hyper until it disconnects.

use std::cell::Cell;
use std::future::Future;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::SystemTime;

use hyper::{Method, StatusCode, Uri};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Sleep;

use super::access_log::AccessLogEntry;
use super::balanced_service::BalancedService;
use super::fast_path_handover::{FastPathHandover, SentRequest};
use super::forward::ConnectionAddresses;
use super::http_version::UpstreamProtocol;
use super::http1_parser::{self, AddedHeaders, SimpleHttp1Response};
use super::in_flight_request::InFlightRequest;
use super::resumed_stream::ResumedStream;
use super::shared_state::{InFlightRequestGuard, ProxyState, RoutingTable};
use super::traffic_counters::RequestRecorder;
use crate::serving::{ClientConnection, Clock, HttpListener};
use longhaul_core::units::{Moment, Span};
use longhaul_policies::balance::Outcome;

/// Size of one read in bytes. Larger messages leave the fast path.
const READ_SIZE: usize = 16 * 1024;

/// Maximum number of pipelined bytes buffered from a client while its request is pending. Further
/// bytes stay in the socket buffer.
const MAX_PIPELINED_BYTES: usize = 64 * 1024;

/// Maximum capacity in bytes of an output buffer that is kept for reuse. Larger buffers are freed.
const MAX_RETAINED_CAPACITY: usize = 4 * 1024;

/// Serves a client until its connection closes.
pub(super) async fn serve(proxy: Arc<ProxyState>, client: ClientConnection) {
    let Ok(local) = client.stream.local_addr() else {
        return;
    };
    let endpoints = ConnectionAddresses {
        peer: client.peer,
        local,
    };
    let (end, client, input) = {
        let mut fast_path = FastPathConnection::new(Arc::clone(&proxy), client);
        let end = fast_path.run().await;
        (end, fast_path.client, fast_path.input)
    };
    let ExitReason::HandOver(handover) = end else {
        return;
    };
    // The handover applies only to the first request that hyper reads.
    let handover = Cell::new(handover.map(|handover| *handover));
    // Boxed because this future is large, and many clients never need it.
    Box::pin(client.serve(input, move |request| {
        Arc::clone(&proxy).answer(request, endpoints, handover.take())
    }))
    .await;
}

/// Reason for leaving the fast path.
enum ExitReason {
    Closed,
    /// The connection is handed to hyper, with the progress on the current request if it has been
    /// started.
    HandOver(Option<Box<FastPathHandover>>),
}

/// Result of waiting for a response.
enum ReceiveOutcome {
    Plain(SimpleHttp1Response),
    /// The response is too complex for the fast path, truncated or late. Holds the bytes read so
    /// far.
    NeedsHyper(Vec<u8>),
    /// The client disconnected.
    Disconnected,
}

/// State of a request being forwarded.
struct InFlightExchange {
    recorder: RequestRecorder,
    /// Length of the whole request in the input buffer. `body` is the length of its body.
    length: usize,
    body: usize,
    routes: Arc<RoutingTable>,
    _slot: InFlightRequestGuard,
    flight: InFlightRequest,
    logged: Option<(Method, Uri)>,
}

/// A client connection on the fast path.
///
/// It forwards one request at a time. The request stays in `input` until its whole response has
/// been read, so that hyper can parse it again after a handover at any earlier point.
struct FastPathConnection {
    proxy: Arc<ProxyState>,
    client: ClientConnection,
    timer: LazyTimer,
    /// Future that completes at shutdown. It is created on the first poll.
    shutdown: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    /// The raw bytes of the current request, followed by any pipelined data.
    input: Vec<u8>,
    /// Bytes waiting to be written to the instance or the client.
    output: Vec<u8>,
}

impl FastPathConnection {
    fn new(proxy: Arc<ProxyState>, client: ClientConnection) -> Self {
        let HttpListener { bounds, clock } = client.listening;
        let request = proxy.routes().timeouts.request;
        let timer = LazyTimer::new(clock, bounds.shortest_timeout().min(request));
        Self {
            proxy,
            client,
            timer,
            shutdown: None,
            input: Vec::new(),
            output: Vec::new(),
        }
    }

    fn now(&self) -> Moment {
        self.client.listening.clock.now()
    }

    async fn run(&mut self) -> ExitReason {
        let limits = self.client.listening.bounds;
        let mut timeout = limits.head;
        loop {
            let until = self.now() + timeout;
            if self.input.is_empty()
                && !std::future::poll_fn(|cx| self.poll_request(cx, until)).await
            {
                return ExitReason::Closed;
            }
            timeout = limits.idle;
            let Some(exchange) = self.begin() else {
                return ExitReason::HandOver(None);
            };
            if let Err(end) = self.forward(exchange).await {
                return end;
            }
        }
    }

    /// Reads request bytes. Yields `false` if the client closes or times out, or at shutdown.
    fn poll_request(&mut self, cx: &mut Context<'_>, until: Moment) -> Poll<bool> {
        if self.shutdown.is_none() || self.client.stop.is_requested() {
            let stop = &self.client.stop;
            let shutdown = self
                .shutdown
                .get_or_insert_with(|| Box::pin(stop.clone().wait()));
            if shutdown.as_mut().poll(cx).is_ready() {
                return Poll::Ready(false);
            }
        }
        let mut storage = [MaybeUninit::uninit(); READ_SIZE];
        let mut buf = ReadBuf::uninit(&mut storage);
        if let Poll::Ready(read) = Pin::new(&mut self.client.stream).poll_read(cx, &mut buf) {
            self.input.extend_from_slice(buf.filled());
            return Poll::Ready(read.is_ok() && !buf.filled().is_empty());
        }
        if self.timer.poll_due(cx, until).is_ready() {
            Poll::Ready(false)
        } else {
            Poll::Pending
        }
    }

    /// Parses the request, picks an instance and puts the bytes to send in `output`. Returns `None`
    /// if hyper must handle the request.
    fn begin(&mut self) -> Option<InFlightExchange> {
        let arrival = self.now();
        let routes = self.proxy.routes();
        self.output.clear();
        let max_head = self.client.listening.bounds.head_bytes;
        let request = http1_parser::request(
            &self.input,
            routes.header.as_str(),
            max_head,
            &mut self.output,
        )?;
        let is_logged = self.proxy.log.is_some();
        let logged =
            is_logged.then(|| Some((request.method.parse().ok()?, request.target.parse().ok()?)));
        let service: &Arc<BalancedService> = routes.service(request.service).ok()?;
        let slot = InFlightRequestGuard::acquire(&self.proxy);
        let needs_hyper =
            service.config.protocol != UpstreamProtocol::Http1 || service.picks_asynchronously();
        if needs_hyper || slot.exceeds_limit(&routes.limits) {
            return None;
        }
        let flight = InFlightRequest::begin(service, self.client.listening.clock, &[])?;
        Some(InFlightExchange {
            recorder: RequestRecorder::new(service.traffic.for_caller(request.caller), arrival),
            length: request.length,
            body: request.body,
            _slot: slot,
            flight,
            logged: logged.flatten(),
            routes,
        })
    }

    /// Forwards a request to its instance and the response to the client.
    async fn forward(&mut self, mut exchange: InFlightExchange) -> Result<(), ExitReason> {
        let deadline = exchange.recorder.arrival() + exchange.routes.timeouts.request;
        let Some((mut instance, is_kept)) = self.send(&mut exchange, deadline).await else {
            return Err(hand_over(exchange.recorder, None));
        };
        exchange.recorder.add_request_bytes(exchange.body);
        self.output.clear();
        let name = &exchange.flight.upstream.header;
        let received = std::future::poll_fn(|cx| {
            self.poll_response(cx, &mut instance, name.as_bytes(), deadline)
        })
        .await;
        let response = match received {
            ReceiveOutcome::Plain(response) => response,
            ReceiveOutcome::Disconnected => return Err(ExitReason::Closed),
            ReceiveOutcome::NeedsHyper(response) => {
                let sent = SentRequest {
                    flight: exchange.flight,
                    connection: ResumedStream::with_sent_request(instance, is_kept, response),
                };
                return Err(hand_over(exchange.recorder, Some(sent)));
            }
        };
        let now = exchange.flight.end(Outcome::Answered);
        self.proxy.metrics.plain.inc();
        self.log(&exchange, response);
        exchange.recorder.add_response_bytes(response.body);
        exchange.recorder.end(now, response.status);
        exchange.flight.upstream.put_idle(now, instance);
        self.input.drain(..exchange.length);
        let until = self.now() + self.client.listening.bounds.piece;
        let written = std::future::poll_fn(|cx| {
            poll_write_all(
                cx,
                &mut self.client.stream,
                &mut self.output,
                &mut self.timer,
                until,
            )
        })
        .await;
        if self.output.capacity() > MAX_RETAINED_CAPACITY {
            self.output = Vec::new();
        }
        if response.last || written.is_err() {
            Err(ExitReason::Closed)
        } else {
            Ok(())
        }
    }

    /// Writes the request to the instance, reusing an idle connection if possible. Returns the
    /// stream and whether it was reused, or `None` if nothing could be sent; that failure is
    /// reported to the policy.
    async fn send(
        &mut self,
        exchange: &mut InFlightExchange,
        deadline: Moment,
    ) -> Option<(TcpStream, bool)> {
        let clock = self.client.listening.clock;
        let kept = exchange.flight.upstream.take_idle();
        let is_kept = kept.is_some();
        let mut instance = if let Some(kept) = kept {
            kept
        } else {
            let timeout = exchange.routes.timeouts.connect;
            let limit = clock.instant((self.now() + timeout).min(deadline));
            let upstream = Arc::clone(&exchange.flight.upstream);
            let connected = exchange.flight.connected(limit, upstream.dial());
            connected.await.ok()?
        };
        let total = self.output.len();
        let written = std::future::poll_fn(|cx| {
            poll_write_all(
                cx,
                &mut instance,
                &mut self.output,
                &mut self.timer,
                deadline,
            )
        })
        .await;
        // After a partial write the instance may have acted on the request, so hyper is left to see
        // the error.
        if written.is_err() && self.output.len() == total {
            let is_late = self.now() >= deadline;
            exchange.flight.end(if is_late {
                Outcome::TimedOut
            } else {
                Outcome::Failed
            });
            return None;
        }
        Some((instance, is_kept))
    }

    /// Waits for the response, a client disconnect or the deadline. A response that the fast path
    /// can handle is put in `output`.
    fn poll_response(
        &mut self,
        cx: &mut Context<'_>,
        instance: &mut TcpStream,
        name: &[u8],
        deadline: Moment,
    ) -> Poll<ReceiveOutcome> {
        let mut storage = [MaybeUninit::uninit(); READ_SIZE];
        let mut buf = ReadBuf::uninit(&mut storage);
        if let Poll::Ready(_read) = Pin::new(instance).poll_read(cx, &mut buf) {
            // End of stream and errors are ignored here; hyper will see them again.
            let added = AddedHeaders {
                instance: name,
                date,
                last: self.client.stop.is_requested(),
            };
            let response = http1_parser::response(buf.filled(), &added, &mut self.output);
            return Poll::Ready(match response {
                Some(response) => ReceiveOutcome::Plain(response),
                None => ReceiveOutcome::NeedsHyper(buf.filled().to_vec()),
            });
        }
        if self.poll_disconnect(cx).is_ready() {
            return Poll::Ready(ReceiveOutcome::Disconnected);
        }
        self.timer
            .poll_due(cx, deadline)
            .map(|()| ReceiveOutcome::NeedsHyper(Vec::new()))
    }

    /// Completes when the client disconnects. Pipelined requests are buffered meanwhile.
    fn poll_disconnect(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while self.input.len() < MAX_PIPELINED_BYTES {
            let mut storage = [MaybeUninit::uninit(); READ_SIZE];
            let mut buf = ReadBuf::uninit(&mut storage);
            let read = ready!(Pin::new(&mut self.client.stream).poll_read(cx, &mut buf));
            if read.is_err() || buf.filled().is_empty() {
                return Poll::Ready(());
            }
            self.input.extend_from_slice(buf.filled());
        }
        Poll::Pending
    }

    fn log(&self, exchange: &InFlightExchange, response: SimpleHttp1Response) {
        tracing::trace!(client = %self.client.peer, status = response.status, "request answered");
        let (Some(log), Some((method, uri))) = (&self.proxy.log, &exchange.logged) else {
            return;
        };
        log.write(&AccessLogEntry {
            peer: self.client.peer,
            method,
            uri,
            status: StatusCode::from_u16(response.status).unwrap_or_default(),
            instance: Some(&exchange.flight.upstream.header),
            took: self.now().since(exchange.recorder.arrival()),
        });
    }
}

fn hand_over(recorder: RequestRecorder, sent: Option<SentRequest>) -> ExitReason {
    ExitReason::HandOver(Some(Box::new(FastPathHandover { recorder, sent })))
}

fn date() -> String {
    httpdate::fmt_http_date(SystemTime::now())
}

/// Writes all of `output`, removing the bytes as they are written. Fails if the deadline `until`
/// passes first.
fn poll_write_all(
    cx: &mut Context<'_>,
    stream: &mut TcpStream,
    output: &mut Vec<u8>,
    timer: &mut LazyTimer,
    until: Moment,
) -> Poll<io::Result<()>> {
    while !output.is_empty() {
        match Pin::new(&mut *stream).poll_write(cx, output) {
            Poll::Ready(Ok(0)) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
            Poll::Ready(written) => drop(output.drain(..written?)),
            Poll::Pending => {
                return timer
                    .poll_due(cx, until)
                    .map(|()| Err(io::ErrorKind::TimedOut.into()));
            }
        }
    }
    Poll::Ready(Ok(()))
}

/// A single timer for all timeouts of a client connection. It is never set further ahead than the
/// shortest timeout, so it rarely needs a reset.
struct LazyTimer {
    sleep: Pin<Box<Sleep>>,
    clock: Clock,
    shortest: Span,
}

impl LazyTimer {
    fn new(clock: Clock, shortest: Span) -> Self {
        Self {
            sleep: Box::pin(tokio::time::sleep(shortest.as_duration())),
            clock,
            shortest,
        }
    }

    /// Completes at `until` or soon after.
    fn poll_due(&mut self, cx: &mut Context<'_>, until: Moment) -> Poll<()> {
        let due = self.clock.instant(until).into();
        if self.sleep.deadline() > due {
            self.sleep.as_mut().reset(due);
        }
        while self.sleep.as_mut().poll(cx).is_ready() {
            let now = self.clock.now();
            if now >= until {
                return Poll::Ready(());
            }
            let next = (now + self.shortest).min(until);
            self.sleep.as_mut().reset(self.clock.instant(next).into());
        }
        Poll::Pending
    }
}
