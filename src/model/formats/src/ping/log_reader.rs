//! Splits a log into runs of ping (iputils, busybox, macOS, the BSDs and Windows, in any
//! language), fping, hping and mtr. One log may hold any number of runs of any of them.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use serde_json::Value;

use super::error::unknown;
use super::fping::{self, FpingEvent};
use super::host_results::{HostPingResult, PingTarget, PingedHost};
use super::reply::{self, PingReply, milliseconds};
use super::terminal_cleanup::{self, LogCursor};
use super::{ErrorAtLine, PingProblem, mtr};
use crate::address_list::parse_address;
use crate::error::Problem;

/// Prefixes of lines that contain numbers but no individual round trip.
const OTHER_LINES: [&str; 7] = [
    "--",
    "rtt ",
    "round-trip ",
    "From ",
    "no answer yet",
    "Request timeout",
    "ICMP ",
];

/// Suffixes of ping's and fping's name resolution errors.
const UNRESOLVED: [&str; 4] = [
    "Name or service not known",
    "Temporary failure in name resolution",
    "No address associated with hostname",
    "nodename nor servname provided, or not known",
];

/// Reads the results for all target hosts in a log. If the log covers a single node pair, the
/// header lines that name the target may be missing.
pub(super) fn read(text: &str, is_single_pair: bool) -> Result<Vec<PingTarget>, ErrorAtLine> {
    let text = terminal_cleanup::clean(text);
    if let Some(program) = other_program(&text) {
        return Err((0, PingProblem::OtherProgram(program).into()));
    }
    let mut reader = PingLogReader {
        is_single_pair,
        ..PingLogReader::default()
    };
    let mut cursor = LogCursor::new(&text);
    while let Some((number, rest)) = cursor.peek() {
        reader.line = number;
        if rest.starts_with("<MTR ") {
            reader.mtr.xml(number, cursor.take_through("</MTR>"))?;
        } else if rest.starts_with('{') {
            let document = cursor.take_json().map_err(|(line, message)| {
                if rest.contains("\"hubs\"") {
                    return (line, PingProblem::Json(message).into());
                }
                (number, unknown(rest.lines().next().unwrap_or_default()))
            })?;
            reader.json(&document).map_err(|error| (number, error))?;
        } else {
            let line = strip_timestamp(cursor.take_line());
            reader
                .push_line(line)
                .map_err(|problem| (number, problem))?;
            reader.below_dashes = line.starts_with("--") && line.contains(char::is_alphanumeric);
        }
    }
    reader.finish()
}

/// Returns `true` if one of the first lines is unmistakably output of ping, fping or mtr.
pub(crate) fn recognises(text: &str) -> bool {
    text.lines()
        .take(20)
        .filter(|line| line.len() < 500)
        .map(terminal_cleanup::clean)
        .any(|line| {
            header(&line).is_some_and(|host| host.address.is_some()) && line.contains("bytes")
                || line.starts_with("Pinging ") && reply::windows_header(&line).is_some()
                || line.starts_with("HOST: ") && line.contains(" Avg")
                || line.starts_with("Mtr_Version,")
                || line.contains(" : xmt/rcv/%")
                || line.contains(" : [0], ")
        })
}

/// Returns `true` for a line that may contain numbers, but no individual round trip.
pub(super) fn is_other_line(line: &str) -> bool {
    OTHER_LINES.iter().any(|start| line.starts_with(start))
}

/// Identifies an unsupported program whose logs resemble ping's.
fn other_program(text: &str) -> Option<&'static str> {
    if head_contains(text, &["PsPing", "TCP connect to "]) {
        return Some("PsPing");
    }
    let is_tcping = head_contains(text, &["Ping tcp://", "tcping", "TCPinging", "TCPING"])
        || head_contains(text, &["Probing "]) && head_contains(text, &["/tcp"]);
    is_tcping.then_some("tcping")
}

/// Returns `true` if the first lines of `text` contain any of `patterns`.
fn head_contains(text: &str, patterns: &[&str]) -> bool {
    text.lines()
        .take(20)
        .any(|line| patterns.iter().any(|pattern| line.contains(pattern)))
}

/// A ping run that is still being read.
#[derive(Default)]
struct PingRun {
    result: HostPingResult,
    responder: Option<IpAddr>,
    sequences: HashSet<u64>,
    /// True if the run's closing statistics line with the average RTT has been read.
    is_complete: bool,
}

/// An fping run that is still being read.
#[derive(Default)]
struct FpingRun {
    result: HostPingResult,
    /// The interval summaries of `fping -Q`, which are used only if the final summary is missing.
    intervals: Vec<HostPingResult>,
    /// Sequence number of the `fping -Q` interval that was last added to `intervals`.
    interval: usize,
}

#[derive(Default)]
struct PingLogReader<'a> {
    is_single_pair: bool,
    targets: Vec<PingTarget>,
    indices: HashMap<PingedHost, usize>,
    /// The index of each ping target by address, used to assign replies when runs are interleaved
    /// or lack a header.
    by_address: HashMap<IpAddr, usize>,
    by_name: HashMap<String, usize>,
    /// Indices of targets seen only in a line that resembles a Windows ping header but may be
    /// ordinary text.
    unconfirmed: HashSet<usize>,
    pings: HashMap<usize, PingRun>,
    fpings: HashMap<usize, FpingRun>,
    mtr: mtr::MtrReportCollector<'a>,
    /// Index of the target that the next line of ping output belongs to.
    current: Option<usize>,
    /// Sequence number of the current `fping -Q` interval, or 0 outside an interval.
    interval: usize,
    intervals: usize,
    line: u64,
    below_dashes: bool,
    /// The first line that was not understood, and its number.
    first_unknown: Option<(u64, &'a str)>,
}

impl<'a> PingLogReader<'a> {
    fn push_line(&mut self, line: &'a str) -> Result<(), Problem> {
        if self.mtr.push_line(self.line, line)? {
            return Ok(());
        }
        if let Some(host) = header(line) {
            self.start(host);
        } else if let Some((host, event)) = fping::line(line)? {
            self.fping(host, event);
        } else if fping::starts_interval(line) {
            self.intervals += 1;
            self.interval = self.intervals;
        } else if let Some((name, address)) = reply::windows_header(line) {
            let host = PingedHost::new(name, Some(address));
            if !self.indices.contains_key(&host) {
                self.unconfirmed.insert(self.targets.len());
            }
            self.start(host);
        } else if let Some(arguments) = terminal_cleanup::arguments(line) {
            self.mtr.command(arguments);
            self.current = None;
            self.interval = 0;
        } else if !self.statistics(line)? {
            self.other(line)?;
        }
        Ok(())
    }

    /// Consumes a line of a run's final statistics. Returns `false` for other lines.
    fn statistics(&mut self, line: &str) -> Result<bool, Problem> {
        if let Some(name) = statistics_header(line) {
            self.switch_to(name);
        } else if let Some(summary) = reply::cisco_summary(line)? {
            let ping = self.ping_unless(|ping| ping.result.sent.is_some())?;
            ping.result.sent = Some(summary.sent);
            ping.result.answered = Some(summary.answered);
            ping.result.average = summary.average;
        } else if let Some(average) = reply::average(line) {
            let ping = self.ping_unless(|ping| ping.is_complete)?;
            ping.result.average = Some(milliseconds(average)?);
            // iputils prints this form on SIGQUIT and keeps running.
            ping.is_complete = !line.contains("/ewma/max");
        } else if let Some((sent, answered)) = reply::transmitted(line, self.below_dashes) {
            // Windows prints running totals on Ctrl+Break.
            let ping = self.ping_unless(|ping| ping.result.answered.is_some())?;
            ping.result.sent = Some(sent);
            ping.result.answered = answered;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn other(&mut self, line: &'a str) -> Result<(), Problem> {
        let line = ["ping: ", "fping: "]
            .iter()
            .find_map(|program| line.strip_prefix(program))
            .unwrap_or(line);
        if is_other_line(line) || reply::has_negative_time(line) {
            return Ok(());
        }
        if let Some(reply) = reply::reply(line)? {
            return Ok(self.reply(&reply)?);
        }
        let unresolved = UNRESOLVED
            .iter()
            .find_map(|reason| line.strip_suffix(reason)?.strip_suffix(": "));
        if let Some(name) = unresolved {
            self.target_index(PingedHost::new(name, None));
        } else if !line.is_empty() {
            self.first_unknown.get_or_insert((self.line, line));
        }
        Ok(())
    }

    fn reply(&mut self, reply: &PingReply) -> Result<(), PingProblem> {
        let sender = reply.from.and_then(|from| self.by_address.get(&from));
        let current = self.current.filter(|index| self.is_running(*index));
        let index = match (current, sender.copied()) {
            (Some(current), Some(sender))
                if self.targets[current].host.address != reply.from && self.is_running(sender) =>
            {
                sender
            }
            (Some(current), _) => current,
            (None, Some(sender)) if self.is_running(sender) => sender,
            (None, Some(sender)) => self.start(self.targets[sender].host.clone()),
            (None, None) => self.start_unnamed(reply.from)?,
        };
        self.current = Some(index);
        let ping = self.pings.entry(index).or_default();
        if let Some(second) = reply.from {
            let first = *ping.responder.get_or_insert(second);
            if first != second {
                return Err(PingProblem::SeveralAnswer {
                    text: self.targets[index].host.text.clone(),
                    first,
                    second,
                });
            }
        }
        // Sequence numbers also repeat when they wrap around, and in runs without a header.
        let is_repeated = reply
            .sequence
            .is_some_and(|sequence| !ping.sequences.insert(sequence));
        if !(reply.duplicate || is_repeated && reply.has_remark) {
            ping.result.replies.push(reply.time);
        }
        Ok(())
    }

    /// Returns `true` if the target at `index` has an unfinished ping run.
    fn is_running(&self, index: usize) -> bool {
        self.pings
            .get(&index)
            .is_some_and(|ping| ping.result.answered.is_none() && !ping.is_complete)
    }

    /// Makes the host named in a `--- NAME ping statistics ---` line the current target.
    fn switch_to(&mut self, name: &str) {
        let current = self.current.filter(|index| self.is_running(*index));
        match (current, self.by_name.get(name).copied()) {
            (Some(current), _) if self.targets[current].host.text == name => {}
            (_, Some(named)) if self.is_running(named) => self.current = Some(named),
            (Some(current), _) if self.may_have_name(current, name) => {}
            (_, Some(named)) => drop(self.start(self.targets[named].host.clone())),
            (_, None) => drop(self.start(PingedHost::new(name, parse_address(name)))),
        }
    }

    /// Returns `true` if the target at `index` may be the host `name`. A ping6 header, or a run
    /// without a header, gives only the address, while the statistics give the name.
    fn may_have_name(&self, index: usize, name: &str) -> bool {
        let host = &self.targets[index].host;
        match parse_address(name) {
            Some(address) => host.address.is_none_or(|own| own == address),
            None => {
                self.is_single_pair || parse_address(&host.text).is_some_and(|own| own.is_ipv6())
            }
        }
    }

    /// Returns the current ping run. If `has_ended` returns `true` for it, starts a new run without
    /// a header instead.
    fn ping_unless(
        &mut self,
        has_ended: fn(&PingRun) -> bool,
    ) -> Result<&mut PingRun, PingProblem> {
        let index = match self.current {
            Some(index) if !self.pings.get(&index).is_some_and(has_ended) => index,
            _ => self.start_unnamed(None)?,
        };
        Ok(self.pings.entry(index).or_default())
    }

    fn start_unnamed(&mut self, address: Option<IpAddr>) -> Result<usize, PingProblem> {
        if !self.is_single_pair {
            return Err(PingProblem::NoHeader);
        }
        let text = address.map(|address| address.to_string());
        Ok(self.start(PingedHost::new(&text.unwrap_or_default(), address)))
    }

    /// Starts a ping run and returns the index of its target.
    fn start(&mut self, host: PingedHost) -> usize {
        let index = self.target_index(host);
        let target = &mut self.targets[index];
        self.by_name.insert(target.host.text.clone(), index);
        if let Some(address) = target.host.address {
            self.by_address.insert(address, index);
        }
        if let Some(before) = self.pings.insert(index, PingRun::default()) {
            target.results.merge(&before.result.into());
        }
        self.current = Some(index);
        index
    }

    fn fping(&mut self, host: PingedHost, event: FpingEvent) {
        let index = self.target_index(host);
        let open = self.fpings.entry(index).or_default();
        match event {
            FpingEvent::Probe(time) => return open.result.probe(time),
            FpingEvent::Duplicate => return,
            FpingEvent::List(times) => {
                let mut listed = HostPingResult::default();
                for time in times {
                    listed.probe(time);
                }
                // The final list repeats the results of the per-probe lines, but it may be
                // truncated.
                if listed.replies.len() >= open.result.replies.len() {
                    open.result = listed;
                }
            }
            FpingEvent::Summary {
                sent,
                answered,
                average,
            } => {
                open.result.sent = sent;
                open.result.answered = answered;
                open.result.average = average;
                // An interval has one line for each target, and the final summary follows it.
                if self.interval > open.interval {
                    open.interval = self.interval;
                    open.intervals.push(std::mem::take(&mut open.result));
                    return;
                }
            }
        }
        self.interval = 0;
        if let Some(ended) = self.fpings.remove(&index) {
            self.targets[index].results.merge(&ended.result.into());
        }
    }

    fn json(&mut self, document: &Value) -> Result<(), Problem> {
        if let Some(report) = document.get("report") {
            self.mtr.json(self.line, report);
        } else if let Some((host, event)) = fping::json(document)? {
            self.fping(host, event);
        }
        Ok(())
    }

    fn target_index(&mut self, host: PingedHost) -> usize {
        *self.indices.entry(host).or_insert_with_key(|host| {
            self.targets.push(PingTarget {
                host: host.clone(),
                line: self.line,
                ..PingTarget::default()
            });
            self.targets.len() - 1
        })
    }

    fn finish(mut self) -> Result<Vec<PingTarget>, ErrorAtLine> {
        for (index, ping) in self.pings {
            self.targets[index].results.merge(&ping.result.into());
        }
        for (index, open) in self.fpings {
            for run in open.intervals.into_iter().chain([open.result]) {
                self.targets[index].results.merge(&run.into());
            }
        }
        let mut index = 0;
        self.targets.retain(|target| {
            index += 1;
            target.results.sent > 0 || !self.unconfirmed.contains(&(index - 1))
        });
        self.targets.extend(self.mtr.finish()?);
        match self.first_unknown {
            _ if !self.targets.is_empty() => Ok(self.targets),
            Some((number, line)) => Err((number, unknown(line))),
            None => Err((0, PingProblem::Empty.into())),
        }
    }
}

/// Parses the target from a run's header. Returns `None` for other lines.
pub(super) fn header(line: &str) -> Option<PingedHost> {
    if let Some(target) = reply::cisco_header(line) {
        return Some(PingedHost::new(target, parse_address(target)));
    }
    let rest = if line.starts_with("PING6(") || line.starts_with("PING(") {
        line.split_once(" --> ")?.1
    } else {
        ["PING ", "HPING ", "ПІНГ "]
            .iter()
            .find_map(|start| line.strip_prefix(start))?
    };
    let name = rest.split([' ', '(']).next()?.trim_end_matches(':');
    // The address after `from` is the sender's.
    let address = rest
        .split([' ', '(', ')', '[', ']'])
        .take_while(|word| *word != "from")
        .find_map(parse_address);
    Some(PingedHost::new(
        name,
        address.or_else(|| parse_address(name)),
    ))
}

/// Extracts the target from `--- b ping statistics ---`.
fn statistics_header(line: &str) -> Option<&str> {
    let (name, rest) = line.strip_prefix("--- ")?.split_once(' ')?;
    let (program, rest) = rest.split_once(' ')?;
    (["ping", "ping6", "hping"].contains(&program) && rest.ends_with("---")).then_some(name)
}

/// Strips the bracketed timestamp that `-D` prepends.
fn strip_timestamp(line: &str) -> &str {
    if let Some(rest) = line.strip_prefix('[')
        && let Some((stamp, rest)) = rest.split_once("] ")
        && stamp.bytes().filter(u8::is_ascii_digit).count() >= 6
    {
        return rest.trim_start();
    }
    line
}
