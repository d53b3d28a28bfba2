//! [`ReplaySteps`]: compact storage for the steps of one node's timeline. Performs no I/O.
//!
//! A trace can have hundreds of thousands of steps, so they are unpacked only one at a time.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::protocol::ReplayStep;
use longhaul_core::units::Span;
use longhaul_shaping::{ImpairmentPool, PackedImpairment, PacketSelector, RowChange, RowPath};

/// A sequence of [`ReplayStep`]s, which is serialized as a list of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplaySteps {
    steps: Vec<PackedStep>,
    /// The concatenated names of all steps.
    names: String,
    /// The concatenated paths of all steps.
    paths: Vec<Arc<PackedPath>>,
    /// The changes without their paths, each with the index of the step from which it applies.
    rests: Vec<(usize, RowChange)>,
}

/// A path, which all steps with the same values share.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PackedPath {
    impairment: PackedImpairment,
    selectors: Arc<[PacketSelector]>,
}

/// A step whose name and paths start where those of the previous step end.
#[derive(Debug, Clone, PartialEq, Eq)]
struct PackedStep {
    at: Span,
    name_end: usize,
    paths_end: usize,
}

impl ReplaySteps {
    pub fn len(&self) -> usize {
        self.steps.len()
    }

    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    pub fn first(&self) -> Option<ReplayStep> {
        self.get(0)
    }

    pub fn get(&self, index: usize) -> Option<ReplayStep> {
        (index < self.len()).then(|| self.unpack(index))
    }

    pub fn iter(&self) -> impl Iterator<Item = ReplayStep> {
        (0..self.len()).map(move |index| self.unpack(index))
    }

    /// Returns the time of each step within a pass.
    pub fn instants(&self) -> Vec<Span> {
        self.steps.iter().map(|step| step.at).collect()
    }

    /// Returns the step at `index`, which must exist.
    pub(crate) fn unpack(&self, index: usize) -> ReplayStep {
        let step = &self.steps[index];
        let previous = self.steps[..index].last();
        let name_start = previous.map_or(0, |previous| previous.name_end);
        let paths_start = previous.map_or(0, |previous| previous.paths_end);
        let rest = self.rests.partition_point(|(first, _)| *first <= index) - 1;
        let mut change = self.rests[rest].1.clone();
        *paths_mut(&mut change) = self.paths[paths_start..step.paths_end]
            .iter()
            .map(|path| RowPath {
                selectors: path.selectors.to_vec(),
                impairment: path.impairment.unpack(),
            })
            .collect();
        ReplayStep {
            at: step.at,
            name: self.names[name_start..step.name_end].to_owned(),
            change,
        }
    }
}

fn paths_mut(change: &mut RowChange) -> &mut Vec<RowPath> {
    let (RowChange::Whole(row) | RowChange::Paths(row)) = change;
    &mut row.paths
}

#[derive(Default)]
struct StepPacker {
    packed: ReplaySteps,
    impairments: ImpairmentPool,
    selectors: BTreeSet<Arc<[PacketSelector]>>,
    paths: BTreeSet<Arc<PackedPath>>,
}

impl StepPacker {
    fn push(&mut self, mut step: ReplayStep) {
        for path in std::mem::take(paths_mut(&mut step.change)) {
            let path = PackedPath {
                impairment: self.impairments.pack(path.impairment),
                selectors: intern(&mut self.selectors, path.selectors.into()),
            };
            self.packed
                .paths
                .push(intern(&mut self.paths, Arc::new(path)));
        }
        self.packed.names.push_str(&step.name);
        let rests = &mut self.packed.rests;
        if rests.last().is_none_or(|(_, rest)| *rest != step.change) {
            rests.push((self.packed.steps.len(), step.change));
        }
        self.packed.steps.push(PackedStep {
            at: step.at,
            name_end: self.packed.names.len(),
            paths_end: self.packed.paths.len(),
        });
    }
}

fn intern<T: Ord + ?Sized>(pool: &mut BTreeSet<Arc<T>>, value: Arc<T>) -> Arc<T> {
    if let Some(known) = pool.get(&value) {
        return Arc::clone(known);
    }
    pool.insert(Arc::clone(&value));
    value
}

impl FromIterator<ReplayStep> for ReplaySteps {
    fn from_iter<I: IntoIterator<Item = ReplayStep>>(steps: I) -> Self {
        let steps = steps.into_iter();
        let mut packer = StepPacker::default();
        packer.packed.steps.reserve_exact(steps.size_hint().0);
        for step in steps {
            packer.push(step);
        }
        packer.packed
    }
}

impl Serialize for ReplaySteps {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for ReplaySteps {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(StepPacker::default())
    }
}

impl<'de> Visitor<'de> for StepPacker {
    type Value = ReplaySteps;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut steps: A) -> Result<ReplaySteps, A::Error> {
        while let Some(step) = steps.next_element()? {
            self.push(step);
        }
        Ok(self.packed)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::protocol::ReplayRequest;
    use crate::protocol::Request;
    use longhaul_core::json;
    use longhaul_core::units::Delay;
    use longhaul_shaping::timeline::ReplaySchedule;
    use longhaul_shaping::{BackendChoice, Impairment, Row};

    fn step(number: u64) -> ReplayStep {
        let paths = (0..number % 3).map(|host| RowPath {
            selectors: vec![format!("10.0.0.{host}").parse().unwrap()],
            impairment: Impairment::delay(Delay::from_millis(number + host)),
        });
        let row: Row = paths.collect();
        ReplayStep {
            at: Span::from_millis(number),
            name: format!("→ {number}"),
            change: match number {
                0..3 => RowChange::Whole(Row {
                    seed: Some(number),
                    ..row
                }),
                _ => RowChange::Paths(row),
            },
        }
    }

    #[test]
    fn packed_steps_keep_their_content_and_format() {
        let plain: Vec<ReplayStep> = (0..30).map(step).collect();
        let text = serde_json::to_string(&plain).unwrap();
        let steps: ReplaySteps = json::from_str(&text).unwrap();
        assert_eq!(steps.iter().collect::<Vec<_>>(), plain);
        assert_eq!(steps.get(30), None);
        assert_eq!(serde_json::to_string(&steps).unwrap(), text);
        assert_eq!(steps.rests.len(), 4);
        assert_eq!(Arc::strong_count(&steps.paths[0].selectors), 20);
    }

    #[test]
    fn forwarding_leaves_replay_request_unchanged() {
        let request = Request::Replay(ReplayRequest {
            name: "day".to_owned(),
            steps: (0..5).map(step).collect(),
            intent: Box::default(),
            pace: ReplaySchedule::default(),
            backend: BackendChoice::Auto,
        });
        let text = serde_json::to_string(&request).unwrap();
        let forwarded: Request = json::from_str(&text).unwrap();
        assert_eq!(serde_json::to_string(&forwarded).unwrap(), text);
    }

    #[test]
    fn repeated_paths_are_stored_once() {
        let steps: ReplaySteps = [4, 7, 4].into_iter().map(step).collect();
        assert!(Arc::ptr_eq(&steps.paths[0], &steps.paths[2]));
        assert_eq!(steps.get(1), Some(step(7)));
    }
}
