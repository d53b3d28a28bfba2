//! Gives each repetition its own nodes for events with `between: random`.

use std::collections::BTreeSet;
use std::path::Path;

use super::runner::ExecuteError;
use crate::kind_traits::Trial;
use crate::plan::document::PlanValueOverrides;
use crate::result_table::ResultTable;
use crate::trial_outcome::TrialOutcome;
use crate::trials::{Plan, build};

impl Plan {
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
            ..PlanValueOverrides::default()
        };
        let read = |file: &Path| match self.files.get(file) {
            Some(bytes) => Ok(bytes.clone()),
            None => longhaul_formats::read_bytes(&self.folder.join(file)),
        };
        let (mut point, _) = build::point(
            text,
            overrides,
            &read,
            &mut BTreeSet::new(),
            &mut BTreeSet::new(),
        )
        .map_err(|error| {
            let error = error.in_file(Path::new("the plan"));
            ExecuteError::Failed(format!("with the nodes drawn for this repetition: {error}"))
        })?;
        point.varied.clone_from(&trial.point.varied);
        let mut outcome = execute(&Trial {
            point: &point,
            ..*trial
        })?;
        let drawn = (point.scenario.describe().into_iter())
            .zip(trial.point.scenario.describe())
            .filter(|(drawn, planned)| drawn != planned);
        outcome.evidence.push(ResultTable {
            name: "drawn-events".to_owned(),
            columns: vec!["time".to_owned(), "event".to_owned()],
            rows: drawn.map(|((time, event), _)| vec![time, event]).collect(),
        });
        Ok(outcome)
    }
}
