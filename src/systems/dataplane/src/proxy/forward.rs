//! Forwards one request through hyper, with retries on other instances.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue, RETRY_AFTER};
use hyper::{Method, Request, Response, StatusCode, Version};

use super::access_log::AccessLogEntry;
use super::balanced_service::BalancedService;
use super::error_response::{
    BAD_BODY, FAILED, FULL, INVALID_HOST, LATE, NO_INSTANCE, ProxyErrorResponse, TUNNEL, UNKNOWN,
    UNNAMED,
};
use super::fast_path_handover::{FastPathHandover, SentRequest};
use super::header_forwarding::prepare_for_next_hop;
use super::http1_parser;
use super::in_flight_request::InFlightRequest;
use super::max_forwards::count_hop;
use super::request_body::RequestBody;
use super::request_sender::{RequestSender, SendFailure};
use super::response_body::{ResponseBody, UpstreamBody};
use super::resumed_stream::ResumedStream;
use super::shared_state::{InFlightRequestGuard, ProxyState, RoutingTable};
use super::traffic_counters::{CallerCounters, RequestRecorder};
use super::upstream::handshake;
use crate::serving::Clock;
use crate::workload::CALLER_HEADER;
use longhaul_core::units::Moment;
use longhaul_policies::balance::{InstanceId, Outcome};

/// Maximum number of instances that a request is tried on.
const MAX_ATTEMPTS: u32 = 3;

/// Maximum number of times to reconnect to an instance whose connections close before they receive
/// the request.
const MAX_RECONNECTS: u32 = 8;

const INSTANCE_HEADER: HeaderName = HeaderName::from_static(http1_parser::INSTANCE_HEADER);

/// The addresses of a client's connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionAddresses {
    pub(super) peer: SocketAddr,
    /// The proxy's address that the client connected to.
    pub(super) local: SocketAddr,
}

/// Result of one attempt to send a request to an instance.
enum AttemptResult {
    Answered(Response<Incoming>, RequestSender),
    /// The instance did not process the request, and the request can be sent again.
    Retry,
    Rejected(ProxyErrorResponse),
}

impl ProxyState {
    /// Handles a client's request. `handover` holds any progress that the fast path has made on it.
    pub(super) async fn answer(
        self: Arc<Self>,
        mut request: Request<Incoming>,
        endpoints: ConnectionAddresses,
        handover: Option<FastPathHandover>,
    ) -> Response<ResponseBody> {
        let arrival = match &handover {
            Some(handover) => handover.recorder.arrival(),
            None => self.clock.now(),
        };
        let is_logged = self.log.is_some();
        let logged = is_logged.then(|| (request.method().clone(), request.uri().clone()));
        let mut exchange = InFlightExchange::new(&self, arrival);
        let answered = match count_hop(&mut request) {
            Some(answer) => Ok(answer.map(|text| ResponseBody::Local(Some(text)))),
            None => match exchange.begin(request, endpoints.local, handover.as_ref()) {
                Ok(()) => exchange.run(handover).await,
                Err(rejection) => Err(rejection),
            },
        };
        let response = answered.unwrap_or_else(|rejection| {
            self.metrics.refuse(rejection.reason);
            error_response(rejection, exchange.last_instance)
        });
        if let (Some(log), Some((method, uri))) = (&self.log, logged) {
            log.write(&AccessLogEntry {
                peer: endpoints.peer,
                method: &method,
                uri: &uri,
                status: response.status(),
                instance: response.headers().get(INSTANCE_HEADER),
                took: self.clock.now().since(arrival),
            });
        }
        tracing::trace!(client = %endpoints.peer, status = response.status().as_u16(), "request answered");
        response
    }
}

/// State of a request being forwarded. It is kept here rather than in the futures, which are moved
/// and should stay small.
struct InFlightExchange {
    slot: Arc<InFlightRequestGuard>,
    routes: Arc<RoutingTable>,
    service: Option<Arc<BalancedService>>,
    /// The request as prepared for an instance; `None` while it is being sent.
    request: Option<Request<RequestBody>>,
    arrival: Moment,
    deadline: Moment,
    /// Byte and outcome accounting for the request. The response body takes it over once a response
    /// arrives.
    recorder: Option<RequestRecorder>,
    /// Name of the instance used in the last attempt.
    last_instance: Option<HeaderValue>,
}

impl InFlightExchange {
    fn new(proxy: &Arc<ProxyState>, arrival: Moment) -> Self {
        let routes = proxy.routes();
        let deadline = arrival + routes.timeouts.request;
        Self {
            slot: Arc::new(InFlightRequestGuard::acquire(proxy)),
            routes,
            service: None,
            request: None,
            arrival,
            deadline,
            recorder: None,
            last_instance: None,
        }
    }

    fn proxy(&self) -> &ProxyState {
        self.slot.proxy()
    }

    fn clock(&self) -> Clock {
        self.proxy().clock
    }

    /// Looks up the request's service and rewrites the request for forwarding. A request handed
    /// over by the fast path has already been checked against the in-flight limit.
    fn begin(
        &mut self,
        request: Request<Incoming>,
        local: SocketAddr,
        handover: Option<&FastPathHandover>,
    ) -> Result<(), ProxyErrorResponse> {
        let is_full = handover.is_none() && self.slot.exceeds_limit(&self.routes.limits);
        let mut names = request.headers().get_all(&self.routes.header).iter();
        let name = names.next().map(HeaderValue::as_bytes);
        // A repeated service header is ambiguous.
        let service = if names.next().is_some() {
            Err(UNNAMED)
        } else {
            self.routes.service(name)
        };
        let service = service.map_err(|rejection| if is_full { FULL } else { rejection })?;
        let caller = request.headers().get(CALLER_HEADER);
        let counters = service
            .traffic
            .for_caller(caller.map(HeaderValue::as_bytes));
        if handover.is_none() {
            self.recorder = Some(RequestRecorder::new(Arc::clone(&counters), self.arrival));
        }
        if is_full {
            return Err(FULL);
        }
        self.service = Some(Arc::clone(service));
        // The fast path has already counted the bytes of a request that it sent.
        let is_counted = handover.is_some_and(|handover| handover.sent.is_some());
        let counters = (!is_counted).then_some(counters);
        self.request = Some(prepare(service, request, local, counters)?);
        Ok(())
    }

    /// Sends the request to one instance after another until one responds, resuming any attempt
    /// that the fast path began.
    async fn run(
        &mut self,
        handover: Option<FastPathHandover>,
    ) -> Result<Response<ResponseBody>, ProxyErrorResponse> {
        let failed = handover
            .as_ref()
            .is_some_and(|handover| handover.sent.is_none());
        let mut sent = None;
        if let Some(handover) = handover {
            self.recorder = Some(handover.recorder);
            sent = handover.sent;
        }
        if failed {
            self.proxy().metrics.retries.inc();
        }
        let mut tried = Vec::new();
        for attempt in 1 + u32::from(failed)..=MAX_ATTEMPTS {
            let (mut flight, sender) = match sent.take() {
                Some(SentRequest { flight, connection }) => {
                    (flight, handshake(connection).await.ok())
                }
                None => (self.flight(&tried).await?, None),
            };
            tried.push(flight.upstream.id);
            self.last_instance = Some(flight.upstream.header.clone());
            match self.attempt(&mut flight, sender).await {
                AttemptResult::Answered(response, sender) => {
                    return Ok(self.answered(response, flight, sender).await);
                }
                AttemptResult::Retry if attempt < MAX_ATTEMPTS => {
                    self.proxy().metrics.retries.inc();
                }
                AttemptResult::Retry => return Err(FAILED),
                AttemptResult::Rejected(rejection) => return Err(rejection),
            }
        }
        Err(FAILED)
    }

    async fn flight(&self, tried: &[InstanceId]) -> Result<InFlightRequest, ProxyErrorResponse> {
        let service = self.service.as_ref().ok_or(UNKNOWN)?;
        let flight = InFlightRequest::begin_async(service, self.clock(), tried).await;
        flight.ok_or(NO_INSTANCE)
    }

    /// Sends the request to the instance assigned in `flight`, through `sender` if one is given.
    async fn attempt(
        &mut self,
        flight: &mut InFlightRequest,
        mut sender: Option<RequestSender>,
    ) -> AttemptResult {
        for reconnects in 0.. {
            let mut sender = match sender.take().or_else(|| flight.upstream.http2_sender()) {
                Some(sender) => sender,
                // Boxed because this future is much larger than the others.
                None => match Box::pin(self.connected(flight, reconnects > 0)).await {
                    Ok(sender) => sender,
                    // Nothing was sent, so a retry is safe.
                    Err(()) if self.clock().now() < self.deadline => return AttemptResult::Retry,
                    Err(()) => return AttemptResult::Rejected(LATE),
                },
            };
            let limit = self.clock().instant(self.deadline).into();
            let Ok(sent) = tokio::time::timeout_at(limit, sender.send(&mut self.request)).await
            else {
                sender.avoid();
                flight.end(Outcome::TimedOut);
                return AttemptResult::Rejected(LATE);
            };
            let result = match sent {
                Ok(response) => return AttemptResult::Answered(response, sender),
                Err(SendFailure::Reconnect) if reconnects < MAX_RECONNECTS => continue,
                Err(SendFailure::Reconnect | SendFailure::RetryElsewhere) => AttemptResult::Retry,
                Err(SendFailure::Body) => AttemptResult::Rejected(BAD_BODY),
                Err(SendFailure::Failed) => AttemptResult::Rejected(FAILED),
            };
            flight.end(Outcome::Failed);
            return result;
        }
        AttemptResult::Rejected(FAILED)
    }

    /// Returns a connection to the instance assigned in `flight`, reusing an idle one unless `new`
    /// is set. A failure is reported to the policy.
    async fn connected(
        &self,
        flight: &mut InFlightRequest,
        new: bool,
    ) -> Result<RequestSender, ()> {
        if !new
            && let Some(stream) = flight.upstream.take_idle()
            && let Ok(sender) = handshake(ResumedStream::new(stream, true)).await
        {
            return Ok(sender);
        }
        let clock = self.clock();
        let now = clock.now();
        let limit = (now + self.routes.timeouts.connect).min(self.deadline);
        let upstream = Arc::clone(&flight.upstream);
        flight
            .connected(clock.instant(limit), upstream.connect(now))
            .await
    }

    /// Converts an instance's response into the response for the client.
    async fn answered(
        &mut self,
        response: Response<Incoming>,
        flight: InFlightRequest,
        sender: RequestSender,
    ) -> Response<ResponseBody> {
        let (mut head, body) = response.into_parts();
        prepare_for_next_hop(&mut head.headers, head.version);
        head.headers
            .entry(INSTANCE_HEADER)
            .or_insert_with(|| flight.upstream.header.clone());
        // The HTTP version applies per hop.
        head.version = Version::HTTP_11;
        let body = UpstreamBody::new(
            body,
            flight,
            sender,
            self.routes.timeouts.body.as_duration(),
            Arc::clone(&self.slot),
            self.recorder.take().map(|account| (account, head.status)),
        );
        Response::from_parts(head, ResponseBody::Upstream(body.await))
    }
}

/// Converts a client's request into the request for an instance.
fn prepare(
    service: &BalancedService,
    request: Request<Incoming>,
    local: SocketAddr,
    counters: Option<Arc<CallerCounters>>,
) -> Result<Request<RequestBody>, ProxyErrorResponse> {
    if request.method() == Method::CONNECT {
        return Err(TUNNEL);
    }
    let mut request = request.map(|body| RequestBody::new(body, counters));
    service
        .config
        .protocol
        .prepare(&mut request, local)
        .map_err(|_| INVALID_HOST)?;
    Ok(request)
}

/// Builds an error response, naming the last instance tried if there was one.
fn error_response(
    rejection: ProxyErrorResponse,
    last_instance: Option<HeaderValue>,
) -> Response<ResponseBody> {
    let text = Bytes::from_static(rejection.text.as_bytes());
    let mut response = Response::new(ResponseBody::Local(Some(text)));
    *response.status_mut() = rejection.status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    if let Some(instance) = last_instance {
        headers.insert(INSTANCE_HEADER, instance);
    }
    if rejection.status == StatusCode::SERVICE_UNAVAILABLE {
        headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}
