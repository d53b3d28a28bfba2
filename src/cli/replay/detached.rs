//! Replays that continue after the command has exited.

use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::{ReplayArgs, ReplaySession};
use crate::cli::exit_codes::yes_or_no;
use crate::cli::{hold, printed_objects};
use longhaul_agent::protocol::ReplayRequest;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_network::intended::Rules;
use longhaul_network::timeline::Timeline;
use longhaul_testbed::ReplayStart;
use longhaul_testbed::port::{ConnectedTestbed, ReplayStorage, ReplayStore};

/// The difference between two nodes' clocks beyond which their steps visibly differ.
const MAX_CLOCK_SPREAD: Duration = Duration::from_secs(1);

impl ReplayArgs {
    /// Returns the store for a replay with `--for`. Warns if the testbed's store cannot take it.
    pub(super) fn store(
        &self,
        testbed: &ConnectedTestbed,
        timeline: &Timeline,
    ) -> anyhow::Result<Option<Box<dyn ReplayStore>>> {
        if self.stay.is_none() {
            return Ok(None);
        }

        match testbed.replay_storage(timeline)? {
            ReplayStorage::Objects(store) => return Ok(Some(store)),
            ReplayStorage::Agents => {
                anyhow::ensure!(!self.objects.objects, "--objects needs --kube");
            }
            ReplayStorage::Unavailable(why) => {
                anyhow::ensure!(!self.objects.objects, "cannot store the timeline, as {why}");
                output::eprint([Message::warning(format!(
                    "only the agents keep this timeline, so one that restarts loses it, and no alert \
                     fires: {why}"
                ))]);
            }
        }
        Ok(None)
    }
}

impl ReplaySession<'_> {
    fn timelines(
        &self,
        testbed: &mut ConnectedTestbed,
        rules: &Rules,
    ) -> anyhow::Result<Vec<ReplayRequest>> {
        let scope = testbed.scope();
        let choices = self.args.backend.backends().choices_under(&scope, rules)?;
        let name = self.args.timeline.source_name();
        Ok(testbed
            .testbed()
            .replay_requests(rules, &scope, &name, self.timeline, &choices))
    }

    /// Prints the objects that would keep the replay for `stay`.
    pub(super) fn print_objects(
        &self,
        testbed: &mut ConnectedTestbed,
        store: &dyn ReplayStore,
        stay: Duration,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let timelines = self.timelines(testbed, &Rules::default())?;
        let options = &self.args.objects;
        let objects = store.objects(&timelines, options.start(), options.expiry(stay));
        printed_objects::print(&objects, out)
    }

    /// Leaves the replay that has `begun` under `rules` running after this process exits.
    pub(super) fn detach(
        &self,
        testbed: &mut ConnectedTestbed,
        begun: &ReplayStart,
        rules: &Rules,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let Some(stay) = self.args.stay else {
            return Ok(ExitCode::SUCCESS);
        };

        let mut report = match self.store {
            Some(store) => {
                let timelines = self.timelines(testbed, rules)?;
                store.keep(&timelines, common_start(begun), SystemTime::now() + stay)?
            }
            None => testbed.detach(None, stay)?,
        };
        // An endless timeline is meant to be cut off.
        if self
            .timeline
            .end()
            .is_some_and(|end| end.as_duration() > stay)
        {
            let stay = humantime::format_duration(stay);
            output::print(
                out,
                [Message::note(format!(
                    "the timeline is longer than --for, so the replay stops after {stay}"
                ))],
            )?;
        }
        if self.store.is_some() {
            for (node, why) in testbed.survey()?.absent {
                report
                    .lines
                    .push(Message::failure(format!("missing: `{node}`: {why}")));
                report.is_success = false;
            }
        }
        Ok(yes_or_no(hold::print(&report, out)?))
    }
}

/// Returns the start by the median of the nodes' clocks, as this machine's clock may be wrong.
fn common_start(begun: &ReplayStart) -> SystemTime {
    let mut starts = begun.theirs_ns.clone();
    starts.sort_unstable();
    if let [first, .., last] = starts[..]
        && Duration::from_nanos(last - first) > MAX_CLOCK_SPREAD
    {
        output::eprint([Message::warning(format!(
            "the nodes' clocks differ by {:.1} s, and so will their steps; synchronise them",
            Duration::from_nanos(last - first).as_secs_f64()
        ))]);
    }

    let median = starts.get(starts.len() / 2).unwrap_or(&begun.start_ns);
    UNIX_EPOCH + Duration::from_nanos(*median)
}
