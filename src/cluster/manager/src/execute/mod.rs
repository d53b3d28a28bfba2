//! The executors that start, stop and check services in a manager's own domain.

mod script_executor;
mod zone_executor;

use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;

use anyhow::bail;
use serde::Deserialize;

use longhaul_consensus::migration_ledger::MigrationStep;
use longhaul_core::units::Span;
use longhaul_core::yaml::FromStrValue;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_rescheduler::api::parse_name;

use self::script_executor::ScriptExecutor;
use self::zone_executor::ZoneExecutor;

const DEFAULT_TIMEOUT: Span = Span::from_secs(600);

/// Runs the steps of a migration. A step may be repeated after a crash, so it must be idempotent.
trait MigrationExecutor: Send {
    fn run(&mut self, step: &MigrationStep) -> anyhow::Result<()>;
}

/// The `execute` section of the configuration.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExecuteConfig {
    run: Option<PathBuf>,
    namespace: Option<String>,
    zone: Option<String>,
    context: Option<String>,
    /// A URL whose response time is compared before and after a migration to the zone.
    probe: Option<String>,
    timeout: Option<FromStrValue<Span>>,
}

impl ExecuteConfig {
    pub(crate) fn timeout(&self) -> Span {
        self.timeout.map_or(DEFAULT_TIMEOUT, |timeout| timeout.0)
    }

    /// Returns the Kubernetes zone that this manager's domain corresponds to, if any.
    pub(crate) fn zone(&self) -> Option<&str> {
        self.zone.as_deref()
    }

    /// Validates the section and resolves the script's path relative to the configuration's folder.
    pub(crate) fn resolve(mut self, folder: &Path) -> anyhow::Result<Self> {
        let has_cluster_fields = self.context.is_some() || self.probe.is_some();
        match (&self.run, &self.namespace, &self.zone) {
            (Some(run), None, None) if !has_cluster_fields => {
                self.run = Some(script_executor::find(&folder.join(run))?);
            }
            (None, Some(namespace), Some(_)) => {
                _ = parse_name(namespace)?;
            }
            _ => bail!(
                "expected {{run: SCRIPT}}, or {{namespace: NAME, zone: ZONE}} if the domains are \
                 zones of one cluster; for several clusters, use a script"
            ),
        }
        if self
            .probe
            .as_ref()
            .is_some_and(|url| !url.starts_with("http://"))
        {
            bail!("`probe` must be a URL such as http://shop.example/cart");
        }
        if self.timeout() < Span::from_secs(1) {
            bail!("`timeout` is too short; the minimum is 1s");
        }
        Ok(self)
    }

    fn executor(&self, state: &Path) -> anyhow::Result<Box<dyn MigrationExecutor>> {
        let timeout = self.timeout().as_duration();
        Ok(match (&self.run, &self.namespace, &self.zone) {
            (Some(program), ..) => Box::new(ScriptExecutor::new(program, state, timeout)),
            (None, Some(namespace), Some(zone)) => Box::new(ZoneExecutor {
                kubectl: Kubectl::from_environment(self.context.as_deref(), None)?,
                namespace: namespace.clone(),
                name: zone.clone(),
                probe: self.probe.clone(),
                baseline: None,
            }),
            _ => bail!("`execute` needs either `run`, or `namespace` and `zone`"),
        })
    }
}

/// Runs one migration step at a time on a dedicated thread, so that the manager stays responsive.
pub(crate) struct MigrationWorker {
    pub(crate) steps: Sender<MigrationStep>,
    pub(crate) outcomes: Receiver<(MigrationStep, anyhow::Result<()>)>,
}

impl MigrationWorker {
    pub(crate) fn start(config: &ExecuteConfig, state: &Path) -> anyhow::Result<Self> {
        let mut executor = config.executor(state)?;
        let (steps, orders) = mpsc::channel::<MigrationStep>();
        let (reports, outcomes) = mpsc::channel();
        thread::spawn(move || {
            for step in orders {
                let outcome = executor.run(&step);
                if reports.send((step, outcome)).is_err() {
                    return;
                }
            }
        });
        Ok(Self { steps, outcomes })
    }
}
