//! Readdresses a replay request in place, as a timeline is too long to be parsed and copied.

use std::ops::Range;

use longhaul_agent::peer_version::PROTOCOL;
use longhaul_core::log::Verbosity;
use longhaul_core::topology::NodeIndex;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Deserializer, json};

use crate::control_protocol::{ClientMessage, LabRequest};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SkippedReplay {
    #[serde(rename = "replay")]
    _replay: IgnoredAny,
}

/// The parts of a client's line with a replay request.
pub(super) struct ReplayLine {
    pub(super) id: u64,
    pub(super) node: NodeIndex,
    log: Option<Verbosity>,
    request: Range<usize>,
}

impl ReplayLine {
    /// Returns `None` for other requests and protocols, and for a layout that longhaul does not
    /// write.
    pub(super) fn parse(line: &[u8]) -> Option<Self> {
        let ClientMessage {
            id,
            ask,
            log,
            protocol: PROTOCOL,
        } = longhaul_core::json::from_slice::<ClientMessage<SkippedReplay>>(line).ok()?
        else {
            return None;
        };
        let LabRequest::Relay { node, .. } = ask else {
            return None;
        };
        let head = format!(r#"{{"id":{id},"ask":{{"relay":{{"node":{node},"request":"#);
        let rest = line.strip_prefix(head.as_bytes())?;
        let mut values = Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        Some(Self {
            id,
            node,
            log,
            request: head.len()..head.len() + values.byte_offset(),
        })
    }

    /// Turns the parsed `line` into the line for the agent, with the relay's request ID.
    pub(super) fn readdress(&self, mut line: Vec<u8>, id: u64) -> Vec<u8> {
        let head = format!(r#"{{"id":{id},"log":{},"request":"#, json!(self.log));
        line.truncate(self.request.end);
        line.splice(..self.request.start, head.bytes());
        line.extend_from_slice(b"}\n");
        line
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_agent::protocol::RequestMessage;
    use serde_json::Value;

    fn client_line(request: &Value, log: Option<Verbosity>) -> Vec<u8> {
        let ask = LabRequest::Relay { node: 3, request };
        let message = ClientMessage {
            id: 7,
            ask,
            log,
            protocol: PROTOCOL,
        };
        serde_json::to_vec(&message).unwrap()
    }

    #[test]
    fn only_replays_are_readdressed() {
        let request = json!({"replay": {"name": "\"}}", "steps": [{"at": 1}]}});
        for log in [None, Some(Verbosity::Debug)] {
            let line = client_line(&request, log);
            let replay = ReplayLine::parse(&line).unwrap();
            assert_eq!((replay.id, replay.node), (7, 3));
            let line = replay.readdress(line, u64::MAX);
            let sent: RequestMessage<Value> = longhaul_core::json::from_slice(&line).unwrap();
            assert_eq!((sent.id, sent.log), (u64::MAX, log));
            assert_eq!(sent.request, request);
        }
        for other in [json!("clear"), json!({"replay": {}, "apply": {}})] {
            assert!(ReplayLine::parse(&client_line(&other, None)).is_none());
        }
    }
}
