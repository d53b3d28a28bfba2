//! [`Handover`]: the progress on a request when the fast path passes it to hyper.

use super::flight::Flight;
use super::resumed::ResumedStream;
use super::traffic::Account;

/// The state of a partly forwarded request, passed from the fast path to hyper.
pub(super) struct Handover {
    pub(super) account: Account,
    /// The request as sent to an instance; `None` if the instance could not be reached.
    pub(super) sent: Option<Sent>,
}

/// A request that has been sent to an instance.
pub(super) struct Sent {
    pub(super) flight: Flight,
    pub(super) connection: ResumedStream,
}
