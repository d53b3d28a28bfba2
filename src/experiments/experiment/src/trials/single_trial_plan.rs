//! Rewrites a plan so that its random choices are fixed for one trial.

use super::resolved_plan::Plan;
use crate::plan::document::{FAULTS, PlanDocument, TIMELINE};
use crate::plan::kind_section::parse;
use crate::plan::value_override::applied;
use crate::plan::{DocumentTree, FixedFault, PlanOverride, TrialId, sweep, yaml_writer};

/// The fields that have no meaning for a single trial with fixed faults.
const DROPPED: [&str; 5] = [FAULTS, "sweep", "claims", "figures", "mainFigure"];

impl Plan {
    /// Returns the plan's text with its settings applied.
    fn applied_text(&self) -> Option<String> {
        let overrides: Vec<_> = self.settings.iter().map(PlanOverride::from_words).collect();
        applied(&parse(self.text.as_bytes()).ok()?, &overrides).ok()
    }

    /// Returns the text of a plan that runs only the trial `id`, with `faults` in its timeline
    /// instead of drawn ones. The trial keeps its random numbers.
    pub(crate) fn with_fixed_faults(&self, id: TrialId, faults: &[FixedFault]) -> Option<String> {
        let mut text = self.applied_text()?;
        if id.point > 0 {
            let document: PlanDocument = parse(text.as_bytes()).ok()?;
            let points = sweep::varied(&parse(text.as_bytes()).ok()?, &document.sweep).ok()?;
            text = points.into_iter().nth(id.point - 1)?.text;
        }
        let mut tree: DocumentTree = parse(text.as_bytes()).ok()?;
        tree.insert("repetitions", (id.repetition + 1).into());
        tree.insert("trial", TrialId { point: 0, ..id }.to_string().into());
        let mut timeline = match tree.part_mut(TIMELINE) {
            Some(DocumentTree::List(entries)) => std::mem::take(entries),
            _ => Vec::new(),
        };
        timeline.extend(faults.iter().map(FixedFault::entry));
        let DocumentTree::Fields(mut fields) = tree else {
            return None;
        };
        fields.retain(|(name, _)| name != TIMELINE && !DROPPED.contains(&name.as_str()));
        fields.push((TIMELINE.to_owned(), DocumentTree::List(timeline)));
        Some(yaml_writer::document(&fields))
    }
}
