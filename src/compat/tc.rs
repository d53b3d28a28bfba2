//! Traffic control and the user-space delay line.

use std::collections::BTreeMap;

use longhaul_core::units::{Delay, Span};
use longhaul_network::compat::{
    FromEngine, Impairment, Row, ToEngine, forward, mirror, released, wrapper,
};
use longhaul_shaping::{Backend, KernelCapabilities, PacketSelector};
use longhaul_tc::line::{self, LineConfig, LineError};
use longhaul_tc::{self as engine, ApplyReport, FakeTc, TcError};

use super::shaping::{Bucket, Operation, ShapingError, State};

pub trait TrafficControl {
    fn current(&mut self) -> Result<State, TcError>;

    fn execute(&mut self, operations: &[Operation]) -> Result<(), TcError>;

    fn get_ready(&mut self) -> Result<(), TcError> {
        Ok(())
    }
}

struct Adapter<'a>(&'a mut dyn TrafficControl);

impl engine::TrafficControl for Adapter<'_> {
    fn current(&mut self) -> Result<longhaul_shaping::KernelState, TcError> {
        Ok(self.0.current()?.to_engine())
    }

    fn execute(&mut self, operations: &[longhaul_shaping::KernelOperation]) -> Result<(), TcError> {
        self.0
            .execute(&Vec::<Operation>::from_engine(operations.to_vec()))
    }

    fn get_ready(&mut self) -> Result<(), TcError> {
        self.0.get_ready()
    }
}

impl TrafficControl for FakeTc {
    fn current(&mut self) -> Result<State, TcError> {
        released(engine::TrafficControl::current(self))
    }

    fn execute(&mut self, operations: &[Operation]) -> Result<(), TcError> {
        engine::TrafficControl::execute(self, &operations.to_vec().to_engine())
    }
}

wrapper! {
    pub struct KernelTc(engine::KernelTc);
}

impl KernelTc {
    forward! { to [.0]
        pub fn open(interface: &str) -> Result<Self, TcError>;
        pub fn open_one_of_several(interface: &str) -> Result<Self, TcError>;
        pub fn examine(&self) -> Result<(), TcError>;
        pub fn traffic(&mut self) -> Result<Traffic, TcError>;
    }
}

impl TrafficControl for KernelTc {
    fn current(&mut self) -> Result<State, TcError> {
        released(engine::TrafficControl::current(&mut self.0))
    }

    fn execute(&mut self, operations: &[Operation]) -> Result<(), TcError> {
        engine::TrafficControl::execute(&mut self.0, &operations.to_vec().to_engine())
    }

    fn get_ready(&mut self) -> Result<(), TcError> {
        engine::TrafficControl::get_ready(&mut self.0)
    }
}

mirror! {
    #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
    pub struct Traffic: output engine::TrafficCounters {
        pub packets: u64,
        pub dropped: u64,
        pub late: u64,
        pub queue_drops: u64,
        pub uplink_wait: Option<Span>,
        pub downlink_wait: Option<Span>,
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    #[error(transparent)]
    Shaping(#[from] ShapingError),
    #[error("cannot read the traffic control state: {0}")]
    Read(TcError),
    #[error("{0}; all changes were rolled back")]
    Undone(TcError),
    #[error("{cause}; the rollback failed too: {undo}")]
    RollbackFailed {
        cause: Box<TcError>,
        undo: Box<TcError>,
    },
}

impl FromEngine for ApplyError {
    type Engine = engine::ApplyError;

    fn from_engine(error: engine::ApplyError) -> Self {
        match error {
            engine::ApplyError::Shaping(cause) => Self::Shaping(released(cause)),
            engine::ApplyError::Read(cause) => Self::Read(cause),
            engine::ApplyError::Undone(cause) => Self::Undone(cause),
            engine::ApplyError::RollbackFailed { cause, undo } => {
                Self::RollbackFailed { cause, undo }
            }
        }
    }
}

/// Converts a row so that its downlink is the same when it is read back as a [`Bucket`].
fn with_bucket(row: &Row) -> longhaul_shaping::Row {
    let mut row = row.to_engine();
    if let Some(downlink) = &mut row.downlink {
        downlink.link = Bucket::of(released(downlink.link)).to_link();
    }
    row
}

pub fn apply(tc: &mut dyn TrafficControl, wanted: &State) -> Result<ApplyReport, ApplyError> {
    engine::apply(&mut Adapter(tc), &wanted.to_engine()).map_err(released)
}

pub fn clear(tc: &mut dyn TrafficControl) -> Result<ApplyReport, ApplyError> {
    engine::clear(&mut Adapter(tc)).map_err(released)
}

pub fn impair(
    tc: &mut dyn TrafficControl,
    row: &Row,
    backend: Backend,
    abilities: &KernelCapabilities,
) -> Result<ApplyReport, ApplyError> {
    engine::impair(&mut Adapter(tc), &with_bucket(row), backend, abilities).map_err(released)
}

pub fn prepare(
    tc: &mut dyn TrafficControl,
    row: &Row,
    backend: Backend,
    abilities: &KernelCapabilities,
) -> Result<Prepared, ApplyError> {
    engine::prepare(&mut Adapter(tc), &with_bucket(row), backend, abilities)
        .map(Prepared)
        .map_err(released)
}

pub fn prepare_device(
    tc: &mut dyn TrafficControl,
    row: &Row,
    backend: Backend,
    abilities: &KernelCapabilities,
) -> Result<State, ApplyError> {
    engine::prepare_device(&mut Adapter(tc), &with_bucket(row), backend, abilities)
        .map(released)
        .map_err(released)
}

#[derive(Debug, Clone)]
pub struct Prepared(engine::PreparedChange);

impl Prepared {
    pub fn operations(&self) -> usize {
        self.0.operations()
    }

    pub fn carry_out(
        &self,
        tc: &mut dyn TrafficControl,
        written: &mut dyn FnMut(),
    ) -> Result<(), ApplyError> {
        self.0
            .carry_out(&mut Adapter(tc), written)
            .map_err(released)
    }
}

pub struct Interim(engine::InterimLine);

impl Interim {
    forward! { to [.0]
        pub fn longest(&self) -> Delay;
        pub fn end(self) -> Result<(), TcError>;
    }

    pub fn start(interface: &str, row: &Row) -> Result<Self, TcError> {
        engine::InterimLine::start(interface, &row.to_engine()).map(Self)
    }
}

wrapper! {
    #[derive(Debug)]
    pub struct Line(line::DelayLine);
}

impl Line {
    forward! { to [.0]
        pub fn start(config: &LineConfig) -> Result<Self, LineError>;
        pub fn let_kernel_segment(&self, is_allowed: bool);
        pub fn paths(&self) -> BTreeMap<PacketSelector, Impairment>;
        pub fn counters(&self) -> LineCounters;
    }

    pub fn set_paths(&self, paths: &BTreeMap<PacketSelector, Impairment>) -> Result<(), LineError> {
        self.0.set_paths(&paths.to_engine())
    }
}

mirror! {
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct LineCounters: extended line::LineCounters {
        pub captured: u64,
        pub emitted: u64,
        pub held: u64,
        pub unmatched: u64,
        pub late: u64,
        pub lost: u64,
        pub duplicated: u64,
        pub dropped_queue: u64,
        pub uplink_wait: Option<Span>,
        pub dropped_memory: u64,
        pub dropped_emit: u64,
        pub dropped_capture: u64,
        pub dropped_unsupported: u64,
        pub niceness: i32,
        pub receive_buffer: usize,
        pub receive_sockets: usize,
        pub failure: Option<String>,
    }
}

impl LineCounters {
    pub fn dropped(&self) -> u64 {
        self.to_engine().dropped()
    }
}

pub fn impairment_of(
    frame: &[u8],
    paths: &BTreeMap<PacketSelector, Impairment>,
) -> Option<Impairment> {
    released(line::test_hooks::impairment_of(frame, &paths.to_engine()))
}
