//! Splits the lines of `ping -D` into runs.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::time::Duration;

use super::probes::ProbeOutcome;
use crate::ping::log_reader::{header, is_other_line};
use crate::ping::reply;

/// The name of a target that no line names.
const UNNAMED: &str = "target";
/// Prefixes of further lines of `ping` that are about no single probe.
const REMARKS: [&str; 3] = ["ping: ", "pipe ", "^C"];

/// A line about one probe.
#[derive(Debug, Clone, Copy)]
pub(super) struct Mark {
    /// The time at which the line was printed.
    pub at: Duration,
    pub sequence: u16,
    pub outcome: ProbeOutcome,
}

#[derive(Debug, Default)]
pub(super) struct Run {
    /// The target in the run's header. A rotated log may start without one.
    pub name: Option<String>,
    address: Option<IpAddr>,
    pub marks: Vec<Mark>,
    /// The number of probes according to the closing statistics.
    pub sent: Option<u64>,
    pub received: Option<u64>,
    pub has_untimed_replies: bool,
}

/// Collects the runs in the lines of one or more logs, which may be given in any order.
#[derive(Debug, Default)]
pub struct PingLogs {
    finished: Vec<Vec<Run>>,
    runs: Vec<Run>,
    /// The latest run of each address, as several programs may write to one log.
    by_address: HashMap<IpAddr, usize>,
    current: Option<usize>,
    is_below_dashes: bool,
}

impl PingLogs {
    pub fn finish_log(&mut self) {
        self.finished.push(std::mem::take(&mut self.runs));
        self.by_address.clear();
        self.current = None;
    }

    /// Adds a line of the current log. Returns `false` if it is invalid. `parse_time` reads the
    /// text in the brackets at the start of the line.
    pub fn add_line(
        &mut self,
        line: &str,
        parse_time: impl FnOnce(&str) -> Option<Duration>,
    ) -> bool {
        let stamped = line
            .strip_prefix('[')
            .and_then(|rest| rest.split_once(']'))
            .and_then(|(time, rest)| Some((parse_time(time)?, rest)));
        let at = stamped.map(|(at, _)| at);
        let line = stamped.map_or(line, |(_, rest)| rest).trim();
        let is_below_dashes = std::mem::replace(&mut self.is_below_dashes, line.starts_with("--"));

        if let Some(host) = header(line) {
            self.start(Some(host.text), host.address);
        } else if let Some(sequence) = sequence(line) {
            return self.add_mark(at, sequence, line);
        } else if let Some((sent, received)) = reply::transmitted(line, is_below_dashes) {
            let run = self.run_of(None);
            run.sent = Some(sent);
            run.received = received;
        } else if let Some(name) = line.strip_prefix("--- ") {
            self.switch_to(name.split(' ').next());
        } else {
            let is_remark = REMARKS.iter().any(|start| line.starts_with(start));
            return line.is_empty() || is_other_line(line) || is_remark;
        }
        true
    }

    fn add_mark(&mut self, at: Option<Duration>, sequence: u16, line: &str) -> bool {
        let (from, outcome) = match reply::reply(line) {
            _ if is_other_line(line) => (None, ProbeOutcome::Lost),
            Ok(Some(reply)) if reply.duplicate => return true,
            Ok(Some(reply)) => (reply.from, ProbeOutcome::Answered(Some(reply.time))),
            _ => (None, ProbeOutcome::Answered(None)),
        };

        let run = self.run_of(from);
        let Some(at) = at else {
            run.has_untimed_replies |= outcome != ProbeOutcome::Lost;
            return false;
        };
        run.marks.push(Mark {
            at,
            sequence,
            outcome,
        });
        outcome != ProbeOutcome::Answered(None)
    }

    fn start(&mut self, name: Option<String>, address: Option<IpAddr>) -> usize {
        let index = self.runs.len();
        self.runs.push(Run {
            name,
            address,
            ..Run::default()
        });
        self.by_address.extend(address.map(|own| (own, index)));
        self.current = Some(index);
        index
    }

    /// Makes the latest run for `name` the current one.
    fn switch_to(&mut self, name: Option<&str>) {
        let latest = self.by_address.values().copied();
        let named = latest.filter(|index| self.runs[*index].name.as_deref() == name);
        self.current = named.max().or(self.current);
    }

    /// Returns the run that pings `address`, or the current one for `None`.
    fn run_of(&mut self, address: Option<IpAddr>) -> &mut Run {
        let known = address.map_or(self.current, |own| self.by_address.get(&own).copied());
        let index = match (known, self.current, address) {
            (Some(index), ..) => index,
            (None, Some(index), Some(own)) if self.runs[index].address.is_none() => {
                self.runs[index].address = address;
                self.by_address.insert(own, index);
                index
            }
            _ => self.start(None, address),
        };
        self.current = Some(index);
        &mut self.runs[index]
    }

    /// Returns the runs of each target in order of time. Those that a rotation has cut are joined.
    pub(super) fn into_runs(mut self) -> BTreeMap<String, Vec<Run>> {
        self.finish_log();
        let first_time = |log: &Vec<Run>| log.iter().find_map(|run| Some(run.marks.first()?.at));
        self.finished
            .sort_by_key(|log| first_time(log).unwrap_or(Duration::MAX));

        let mut names: HashMap<IpAddr, String> = HashMap::new();
        let mut latest = UNNAMED.to_owned();
        let mut targets: BTreeMap<String, Vec<Run>> = BTreeMap::new();
        for mut run in self.finished.into_iter().flatten() {
            latest = match (&run.name, run.address) {
                (Some(name), _) => name.clone(),
                (None, Some(own)) => names.get(&own).cloned().unwrap_or_else(|| own.to_string()),
                (None, None) => latest,
            };
            names.extend(run.address.map(|own| (own, latest.clone())));

            let runs = targets.entry(latest.clone()).or_default();
            match runs.last_mut() {
                Some(cut) if run.name.is_none() && cut.sent.is_none() => {
                    cut.marks.append(&mut run.marks);
                    cut.sent = run.sent;
                    cut.received = run.received;
                }
                _ => runs.push(run),
            }
        }
        targets
    }
}

fn sequence(line: &str) -> Option<u16> {
    let (_, rest) = line.split_once("seq=")?;
    rest.split(' ').next()?.parse().ok()
}
