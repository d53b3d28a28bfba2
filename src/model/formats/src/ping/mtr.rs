//! Parses mtr reports in text (`--report`), CSV, XML and JSON form. The last hop gives the round
//! trip if it is the destination.

use roxmltree::Document;
use serde_json::Value;

use super::error::unknown;
use super::host_results::{HostPingResult, PingTarget, PingedHost};
use super::mtr_last_hop::{MtrLastHop, SILENT};
use super::reply::milliseconds;
use super::{ErrorAtLine, PingProblem};
use crate::address_list::parse_address;
use crate::error::Problem;
use longhaul_core::units::scaled_decimal;

/// Width of the name column in a report without `--report-wide`; longer names are truncated.
const NARROW_WIDTH: usize = 29;

/// Maximum number of command-line arguments searched for the destination.
const MAX_ARGUMENTS: usize = 64;

/// Titles of the mtr report columns that the parser uses.
const COLUMNS: [&str; 5] = ["Avg", "Snt", "Rcv", "Drop", "Loss%"];

/// One mtr report: a traced route and the statistics of its last hop.
#[derive(Default)]
struct MtrReport {
    line: u64,
    destination: Option<String>,
    /// The host of the last hop, as `name`, `address` or `name (address)`.
    last: Option<String>,
    before: Option<String>,
    /// The hop number of the last hop.
    distance: u32,
    may_be_cut: bool,
    /// The last hop's values for [`COLUMNS`].
    values: [Option<String>; COLUMNS.len()],
}

impl MtrReport {
    fn new(line: u64, destination: Option<&str>) -> Self {
        Self {
            line,
            destination: destination.map(str::to_owned),
            ..Self::default()
        }
    }

    fn add_hop(&mut self, host: &str, value: impl Fn(&str) -> Option<String>) {
        self.before = self.last.replace(host.to_owned());
        self.values = COLUMNS.map(value);
    }

    fn last_hop(&self) -> MtrLastHop {
        let last = self.last.as_deref().unwrap_or(SILENT);
        // An address without its closing bracket was truncated, and could be mistaken for a
        // different address.
        let (hop, address) = match last.split_once(" (") {
            Some((name, rest)) => (name, rest.strip_suffix(')').and_then(parse_address)),
            None => (last, parse_address(last)),
        };
        MtrLastHop {
            destination: self.destination.clone(),
            hop: hop.to_owned(),
            address,
            repeated: self.before.as_deref() == Some(last),
            may_be_cut: self.may_be_cut && hop == last,
        }
    }

    fn target(&self) -> Result<PingTarget, Problem> {
        let last_hop = self.last_hop();
        let host = match &last_hop.destination {
            Some(name) if last_hop.ends_at(name) => PingedHost::new(name, last_hop.address),
            Some(name) => PingedHost::new(name, parse_address(name)),
            None => PingedHost::new(&last_hop.hop, last_hop.address),
        };
        let run = if last_hop.hop == SILENT {
            HostPingResult::default()
        } else {
            self.run()?
        };
        Ok(PingTarget {
            host,
            line: self.line,
            results: run.into(),
            last_hop: Some(last_hop),
        })
    }

    /// Converts the last hop's statistics to a [`HostPingResult`], using whichever packet count
    /// columns `mtr -o` selected.
    fn run(&self) -> Result<HostPingResult, Problem> {
        let [average, sent, received, dropped, loss] = &self.values;
        let average = milliseconds(average.as_deref().ok_or(PingProblem::NoAverage)?)?;
        let [sent, received, dropped] =
            [sent, received, dropped].map(|count| count.as_deref()?.parse::<u64>().ok());
        let sent = sent.unwrap_or(received.unwrap_or(1).saturating_add(dropped.unwrap_or(0)));
        // The loss is in thousandths of a percent.
        let loss = loss
            .as_deref()
            .and_then(|loss| scaled_decimal(loss.trim_end_matches('%'), 1_000))
            .map_or(0, |loss| loss.min(100_000));
        let missing = u64::try_from((u128::from(sent) * loss + 50_000) / 100_000).unwrap_or(sent);
        let answered = received.unwrap_or(sent.saturating_sub(dropped.unwrap_or(missing)));
        Ok(HostPingResult {
            average: (answered > 0).then_some(average),
            sent: Some(sent),
            answered: Some(answered),
            ..HostPingResult::default()
        })
    }
}

/// Parser state that collects the mtr reports in a log.
#[derive(Default)]
pub(super) struct MtrReportCollector<'a> {
    reports: Vec<MtrReport>,
    /// The column titles of the text report that is being read, if any.
    titles: Option<Vec<&'a str>>,
    csv_titles: Vec<&'a str>,
    /// Arguments of the most recent shell command in the log, which may name mtr's destination.
    arguments: Vec<&'a str>,
}

impl<'a> MtrReportCollector<'a> {
    pub(super) fn command(&mut self, arguments: impl Iterator<Item = &'a str>) {
        self.end_text();
        self.arguments = arguments.take(MAX_ARGUMENTS).collect();
    }

    /// Consumes a line of a text or CSV report. Returns `false` for other lines.
    pub(super) fn push_line(&mut self, number: u64, line: &'a str) -> Result<bool, Problem> {
        if let Some(titles) = line.strip_prefix("HOST: ") {
            self.end_text();
            let titles: Vec<&str> = titles.split_whitespace().skip(1).collect();
            if titles.is_empty() {
                return Ok(false);
            }
            self.titles = Some(titles);
            self.reports.push(MtrReport::new(number, None));
        } else if line.starts_with("Mtr_Version,") {
            self.end_text();
            self.csv_titles = line.trim_end_matches(',').split(',').collect();
        } else if line.starts_with("MTR.") && !self.csv_titles.is_empty() {
            self.csv_hop(number, line)?;
        } else if let Some(form) = other_form(line) {
            return Err(PingProblem::MtrForm(form).into());
        } else {
            return self.text_hop(line);
        }
        Ok(true)
    }

    /// Consumes a hop such as `2.|-- host 0.0% 10 …`, or `2. AS64496 host 0.0% 10 …` with `-z` or
    /// `-y`.
    fn text_hop(&mut self, line: &str) -> Result<bool, Problem> {
        // Lines with further hosts of the same hop, or with MPLS labels, have no hop number.
        let Some((distance, rest)) = line.split_once('.') else {
            return Ok(false);
        };
        let is_marked = rest.starts_with("|--");
        let distance = match distance.parse::<u32>() {
            Ok(distance) if is_marked || rest.starts_with(' ') => distance,
            _ => return Ok(false),
        };
        let (Some(titles), Some(report)) = (&self.titles, self.reports.last_mut()) else {
            return Ok(false);
        };
        let (name, values) = match split_values(rest, titles.len()) {
            Some(parts) if distance > report.distance => parts,
            // This is not a hop, but an item of a numbered list in the text around the report.
            None if !is_marked && (distance <= report.distance || !rest.contains('%')) => {
                return Ok(false);
            }
            _ => return Err(unknown(line)),
        };
        report.distance = distance;
        report.may_be_cut = name.len() == NARROW_WIDTH;
        report.add_hop(last_host(name), |column| value(titles, &values, column));
        Ok(true)
    }

    /// Finishes a text report. Its destination is the command-line argument that matches its last
    /// hop.
    fn end_text(&mut self) {
        if self.titles.take().is_some()
            && let Some(report) = self.reports.last_mut()
        {
            let last_hop = report.last_hop();
            let named = self.arguments.iter().find(|word| last_hop.ends_at(word));
            report.destination = named.map(|word| (*word).to_owned());
        }
    }

    fn csv_hop(&mut self, number: u64, line: &str) -> Result<(), Problem> {
        self.end_text();
        let fields: Vec<&str> = line.split(',').collect();
        if fields.len() != self.csv_titles.len() {
            return Err(unknown(line));
        }
        let titles = &self.csv_titles;
        let [destination, host, distance] =
            ["Host", "Ip", "Hop"].map(|column| value(titles, &fields, column));
        let (Some(destination), Some(host)) = (destination, host) else {
            return Err(unknown(line));
        };
        let distance = distance.and_then(|distance| distance.parse().ok());
        let continues = self.reports.last().is_some_and(|last| {
            last.destination.as_ref() == Some(&destination)
                && distance.is_none_or(|distance| last.distance > 0 && distance > last.distance)
        });
        if !continues {
            self.reports
                .push(MtrReport::new(number, Some(&destination)));
        }
        if let Some(report) = self.reports.last_mut() {
            report.distance = distance.unwrap_or(0);
            report.add_hop(&host, |column| value(titles, &fields, column));
        }
        Ok(())
    }

    pub(super) fn json(&mut self, line: u64, document: &Value) {
        self.end_text();
        let mut report = MtrReport::new(line, document["mtr"]["dst"].as_str());
        for hub in document["hubs"].as_array().into_iter().flatten() {
            // Older releases write numbers as strings.
            report.add_hop(hub["host"].as_str().unwrap_or(SILENT), |column| {
                let value = hub.get(column)?;
                Some(value.as_str().map_or(value.to_string(), str::to_owned))
            });
        }
        self.reports.push(report);
    }

    pub(super) fn xml(&mut self, line: u64, text: &str) -> Result<(), ErrorAtLine> {
        self.end_text();
        let document = Document::parse(text).map_err(|error| {
            let line = line + u64::from(error.pos().row.saturating_sub(1));
            (line, PingProblem::Xml(error.to_string()).into())
        })?;
        let root = document.root_element();
        let mut report = MtrReport::new(line, root.attribute("DST"));
        for hub in root.children().filter(|node| node.has_tag_name("HUB")) {
            report.add_hop(hub.attribute("HOST").unwrap_or(SILENT), |column| {
                let tag = column.trim_end_matches('%');
                let element = hub.children().find(|child| child.has_tag_name(tag))?;
                Some(element.text()?.trim().to_owned())
            });
        }
        self.reports.push(report);
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Vec<PingTarget>, ErrorAtLine> {
        self.end_text();
        self.reports
            .iter()
            .map(|report| report.target().map_err(|problem| (report.line, problem)))
            .collect()
    }
}

fn value(titles: &[&str], values: &[&str], column: &str) -> Option<String> {
    let index = titles.iter().position(|title| *title == column)?;
    values.get(index).map(|value| (*value).to_owned())
}

/// Splits `count` numbers off the end of a line.
fn split_values(line: &str, count: usize) -> Option<(&str, Vec<&str>)> {
    let mut rest = line;
    let mut values = Vec::new();
    for _ in 0..count {
        let (before, value) = rest.rsplit_once([' ', '\t'])?;
        value.trim_end_matches('%').parse::<f64>().ok()?;
        values.push(value);
        rest = before.trim_end();
    }
    values.reverse();
    Some((rest, values))
}

/// Extracts the trailing `host` or `name (address)` from `text`.
fn last_host(text: &str) -> &str {
    let end = text.rfind(" (").unwrap_or(text.len());
    let start = text[..end].rfind(' ').map_or(0, |blank| blank + 1);
    &text[start..]
}

/// Identifies a line of unsupported mtr output, such as the interactive screen.
fn other_form(line: &str) -> Option<&'static str> {
    if line.starts_with("My traceroute") {
        return Some("the interactive screen");
    }
    let (distance, host) = line.strip_prefix("h ")?.split_once(' ')?;
    (distance.parse::<u8>().is_ok() && parse_address(host).is_some()).then_some("`--raw` output")
}
