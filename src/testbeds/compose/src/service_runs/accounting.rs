//! Reports the containers that ran without delays, or ended by themselves, during a test.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{FOLDER, Membership, RunLog, SIGNALLED, ServiceRun, ServiceRuns};
use crate::compose;
use crate::compose::{GUEST_OF, SERVICE};
use crate::run_tracker::gap;
use longhaul_core::sanitize::OneLine;
use longhaul_testbed::port::MonitorEvent;
use longhaul_testbed::port::node_matching::{NO_REGION, REGION};

/// The signals with which a test may end a service without the engine's knowledge.
const DELIBERATE_SIGNALS: [i32; 6] = [
    libc::SIGHUP,
    libc::SIGINT,
    libc::SIGKILL,
    libc::SIGUSR1,
    libc::SIGUSR2,
    libc::SIGTERM,
];

/// The number of exits from which a restarted service that is down counts as crashed.
const CRASH_LOOP_EXITS: usize = 3;

impl ServiceRun {
    /// Returns the exit code if the job's container ended during the test without being stopped.
    /// The test itself sees the codes of `compose run`.
    fn unplanned_exit(&self) -> Option<i64> {
        let is_own = self.membership == Membership::Member || self.service.is_some();
        let is_unplanned = self.has_exited_in_test && !self.is_stopped && !self.is_one_off();
        self.exit_code
            .filter(|code| is_own && is_unplanned && (*code != 0 || !self.is_by_test))
    }

    fn describe_exit(&self, code: i64) -> String {
        let cause = if self.oom_kills > 0 {
            " (out of memory)"
        } else {
            ""
        };
        match &self.service {
            Some(service) => format!(
                "service `{}` exited with code {code}{cause}",
                OneLine(service)
            ),
            None => format!(
                "container `{}` exited with code {code}{cause}",
                OneLine(&self.name)
            ),
        }
    }

    /// Returns the folder and the service from which Compose made this container.
    fn origin(&self) -> Option<(&String, &String)> {
        self.labels.get(FOLDER).zip(self.labels.get(SERVICE))
    }
}

impl RunLog {
    fn unplanned_exits(&self) -> impl Iterator<Item = (&ServiceRun, i64)> {
        self.runs
            .iter()
            .filter_map(|run| Some((run, run.unplanned_exit()?)))
    }

    /// Returns `true` if a service that the test was given has failed, and stayed down.
    fn is_crash(&self, run: &ServiceRun, code: i64) -> bool {
        let is_service = run.service.is_some() && run.membership == Membership::Member;
        let may_be_deliberate = run.oom_kills == 0
            && DELIBERATE_SIGNALS
                .iter()
                .any(|signal| code == SIGNALLED + i64::from(*signal));
        let has_restarted = self
            .runs
            .iter()
            .any(|later| later.is_by_test && later.name == run.name);
        let stays_down = !has_restarted || self.ends_crash_loop(run);
        is_service && code != 0 && !may_be_deliberate && stays_down
    }

    /// Returns `true` for the last run of a container that the test was given, and that has failed
    /// again and again.
    fn ends_crash_loop(&self, run: &ServiceRun) -> bool {
        let failures: Vec<_> = self
            .unplanned_exits()
            .filter(|(other, code)| other.id == run.id && *code != 0)
            .collect();
        let last = self.runs.iter().rfind(|other| other.name == run.name);
        failures.len() >= CRASH_LOOP_EXITS
            && !failures[0].0.is_by_test
            && last.is_some_and(|last| std::ptr::eq(last, run))
    }

    /// Returns `true` if a container of another project was evidently meant to be delayed: it
    /// repeats a service of the job, or has a region from a file in the job's `folder`.
    fn is_copy(&self, run: &ServiceRun, folder: &Path) -> bool {
        let Some(origin) = run.origin() else {
            return false;
        };
        self.runs
            .iter()
            .any(|own| own.service.is_some() && own.origin() == Some(origin))
            || (compose::region(&run.labels).is_some() && Path::new(origin.0).starts_with(folder))
    }
}

impl ServiceRuns {
    /// Returns `None` if the engine does not report exits.
    pub fn crashes(&self) -> Option<Vec<String>> {
        let log = self.lock();
        let crashes: Vec<_> = log
            .unplanned_exits()
            .filter(|(run, code)| log.is_crash(run, *code))
            .map(|(run, code)| run.describe_exit(code))
            .collect();
        (log.has_events || !crashes.is_empty()).then_some(crashes)
    }

    /// Returns a gap for each undelayed copy of the project that started during the test.
    pub fn copies(&self, folder: &Path) -> Vec<MonitorEvent> {
        let log = self.lock();
        let mut reported = BTreeSet::new();
        let mut gaps = Vec::new();
        for run in log.runs.iter().filter(|run| run.is_by_test) {
            if let Membership::OtherProject(project) = &run.membership
                && log.is_copy(run, folder)
                && reported.insert(project)
            {
                let cause = format!(
                    "ran without delays in a second project, `{project}`; let the test use the \
                     name in $COMPOSE_PROJECT_NAME (with pytest-docker, return it from the \
                     fixture `docker_compose_project_name`)"
                );
                gaps.push(gap(&run.name, cause));
            }
        }
        gaps
    }

    /// Describes the exits that are not crashes, and the undelayed containers that are not copies.
    pub fn warnings(&self, folder: &Path) -> Vec<String> {
        let log = self.lock();
        let mut exits: BTreeMap<String, usize> = BTreeMap::new();
        for (run, code) in log.unplanned_exits() {
            if !log.is_crash(run, code) {
                *exits.entry(run.describe_exit(code)).or_default() += 1;
            }
        }
        let mut undelayed: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
        for run in log.runs.iter().filter(|run| run.is_by_test) {
            let reason = match &run.membership {
                Membership::OtherProject(project) if !log.is_copy(run, folder) => {
                    format!("in the project `{}`", OneLine(project))
                }
                Membership::NoProject => "outside the project".to_owned(),
                Membership::Disputed => "while another job shared the engine".to_owned(),
                _ => continue,
            };
            undelayed.entry(reason).or_default().insert(&run.name);
        }
        let exits = exits.into_iter().map(|(exit, count)| match count {
            1 => format!("{exit} during the test"),
            _ => format!("{exit} during the test, {count} times"),
        });
        let undelayed = undelayed.into_iter().map(|(reason, names)| {
            format!(
                "`{}` started {reason}, and got no delays; give the test's containers a region and \
                 the label `{GUEST_OF}=$LONGHAUL_PROJECT`, or exclude them with \
                 `{REGION}={NO_REGION}`",
                OneLine(Vec::from_iter(names).join("`, `"))
            )
        });
        exits.chain(undelayed).collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::compose::Labels;
    use longhaul_agent_client::engine::inspect::PROJECT;

    fn start(runs: &ServiceRuns, project: &str, folder: &str, service: &str) {
        let labels: Labels = [(PROJECT, project), (FOLDER, folder), (SERVICE, service)]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        let membership = match project {
            "shop" => Membership::Member,
            "held" => Membership::Excluded,
            other => Membership::OtherProject(other.to_owned()),
        };
        let name = format!("{project}-{service}");
        runs.note_start("shop", &name, &name, &labels, membership);
    }

    #[test]
    fn crash_loop_is_a_crash_and_no_repeated_run() {
        let runs = ServiceRuns::default();
        for _ in 0..CRASH_LOOP_EXITS {
            start(&runs, "shop", "/shop", "db");
            runs.begin_test();
            runs.note_exit("shop-db", 3);
        }
        assert_eq!(runs.crashes().unwrap(), ["service `db` exited with code 3"]);
        assert_eq!(runs.repeated(), []);
        start(&runs, "shop", "/shop", "db");
        assert_eq!(runs.crashes(), None);
    }

    #[test]
    fn lack_of_memory_is_a_crash() {
        let runs = ServiceRuns::default();
        start(&runs, "shop", "/shop", "db");
        runs.begin_test();
        assert!(runs.is_unexplained_kill("shop-db", 137));
        assert!(!runs.is_unexplained_kill("shop-db", 1));
        runs.note_oom_kill("shop-db");
        assert!(!runs.is_unexplained_kill("shop-db", 137));
        runs.note_exit("shop-db", 137);
        assert_eq!(
            runs.crashes().unwrap(),
            ["service `db` exited with code 137 (out of memory)"]
        );
    }

    #[test]
    fn only_a_failed_service_that_stays_down_is_a_crash() {
        let runs = ServiceRuns::default();
        for service in ["early", "failed", "killed", "restarted", "stopped"] {
            start(&runs, "shop", "/shop", service);
        }
        runs.note_exit("shop-early", 0);
        runs.begin_test();
        assert_eq!(runs.crashes(), None);
        runs.note_exit("shop-failed", 3);
        runs.note_exit("shop-killed", 137);
        runs.note_exit("shop-stopped", 1);
        runs.note_stop("shop-stopped");
        for _ in 0..2 {
            runs.note_exit("shop-restarted", 1);
            start(&runs, "shop", "/shop", "restarted");
        }
        assert_eq!(
            runs.crashes().unwrap(),
            ["service `failed` exited with code 3"]
        );
        assert_eq!(
            runs.warnings(Path::new("/shop")),
            [
                "service `killed` exited with code 137 during the test",
                "service `restarted` exited with code 1 during the test, 2 times"
            ]
        );
    }

    #[test]
    fn copy_is_a_gap_and_unrelated_project_a_warning() {
        let runs = ServiceRuns::default();
        start(&runs, "shop", "/shop", "db");
        runs.begin_test();
        start(&runs, "copy", "/shop", "db");
        start(&runs, "held", "/shop", "db");
        start(&runs, "blog", "/blog", "db");
        runs.note_exit("blog-db", 1);
        let gaps = runs.copies(Path::new("/shop"));
        assert!(matches!(&gaps[..], [MonitorEvent::Gap(gap)] if gap.node.as_str() == "copy-db"));
        let warnings = runs.warnings(Path::new("/shop"));
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert!(warnings[0].starts_with("`blog-db` started in the project `blog`"));
    }
}
