//! The interface that finds the nodes of a testbed, before there is a connection to them.

use std::time::Duration;

use serde_json::Value;

use super::{
    CleanupReport, ConnectPurpose, ConnectedTestbed, DelayExpiry, OperationReport, TrialNodes,
    UnresolvedDelays,
};
use crate::refresh::RefreshOutcome;
use crate::{ErrorKind, TestbedError};
use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_network::intended::{IntendedNetwork, LookupNode, Regions};

/// Identifies a testbed: a lab, an inventory, a compose project, or nodes or pods of a cluster.
pub trait TestbedSelection {
    /// Looks up the nodes that match now, and connects to them.
    fn connect(&self, purpose: ConnectPurpose) -> Result<ConnectedTestbed, TestbedError>;

    /// Keeps later connections from upgrading agents.
    fn prepare_dry_run(&mut self) {}

    /// Removes all longhaul state without the help of running agents; `None` if there are no nodes
    /// to visit.
    fn sweep(&self, dry_run: bool) -> Result<Option<CleanupReport>, TestbedError>;

    /// Removes the delays, and anything that would restore them.
    fn clear(&self) -> Result<OperationReport, TestbedError>;

    /// Returns the nodes with their services and regions, for matching against a delay table of
    /// regions or services. Returns `None` if the testbed does not accept such tables, for example
    /// because no node has a region.
    fn members(&self) -> Result<Option<Vec<LookupNode>>, TestbedError>;

    /// Connects through the command that holds the testbed, if that knows more of its state.
    fn connect_to_holder(&self) -> Result<Option<ConnectedTestbed>, TestbedError> {
        Ok(None)
    }

    /// Connects to one node for each of the `names` of a plan's topology, in that order. See
    /// [`assign_hosts`](super::assign_hosts).
    fn connect_for_trials(
        &self,
        _names: &[NodeName],
        _regions: &Regions,
    ) -> Result<TrialNodes, TestbedError> {
        Err(TestbedError::new(
            ErrorKind::Unsupported,
            "plans run only in their own labs, on ssh hosts, or on the nodes of a cluster",
        ))
    }

    /// Returns `true` if delays persist after the command that applied them exits.
    fn keeps_delays(&self) -> bool {
        false
    }

    /// Describes any delays that remain configured while none of the selected nodes is running.
    fn kept_without_nodes(&self) -> Result<Option<OperationReport>, TestbedError> {
        Ok(None)
    }

    fn cluster(&mut self) -> Option<&mut dyn ClusterSelection> {
        None
    }
}

/// The nodes or pods of a Kubernetes cluster, which keeps their delays in objects.
pub trait ClusterSelection {
    /// Matches the nodes to those of the file `source`, and leaves out the new ones that it does
    /// not cover. Returns what the user must know of that.
    fn match_file(
        &mut self,
        in_file: &[NodeName],
        source: &str,
        purpose: ConnectPurpose,
    ) -> Result<Vec<Message>, TestbedError>;

    /// Lets the stored delays last for `stay` at least. Returns the number of their objects.
    fn renew(&self, stay: Duration) -> Result<usize, TestbedError>;

    /// Fails if a timeline would miss some traffic.
    fn check_replay(&self) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Returns a warning for each rule of `table` that would miss its traffic.
    fn missed_traffic(&self, table: &IntendedNetwork) -> Vec<String>;

    /// Returns the objects that would maintain these delays.
    fn objects(
        &self,
        delays: &UnresolvedDelays,
        expiry: DelayExpiry,
    ) -> Result<Value, TestbedError>;

    /// Describes longhaul's changes other than delays, such as moves of pods.
    fn activity(&self) -> Vec<String>;

    fn declaration(&self) -> Option<&dyn DelayDeclaration>;
}

/// A testbed whose delays can be stored without a connection to its nodes.
pub trait DelayDeclaration {
    /// Declares delays for the duration `stay`.
    fn declare(
        &self,
        delays: &UnresolvedDelays,
        stay: Duration,
    ) -> Result<OperationReport, TestbedError>;

    /// Like [`declare`](Self::declare), but replaces only the matrix.
    fn refresh_declared(
        &self,
        delays: &UnresolvedDelays,
        stay: Duration,
    ) -> Result<RefreshOutcome, TestbedError>;
}
