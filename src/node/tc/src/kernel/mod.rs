//! [`KernelTc`]: the [`TrafficControl`] of the local kernel, accessed by netlink.

mod bpf_capture;
mod delay_line;
mod device;
mod downlink;
mod downlink_filters;
mod fragments;
mod interim_line;
mod link_layer;
mod loopback;
mod namespace_cleanup;
mod netlink_requests;
mod offloads;
mod other_filters;
mod preflight;
mod qdisc_cache;
mod read;
mod root_qdisc;
mod sweep;
mod tc_objects;
mod traffic_counters;
mod u32_match_keys;
mod u32_rules;

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use netlink_packet_route::RouteNetlinkMessage;

pub use self::bpf_capture::beside_others;
pub use self::delay_line::CentralLine;
use self::delay_line::RunningDelayLine;
use self::downlink::RunningDownlink;
pub use self::downlink::follow_hardware_address;
pub use self::fragments::discard_fragments;
pub use self::interim_line::{InterimLine, tidy};
pub use self::link_layer::examine_for_line;
pub use self::loopback::divert_loopback;
pub use self::namespace_cleanup::{RemovalReport, remove_all};
use self::netlink_requests::{ImpliedDeletions, request};
pub use self::other_filters::filter_caveats;
pub use self::preflight::{examine, is_up};
use self::read::{HookQdisc, TcSnapshot};
pub use self::sweep::sweep;
pub use self::traffic_counters::TrafficCounters;
use super::bpf::CaptureProgram;
use super::codec::{Handle, TcObject};
use super::{TcError, TrafficControl};
use crate::netlink::{Connection, NetlinkError, Request, link};
use longhaul_core::log::OrLog;
use longhaul_line::Neighbour;
use longhaul_shaping::{
    CustomQuantileTable, DeviceKind, Distribution, FilterKey, IpFamily, KernelObjectConfig,
    KernelObjectKey, KernelOperation, KernelState,
};

/// Name of the device that exists while packets are delayed.
pub const DEVICE: &str = device::NAME;

/// Checks that arbitrary u32 objects are recognised consistently, for [`outside`](super::fuzzing).
pub(crate) fn recognised(
    objects: &[(u32, super::codec::u32_filter::U32Options)],
) -> Result<(), String> {
    for family in IpFamily::ALL {
        let tables = u32_rules::HashTableIndex::from_list(
            family,
            objects.iter().map(|(handle, options)| (*handle, options)),
        );
        for (handle, options) in objects {
            let u32_rules::FilterOwnership::Ours(key, target) =
                tables.recognise(*handle, options, 1)
            else {
                continue;
            };
            if key.family() != family || target.is_some() != matches!(key, FilterKey::Rule(..)) {
                return Err(format!(
                    "{options:?} of {family:?} was misread as {key:?} with the target {target:?}"
                ));
            }
        }
    }
    Ok(())
}

/// Maximum time a u32 hash table stays busy after the last rule that links to it is deleted. The
/// kernel frees such rules after an RCU grace period.
const GRACE: Duration = Duration::from_secs(5);
/// Maximum age at which a cached snapshot of the kernel state is reused.
const MAX_SNAPSHOT_AGE: Duration = Duration::from_secs(1);
const GRACE_POLL: Duration = Duration::from_millis(2);

/// The kernel's traffic control for one interface.
///
/// It stays in the network namespace of the thread that opened it. The delay line, however, opens
/// its sockets in the thread that calls [`execute`](TrafficControl::execute), which must be in the
/// same namespace.
pub struct KernelTc {
    connection: Connection,
    interface: String,
    names: device::DeviceNames,
    line: Option<RunningDelayLine>,
    central: Option<CentralLine>,
    downlink: Option<RunningDownlink>,
    /// The other nodes on the interface's link, if known.
    neighbours: Vec<Neighbour>,
    /// The last snapshot of the kernel state, and the time at which reading it began. It is used at
    /// most once.
    read: Option<(Instant, TcSnapshot)>,
    capture: Option<CaptureProgram>,
    /// True if packets that the delay line emits may pass through the egress hook again. This
    /// requires BPF capture and a veth interface without a qdisc.
    kernel_segments: bool,
    /// Kernel state that was read in advance for the next call to `execute`.
    ready: Option<TcSnapshot>,
    /// The custom jitter table that was last written to each netem qdisc. The kernel reports only
    /// its tag.
    tables: BTreeMap<KernelObjectKey, CustomQuantileTable>,
}

impl KernelTc {
    pub fn open(interface: &str) -> Result<Self, TcError> {
        Self::open_with(interface, |_| device::DeviceNames::only())
    }

    /// Opens one of several interfaces that are impaired in the same network namespace. Each gets a
    /// separate device, which only [`remove_all`] can find once this value is dropped.
    pub fn open_one_of_several(interface: &str) -> Result<Self, TcError> {
        Self::open_with(interface, device::DeviceNames::for_interface)
    }

    fn open_with(
        interface: &str,
        names: fn(&link::Link) -> device::DeviceNames,
    ) -> Result<Self, TcError> {
        let mut connection = Connection::open()?;
        let link = device::existing(&mut connection, interface)?;
        Ok(Self {
            connection,
            interface: interface.to_owned(),
            names: names(&link),
            line: None,
            central: None,
            downlink: None,
            neighbours: Vec::new(),
            read: None,
            capture: None,
            kernel_segments: false,
            ready: None,
            tables: BTreeMap::new(),
        })
    }

    /// Sets the other nodes on the interface's link, for packets whose impairment depends on their
    /// receiver.
    pub fn set_neighbours(&mut self, neighbours: Vec<Neighbour>) {
        self.neighbours = neighbours;
    }

    /// Runs `preflight` for this interface.
    pub fn examine(&self) -> Result<(), TcError> {
        preflight::examine_with(&self.names, &self.interface)
    }

    fn snapshot(&mut self) -> Result<TcSnapshot, TcError> {
        TcSnapshot::read(&mut self.connection, &self.names, &self.interface)
    }

    /// Replaces the tags of custom jitter tables in `state` by the tables, and frees the others.
    fn resolve_tables(&mut self, state: &mut KernelState) {
        self.tables.retain(|key, table| {
            let Some(KernelObjectConfig::Leaf(mut netem)) = state.get(key).cloned() else {
                return false;
            };
            let is_installed =
                matches!(&netem.distribution, Distribution::Own(read) if read.tag() == table.tag());
            if is_installed {
                netem.distribution = Distribution::Own(table.clone());
                state.insert(*key, KernelObjectConfig::Leaf(netem));
            }
            is_installed
        });
    }

    fn stage(
        &mut self,
        stage: ApplyStage,
        operations: &[KernelOperation],
        snapshot: &mut TcSnapshot,
        implied_deletions: &ImpliedDeletions,
    ) -> Result<(), TcError> {
        for operation in operations {
            match stage {
                ApplyStage::Device => self.device(operation, snapshot)?,
                ApplyStage::Hook => self.hook(operation, snapshot)?,
                ApplyStage::Program => self.program(operation, snapshot)?,
                ApplyStage::Inbound => self.change_downlink(operation, snapshot)?,
                ApplyStage::Line => return self.lines(operations, snapshot),
                ApplyStage::Requests => {
                    self.make_side_for(operations, snapshot)?;
                    let requests = self.requests(operations, snapshot, implied_deletions)?;
                    return Ok(self.connection.execute(&requests)?);
                }
                ApplyStage::UnusedTables => {
                    let requests = self.requests(operations, snapshot, implied_deletions)?;
                    return self.delete_unused(requests);
                }
            }
        }
        Ok(())
    }

    fn requests(
        &self,
        operations: &[KernelOperation],
        snapshot: &mut TcSnapshot,
        implied_deletions: &ImpliedDeletions,
    ) -> Result<Vec<Request>, TcError> {
        operations
            .iter()
            .map(|operation| request(operation, snapshot, implied_deletions, &self.interface))
            .filter_map(Result::transpose)
            .collect()
    }

    /// Deletes unreferenced hash tables, retrying while the kernel still counts a reference from a
    /// deleted link rule.
    fn delete_unused(&mut self, mut requests: Vec<Request>) -> Result<(), TcError> {
        let deadline = Instant::now() + GRACE;
        loop {
            let Err(error) = self.connection.execute(&requests) else {
                return Ok(());
            };
            let NetlinkError::Refused(batch) = &error else {
                return Err(error.into());
            };
            if batch
                .refusals
                .iter()
                .any(|refusal| refusal.errno != libc::EBUSY)
                || Instant::now() > deadline
            {
                return Err(error.into());
            }
            requests = batch
                .refusals
                .iter()
                .map(|refusal| requests[refusal.index].clone())
                .collect();
            sleep(GRACE_POLL);
        }
    }

    fn device(
        &mut self,
        operation: &KernelOperation,
        snapshot: &mut TcSnapshot,
    ) -> Result<(), TcError> {
        if let KernelOperation::Add(KernelObjectKey::Device(kind), _) = operation {
            if *kind == DeviceKind::Veth {
                // Reject interfaces that the line cannot serve before creating anything.
                link_layer::detect(&mut self.connection, &self.interface)?;
            }
            let made = device::make(&mut self.connection, *kind, &self.names, &self.interface)?;
            snapshot.device = Some(made);
            return Ok(());
        }
        // Drop the line first, so that it flushes its queued packets.
        self.line = None;
        self.capture = None;
        self.kernel_segments = false;
        for device in [snapshot.device.take(), snapshot.side.take()]
            .into_iter()
            .flatten()
        {
            self.connection.execute_one(link::delete(&device.link))?;
        }
        snapshot.classify = read::FilterIndex::default();
        Ok(())
    }

    fn hook(
        &mut self,
        operation: &KernelOperation,
        snapshot: &mut TcSnapshot,
    ) -> Result<(), TcError> {
        let clsact = hook_object(snapshot.index_of(&self.interface)?);
        let what = format!("{operation} on {}", self.interface);
        match (operation, snapshot.hook) {
            (KernelOperation::Add(..), HookQdisc::Clsact) => Ok(()),
            (KernelOperation::Add(..), HookQdisc::Ingress) => Err(TcError::Foreign {
                place: format!("interface {}", self.interface),
                found: "an ingress qdisc (incompatible with clsact)".to_owned(),
            }),
            (KernelOperation::Add(..), HookQdisc::Absent) => {
                if let Some(device) = &mut snapshot.device {
                    device::note_hook(&mut self.connection, device, &self.interface, true)?;
                }
                let message = RouteNetlinkMessage::NewQdisc(clsact.to_message());
                self.connection
                    .execute_one(Request::create(message, what))?;
                snapshot.hook = HookQdisc::Clsact;
                Ok(())
            }
            _ => self.remove_hook(&clsact, what, snapshot),
        }
    }

    /// Removes the `clsact` qdisc if longhaul created it and no other program uses it.
    fn remove_hook(
        &mut self,
        clsact: &TcObject,
        what: String,
        snapshot: &mut TcSnapshot,
    ) -> Result<(), TcError> {
        if std::mem::take(&mut snapshot.capture.has_pass_filter) {
            root_qdisc::delete_pass_filter(&mut self.connection, clsact.interface)?;
        }

        let Some(device) = snapshot.device.as_mut().filter(|device| device.owns_hook) else {
            return Ok(());
        };
        let now = self.snapshot()?;
        if now.capture.others + now.ingress.others > 0 || !now.capture.handles.is_empty() {
            // Other programs now use the hook, so give up ownership of it.
            return device::note_hook(&mut self.connection, device, &self.interface, false);
        }
        let message = RouteNetlinkMessage::DelQdisc(clsact.to_message());
        self.connection
            .execute_one(Request::delete(message, what))?;
        snapshot.hook = HookQdisc::Absent;
        device::note_hook(&mut self.connection, device, &self.interface, false)
    }
}

fn hook_object(interface: u32) -> TcObject {
    TcObject {
        handle: Handle::new(0xffff, 0),
        kind: "clsact".to_owned(),
        ..TcObject::at(interface, Handle::CLSACT)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ApplyStage {
    Device,
    Hook,
    Line,
    Program,
    Inbound,
    Requests,
    UnusedTables,
}

impl ApplyStage {
    fn for_operation(operation: &KernelOperation) -> Self {
        match (operation, operation.key()) {
            (_, KernelObjectKey::Device(_)) => Self::Device,
            (_, KernelObjectKey::Clsact) => Self::Hook,
            (_, KernelObjectKey::Line(_)) => Self::Line,
            (_, KernelObjectKey::Inbound | KernelObjectKey::Sender(_)) => Self::Inbound,
            (
                _,
                KernelObjectKey::Caught(_)
                | KernelObjectKey::Service(..)
                | KernelObjectKey::Program,
            ) => Self::Program,
            (
                KernelOperation::Delete(_),
                KernelObjectKey::Capture(filter) | KernelObjectKey::Classify(filter),
            ) if matches!(filter, FilterKey::Table(_) | FilterKey::Stray(..)) => Self::UnusedTables,
            _ => Self::Requests,
        }
    }
}

impl Drop for KernelTc {
    /// Clears the interface's impairments if a delay line is running, since nothing would receive
    /// the captured packets once it has stopped.
    fn drop(&mut self) {
        if self.line.is_some() || self.downlink.is_some() {
            // The supervisor of this process cleans up again.
            super::clear(self).or_log("cannot clear the interface");
        }
    }
}

impl TrafficControl for KernelTc {
    fn current(&mut self) -> Result<KernelState, TcError> {
        // A new read invalidates a snapshot that was prepared for earlier operations.
        self.ready = None;
        let begun = Instant::now();
        let mut snapshot = self.snapshot()?;
        // The qdisc may have changed. A failure must not keep the interface from being cleared.
        self.follow_root_qdisc(&mut snapshot)
            .or_log("cannot use the root qdisc");
        let mut state = snapshot.state();
        if let Some(line) = self.line.as_ref().filter(|line| !line.is_stale(&snapshot)) {
            let paths = line.line.paths().into_iter();
            state.extend(paths.map(|(prefix, path)| {
                (
                    KernelObjectKey::Line(prefix),
                    KernelObjectConfig::Line(path),
                )
            }));
        }
        if let Some(config) = self.working_downlink(&snapshot)? {
            state.insert(KernelObjectKey::Inbound, config);
        }
        self.resolve_tables(&mut state);
        self.add_program(&snapshot, &mut state)?;
        self.read = Some((begun, snapshot));
        Ok(state)
    }

    fn execute(&mut self, operations: &[KernelOperation]) -> Result<(), TcError> {
        // The operations were computed from the last read, so reuse it if it is recent.
        let read = self
            .read
            .take()
            .filter(|(begun, _)| begun.elapsed() < MAX_SNAPSHOT_AGE)
            .map(|(_, snapshot)| snapshot);
        let mut snapshot = match self.ready.take().or(read) {
            Some(snapshot) => snapshot,
            None => self.snapshot()?,
        };
        for operation in operations {
            if let Some(KernelObjectConfig::Leaf(netem)) = operation.setting()
                && let Distribution::Own(table) = &netem.distribution
            {
                self.tables.insert(*operation.key(), table.clone());
            }
        }
        let implied_deletions = ImpliedDeletions::new(operations, &snapshot);
        for run in operations.chunk_by(|previous, next| {
            ApplyStage::for_operation(previous) == ApplyStage::for_operation(next)
        }) {
            self.stage(
                ApplyStage::for_operation(&run[0]),
                run,
                &mut snapshot,
                &implied_deletions,
            )?;
        }
        self.follow_root_qdisc(&mut snapshot)
    }

    fn get_ready(&mut self) -> Result<(), TcError> {
        self.ready = Some(self.snapshot()?);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
