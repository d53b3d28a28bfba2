//! Fuzz targets for the agent's session protocol: single lines and whole sessions.

use std::io::Cursor;

use longhaul_agent::protocol::{
    CancelMessage, HeartbeatMessage, Request, RequestMessage, Response, ResponseMessage,
};
use longhaul_agent::request_failure::RequestFailure;
use longhaul_agent::session::{MeasurementRunner, serve};
use longhaul_measure::{ProbeReport, ProbeRequest};
use longhaul_shaping::{Backend, KernelCapabilities, KernelState, desired};

use crate::claims;
use crate::idle_node::{IdleNode, SharedOutput};

pub(crate) const WORDS: &[&str] = &[
    "{\"id\":1,\"request\":",
    "\"hello\"",
    "\"ready\"",
    "\"clear\"",
    "\"status\"",
    "{\"apply\":{\"intent\":{\"base\":{\"paths\":[],\"exclusions\":[]}},\"backend\":\"auto\"}}",
    "{\"probe\":{",
    "{\"replay\":{\"steps\":[{\"at\":0,\"change\":{\"whole\":{\"paths\":[]}}}],",
    "\"pace\":{\"length\":null,\"repeat\":{\"times\":1},\"until\":null},\"backend\":\"auto\"}",
    "{\"begin_replay\":{\"start_realtime_ns\":1}}",
    "{\"switches\":{\"from\":1}}",
    "{\"cancel\":1}",
    "{\"alive\":true}",
    "{\"beat\":7}",
    "{\"detach\":{\"seconds\":1}}",
    "\n",
    "\"selectors\":[\"10.0.0.2/32 tcp:22\"]",
    "\"prefixes\":[\"10.0.0.2/32\"]",
    "\"impairment\":{\"delay\":10000000}",
    "\"jitter\":{\"span\":1}",
    "\"loss\":{\"random\":{\"probability\":1000000000}}",
    "\"rate\":8",
    "\"addresses\":[\"10.0.0.1\"]",
    "\"probes\":4294967295",
    "}",
    "]",
    ",",
    ":",
    "null",
    "{\"id\":1,\"response\":",
    "{\"failed\":{\"message\":\"no\"}}",
];

/// Checks that computing the desired state for an `Apply` request succeeds or fails cleanly, with
/// both back-ends.
fn carry_out(request: &Request) {
    let Request::Apply { intent, .. } = request else {
        return;
    };
    for backend in [Backend::Netem, Backend::Userspace] {
        if let Err(error) = desired(
            intent.row(),
            backend,
            &KernelCapabilities::all(),
            &KernelState::default(),
        ) {
            claims::message(&error);
        }
    }
}

/// Checks that a parsed request line survives a round trip.
pub(crate) fn request(bytes: &[u8]) {
    match serde_json::from_slice::<RequestMessage<Request>>(bytes) {
        Err(error) => drop(error.to_string()),
        Ok(line) => {
            let text = serde_json::to_string(&line).unwrap();
            let again: RequestMessage<Request> = serde_json::from_str(&text).unwrap();
            assert_eq!(
                (again.id, &again.request),
                (line.id, &line.request),
                "{text}"
            );
            carry_out(&line.request);
        }
    }
    if let Some(CancelMessage { cancel }) = std::str::from_utf8(bytes)
        .ok()
        .and_then(CancelMessage::read)
    {
        let line = serde_json::to_string(&CancelMessage { cancel }).unwrap();
        assert_eq!(
            CancelMessage::read(&line).map(|line| line.cancel),
            Some(cancel)
        );
    }
}

/// Checks that a parsed response line survives a round trip.
pub(crate) fn response(bytes: &[u8]) {
    if let Ok(line) = serde_json::from_slice::<ResponseMessage<Response>>(bytes) {
        let text = serde_json::to_string(&line).unwrap();
        let again: ResponseMessage<Response> = serde_json::from_str(&text).unwrap();
        assert_eq!(
            (again.id, again.response),
            (line.id, line.response),
            "{text}"
        );
    }
}

/// A prober that always fails.
struct Idle;

impl MeasurementRunner for Idle {
    fn probe(&mut self, _: &ProbeRequest) -> Result<ProbeReport, RequestFailure> {
        Err("not here".into())
    }
    fn resume(&mut self) {}
}

/// Runs a session on arbitrary input. Checks that each line gets at most one well-formed response,
/// and that the node is cleared at the end.
pub(crate) fn whole(bytes: &[u8]) {
    let (mut node, output) = (IdleNode::default(), SharedOutput::default());
    serve(
        Cursor::new(bytes.to_vec()),
        output.clone(),
        &mut node,
        Idle,
        |_| {},
    )
    .unwrap();
    assert!(node.cleared, "the node is not cleared");
    let responses = output.text();
    for line in responses
        .lines()
        .filter(|line| HeartbeatMessage::read(line).is_none())
    {
        let answer: ResponseMessage<Response> = serde_json::from_str(line).unwrap();
        if let Response::Failed(failure) = answer.response {
            claims::message(&failure.message);
        }
    }
    let requests = bytes.split(|byte| *byte == b'\n').count();
    assert!(
        responses.lines().count() <= requests,
        "{} answers to {requests} lines",
        responses.lines().count()
    );
}
