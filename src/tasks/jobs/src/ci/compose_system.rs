//! A Compose project as the subject of a job.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};

use longhaul_core::child::Start;
use longhaul_core::message::{Message, Role};

use super::{CiError, JobFrontend, SystemUnderTest};
use longhaul_compose::{
    Adoption, ComposeCli, ComposeSelector, FailedRun, JobSettings, JobSocket, ProjectReadiness,
    ProjectSnapshot, RepeatedRun, ServiceRuns,
};
use longhaul_testbed::TestbedError;
use longhaul_testbed::enclosing_job::{CI_PROJECT_VARIABLE, LAB_VARIABLE};
use longhaul_testbed::port::node_matching::NO_REGION;
use longhaul_testbed::port::{
    ConnectedTestbed, DelayHolder, HOLDER_VARIABLE, MonitorEvent, UnresolvedDelays, is_positional,
    this_command,
};

#[derive(Debug, Clone)]
pub struct ComposeOptions {
    pub host_region: Option<String>,
    /// The region of services without a label.
    pub default_region: Option<String>,
    /// The user that runs the test.
    pub user: Option<String>,
    pub build: bool,
    /// True to leave the project running.
    pub keep: bool,
    /// True to remove the project's volumes with its containers.
    pub volumes: bool,
    /// The test and its arguments.
    pub test: Vec<OsString>,
}

/// A Compose project whose lock this process holds.
pub struct ComposeUnderTest {
    compose: ComposeCli,
    options: ComposeOptions,
    selector: ComposeSelector,
    before: ProjectSnapshot,
    holder: DelayHolder,
    job: JobSettings,
    /// The working directory of the test.
    folder: PathBuf,
    testbed: ConnectedTestbed,
}

impl ComposeUnderTest {
    pub fn claim(
        compose: ComposeCli,
        options: ComposeOptions,
        socket: JobSocket,
    ) -> Result<Self, TestbedError> {
        compose.check_rights()?;
        let mut selector =
            ComposeSelector::new(compose.project.clone(), options.host_region.clone())
                .serving(&compose.possible_nodes(), options.user.as_deref())?;
        selector.default_region.clone_from(&options.default_region);
        let has_machine = options
            .host_region
            .as_ref()
            .is_some_and(|region| region != NO_REGION);
        let adopts = has_machine || options.default_region.is_some() || !compose.has_files();
        let job = JobSettings {
            socket: socket.into(),
            adoption: adopts
                .then(|| Adoption::begin(&compose.project))
                .transpose()?,
            runs: ServiceRuns::default(),
        };
        selector.job = Some(job.clone());
        let holder = this_command("ci");
        let mut testbed = selector.connect_empty()?;
        testbed.claim(&holder)?;
        Ok(Self {
            before: ProjectSnapshot::take(&compose.project)?,
            compose,
            options,
            selector,
            holder,
            job,
            folder: std::env::current_dir()
                .map_err(|error| format!("cannot find the working directory: {error}"))?,
            testbed,
        })
    }

    fn restore(&self, frontend: &dyn JobFrontend) -> Result<(), TestbedError> {
        if !self.before.is_empty() || !self.compose.has_files() {
            return self.before.restore(self.options.volumes);
        }
        let down = self.down(frontend);
        // `down` skips one-off containers and other profiles, and then cannot remove the networks.
        if !self.before.has_containers_now()? {
            return down;
        }
        self.before.restore(self.options.volumes)?;
        self.down(frontend)
    }

    fn down(&self, frontend: &dyn JobFrontend) -> Result<(), TestbedError> {
        let mut command = self.compose.command(&["down"]);
        frontend.prepare_tool(
            command.args(self.options.volumes.then_some("--volumes")),
            "stopping the project",
        );
        let status = command.run_to_end();
        frontend.finish_tool(status.as_ref().is_ok_and(ExitStatus::success));
        let failure = match status {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        Err(format!("`{} down` failed: {failure}", self.compose.program()).into())
    }
}

/// Returns `true` for a matrix without names. It is matched to the containers by position, so all
/// must be running.
fn needs_all(delays: &UnresolvedDelays) -> bool {
    is_positional(delays.table.matrix().names())
}

impl SystemUnderTest for ComposeUnderTest {
    fn target(&mut self) -> &mut ConnectedTestbed {
        &mut self.testbed
    }

    fn begin(&mut self, delays: &UnresolvedDelays) -> Result<Option<Command>, TestbedError> {
        if !needs_all(delays) {
            self.testbed.follow(delays)?;
        }
        if !self.compose.has_files() {
            return Ok(None);
        }
        let mut command = self.compose.command(&["up", "-d"]);
        for service in self
            .compose
            .run_by(&self.options.test)
            .iter()
            .filter(|_| !needs_all(delays))
        {
            command.args(["--scale", &format!("{service}=0")]);
        }
        command.args(self.options.build.then_some("--build"));
        Ok(Some(command))
    }

    fn readiness(&self) -> Result<ProjectReadiness, TestbedError> {
        self.before.readiness()
    }

    fn complete(&mut self, delays: &UnresolvedDelays) -> Result<(), TestbedError> {
        if needs_all(delays) {
            self.testbed.follow(delays)?;
        }
        Ok(())
    }

    fn check(&self, delays: &UnresolvedDelays) -> Result<(), TestbedError> {
        self.selector.check(delays)
    }

    fn watch(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        if !is_final {
            return self.testbed.watch();
        }
        let mut events = self.testbed.watch_now()?;
        // Only one final check follows the start of the test, so each copy is reported once.
        events.extend(self.job.runs.copies(&self.folder));
        Ok(events)
    }

    fn crashes(&self) -> Option<Vec<String>> {
        self.job.runs.crashes()
    }

    fn warnings(&self) -> Vec<String> {
        self.job.runs.warnings(&self.folder)
    }

    fn begin_test(&self) {
        self.job.runs.begin_test();
    }

    fn repeated_runs(&self) -> Vec<RepeatedRun> {
        self.job.runs.repeated()
    }

    fn failed_run(&self) -> Option<FailedRun> {
        self.job.runs.failed()
    }

    fn launcher(&self) -> Vec<OsString> {
        match &self.options.user {
            Some(user) => ["runuser", "--user", user, "--"].map(OsString::from).into(),
            None => Vec::new(),
        }
    }

    fn environment(&self) -> Vec<(&'static str, OsString)> {
        let mut variables = self.compose.environment();
        variables.extend(self.job.socket.variables());
        variables.push((HOLDER_VARIABLE, (&self.holder.token).into()));
        variables.push((CI_PROJECT_VARIABLE, (&self.compose.project).into()));
        // A lab that the caller has selected would take precedence.
        variables.push((LAB_VARIABLE, OsString::new()));
        variables
    }

    fn advice_without_packets(&self) -> &'static str {
        match self.options.host_region {
            Some(_) => "check that the test connects to the project's services",
            None => {
                "check that the test connects to the project's services, and add --host-region \
                 for published ports"
            }
        }
    }

    /// Clears the delays and, unless the project is kept, takes down what this job started.
    fn clean_up(&mut self, frontend: &dyn JobFrontend) -> Result<(), CiError> {
        let released = self.testbed.release();
        if let Ok(report) = &released {
            let role = if report.is_success {
                Role::Detail
            } else {
                Role::Failure
            };
            for line in &report.lines {
                frontend.print(Message::new(role, &line.text));
            }
        }
        if !self.options.keep {
            self.restore(frontend).map_err(CiError::Down)?;
        }
        released?.is_success.ok_or(CiError::NotCleared)
    }
}
