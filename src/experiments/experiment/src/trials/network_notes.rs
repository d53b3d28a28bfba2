//! Notes on the networks of a plan: how their files were read, and what has no effect.

use std::collections::BTreeSet;

use super::resolved_plan::Plan;
use crate::plan::document::{PlanDocument, TopologyDocument};
use crate::plan::kind_section::parse;
use crate::plan::value_override::applied_with_note;
use crate::plan::{PlanOverride, Topology, sweep};

impl Plan {
    /// Returns the distinct notes on the topologies and scenarios of all sweep points.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = self.profile_notes().unwrap_or_default();
        for point in &self.points {
            for topology in &point.topologies {
                let own = topology_notes(topology).into_iter();
                notes.extend(own.map(|note| format!("topology {}: {note}", topology.name)));
            }
            notes.extend(point.scenario.notes());
            // A periodic event repeats its matrix under many labels.
            let mut seen = BTreeSet::new();
            for (label, matrix) in point.scenario.later_delays() {
                let new = matrix.remarks().iter().filter(|note| seen.insert(*note));
                notes.extend(new.map(|note| format!("{label}: {note}")));
            }
        }
        if !self.draws.redraw && self.draws.is_empty() {
            notes.push("`redraw` has no effect, as the plan draws no nodes for instances, clients or events".to_owned());
        }
        let mut seen = BTreeSet::new();
        notes.retain(|note| seen.insert(note.clone()));
        notes
    }

    /// Returns the plan with its overrides, and a warning if they have changed its claims. Returns
    /// `None` if it was not loaded from a text.
    fn document(&self) -> Option<(PlanDocument, Option<&'static str>)> {
        let overrides: Vec<_> = self.settings.iter().map(PlanOverride::from_words).collect();
        let (text, skipped) =
            applied_with_note(&parse(self.text.as_bytes()).ok()?, &overrides).ok()?;
        Some((parse(text.as_bytes()).ok()?, skipped))
    }

    fn profile_notes(&self) -> Option<Vec<String>> {
        let topologies = self.document()?.0.topologies?.value;
        Some(
            topologies
                .iter()
                .filter_map(TopologyDocument::profile_note)
                .collect(),
        )
    }

    /// Returns the warnings about a sweep that covers less than the claims may suggest.
    pub(super) fn sweep_warnings(&self) -> Option<Vec<String>> {
        let (document, skipped) = self.document()?;
        let topologies = &document.topologies.as_ref()?.value;
        let names: Vec<String> = topologies
            .iter()
            .enumerate()
            .map(|(index, topology)| topology.name(index))
            .collect();
        let unswept = sweep::unswept_note(&document.sweep, &names);
        Some(
            unswept
                .into_iter()
                .chain(skipped.map(str::to_owned))
                .collect(),
        )
    }
}

fn topology_notes(topology: &Topology) -> Vec<String> {
    match &topology.impaired {
        Some(intended) => intended.input_notes(),
        None => topology.matrix.remarks().to_vec(),
    }
}
