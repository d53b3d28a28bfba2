//! Protocol versions of sessions and labs, which determine the requests that a peer supports.
//!
//! `docs/internals/agents.md` lists what each version adds.

use serde::{Deserialize, Serialize};

use longhaul_core::program::version;

use super::earlier_form;
use super::protocol::{ApplyOutcome, Request, Response};
pub use super::protocol_range::ProtocolRange;
use super::request_failure::{FailureCode, RequestFailure};

/// The release whose clients support only protocol 1. They refuse any agent that reports another
/// version, and they are the only clients that start with [`Request::Hello`].
pub const FIRST_RELEASE: &str = "0.1.0 (607e6beabea3)";

/// The first protocol whose agents lose single packets by default.
const PACKET_LOSS_PROTOCOL: u32 = 10;

/// The remark on an earlier agent, which follows the reason for its backend.
pub const WHOLE_SEGMENTS_CAVEAT: &str = "this agent is older, and decides loss, duplication and \
    corruption for whole segments, so TCP runs too fast: upgrade it, or set `perPacket: true`";

/// Adds a [caveat](PeerVersion::caveat) to the response to its request.
pub fn with_caveat(mut response: Response, caveat: Option<&str>) -> Response {
    if let Some(caveat) = caveat
        && let Response::Applied(ApplyOutcome { reason, .. }) | Response::Replaying { reason, .. } =
            &mut response
    {
        *reason = format!("{reason}; {caveat}");
    }
    response
}

/// The version information that a peer reports about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerVersion {
    /// The version string, for messages.
    pub version: String,
    #[serde(default)]
    pub protocols: ProtocolRange,
}

impl Default for PeerVersion {
    /// Returns the version assumed for a program that does not report one.
    fn default() -> Self {
        Self {
            version: FIRST_RELEASE.to_owned(),
            protocols: ProtocolRange::FIRST,
        }
    }
}

/// A request in the form that its receiver reads.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub enum EncodedRequest<R> {
    Current(R),
    Earlier(serde_json::Value),
}

impl PeerVersion {
    /// Returns `request` in the form that this program reads.
    pub fn encode<R: Serialize>(&self, request: R) -> serde_json::Result<EncodedRequest<R>> {
        if self.protocols.newest >= earlier_form::CURRENT_FORM {
            return Ok(EncodedRequest::Current(request));
        }
        let mut value = serde_json::to_value(request)?;
        earlier_form::convert(&mut value);
        Ok(EncodedRequest::Earlier(value))
    }

    pub fn own() -> Self {
        Self {
            version: version().to_owned(),
            protocols: ProtocolRange::OWN,
        }
    }

    /// Returns why `request` cannot be sent to this program, or `None` if it is supported. `advice`
    /// is appended for an outdated program. Requests that every version supports, such as status
    /// and clear, are never refused.
    pub fn refusal(&self, request: &Request, advice: &str) -> Option<String> {
        let version = &self.version;
        let theirs = self.protocols;
        let own = ProtocolRange::OWN;
        let since = request.protocol()?;
        if theirs.oldest > own.newest {
            return Some(format!(
                "the agent runs longhaul {version} and needs protocol {} or later, but this \
                 longhaul supports only up to {}: install a newer longhaul here; `status` and \
                 `clear` still work",
                theirs.oldest, own.newest
            ));
        }
        (since > theirs.newest || !theirs.meet(own)).then(|| {
            format!(
                "the agent runs longhaul {version}, which is too old for this request (it has \
                 protocol {}, the request needs {}): {advice}",
                theirs.newest,
                since.max(own.oldest)
            )
        })
    }

    /// Returns a remark if this program accepts `request`, but gives it another effect.
    pub fn caveat(&self, request: &Request) -> Option<&'static str> {
        if self.protocols.newest >= PACKET_LOSS_PROTOCOL {
            return None;
        }
        let differs = match request {
            Request::Apply { row, .. } => row.splits_on_hit(),
            Request::Replay(replay) => replay
                .steps
                .iter()
                .any(|step| step.change.row().splits_on_hit()),
            _ => false,
        };
        differs.then_some(WHOLE_SEGMENTS_CAVEAT)
    }

    /// If an agent of another version failed with an unknown request, appends both versions and the
    /// `advice` to the message.
    pub fn explain(&self, mut failure: RequestFailure, advice: &str) -> RequestFailure {
        let theirs = &self.version;
        let own = version();
        if failure.code == FailureCode::UnknownRequest && theirs != own {
            let why = format_args!(
                "the agent runs longhaul {theirs}, but this is longhaul {own}: {advice}"
            );
            failure.message = format!("{}; {why}", failure.message);
        }
        failure
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_shaping::{BackendChoice, Impairment, Row, RowPath};

    fn program(oldest: u32, newest: u32) -> PeerVersion {
        PeerVersion {
            version: "9".to_owned(),
            protocols: ProtocolRange { oldest, newest },
        }
    }

    #[test]
    fn earlier_agent_gets_a_caveat_unless_whole_segments_are_asked_for() {
        for whole_segments in [false, true] {
            let mut path = Impairment::default();
            path.duplicate.probability = longhaul_core::units::Probability::ONE;
            path.whole_segments = whole_segments;
            let request = Request::Apply {
                row: Row::from_iter([RowPath::to(&[], path)]),
                backend: BackendChoice::Auto,
            };
            let earlier = program(1, 9);
            assert_eq!(earlier.refusal(&request, ""), None);
            assert_eq!(earlier.caveat(&request).is_none(), whole_segments);
            assert_eq!(PeerVersion::own().caveat(&request), None);
        }
    }

    #[test]
    fn every_version_supports_status_and_clear() {
        let first = program(1, 1);
        let later = program(98, 99);
        for request in [
            Request::Status,
            Request::Clear,
            Request::Hello,
            Request::Release,
        ] {
            for version in [&first, &later] {
                assert_eq!(version.refusal(&request, ""), None, "{request:?}");
            }
        }
        let switches = Request::Switches { from: 0 };
        for version in [&first, &program(2, 9)] {
            assert_eq!(version.refusal(&switches, ""), None);
        }
        let refused = later.refusal(&switches, "").unwrap_or_default();
        for part in ["protocol 98 or later", "a newer longhaul here"] {
            assert!(refused.contains(part), "{refused}");
        }
        let protocols = ProtocolRange::OWN;
        let handshake = Request::Handshake { protocols };
        let refused = first.refusal(&handshake, "use --push").unwrap_or_default();
        let expected =
            "too old for this request (it has protocol 1, the request needs 2): use --push";
        assert!(refused.ends_with(expected), "{refused}");
    }

    #[test]
    fn unknown_request_error_includes_both_versions() {
        let unknown = RequestFailure::unknown_request("unknown field `x`");
        let message = program(1, 1).explain(unknown.clone(), "use --push").message;
        assert!(
            message.contains("runs longhaul 9, but this is longhaul "),
            "{message}"
        );
        assert!(message.ends_with(": use --push"), "{message}");
        let other = program(1, 1).explain("no route".into(), "use --push");
        assert_eq!(other, "no route".into());
        let own = PeerVersion::own().explain(unknown.clone(), "use --push");
        assert_eq!(own, unknown);
    }
}
