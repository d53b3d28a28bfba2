//! Runs a trial with real programs: preparation, startup, load, events and measurement.

mod actions;
mod persistent;
mod results;
mod running;
mod site;
mod starting;
mod versions;

use std::collections::BTreeMap;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::bail;
use serde::{Deserialize, Serialize};

pub(super) use self::results::CourseRow;
use self::results::outcome;
use self::running::{Running, TICK};
use self::site::Site;
use super::Programs;
use super::command::{TRIAL_NAMES, Test};
use super::events::Change;
use super::measure::LOAD_GRACE;
use longhaul_core::host::monotonic_ns;
use longhaul_core::random::below;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::lab::programs::LEAD;
use longhaul_experiment::lab::trial::LabTrial;
use longhaul_experiment::lab::{Interrupted, Live};
use longhaul_experiment::outcome::Outcome;
use longhaul_experiment::plan::{PlanProblem, Trial};
use longhaul_experiment::run::ProgramFailure;
use longhaul_experiment::table::{Decimals, Table, TableRow};
use longhaul_experiment::time_scale::TimeScale;

/// Additional grace period for commands started by events.
const EVENT_GRACE: Duration = Duration::from_secs(5);

/// Caveat of a trial in which a program exited unexpectedly.
const ENDED: &str = "A program ended though no event asked it to; the trial went on without it.";

/// Caveat for a trial in which an event's command failed.
const EVENT_FAILED: &str =
    "A command of the timeline failed or did not end; its log is in the folder of the trial.";

/// Caveat for a trial with events on a node that cannot confirm them.
const UNCONFIRMED: &str = "A node has an earlier longhaul, which does not confirm that programs start, stop and continue; upgrade it.";

impl Live for Programs {
    fn check(&self, scale: TimeScale) -> Result<(), PlanProblem> {
        if scale.is_one() {
            return Ok(());
        }
        Err(PlanProblem::Unplayable(
            "real programs have their own clocks, which no timeScale changes; leave it out",
        ))
    }

    fn duration(&self) -> Span {
        self.warm_up + self.duration
    }

    fn play(&self, trial: &Trial, lab: LabTrial) -> anyhow::Result<Outcome> {
        let logs = lab.kept().to_path_buf();
        self.run(trial, lab).map_err(|error| {
            if error.is::<Interrupted>() || error.is::<ProgramFailure>() {
                return error;
            }
            anyhow::anyhow!("{error:#}; logs and results are in {}", logs.display())
        })
    }
}

impl Programs {
    fn run(&self, trial: &Trial, mut lab: LabTrial) -> anyhow::Result<Outcome> {
        let names = trial.topology.matrix.names();
        // Many programs take only seeds that fit a signed 32-bit integer.
        let seed = below(&mut trial.streams.stream("programs", 0), i32::MAX as usize);
        let values = [seed.to_string(), trial.id.repetition.to_string()];
        let parameters: Vec<_> = TRIAL_NAMES
            .map(str::to_owned)
            .into_iter()
            .zip(values)
            .chain(trial.strategy.free.clone())
            .collect();
        let site = Site::new(self, &parameters, names, &lab)?;
        let played = self.run_on(&site, &mut lab);
        let is_interrupted = matches!(&played, Err(error) if error.is::<Interrupted>());
        if !is_interrupted {
            // Logs matter most after an error. If fetching them fails too, report the first error.
            let fetched = site.fetch(&lab);
            if played.is_ok() {
                fetched?;
            }
        }
        let (ends, caveats) = played?;
        let mut outcome =
            outcome(self, &site).map_err(|error| ProgramFailure::new(format!("{error:#}")))?;
        // Stops the supervisors on remote nodes.
        drop(site);
        if !ends.is_empty() {
            outcome.tables.push(Table::from_rows(ends));
        }
        outcome.caveats = caveats;
        lab.conduct()?
            .note(&mut outcome, &[], self.duration, TimeScale::ONE);
        Ok(outcome)
    }

    /// Runs all programs to completion. Returns the unexpected exits and the caveats.
    fn run_on(
        &self,
        site: &Site,
        lab: &mut LabTrial,
    ) -> anyhow::Result<(Vec<EndRow>, Vec<String>)> {
        let mut stage = Stage::new(self, site);
        versions::note(self, lab, site)?;
        stage.start_all(lab)?;
        stage.warm_up(lab)?;
        lab.reset_counters()?;
        stage.start_loads(lab)?;
        for (at, change) in &self.events {
            stage.advance(lab, *at)?;
            let begun = lab.now();
            if let Change::Link(link) = change {
                lab.set_link(link)?;
            }
            stage.apply(lab, change)?;
            lab.note(change.words(&self.start), *at, begun);
        }
        stage.advance(lab, Moment::START + self.duration)?;
        stage.finish_loads(lab)?;
        let mut caveats = Vec::new();
        if !stage.finish_commands()? {
            caveats.push(EVENT_FAILED.to_owned());
        }
        if stage.has_unconfirmed_events {
            caveats.push(UNCONFIRMED.to_owned());
        }
        if !stage.ends.is_empty() {
            caveats.push(ENDED.to_owned());
        }
        // Dropping the stage stops all programs, which may write results until then.
        Ok((std::mem::take(&mut stage.ends), caveats))
    }
}

/// A program that exited unexpectedly.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct EndRow {
    pub(super) program: String,
    pub(super) node: String,
    #[serde(with = "Decimals::<3>")]
    pub(super) at_s: f64,
    pub(super) code: i32,
}

impl TableRow for EndRow {
    const TABLE: &'static str = "ends";
}

/// Time by which each load command postpones the start of the trial, to allow for its startup.
const LEAD_PER_LOAD: Duration = Duration::from_millis(20);

/// The running programs of a trial.
struct Stage<'a> {
    plan: &'a Programs,
    site: &'a Site,
    /// Running programs, keyed by their index in the plan's `start` section and their node.
    services: BTreeMap<(usize, NodeIndex), Running<'a>>,
    loads: Vec<Running<'a>>,
    /// Commands started by events.
    commands: Vec<Running<'a>>,
    ends: Vec<EndRow>,
    has_unconfirmed_events: bool,
    /// Pause after the first failure of a readiness command. Later pauses are longer.
    first_retry: Duration,
}

impl Drop for Stage<'_> {
    /// Signals all programs at once before they are dropped, since stopping them one by one is
    /// slow.
    fn drop(&mut self) {
        let services = self.services.values_mut();
        let others = self.loads.iter_mut().chain(&mut self.commands);
        services.chain(others).for_each(Running::terminate);
    }
}

impl<'a> Stage<'a> {
    fn new(plan: &'a Programs, site: &'a Site) -> Self {
        Self {
            plan,
            site,
            services: BTreeMap::new(),
            loads: Vec::new(),
            commands: Vec::new(),
            ends: Vec::new(),
            has_unconfirmed_events: false,
            first_retry: starting::RETRY_INTERVAL,
        }
    }

    /// Starts all loads at the same instant, which is time zero of the trial.
    fn start_loads(&mut self, lab: &mut LabTrial) -> anyhow::Result<()> {
        let mut loads = Vec::new();
        for load in &self.plan.load {
            for node in self.site.nodes_of(load) {
                loads.push((load, node, lab.files.clock_offset(node)?));
            }
        }
        let lead = LEAD + LEAD_PER_LOAD * u32::try_from(loads.len()).unwrap_or(u32::MAX);
        let start_ns = monotonic_ns()? + u64::try_from(lead.as_nanos()).unwrap_or(u64::MAX);
        lab.start = Instant::now() + lead;
        self.site.start.set(Some(
            (UNIX_EPOCH.elapsed().unwrap_or_default() + lead).as_secs_f64(),
        ));
        for (load, node, offset) in loads {
            let running = Running::start(lab, self.site, load, node, |order| {
                order.start_ns = Some(start_ns.saturating_add_signed(offset));
            })?;
            self.loads.push(running);
        }
        Ok(())
    }

    /// Waits until a plan time while monitoring all programs.
    fn advance(&mut self, lab: &mut LabTrial, until: Moment) -> anyhow::Result<()> {
        let due = lab.instant(until);
        loop {
            lab.check_stop()?;
            self.note_ends(lab.now())?;
            self.check_loads()?;
            let left = due.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(());
            }
            std::thread::sleep(left.min(TICK));
        }
    }

    /// Removes the programs that have exited, and returns them with their exit codes.
    fn take_ended(&mut self) -> anyhow::Result<Vec<((usize, NodeIndex), i32)>> {
        let mut gone = Vec::new();
        for (key, service) in &mut self.services {
            if let Some(code) = service.ended()? {
                gone.push((*key, code));
            }
        }
        for (key, _) in &gone {
            self.services.remove(key);
        }
        Ok(gone)
    }

    /// Records the programs that have exited unexpectedly.
    fn note_ends(&mut self, now: Moment) -> anyhow::Result<()> {
        for (key, code) in self.take_ended()? {
            self.ends.push(EndRow {
                program: self.plan.start[key.0].name.clone(),
                node: self.site.names[key.1].clone(),
                at_s: now.as_secs_f64(),
                code,
            });
        }
        Ok(())
    }

    /// Returns `true` if all loads have exited. Returns an error if one of them failed.
    fn check_loads(&mut self) -> anyhow::Result<bool> {
        let mut have_ended = true;
        for load in &mut self.loads {
            match load.ended()? {
                None => have_ended = false,
                Some(0) => {}
                Some(code) => return Err(load.exit_error(code)),
            }
        }
        Ok(have_ended)
    }

    fn start_service(
        &self,
        lab: &LabTrial,
        number: usize,
        node: NodeIndex,
    ) -> anyhow::Result<Running<'a>> {
        let service = &self.plan.start[number];
        let port = match service.ready.as_ref().map(|ready| &ready.test) {
            Some(Test::Port(port)) => Some((self.site.address(node), *port)),
            _ => None,
        };
        Running::start(lab, self.site, &service.command, node, |order| {
            order.lasts = true;
            order.port = port;
        })
    }

    fn finish_loads(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        let deadline = Instant::now() + LOAD_GRACE;
        while !self.check_loads()? {
            lab.check_stop()?;
            if Instant::now() > deadline {
                bail!(ProgramFailure::new(format!(
                    "a load still runs {} s after the duration of the plan; tell it when to end, as by {{duration}}",
                    LOAD_GRACE.as_secs()
                )));
            }
            std::thread::sleep(TICK);
        }
        Ok(())
    }

    /// Waits for the commands started by events. Returns `true` if all of them succeeded.
    fn finish_commands(&mut self) -> anyhow::Result<bool> {
        let deadline = Instant::now() + EVENT_GRACE;
        let mut have_succeeded = true;
        for command in &mut self.commands {
            while command.ended()?.is_none() && Instant::now() < deadline {
                std::thread::sleep(TICK);
            }
            have_succeeded &= command.ended()? == Some(0);
        }
        Ok(have_succeeded)
    }
}
