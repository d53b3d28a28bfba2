//! The nodes that a plan draws at random, and whether each repetition draws its own.
//!
//! Versions up to 0.4.0 drew them once per topology, so that the seed alone could change a verdict.
//! Their runs keep those draws when they are resumed or repeated.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::document::PlanValueOverrides;
use super::{Plan, Trial, build};
use crate::result_table::ResultTable;
use crate::run::ExecuteError;
use crate::trial_outcome::TrialOutcome;

/// How nodes are drawn if a plan has no field `redraw`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DrawDefault {
    #[default]
    EachRepetition,
    /// Once per topology, as up to 0.4.0.
    Once,
}

/// The purpose for which a scenario draws nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum NodeDraw {
    Instances,
    /// The nodes on which clients join or leave.
    Clients,
    /// The nodes of `between: random`.
    Links,
    Failures,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDraws {
    pub(crate) drawn: BTreeSet<NodeDraw>,
    /// True if each repetition has its own draws.
    pub(crate) redraw: bool,
}

impl NodeDraws {
    /// Returns `true` if the trials differ from those with a single draw.
    pub(crate) fn vary(&self) -> bool {
        self.redraw && !self.drawn.is_empty()
    }
}

impl Plan {
    /// Returns `true` if each repetition has its own [layout](Trial::layout).
    pub(crate) fn redraws_layout(&self) -> bool {
        self.draws.as_ref().is_some_and(|draws| draws.redraw)
    }

    /// Returns `true` if trials need [`Self::with_drawn_links`].
    pub(crate) fn has_redrawn_links(&self) -> bool {
        !self.point_texts.is_empty()
    }

    /// Calls `execute` with a trial whose events have the random nodes of its repetition. The
    /// effects of link events are computed with the scenario, which is therefore built again.
    pub(crate) fn with_drawn_links(
        &self,
        trial: &Trial,
        execute: impl FnOnce(&Trial) -> Result<TrialOutcome, ExecuteError>,
    ) -> Result<TrialOutcome, ExecuteError> {
        let Some(text) = self.point_texts.get(trial.id.point) else {
            return execute(trial);
        };
        let overrides = PlanValueOverrides {
            seed: Some(trial.streams.seed() >> 1),
            redraw: Some(false),
            draws: self
                .draws
                .as_ref()
                .map_or(DrawDefault::Once, |_| DrawDefault::default()),
            ..PlanValueOverrides::default()
        };
        let read = |file: &Path| match self.files.get(file) {
            Some(bytes) => Ok(bytes.clone()),
            None => longhaul_formats::read_bytes(&self.folder.join(file)),
        };
        let (mut point, _) =
            build::point(text, overrides, &read, &mut BTreeSet::new()).map_err(|error| {
                let error = error.in_file(Path::new("the plan"));
                ExecuteError::Failed(format!("with the nodes drawn for this repetition: {error}"))
            })?;
        point.varied.clone_from(&trial.point.varied);
        let mut outcome = execute(&Trial {
            point: &point,
            ..*trial
        })?;
        let drawn = (point.scenario.words().into_iter())
            .zip(trial.point.scenario.words())
            .filter(|(drawn, planned)| drawn != planned);
        outcome.evidence.push(ResultTable {
            name: "drawn-events".to_owned(),
            columns: vec!["time".to_owned(), "event".to_owned()],
            rows: drawn.map(|((time, event), _)| vec![time, event]).collect(),
        });
        Ok(outcome)
    }
}
