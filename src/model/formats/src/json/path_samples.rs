//! [`PathSamples`]: collects delays by endpoint names and builds a matrix.

use std::collections::{BTreeSet, HashMap};

use super::error::JsonProblem;
use super::ordered_value::OrderedJson;
use super::unit_annotations::latency;
use crate::csv::delay_cell::excerpt;
use crate::error::Problem;
use crate::graph::{EdgeAttributeKind, LatencyKey, LatencyParser};
use crate::interpretation_notes;
use longhaul_core::percentiles::median_ns;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_matrix::{DelayMatrix, MAX_NODES, MatrixError};
use longhaul_sheet::is_missing_value;

/// The delay samples collected for each path, and the nodes in order of first appearance.
#[derive(Default)]
pub(super) struct PathSamples {
    names: Vec<NodeName>,
    indices: HashMap<NodeName, NodeIndex>,
    /// The index of each normalised name, for detecting near-duplicates.
    folded: HashMap<String, NodeIndex>,
    samples: Vec<DelaySample>,
    self_values: usize,
    /// The keys of numbers beside the latency of a path.
    pub(super) unused: BTreeSet<String>,
}

impl PathSamples {
    /// Returns the index of the node `name`, adding it if it is new.
    pub(super) fn place(&mut self, name: &str) -> Result<NodeIndex, Problem> {
        let name: NodeName = name.parse()?;
        if let Some(index) = self.indices.get(&name) {
            return Ok(*index);
        }
        let next = self.names.len();
        if next == MAX_NODES {
            return Err(Problem::TooManyNodes);
        }
        if let Some(like) = self.folded.insert(name.folded(), next) {
            let name = excerpt(name.as_str());
            let like = excerpt(self.names[like].as_str());
            return Err(JsonProblem::Alike { name, like }.into());
        }
        self.names.push(name.clone());
        self.indices.insert(name, next);
        Ok(next)
    }

    /// Adds a node for each column name and returns their indices. Fails on duplicates.
    pub(super) fn columns(&mut self, names: &[String]) -> Result<Vec<NodeIndex>, Problem> {
        let mut indices = Vec::new();
        for name in names {
            let index = self.place(name)?;
            if index < indices.len() {
                return Err(Problem::DuplicateName {
                    name: self.names[index].clone(),
                    first: index + 1,
                });
            }
            indices.push(index);
        }
        Ok(indices)
    }

    /// Adds a sample: a number, a string with a unit, or an edge's attributes. Missing values are
    /// ignored.
    pub(super) fn add(
        &mut self,
        ends: (NodeIndex, NodeIndex),
        value: &OrderedJson,
        latency_key: LatencyKey,
        latencies: &mut LatencyParser,
    ) -> Result<(), Problem> {
        let (meaning, value) = if let OrderedJson::Object(entries) = value {
            for (key, value) in entries {
                if !self.unused.contains(key)
                    && EdgeAttributeKind::from_key(key).is_none()
                    && value.is_amount()
                {
                    self.unused.insert(key.clone());
                }
            }
            latency(value, latencies)?.ok_or(JsonProblem::Shape)?
        } else {
            (latency_key, value)
        };
        let text = match value {
            OrderedJson::Null => return Ok(()),
            OrderedJson::Text(text) if is_missing_value(text) => return Ok(()),
            value => value.scalar().ok_or(JsonProblem::Shape)?,
        };
        if ends.0 == ends.1 {
            self.self_values += usize::from(text != "0");
            return Ok(());
        }
        let delay = latencies.read(&text, meaning)?;
        self.samples.push((ends.0, ends.1, delay));
        Ok(())
    }

    /// Builds the matrix from the median of each path. A round trip given in only one direction is
    /// used for both.
    pub(super) fn matrix(self, round_trips: bool) -> Result<DelayMatrix, Problem> {
        let n = self.names.len();
        if n < 2 {
            return Err(MatrixError::TooFewNodes(n).into());
        }
        let (medians, several) = medians(self.samples);
        // Not preallocated, because a short file may name many nodes.
        let mut delays = Vec::new();
        let mut filled = Vec::new();
        for index in 0..n * n {
            let from = index / n;
            let to = index % n;
            if from == to {
                delays.push(Delay::ZERO);
                continue;
            }
            let there = find_delay(&medians, from, to);
            filled.extend(there.is_none().then_some((from, to)));
            let delay = there.or_else(|| find_delay(&medians, to, from).filter(|_| round_trips));
            delays.push(delay.ok_or_else(|| JsonProblem::Missing {
                from: excerpt(self.names[from].as_str()),
                to: excerpt(self.names[to].as_str()),
            })?);
        }
        let mut matrix = DelayMatrix::new(self.names, delays)?;
        if let Some(note) = interpretation_notes::filled_paths(matrix.names(), &filled) {
            matrix.remark(note);
        }
        let comments = &mut matrix.metadata.comments;
        if several > 0 {
            let paths = interpretation_notes::counted(several, "path");
            comments.push(format!("used the median for {paths} with several values"));
        }
        if !filled.is_empty() {
            let paths = interpretation_notes::counted(filled.len(), "path");
            comments.push(format!(
                "filled: {paths} without a value, copied from the reverse path"
            ));
        }
        if self.self_values > 0 {
            let values = interpretation_notes::counted(self.self_values, "value");
            comments.push(format!("dropped: {values} from a node to itself"));
        }
        Ok(matrix)
    }
}

type DelaySample = (NodeIndex, NodeIndex, Delay);

fn find_delay(medians: &[DelaySample], from: NodeIndex, to: NodeIndex) -> Option<Delay> {
    medians
        .binary_search_by_key(&(from, to), |(from, to, _)| (*from, *to))
        .ok()
        .map(|index| medians[index].2)
}

/// Returns the median of each path, sorted by path, and the number of paths with several samples.
fn medians(mut samples: Vec<DelaySample>) -> (Vec<DelaySample>, usize) {
    samples.sort_unstable();
    let mut several = 0;
    let mut medians = Vec::new();
    for samples in samples.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
        several += usize::from(samples.len() > 1);
        let (from, to, _) = samples[0];
        let median = median_ns(samples, |(_, _, delay)| delay.as_nanos());
        medians.push((from, to, Delay::from_nanos(median)));
    }
    (medians, several)
}
