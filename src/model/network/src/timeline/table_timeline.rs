//! A timeline stored as one complete impairment table per step, for testbeds whose nodes change
//! during the replay. Performs no I/O.

use std::collections::BTreeSet;

use super::{ReplaySchedule, StepSwitch, Timeline, TimelineBuilder, TimelineError};
use crate::intended::IntendedNetwork;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;
use longhaul_matrix::MatrixError;
use longhaul_shaping::Impairment;

/// The steps of a timeline, each as an impairment table keyed by region, service or node.
#[derive(Debug)]
pub struct TableTimeline {
    timeline: Timeline,
    /// The tables that steps refer to, each with the name of its file.
    files: Vec<(String, IntendedNetwork)>,
    /// Index into `files` for each step, or `None` if the timeline modifies a single file.
    file_of_step: Option<Vec<usize>>,
}

fn cut_paths(table: &IntendedNetwork) -> BTreeSet<(&NodeName, &NodeName)> {
    let names = table.matrix().names();
    (0..names.len())
        .flat_map(|from| (0..names.len()).map(move |to| (from, to)))
        .filter(|&(from, to)| from != to && table.path_intent(from, to).all.expected_loss() >= 1.0)
        .map(|(from, to)| (&names[from], &names[to]))
        .collect()
}

impl TableTimeline {
    /// Creates the tables from steps, each an instant and an index into `files`.
    pub fn from_files(
        steps: Vec<(Span, usize)>,
        files: Vec<(String, IntendedNetwork)>,
        schedule: ReplaySchedule,
    ) -> Result<Self, TimelineError> {
        // Only the timeline's instants are used, since the files may have different entries.
        let mut builder = TimelineBuilder::new(vec![NodeName::numbered(1), NodeName::numbered(2)]);
        for (at, file) in &steps {
            builder.add_network(*at, files[*file].0.clone(), vec![Impairment::default(); 4])?;
        }
        Ok(Self {
            timeline: builder.finish()?.paced(schedule)?,
            files,
            file_of_step: Some(steps.into_iter().map(|(_, file)| file).collect()),
        })
    }

    /// Creates the per-step tables from a `base` table, its file name, and a timeline of changes to
    /// it.
    pub fn from_changes(base: IntendedNetwork, file: String, timeline: Timeline) -> Self {
        Self {
            timeline,
            files: vec![(file, base)],
            file_of_step: None,
        }
    }

    pub fn switches(&self) -> impl Iterator<Item = StepSwitch> + use<> {
        let instants = self.timeline.steps().iter().map(|step| step.at).collect();
        self.timeline.pace().switches(instants)
    }

    /// Returns the steps at which a path begins to lose all packets.
    pub fn outages(&self) -> Vec<usize> {
        let by_file: Vec<_> = self
            .files
            .iter()
            .map(|(_, table)| cut_paths(table))
            .collect();
        let mut cut = BTreeSet::new();
        let mut outages = Vec::new();
        for (index, step) in self.timeline.steps().iter().enumerate() {
            let mut begins = false;
            if let Some(files) = &self.file_of_step {
                begins = !by_file[files[index]].is_subset(&cut);
                cut.clone_from(&by_file[files[index]]);
            } else {
                let names = self.files[0].1.matrix().names();
                for ((from, to), impairment) in step.paths.iter() {
                    let path = (&names[from], &names[to]);
                    if impairment.expected_loss() >= 1.0 {
                        begins |= cut.insert(path);
                    } else {
                        cut.remove(&path);
                    }
                }
            }
            outages.extend(begins.then_some(index));
        }
        outages
    }

    /// Returns the tables that the steps are based on, each with its file name.
    pub fn files(&self) -> &[(String, IntendedNetwork)] {
        &self.files
    }

    /// Returns the file name and the table of a step.
    pub fn table(&self, step: usize) -> Result<(String, IntendedNetwork), MatrixError> {
        if let Some(files) = &self.file_of_step {
            return Ok(self.files[files[step]].clone());
        }
        let (file, base) = &self.files[0];
        let network = self.timeline.intent(step);
        Ok((file.clone(), base.clone().with_network(network)?))
    }
}
