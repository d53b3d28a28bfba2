//! [`FastPathHandover`]: the progress on a request when the fast path passes it to hyper.

use super::in_flight_request::InFlightRequest;
use super::resumed_stream::ResumedStream;
use super::traffic_counters::RequestRecorder;

/// The state of a partly forwarded request, passed from the fast path to hyper.
pub(super) struct FastPathHandover {
    pub(super) recorder: RequestRecorder,
    /// The request as sent to an instance; `None` if the instance could not be reached.
    pub(super) sent: Option<SentRequest>,
}

/// A request that has been sent to an instance.
pub(super) struct SentRequest {
    pub(super) flight: InFlightRequest,
    pub(super) connection: ResumedStream,
}
