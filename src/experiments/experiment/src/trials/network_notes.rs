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
        let mut notes = self.notes_on_text().unwrap_or_default();
        for point in &self.points {
            for topology in &point.topologies {
                let own = self.topology_notes(topology).into_iter();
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
        if !self.time_scale.is_one() {
            notes.push("`timeScale` does not scale TCP's timers; if the plan loses packets or cuts paths, run it at `timeScale: 1`".to_owned());
        }
        if !self.draws.redraw && self.draws.is_empty() {
            notes.push("`redraw` has no effect, as the plan draws no nodes for instances, clients or events".to_owned());
        }
        let mut seen = BTreeSet::new();
        notes.retain(|note| seen.insert(note.clone()));
        notes
    }

    /// Returns the notes on how the plan is written, or `None` if it was not loaded from a text.
    fn notes_on_text(&self) -> Option<Vec<String>> {
        let overrides: Vec<_> = self.settings.iter().map(PlanOverride::from_words).collect();
        let (text, skipped) =
            applied_with_note(&parse(self.text.as_bytes()).ok()?, &overrides).ok()?;
        let document: PlanDocument = parse(text.as_bytes()).ok()?;
        let topologies = &document.topologies.as_ref()?.value;
        let names: Vec<String> = topologies
            .iter()
            .enumerate()
            .map(|(index, topology)| topology.name(index))
            .collect();
        let mut notes: Vec<String> = topologies
            .iter()
            .filter_map(TopologyDocument::profile_note)
            .collect();
        notes.extend(sweep::unswept_note(&document.sweep, &names));
        notes.extend(skipped.map(str::to_owned));
        Some(notes)
    }

    fn topology_notes(&self, topology: &Topology) -> Vec<String> {
        let Some(intended) = &topology.impaired else {
            return topology.matrix.remarks().to_vec();
        };
        let mut notes = intended.input_notes();
        if !self.testbed.is_simulated() {
            notes.extend(intended.long_queue_remark());
        }
        for (field, is_set) in [
            ("mtu", intended.mtu().is_some()),
            ("tcp", topology.tcp().is_some()),
        ] {
            if is_set && !self.testbed.is_lab() {
                notes.push(format!(
                    "`{field}:` applies only to labs, and has no effect on this testbed"
                ));
            }
        }
        notes
    }
}
