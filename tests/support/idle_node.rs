//! A stub node and an output buffer for testing agent sessions.
#![allow(clippy::unwrap_used)]

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::{
    ApplyOutcome, InterfaceInfo, NodeStatus, ReplayPhase, ReplayRequest, ReplayResumption,
    ReplayState, Response, RowDiff,
};
use longhaul_agent::request_failure::RequestFailure;
use longhaul_agent::session::NodeControl;
use longhaul_shaping::{BackendChoice, KernelCapabilities, Row};

/// A node that only supports `clear`, which reports 7 operations.
#[derive(Default)]
pub(crate) struct IdleNode {
    /// True if `clear` was called.
    pub(crate) cleared: bool,
}

fn unsupported<T>() -> Result<T, RequestFailure> {
    Err("not here".into())
}

impl NodeControl for IdleNode {
    fn abilities(&mut self) -> KernelCapabilities {
        KernelCapabilities::all()
    }
    fn place(&mut self) -> Result<InterfaceInfo, RequestFailure> {
        Err("nowhere".into())
    }
    fn apply(&mut self, _: NodeIntent, _: BackendChoice) -> Result<ApplyOutcome, RequestFailure> {
        unsupported()
    }
    fn clear(&mut self) -> Result<usize, RequestFailure> {
        self.cleared = true;
        Ok(7)
    }
    fn status(&mut self) -> Result<NodeStatus, RequestFailure> {
        unsupported()
    }
    fn compare(&mut self, _: &Row, _: BackendChoice) -> Result<RowDiff, RequestFailure> {
        unsupported()
    }
    fn replay(&mut self, _: ReplayRequest) -> Result<Response, RequestFailure> {
        unsupported()
    }
    fn begin_replay(&mut self, _: u64) -> Result<(), RequestFailure> {
        unsupported()
    }
    fn switches(&mut self, _: u64) -> ReplayState {
        ReplayState {
            phase: ReplayPhase::None,
            stamps: Vec::new(),
            gaps: Vec::new(),
            is_idle: false,
        }
    }
    fn stop_replay(&mut self) {}
    fn take_up(&mut self, _: ReplayResumption) -> Result<ReplayState, RequestFailure> {
        unsupported()
    }
}

/// A shared buffer that collects the output of a session and its threads.
#[derive(Clone, Default)]
pub(crate) struct SharedOutput(Arc<Mutex<Vec<u8>>>);

impl SharedOutput {
    /// Returns the output so far.
    pub(crate) fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

impl Write for SharedOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
