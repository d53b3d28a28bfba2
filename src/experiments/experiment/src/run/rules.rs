//! [`Rules`]: the number of the behaviour that decides the results of trials.
//!
//! Only the current rules are implemented. A change that gives some plan other results adds one
//! entry to [`CORRECTIONS`], with the next number. The stored runs that it affects then get a
//! warning, and cannot be resumed or merged with later ones.

mod affected_plans;

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use self::affected_plans as plans;
use super::description::RunDescription;
use super::directory::RunDirectory;
use super::stored_plan::StoredPlan;
use longhaul_core::sanitize::{OneLine, shown_path};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rules(pub(super) u32);

impl Rules {
    pub const CURRENT: Self = CORRECTIONS[CORRECTIONS.len() - 1].rules;
}

impl Default for Rules {
    fn default() -> Self {
        Self::CURRENT
    }
}

#[derive(Debug)]
struct Correction {
    /// The first rules without the error.
    rules: Rules,
    error: &'static str,
    affects: fn(&StoredPlan) -> bool,
}

/// The errors in the results of trials, in the order of their correction. "Incorrect results" in
/// `docs/reference/upgrading.md` has them too.
const CORRECTIONS: &[Correction] = &[
    Correction {
        rules: Rules(2),
        error: "with `least-outstanding`, all proxies began with the same instance",
        affects: |plan| plan.has_policy("least-outstanding") && !plan.has_field("ties"),
    },
    Correction {
        rules: Rules(2),
        error: "a strategy that never recovered got the rest of the run as its `recovery`",
        affects: plans::measures_recovery,
    },
    Correction {
        rules: Rules(2),
        error: "`pareto` had 10 % too little jitter",
        affects: |plan| plan.fields("distribution").contains(&&"pareto".into()),
    },
    Correction {
        rules: Rules(2),
        error: "the responses of services were 0.2 to 0.4 ms late",
        affects: |plan| plan.has_packets() && (plan.has("balancing") || plans::reschedules(plan)),
    },
    Correction {
        rules: Rules(3),
        error: "QEdgeProxy could keep an instance in cooldown after the removal of another",
        affects: |plan| plan.has_policy("qedgeproxy") && plan.has_event(&["remove"]),
    },
    Correction {
        rules: Rules(4),
        error: "in virtual time, one seed could give different results",
        affects: |plan| plan.has_value("testbed", "virtual"),
    },
    Correction {
        rules: Rules(4),
        error: "an event without effect, a failed command or a server that ended failed no trial",
        affects: |plan| {
            plan.has("programs.start") || (plan.has("programs") && plan.has("timeline.*"))
        },
    },
    Correction {
        rules: Rules(4),
        error: "a `rate` lost small packets, and each path over a shared link got its full rate",
        affects: plans::limits_rates,
    },
    Correction {
        rules: Rules(4),
        error: "random effects restarted when their path changed",
        affects: plans::changes_random_effects,
    },
    Correction {
        rules: Rules(4),
        error: "the `networks` of the impairment file were not delayed",
        affects: |plan| plan.files.iter().any(|file| file["networks"].is_object()),
    },
    Correction {
        rules: Rules(5),
        error: "one draw of random nodes served all repetitions",
        affects: |plan| plans::draws_nodes(plan) && !plan.has_value("redraw", false),
    },
    Correction {
        rules: Rules(5),
        error: "checks could miss stale reads, duplicates, or a system that never recovered",
        affects: plans::checks_histories,
    },
    Correction {
        rules: Rules(6),
        error: "loss, duplication and corruption hit whole segments, so TCP ran too fast",
        affects: plans::damages_packets,
    },
    Correction {
        rules: Rules(6),
        error: "the order of services and nodes in the files biased all repetitions alike",
        affects: |plan| plans::depends_on_order(plan) && !plan.has_value("redraw", false),
    },
    Correction {
        rules: Rules(6),
        error: "requests in flight at the next change could make `recovery` \"not reached\"",
        affects: plans::measures_recovery,
    },
    Correction {
        rules: Rules(6),
        error: "`scale` and `add` ended at the first `matrix` event",
        affects: plans::adjusts_matrix_events,
    },
    Correction {
        rules: Rules(6),
        error: "a metric's `where` could miss matching rows",
        affects: |plan| plan.has("programs") && plan.has_field("where"),
    },
    Correction {
        rules: Rules(6),
        error: "faults on dead or paused programs counted as injected",
        affects: |plan| plan.has("faults"),
    },
    Correction {
        rules: Rules(7),
        error: "moves ignored `startTime`",
        affects: |plan| plans::reschedules(plan) && plan.has_packets(),
    },
    Correction {
        rules: Rules(7),
        error: "placers did not see calls without sizes",
        affects: |plan| plans::reschedules(plan) && plans::has_calls_without_sizes(plan),
    },
    Correction {
        rules: Rules(7),
        error: "DREAMS moved services into domains whose managers were down",
        affects: |plan| plan.has_policy("dreams") && plan.has_event(&["fail", "cut"]),
    },
    Correction {
        rules: Rules(8),
        error: "placers without `anew` moved nothing",
        affects: plans::has_idle_placer,
    },
    Correction {
        rules: Rules(8),
        error: "`netmarks-one` moved nothing if the busiest service was pinned",
        affects: |plan| plan.has_policy("netmarks-one") && plan.has_field("pinned"),
    },
    Correction {
        rules: Rules(8),
        error: "calls without sizes cost nothing",
        affects: |plan| plan.has("placement") && plans::has_calls_without_sizes(plan),
    },
    Correction {
        rules: Rules(8),
        error: "the trigger ignored timeouts, and policies did not see the clients",
        affects: plans::reschedules,
    },
    Correction {
        rules: Rules(8),
        error: "the metric `regions` counted nodes",
        affects: plans::counts_named_regions,
    },
    Correction {
        rules: Rules(8),
        error: "if no route met `within`, the time of a decision was assumed",
        affects: plans::solves_routes,
    },
    Correction {
        rules: Rules(8),
        error: "with netem, a change of delays dropped or reordered the packets in flight",
        affects: |plan| plan.has_netem && plan.has_event(&["matrix", "link"]),
    },
    Correction {
        rules: Rules(9),
        error: "metrics left out the last row of a CSV file without a final newline",
        affects: |plan| plan.has_unterminated_results,
    },
    Correction {
        rules: Rules(9),
        error: "a correlation changed the share of the packets that its effect hit",
        affects: |plan| {
            let effects = ["loss", "duplicate", "corrupt", "reorder"];
            (effects.iter()).any(|effect| plan.has_field(&format!("{effect}Correlation")))
        },
    },
    Correction {
        rules: Rules(9),
        error: "jitter reordered packets, or lengthened the delays of a dense stream",
        affects: plans::has_jitter,
    },
    Correction {
        rules: Rules(9),
        error: "a `rate` without a `queue` held 1,000 packets, or TCP's buffers could not fill it",
        affects: plans::limits_rates,
    },
    Correction {
        rules: Rules(9),
        error: "placers moved pinned services",
        affects: |plan| plan.has("placement") && plan.fields("pinned").contains(&&true.into()),
    },
    Correction {
        rules: Rules(9),
        error: "a node could run on the host of another node or region",
        affects: |plan| {
            plan.has_value("testbed", "hosts") || plan.has_value("testbed", "kubernetes")
        },
    },
    Correction {
        rules: Rules(9),
        error: "services did not share their node's CPU",
        affects: |plan| {
            plan.has("rescheduling.service") || plan.has("rescheduling.services.*.time")
        },
    },
    Correction {
        rules: Rules(9),
        error: "`search` minimised traffic instead of the response time",
        affects: |plan| plans::reschedules(plan) && plan.has_policy("search"),
    },
];

/// The errors that affect a stored run. It is displayed as a list of them.
#[derive(Debug, Clone, Default)]
pub struct KnownErrors(Vec<&'static Correction>);

impl KnownErrors {
    fn in_plan(plan: &StoredPlan) -> Self {
        let errors = CORRECTIONS
            .iter()
            .filter(|correction| correction.rules > plan.description.rules)
            .filter(|correction| (correction.affects)(plan));
        Self(errors.collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Keeps the errors that `rules` no longer have.
    pub(crate) fn corrected_in(mut self, rules: Rules) -> Self {
        self.0.retain(|correction| correction.rules <= rules);
        self
    }

    /// Returns the warning about a run that has errors. `subject` names the run.
    pub fn warning(&self, subject: &str) -> Option<String> {
        (!self.is_empty()).then(|| {
            format!(
                "{} has known wrong results: {self}. Repeat it into a new folder; see \
                 docs/reference/upgrading.md#incorrect-results",
                OneLine(subject)
            )
        })
    }
}

impl fmt::Display for KnownErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let errors: Vec<&str> = self.0.iter().map(|correction| correction.error).collect();
        f.write_str(&errors.join("; "))
    }
}

impl RunDirectory {
    /// Returns the errors of the run's rules that affect its plan.
    pub fn known_errors(&self, description: &RunDescription) -> KnownErrors {
        if description.rules >= Rules::CURRENT {
            return KnownErrors::default();
        }
        KnownErrors::in_plan(&StoredPlan::read(self, description))
    }

    /// Returns the warning for a repeat of the run in `path`, if that has other rules.
    pub fn repeat_warning(path: &Path) -> Option<String> {
        let (run, description) = Self::for_reading(path).ok()?;
        if description.rules == Rules::CURRENT {
            return None;
        }
        let effect = if description.rules > Rules::CURRENT {
            "is from a newer version, so the results may differ"
        } else if run.known_errors(&description).is_empty() {
            "has earlier ones, but no known error of theirs affects this plan"
        } else {
            "has known wrong results, so the results may differ"
        };
        Some(format!(
            "this repeat uses the current rules; {} {effect}",
            shown_path(path)
        ))
    }
}

#[cfg(test)]
mod tests;
