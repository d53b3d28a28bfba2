//! Parses the output of Slurm's commands, to which sites' wrappers add lines. Performs no I/O.

/// The format of `squeue` that [`tasks`] reads. The folder is last, as it may have any character.
pub(super) const TASK_FORMAT: &str = "--format=<task>%F|%K|%T|%r|%Z</task>";

/// The states that a task does not leave. An unknown state counts as active.
const FINAL_STATES: [&str; 9] = [
    "BOOT_FAIL",
    "CANCELLED",
    "COMPLETED",
    "DEADLINE",
    "FAILED",
    "NODE_FAIL",
    "OUT_OF_MEMORY",
    "PREEMPTED",
    "TIMEOUT",
];

/// A task of a job array.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ArrayTask {
    pub(super) job: u64,
    pub(super) shard: usize,
    pub(super) state: String,
    pub(super) reason: String,
    /// The working directory.
    pub(super) folder: String,
}

impl ArrayTask {
    fn parse(text: &str) -> Option<Self> {
        let mut fields = text.rsplit_once("</task>")?.0.splitn(5, '|');
        Some(Self {
            job: fields.next()?.parse().ok()?,
            shard: fields.next()?.parse().ok()?,
            state: fields.next()?.to_owned(),
            reason: fields.next()?.to_owned(),
            folder: fields.next()?.to_owned(),
        })
    }

    pub(super) fn is_active(&self) -> bool {
        !FINAL_STATES.contains(&self.state.as_str())
    }
}

/// Returns the array tasks that `squeue` lists.
pub(super) fn tasks(printed: &str) -> Vec<ArrayTask> {
    printed
        .split("<task>")
        .skip(1)
        .filter_map(ArrayTask::parse)
        .collect()
}

/// Returns the job ID that `sbatch` printed and, in a federation, its cluster. Returns `None`
/// unless exactly one line is an ID.
pub(super) fn submitted(printed: &str) -> Option<(u64, Option<&str>)> {
    let mut ids = printed.lines().filter_map(|line| {
        let mut fields = line
            .trim()
            .trim_start_matches("Submitted batch job ")
            .split(';');
        Some((fields.next()?.parse().ok()?, fields.next()))
    });
    ids.next().filter(|_| ids.next().is_none())
}

/// Returns a value from the output of `scontrol show config`.
pub(super) fn setting<'a>(config: &'a str, name: &str) -> Option<&'a str> {
    config
        .lines()
        .filter_map(|line| line.split_once('='))
        .find(|(key, _)| key.trim() == name)
        .map(|(_, value)| value.trim())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn accepts_only_an_unambiguous_id() {
        for (printed, expected) in [
            ("17;east\n", Some((17, Some("east")))),
            ("Submitted batch job 17\n", Some((17, None))),
            ("5 hours left; hurry\n17\nBye\n", Some((17, None))),
            ("Balance:\n500\n17\n", None),
            ("--user=root\n", None),
            ("", None),
        ] {
            assert_eq!(submitted(printed), expected, "{printed}");
        }
    }

    #[test]
    fn skips_jobs_that_are_not_arrays() {
        assert_eq!(tasks("<task>4|N/A|PENDING|None|/run</task>\n"), []);
    }

    proptest! {
        #[test]
        fn ignores_banners(banner in "([a-z].*\n)*", job: u64, folder in "[a-z/|%\\\\ \n]*") {
            let printed = format!("{banner}{job}\n{banner}");
            prop_assert_eq!(submitted(&printed), Some((job, None)));
            let listed = tasks(&format!("{banner}<task>{job}|2|NEW|a b|{folder}</task>\n{banner}"));
            prop_assert_eq!(listed.len(), 1);
            prop_assert_eq!((listed[0].job, &listed[0].folder), (job, &folder));
            prop_assert!(listed[0].is_active());
        }
    }
}
