//! [`RunResources`]: the plan and the testbeds that the caller provides to a run.

use crate::lab::RemoteConnector;
use crate::plan::{KernelOptions, TestbedKind};
use crate::trials::Plan;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_uml::Kernel;

/// The overrides that a session adds to those of the user.
#[derive(Debug, Clone, Default)]
pub struct PlanAdjustments {
    /// The number of repetitions, which replaces any other.
    pub repetitions: Option<u32>,
}

/// Provides the plan and the testbeds. A session asks only for those that its plan needs.
pub trait RunResources {
    /// Loads the plan with the user's overrides and `adjustments`.
    fn load_plan(&self, adjustments: &PlanAdjustments) -> anyhow::Result<Plan>;

    /// Fails if the selected hosts or nodes do not suit `testbed`.
    fn check_testbed(&self, testbed: TestbedKind) -> anyhow::Result<()>;

    fn remote_connector(&self) -> RemoteConnector;

    /// Returns the `kubectl` of trials, if `testbed` is a cluster.
    fn trial_kubectl(&self, testbed: TestbedKind) -> anyhow::Result<Option<Kubectl>>;

    /// Returns the `kubectl` that submits jobs.
    fn job_kubectl(&self) -> anyhow::Result<Kubectl>;

    /// Fails with the advice `remedy` if the user has given any option of the kernel.
    fn reject_kernel_options(&self, remedy: &str) -> anyhow::Result<()>;

    fn kernel_options(&self) -> anyhow::Result<KernelOptions>;

    /// Finds the kernel for trials in virtual time.
    fn find_kernel(&self) -> anyhow::Result<Kernel>;
}
