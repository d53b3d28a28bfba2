//! Pools the results of all logs by node pair and builds the matrix.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::PingProblem;
use super::host_results::{CombinedPingResults, PingTarget, PingedHost};
use crate::address_list::{AddressList, assumption_note, parse_address};
use crate::error::{Problem, ReadError};
use crate::interpretation_notes::drop_jitter;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Rtt};
use longhaul_matrix::{DelayMatrix, MAX_NODES, half};

type NodePair = (NodeIndex, NodeIndex);

/// The combined results of all ping runs from one node to another.
#[derive(Default)]
struct PathMeasurement {
    results: CombinedPingResults,
    /// The target host, taken from the first run that names it and has replies.
    host: Option<PingedHost>,
    /// File and line of the first run.
    file: String,
    line: u64,
    /// The reason why an mtr report has no result.
    route_ended: Option<PingProblem>,
    has_mtr_average: bool,
    has_other_average: bool,
}

pub(super) struct PingResultCollector {
    names: Vec<NodeName>,
    indices: HashMap<NodeName, NodeIndex>,
    addresses: AddressList,
    listed: HashSet<NodeName>,
    measurement: BTreeMap<NodePair, PathMeasurement>,
    /// A note about the first address that was assumed to be a lab's default address.
    assumption: Option<String>,
    pooled: Option<String>,
}

impl PingResultCollector {
    pub(super) fn new(addresses: AddressList) -> Self {
        Self {
            names: Vec::new(),
            indices: HashMap::new(),
            listed: addresses.names().cloned().collect(),
            addresses,
            measurement: BTreeMap::new(),
            assumption: None,
            pooled: None,
        }
    }

    pub(super) fn node_index(&mut self, name: &NodeName) -> NodeIndex {
        *self.indices.entry(name.clone()).or_insert_with(|| {
            self.names.push(name.clone());
            self.names.len() - 1
        })
    }

    /// Adds the results for one pinged host. `to` is that host's node, if it was given on the
    /// command line.
    pub(super) fn add(
        &mut self,
        file: &str,
        from: &NodeName,
        to: Option<&NodeName>,
        target: &PingTarget,
    ) -> Result<(), Problem> {
        let last_hop = target.last_hop.as_ref();
        let route_ended = match last_hop.and_then(|route| route.check_end(to).err()) {
            Some(problem) if to.is_none() && !target.is_identified() => return Err(problem.into()),
            ended => ended,
        };
        let name = match to {
            Some(name) => name.clone(),
            None => self.resolve(target)?,
        };
        let path = (self.node_index(from), self.node_index(&name));
        if path.0 == path.1 {
            return Ok(());
        }
        let measurement = self
            .measurement
            .entry(path)
            .or_insert_with(|| PathMeasurement {
                file: file.to_owned(),
                line: target.line,
                ..PathMeasurement::default()
            });
        if route_ended.is_some() {
            measurement.route_ended = route_ended;
            return Ok(());
        }
        if let Some(route) = last_hop {
            route.check(&name, &self.addresses)?;
        }
        if target.is_identified() && target.results.answered > 0 {
            let first = measurement.host.get_or_insert_with(|| target.host.clone());
            if to.is_some() && first.differs_from(&target.host) {
                let from = from.clone();
                return Err(PingProblem::PairTwice { from, to: name }.into());
            }
            if let (Some(a), Some(b)) = (first.address, target.host.address)
                && a != b
            {
                self.pooled.get_or_insert_with(|| {
                    format!(
                        "{from} pinged {name} at two addresses, {a} and {b}; the results are \
                         merged"
                    )
                });
            }
        }
        measurement.results.merge(&target.results);
        measurement.has_mtr_average |= last_hop.is_some();
        measurement.has_other_average |= last_hop.is_none() && target.results.is_average();
        Ok(())
    }

    /// Finds the node for a pinged host, by its name or in the address list.
    fn resolve(&mut self, target: &PingTarget) -> Result<NodeName, Problem> {
        let PingedHost { text, address } = &target.host;
        if let Ok(name) = text.parse::<NodeName>()
            && (self.indices.contains_key(&name) || self.listed.contains(&name))
        {
            return Ok(name);
        }
        if let Some(name) = self.addresses.find(text, *address) {
            if let Some(address) = address.filter(|_| self.addresses.is_assumed()) {
                self.assumption
                    .get_or_insert_with(|| assumption_note(address, name));
            }
            return Ok(name.clone());
        }
        let text = text.clone();
        let may_be_cut = target
            .last_hop
            .as_ref()
            .is_some_and(|last_hop| last_hop.may_be_cut && last_hop.destination.is_none());
        Err(match *address {
            _ if may_be_cut => PingProblem::NameCut(text).into(),
            Some(_) if parse_address(&text).is_some() => PingProblem::Stranger(text).into(),
            Some(address) => PingProblem::UnlistedAddress { text, address }.into(),
            None => PingProblem::UnknownHost(text).into(),
        })
    }

    /// Builds the matrix. Errors without a location refer to `file`; `unmeasured` creates the error
    /// for a pair that is in no log.
    pub(super) fn matrix(
        mut self,
        file: &str,
        unmeasured: fn(NodeName, NodeName) -> Problem,
    ) -> Result<DelayMatrix, ReadError> {
        let n = self.names.len();
        if n > MAX_NODES {
            return Err(ReadError::at_line(file, 0, Problem::TooManyNodes));
        }
        let medians = self.medians()?;
        let mut comments = self.method();
        let mut delays = Vec::new();
        for (from, to) in (0..n).flat_map(|from| (0..n).map(move |to| (from, to))) {
            if from == to {
                delays.push(Delay::ZERO);
                continue;
            }
            let Some(rtt) = medians.get(&(from, to)).or(medians.get(&(to, from))) else {
                return Err(self.unanswered((from, to)).unwrap_or_else(|| {
                    let problem = unmeasured(self.names[from].clone(), self.names[to].clone());
                    ReadError::at_line(file, 0, problem)
                }));
            };
            delays.push(half(*rtt, from < to));
            comments.extend(self.comment((from, to)));
        }
        let remarks = [self.partial_note(), self.assumption, self.pooled];
        let mut matrix = DelayMatrix::new(self.names, delays)
            .map_err(|problem| ReadError::at_line(file, 0, problem))?;
        matrix.metadata.comments = comments;
        for remark in remarks.into_iter().flatten() {
            matrix.remark(remark);
        }
        if self
            .measurement
            .values()
            .any(|path| path.results.may_vary())
        {
            drop_jitter(&mut matrix);
        }
        Ok(matrix)
    }

    fn medians(&self) -> Result<HashMap<NodePair, Rtt>, ReadError> {
        let mut medians = HashMap::new();
        for (path, measurement) in &self.measurement {
            if let Some(median) = measurement.results.median() {
                medians.insert(*path, median);
            } else if measurement.results.answered > 0 {
                let host = measurement.host.as_ref();
                let text = host.map_or(self.names[path.1].as_str(), |host| &host.text);
                let problem = PingProblem::NoReply(text.to_owned());
                return Err(ReadError::at_line(
                    &measurement.file,
                    measurement.line,
                    problem,
                ));
            }
        }
        Ok(medians)
    }

    /// Returns comments that describe how the delays were computed.
    fn method(&self) -> Vec<String> {
        let averaged = self
            .measurement
            .values()
            .filter(|measurement| measurement.results.is_average());
        let mut comments =
            vec!["median round trips from ping, halved to get one-way delays".to_owned()];
        if averaged
            .clone()
            .any(|measurement| measurement.has_mtr_average)
        {
            comments.push("mtr reports have no median, so their average is used".to_owned());
        }
        if averaged
            .clone()
            .any(|measurement| measurement.has_other_average)
        {
            let quiet = "logs with only min/avg/max have no median, so their average is used";
            comments.push(quiet.to_owned());
        }
        comments
    }

    fn comment(&self, path: NodePair) -> Option<String> {
        let results = self
            .measurement
            .get(&path)
            .map(|measurement| &measurement.results);
        let from = &self.names[path.0];
        let to = &self.names[path.1];
        match results {
            None => Some(format!(
                "not measured from {from} to {to}: copied from the reverse path"
            )),
            Some(results) if results.answered == 0 => Some(format!(
                "all probes lost from {from} to {to}: copied from the reverse path"
            )),
            Some(results) if results.lost() > 0 => Some(format!(
                "probes lost from {from} to {to}: {} of {}",
                results.lost(),
                results.sent
            )),
            Some(_) => None,
        }
    }

    /// Returns a note about the first path whose median is based on only some of the replies,
    /// because a log is truncated or a run has only a summary.
    fn partial_note(&self) -> Option<String> {
        self.measurement.iter().find_map(|((from, to), measurement)| {
            let shown = measurement.results.partial()?;
            Some(format!(
                "the logs show only {shown} of the {} replies from {} to {}; the median is based \
                 on those",
                measurement.results.answered, self.names[*to], self.names[*from]
            ))
        })
    }

    /// Returns the error for a pair whose probes all went unanswered, or `None` if it has no runs.
    fn unanswered(&mut self, (a, b): NodePair) -> Option<ReadError> {
        let ((from, to), measurement) = [(a, b), (b, a)]
            .iter()
            .find_map(|path| self.measurement.remove_entry(path))?;
        let problem = measurement
            .route_ended
            .unwrap_or_else(|| PingProblem::Unanswered {
                from: self.names[from].clone(),
                to: self.names[to].clone(),
                sent: measurement.results.sent,
            });
        Some(ReadError::at_line(
            &measurement.file,
            measurement.line,
            problem,
        ))
    }
}
