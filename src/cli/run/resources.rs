//! Provides a run with the plan and the testbeds that the command line selects.

use super::RunArgs;
use crate::cli::{plan, virtual_time};
use longhaul_experiment::lab::RemoteConnector;
use longhaul_experiment::plan::{KernelOptions, TestbedKind};
use longhaul_experiment::session::{PlanAdjustments, RunResources};
use longhaul_experiment::trials::Plan;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_uml::Kernel;

impl RunResources for RunArgs {
    fn load_plan(&self, adjustments: &PlanAdjustments) -> anyhow::Result<Plan> {
        let settings = self.settings.with_repetitions(adjustments.repetitions);
        match (&self.plan, self.example) {
            (Some(path), _) => plan::load(path, &settings),
            (None, Some(example)) => plan::load_example(example, &settings),
            (None, None) => anyhow::bail!("no plan is given; name a file, or use --example"),
        }
    }

    fn check_testbed(&self, testbed: TestbedKind) -> anyhow::Result<()> {
        self.hosts.check(testbed)
    }

    fn remote_connector(&self) -> RemoteConnector {
        let hosts = self.hosts.clone();
        Box::new(move |topology| hosts.remote_nodes(topology))
    }

    fn trial_kubectl(&self, testbed: TestbedKind) -> anyhow::Result<Option<Kubectl>> {
        self.hosts.kubectl_for(testbed)
    }

    fn job_kubectl(&self) -> anyhow::Result<Kubectl> {
        self.hosts.kube().job_kubectl()
    }

    fn reject_kernel_options(&self, remedy: &str) -> anyhow::Result<()> {
        self.kernel.require(false, remedy)
    }

    fn kernel_options(&self) -> anyhow::Result<KernelOptions> {
        self.kernel.options()
    }

    fn find_kernel(&self) -> anyhow::Result<Kernel> {
        virtual_time::find_kernel()
    }
}
