//! Starts the user-space delay line and maintains its destination table, for `KernelTc`.
//!
//! With the netem backend, the delay line only handles packets whose impairment depends on their
//! receiver. Filters on netem's device redirect those to a separate veth pair.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;

use super::device::{self, DeviceNames};
use super::read::TcSnapshot;
use super::{KernelTc, offloads};
use crate::TcError;
use longhaul_line::central::Client;
use longhaul_line::{DelayLine, LineConfig, Neighbour};
use longhaul_shaping::{
    DeviceKind, FilterTarget, Hop, KernelObjectConfig, KernelObjectKey, KernelOperation, Topology,
};

/// A delay line with the interface and device that it was started for. It must not outlive either.
pub(super) struct RunningDelayLine {
    pub(super) line: DelayLine,
    interface: u32,
    device: u32,
    /// Names of the veth pair that feeds the line.
    pub(super) names: DeviceNames,
    /// The veth pair's drop count when the delay line started.
    pub(super) lost_before: u64,
    /// The links that the central line has last received from this node.
    links: Option<Arc<Topology>>,
}

/// The central line that a node is to use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CentralLine {
    pub socket: PathBuf,
    /// The links that the node shares with others.
    pub links: Option<Arc<Topology>>,
}

impl RunningDelayLine {
    /// Returns `true` if the device is gone, or it or the interface was replaced by one of the same
    /// name. A missing interface does not count, since no new line could be started without it.
    pub(super) fn is_stale(&self, snapshot: &TcSnapshot) -> bool {
        snapshot
            .interface
            .is_some_and(|interface| interface != self.interface)
            || snapshot.line_device() != Some(self.device)
    }
}

impl KernelTc {
    /// Sets the central line for the next changes. A running line moves there at once, and stays
    /// until it is cleared.
    pub fn set_central_line(&mut self, central: Option<CentralLine>) -> Result<(), TcError> {
        self.central = central;
        self.follow_central_line()
    }

    fn follow_central_line(&mut self) -> Result<(), TcError> {
        let Some(running) = &mut self.line else {
            return Ok(());
        };
        let Some(CentralLine { socket, links }) = &self.central else {
            running.links = None;
            return Ok(());
        };
        if !running.line.is_central() {
            running
                .line
                .move_to(Client::connect(socket)?, &self.neighbours)?;
        }
        if running.links != *links {
            // Links that this node has not changed may have newer settings from another one.
            let before: HashSet<&Arc<Hop>> =
                running.links.iter().flat_map(|all| &all.hops).collect();
            let hops = links.iter().flat_map(|all| &all.hops);
            running
                .line
                .set_links(hops.filter(|hop| !before.contains(hop)).cloned().collect())?;
            running.links.clone_from(links);
        }
        Ok(())
    }

    /// Creates the veth pair for a delay line that runs alongside netem, if one of the operations
    /// needs it.
    pub(super) fn make_side_for(
        &mut self,
        operations: &[KernelOperation],
        snapshot: &mut TcSnapshot,
    ) -> Result<(), TcError> {
        let needs_side = operations.iter().any(|operation| {
            matches!(
                (operation.key(), operation.setting()),
                (
                    KernelObjectKey::Classify(_),
                    Some(KernelObjectConfig::Rule(FilterTarget::Detour))
                ) | (KernelObjectKey::Line(_), Some(_))
            )
        });
        if snapshot.has_netem() && snapshot.side.is_none() && needs_side {
            let names = self.names.beside_netem();
            snapshot.side = Some(device::make(
                &mut self.connection,
                DeviceKind::Veth,
                &names,
                &self.interface,
            )?);
        }
        Ok(())
    }

    pub(super) fn lines(
        &mut self,
        operations: &[KernelOperation],
        snapshot: &mut TcSnapshot,
    ) -> Result<(), TcError> {
        self.make_side_for(operations, snapshot)?;
        self.line.take_if(|line| line.is_stale(snapshot));
        if self.line.is_none() {
            let Some(first) = operations
                .iter()
                .find(|operation| operation.setting().is_some())
            else {
                return Ok(());
            };
            self.line = Some(self.start(first, snapshot)?);
            self.follow_central_line()?;
        }
        let Some(RunningDelayLine { line, .. }) = &self.line else {
            return Ok(());
        };
        let mut paths = line.paths();
        for operation in operations {
            match (operation.key(), operation.setting()) {
                (KernelObjectKey::Line(selector), Some(KernelObjectConfig::Line(impairment))) => {
                    paths.insert(*selector, impairment.clone());
                }
                (KernelObjectKey::Line(selector), None) => {
                    paths.remove(selector);
                }
                _ => {}
            }
        }
        Ok(line.set_paths(&paths)?)
    }

    fn start(
        &mut self,
        first: &KernelOperation,
        snapshot: &TcSnapshot,
    ) -> Result<RunningDelayLine, TcError> {
        let device = snapshot
            .line_device()
            .ok_or_else(|| TcError::NoLine(first.to_string()))?;
        let names = if snapshot.has_netem() {
            self.names.beside_netem()
        } else {
            self.names.clone()
        };
        let interface = snapshot.index_of(&self.interface)?;
        offloads::restrict(&names.near)?;
        let lost_before = device::lost(&mut self.connection, &names)?;
        let line = match &self.central {
            Some(central) => DelayLine::start_central(
                &config(&names.far, &self.interface),
                &self.neighbours,
                Client::connect(&central.socket)?,
            )?,
            None => start_line(&names.far, &self.interface, &self.neighbours)?,
        };
        line.let_kernel_segment(self.kernel_segments);
        Ok(RunningDelayLine {
            line,
            interface,
            device,
            names,
            lost_before,
            links: None,
        })
    }
}

/// Starts a delay line that captures on the first interface and emits on the second.
pub(super) fn start_line(
    capture: &str,
    emit: &str,
    neighbours: &[Neighbour],
) -> Result<DelayLine, TcError> {
    Ok(DelayLine::start_among(&config(capture, emit), neighbours)?)
}

fn config(capture: &str, emit: &str) -> LineConfig {
    LineConfig {
        capture: capture.to_owned(),
        emit: emit.to_owned(),
        ..LineConfig::default()
    }
}
