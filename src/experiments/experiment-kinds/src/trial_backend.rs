//! [`TrialBackend`]: the interface that lets the same trial logic drive a simulation or a testbed.

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Moment;
use longhaul_experiment::link_change_event::LinkChangeEvent;
use longhaul_matrix::DelayMatrix;

/// The operations on a simulation or testbed that all experiments need. Each experiment kind
/// extends this trait. Times and delays are in plan time, and times count from the start of the
/// load.
pub(crate) trait TrialBackend {
    /// Error type of the operations.
    type Error;

    fn start_load(&mut self) -> Result<(), Self::Error>;

    /// Runs until the given time.
    fn advance(&mut self, until: Moment) -> Result<(), Self::Error>;

    fn set_delays(&mut self, matrix: &DelayMatrix) -> Result<(), Self::Error>;

    /// Changes individual links. A later `set_delays` replaces their delays, and a node that is cut
    /// off stays cut off.
    fn set_link(&mut self, link: &LinkChangeEvent) -> Result<(), Self::Error>;

    /// Cuts a node off from all others, or reconnects it, without notifying any program.
    fn cut(&mut self, node: NodeIndex, apart: bool) -> Result<(), Self::Error>;

    /// Records that the plan event with this index has been applied.
    fn note(&mut self, _event: usize) {}
}
