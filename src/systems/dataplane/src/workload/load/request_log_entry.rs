//! [`RequestLogEntry`]: the outcome and timing of one request.

use std::sync::Arc;

use longhaul_core::units::{Moment, Span};
use longhaul_policies::balance::Qos;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestOutcome {
    /// A response with this status was received.
    Answered(u16),
    /// The request failed with this error message.
    Failed(String),
    /// No response arrived in time. The recorded latency is the timeout.
    TimedOut,
    /// The request was not sent because too many were in flight. The recorded latency is zero.
    NotSent,
}

impl RequestOutcome {
    /// Returns a short name of the outcome, for use in tables.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Answered(200..=299) => "ok",
            Self::Answered(_) => "refused",
            Self::Failed(_) => "failed",
            Self::TimedOut => "timed out",
            Self::NotSent => "not sent",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestLogEntry {
    pub client: u32,
    pub intended: Moment,
    pub begun: Moment,
    /// Time from the scheduled send time to the end of the request.
    pub latency: Span,
    pub ending: RequestOutcome,
    /// Name of the instance that answered, if the response included it.
    pub instance: Option<Arc<str>>,
    /// Processing time as reported by the service.
    pub processing: Option<Span>,
    /// Name of the request kind, if the load mixes an application's request kinds.
    pub request: Option<Arc<str>>,
}

impl RequestLogEntry {
    pub(super) fn is_answered(&self) -> bool {
        matches!(self.ending, RequestOutcome::Answered(_))
    }

    /// Returns `true` if the request succeeded within the latency bound.
    pub fn is_good(&self, qos: &Qos) -> bool {
        matches!(self.ending, RequestOutcome::Answered(200..=299)) && self.latency <= qos.within
    }

    /// Returns how much later than scheduled the request was sent.
    pub fn lateness(&self) -> Span {
        self.begun.since(self.intended)
    }
}
