//! [`LoadedTimeline`]: binds the files of a replay to the nodes of a testbed.

use super::TimelineLoadError;
use crate::NetworkFileSettings;
use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;
use longhaul_network::intended::IntendedNetwork;
use longhaul_network::timeline::{
    MAX_SWITCHES, ReplaySchedule, TableTimeline, Timeline, TimelineBuilder, Trace, TraceBaseline,
};
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::in_order;

/// A timeline whose files have been read, but that is not yet bound to the nodes of a testbed.
pub struct LoadedTimeline {
    pub(super) source: TimelineSource,
    pub(super) schedule: ReplaySchedule,
}

pub(super) enum TimelineSource {
    Matrices(MatrixSchedule),
    Trace(Trace, Option<TraceBaseFile>),
}

/// The file name and content of the base of a trace.
pub(super) type TraceBaseFile = Box<(String, IntendedNetwork)>;

/// The steps of a schedule. Each file is stored once, however many steps use it.
pub(super) struct MatrixSchedule {
    /// Start time and index into `files` of each step.
    pub(super) steps: Vec<(Span, usize)>,
    /// Base name and content of each file.
    pub(super) files: Vec<(String, IntendedNetwork)>,
}

impl LoadedTimeline {
    /// Fails if the timeline has too many steps to be sent to an agent in a single message.
    pub fn check_length(&self) -> Result<(), TimelineLoadError> {
        let switches = match &self.source {
            TimelineSource::Trace(trace, _) => trace.instants().len(),
            TimelineSource::Matrices(matrices) => matrices.steps.len(),
        };
        if switches > MAX_SWITCHES {
            return Err(TimelineLoadError::TooManySwitches(switches));
        }
        Ok(())
    }

    /// Converts every region-to-region matrix into a node-to-node matrix, using `by_region`.
    pub fn expand_regions(
        mut self,
        by_region: impl Fn(IntendedNetwork, &str) -> Result<IntendedNetwork, TestbedError>,
    ) -> Result<Self, TestbedError> {
        match &mut self.source {
            TimelineSource::Matrices(matrices) => {
                for (name, intended) in &mut matrices.files {
                    *intended = by_region(intended.clone(), name)?;
                }
            }
            TimelineSource::Trace(_, Some(base)) => {
                let (name, intended) = &mut **base;
                *intended = by_region(intended.clone(), name)?;
            }
            TimelineSource::Trace(_, None) => {}
        }
        Ok(self)
    }

    pub fn has_links(&self) -> bool {
        match &self.source {
            TimelineSource::Matrices(all) => all.files.iter().any(|(_, file)| file.has_links()),
            TimelineSource::Trace(_, base) => base.as_ref().is_some_and(|base| base.1.has_links()),
        }
    }

    pub fn changes_links(&self) -> bool {
        matches!(&self.source, TimelineSource::Trace(trace, _) if trace.changes_links())
    }

    /// Returns a note if links have rates that their paths do not share.
    pub fn unshared_note(&self) -> Option<Message> {
        match &self.source {
            TimelineSource::Matrices(all) => {
                all.files.iter().find_map(|(_, file)| file.unshared_note())
            }
            TimelineSource::Trace(_, base) => base.as_ref()?.1.unshared_note(),
        }
    }

    /// Returns a warning if a trace has a burst length without loss. A trace without a base of its
    /// own modifies `fallback`.
    pub fn burst_length_warning(&self, fallback: Option<&IntendedNetwork>) -> Option<String> {
        match &self.source {
            TimelineSource::Trace(trace, Some(base)) => trace.burst_length_warning(Some(&base.1)),
            TimelineSource::Trace(trace, None) => trace.burst_length_warning(fallback),
            TimelineSource::Matrices(_) => None,
        }
    }

    /// Returns the settings that do not change over time.
    pub fn settings(&self) -> NetworkFileSettings {
        match &self.source {
            TimelineSource::Trace(trace, base) => {
                let mut settings = NetworkFileSettings::new(base.as_deref());
                settings.notes.extend_from_slice(trace.notes());
                settings
            }
            TimelineSource::Matrices(matrices) => NetworkFileSettings::new(&matrices.files),
        }
    }

    /// Returns the names of the nodes in the timeline.
    pub fn names(&self) -> Vec<NodeName> {
        match &self.source {
            TimelineSource::Trace(_, Some(base)) => base.1.matrix().names().to_vec(),
            TimelineSource::Trace(trace, None) => trace.names(),
            TimelineSource::Matrices(matrices) => matrices
                .files
                .first()
                .map_or(vec![], |(_, intended)| intended.matrix().names().to_vec()),
        }
    }

    /// Returns the steps as complete tables, which can be applied to any set of nodes. A trace
    /// without a base matrix modifies `base`.
    pub fn tables(
        self,
        base: &IntendedNetwork,
        name: &str,
    ) -> Result<TableTimeline, TimelineLoadError> {
        let (trace, base) = match self.source {
            TimelineSource::Matrices(MatrixSchedule { steps, files }) => {
                return Ok(TableTimeline::from_files(steps, files, self.schedule)?);
            }
            TimelineSource::Trace(trace, Some(own)) => (trace, own.1),
            TimelineSource::Trace(trace, None) => (trace, base.clone()),
        };
        let names = base.matrix().names().to_vec();
        let timeline =
            Timeline::from_trace_over(names, &trace, &TraceBaseline::from_intended(&base))?;
        Ok(TableTimeline::from_changes(
            base,
            name.to_owned(),
            timeline.paced(self.schedule)?,
        ))
    }

    /// Builds the timeline for the nodes in `names`. Error messages use `owner` to describe where
    /// those nodes come from.
    pub fn timeline(self, names: &[NodeName], owner: &str) -> Result<Timeline, TimelineLoadError> {
        let timeline = match self.source {
            TimelineSource::Trace(trace, None) => Timeline::from_trace(names.to_vec(), &trace)?,
            TimelineSource::Trace(trace, Some(base)) => {
                let (name, base) = *base;
                let base = TraceBaseline::from_intended(&in_order(names, owner, base, &name)?);
                Timeline::from_trace_over(names.to_vec(), &trace, &base)?
            }
            TimelineSource::Matrices(MatrixSchedule { steps, files }) => {
                let mut builder = TimelineBuilder::new(names.to_vec());
                for (at, index) in steps {
                    let (name, intended) = &files[index];
                    let intended = in_order(names, owner, intended.clone(), name)?;
                    builder.add_intent(at, name.clone(), intended.to_network())?;
                }
                builder.finish()?
            }
        };
        Ok(timeline.paced(self.schedule)?)
    }
}
