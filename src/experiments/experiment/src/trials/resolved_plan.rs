//! [`Plan`]: a validated plan with the scenario of each sweep point.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::kind_traits::SweepPoint;
use crate::plan::{Claim, CrossCheckBound, CustomFigure, NodeDraws, TestbedKind, TestbedOptions};
use crate::time_scale::TimeScale;
use longhaul_core::message::{Message, Role};
use longhaul_core::units::Moment;

/// A validated plan, from which all trials follow.
///
/// A loaded plan has at least one sweep point, and `options` has one entry for each. `text`,
/// `settings` and `files` hold the inputs from which it was built, so that a run can store them.
/// The default value has no points and no trials.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Plan {
    pub name: String,
    pub question: String,
    pub testbed: TestbedKind,
    pub seed: u64,
    /// Number of repetitions of each strategy on each topology, each with different random numbers.
    pub repetitions: u32,
    /// The only trial that runs, unless the command line selects others.
    pub trial: Option<String>,
    pub(crate) draws: NodeDraws,
    /// The text of each sweep point, if trials draw their own nodes for `between: random`.
    pub(crate) point_texts: Vec<Vec<u8>>,
    /// True if trials draw faults.
    pub has_faults: bool,
    /// Plan seconds per testbed second, for testbeds that have their own clock.
    pub time_scale: TimeScale,
    /// Points of the sweep; the first is the plan as written.
    pub points: Vec<SweepPoint>,
    /// The testbed's options at each point.
    pub options: Vec<TestbedOptions>,
    pub claims: Vec<Claim>,
    pub(crate) figures: Vec<CustomFigure>,
    /// Maximum deviations of lab results from simulation. If there are any, trials are also
    /// simulated.
    pub cross_check: Vec<CrossCheckBound>,
    /// The folder that contains the plan.
    pub folder: PathBuf,
    /// The contents of the files that the plan refers to, keyed by path.
    pub files: BTreeMap<PathBuf, Vec<u8>>,
    /// The plan's original text, which is stored in the run directory.
    pub text: String,
    /// Plan values that this run overrides, as `(path, value)` pairs.
    pub settings: Vec<(String, String)>,
    /// The warnings, and the refusals as failures. They have no labels.
    pub(crate) warnings: BTreeSet<Message>,
    /// The labels of the events in the plan as written.
    pub(crate) event_labels: Vec<(Moment, String)>,
}

impl Plan {
    /// Returns the warnings about fields that have no effect, or less than they suggest.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.texts_with(Role::Warning);
        warnings.extend(self.sweep_warnings().unwrap_or_default());
        warnings
    }

    /// Returns the reasons for which the results would mislead. Only a stored run may have any.
    pub fn refusals(&self) -> Vec<String> {
        self.texts_with(Role::Failure)
    }

    fn texts_with(&self, role: Role) -> Vec<String> {
        let messages = self.warnings.iter().filter(|message| message.role == role);
        messages.map(|message| message.text.clone()).collect()
    }
}
