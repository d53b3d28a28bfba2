//! Parses owping's summaries, in the default and machine-readable (`-M`) formats.

use std::collections::HashMap;
use std::net::IpAddr;

use super::OwpingProblem;
use crate::address_list::parse_address;
use crate::csv::delay_cell::{self, excerpt};
use crate::error::{Kind, Problem};
use longhaul_core::units::{Delay, DelayUnit};

/// An error and its line number, which is 0 if the error concerns the whole file.
type ErrorAtLine = (u64, Problem);

#[derive(Clone, Copy, PartialEq)]
pub(super) struct OwpingHost<'a> {
    pub(super) name: &'a str,
    pub(super) address: Option<IpAddr>,
}

/// The result of one owping test session in one direction.
pub(super) struct Summary<'a> {
    pub(super) line: u64,
    pub(super) ends: [OwpingHost<'a>; 2],
    /// Packets lost and sent, as printed.
    pub(super) counts: Option<(&'a str, &'a str)>,
    /// The median one-way delay, or `None` if more than half of the packets were lost.
    pub(super) median: Option<Delay>,
    /// The estimated clock error, including its unit.
    pub(super) error: Option<String>,
}

/// Parses all summaries in a text that was cleaned by
/// [`clean`](crate::ping::terminal_cleanup::clean).
pub(super) fn read(text: &str) -> Result<Vec<Summary<'_>>, ErrorAtLine> {
    let mut summaries = Vec::new();
    let mut open: Option<Summary<'_>> = None;
    let mut records: Vec<MachineReadableSummary<'_>> = Vec::new();
    for (line, number) in text.lines().zip(1u64..) {
        if let Some(ends) = ends(line) {
            // `-v` prints the header before the packets, and again before the summary.
            if let Some(before) = open.filter(|before| before.ends != ends) {
                return Err(incomplete(&before));
            }
            open = Some(Summary {
                line: number,
                ends,
                counts: None,
                median: None,
                error: None,
            });
        } else if let Some(delays) = line.strip_prefix("one-way delay min/median/max = ") {
            let mut summary = open.take().ok_or((number, OwpingProblem::Empty.into()))?;
            summary.line = number;
            summary
                .parse_delays(delays)
                .map_err(|problem| (number, problem))?;
            summaries.push(summary);
        } else if let Some(summary) = &mut open
            && let Some((sent, rest)) = line.split_once(" sent, ")
            && let Some((lost, _)) = rest.split_once(" lost ")
        {
            summary.counts = Some((lost, sent));
        } else if key_and_value(line).is_some_and(|(key, _)| key == "SUMMARY") {
            records.push(MachineReadableSummary {
                line: number,
                ..MachineReadableSummary::default()
            });
        } else if let Some(record) = records.last_mut() {
            record.push_line(line);
        }
    }
    if let Some(summary) = open {
        return Err(incomplete(&summary));
    }
    for record in &records {
        summaries.push(record.summary().map_err(|problem| (record.line, problem))?);
    }
    if summaries.is_empty() {
        return Err((0, OwpingProblem::Empty.into()));
    }
    Ok(summaries)
}

fn incomplete(summary: &Summary<'_>) -> ErrorAtLine {
    let problem = OwpingProblem::Incomplete("`one-way delay` line");
    (summary.line, problem.into())
}

impl Summary<'_> {
    /// Parses the end of a delay line, such as `9.11/10.3/14.8 ms, (err=0.645 ms)`.
    fn parse_delays(&mut self, text: &str) -> Result<(), Problem> {
        let (times, clocks) = text.split_once(',').unwrap_or((text, ""));
        // With `-n s`, some releases print no unit after the space.
        let (times, unit) = match times.trim_start().split_once(' ') {
            Some((times, "")) => (times, DelayUnit::S),
            Some((times, unit)) => (times, unit.trim().parse()?),
            None => return Err(OwpingProblem::Incomplete("unit").into()),
        };
        let median = times.split('/').nth(1).unwrap_or_default();
        if median.contains("nan") {
            return Ok(());
        }
        if clocks.contains("unsync") {
            return Err(OwpingProblem::Unsynchronised.into());
        }
        self.median = Some(delay(median, unit)?);
        if let Some((_, error)) = clocks.split_once("err=") {
            let number = error.split([' ', ')']).next().unwrap_or_default();
            self.error = Some(format!("{} {unit}", excerpt(number)));
        }
        Ok(())
    }
}

fn delay(number: &str, unit: DelayUnit) -> Result<Delay, Problem> {
    delay_cell::parse(number, Kind::OneWay, unit).map(Delay::from_nanos)
}

/// Parses the hosts in `--- owping statistics from [a]:8760 to [b]:8761 ---`.
fn ends(line: &str) -> Option<[OwpingHost<'_>; 2]> {
    let rest = line.strip_prefix("--- owping statistics from ")?;
    let (from, to) = rest.split_once(" to ")?;
    Some([in_brackets(from)?, in_brackets(to)?])
}

fn in_brackets(text: &str) -> Option<OwpingHost<'_>> {
    let (_, rest) = text.split_once('[')?;
    let (name, _) = rest.rsplit_once(']')?;
    let address = parse_address(name);
    Some(OwpingHost { name, address })
}

fn key_and_value(line: &str) -> Option<(&str, &str)> {
    let (key, value) = line.split_once(char::is_whitespace)?;
    Some((key, value.trim_start()))
}

/// A summary in `-M` format: one key and value per line, with times in seconds.
#[derive(Default)]
struct MachineReadableSummary<'a> {
    line: u64,
    values: HashMap<&'a str, &'a str>,
    /// The delay histogram. Each entry is a delay, as a multiple of the bucket width, and its
    /// packet count.
    buckets: Vec<(i64, u64)>,
    is_in_buckets: bool,
}

impl<'a> MachineReadableSummary<'a> {
    fn push_line(&mut self, line: &'a str) {
        match key_and_value(line) {
            None if line == "<BUCKETS>" => self.is_in_buckets = true,
            None if line == "</BUCKETS>" => self.is_in_buckets = false,
            None => {}
            Some((bucket, count)) if self.is_in_buckets => {
                self.buckets
                    .extend(bucket.parse().ok().zip(count.parse().ok()));
            }
            Some((key, value)) => drop(self.values.entry(key).or_insert(value)),
        }
    }

    fn get(&self, key: &'static str) -> Result<&'a str, OwpingProblem> {
        self.values
            .get(key)
            .copied()
            .ok_or(OwpingProblem::Incomplete(key))
    }

    fn count(&self, key: &'static str) -> Result<u64, OwpingProblem> {
        self.get(key)?
            .parse()
            .map_err(|_| OwpingProblem::Incomplete(key))
    }

    /// Reads the sender or receiver from keys such as `FROM_HOST` and `FROM_ADDR`, or from `FROM
    /// [address]:port` in version 2 of the summary format.
    fn host(
        &self,
        [name, address, both]: [&'static str; 3],
    ) -> Result<OwpingHost<'a>, OwpingProblem> {
        if let Some(host) = self.get(both).ok().and_then(in_brackets) {
            return Ok(host);
        }
        Ok(OwpingHost {
            name: self.get(name)?,
            address: parse_address(self.get(address)?),
        })
    }

    fn summary(&self) -> Result<Summary<'a>, Problem> {
        if self.values.contains_key("MAXERR_FWD") {
            return Err(OwpingProblem::TwoWay.into());
        }
        let ends = [
            self.host(["FROM_HOST", "FROM_ADDR", "FROM"])?,
            self.host(["TO_HOST", "TO_ADDR", "TO"])?,
        ];
        let median = match self.get("MEDIAN") {
            Ok(median) => Some(median.to_owned()),
            Err(_) => self.median_of_buckets()?,
        };
        if median.is_some() && self.count("SYNC")? == 0 {
            return Err(OwpingProblem::Unsynchronised.into());
        }
        Ok(Summary {
            line: self.line,
            ends,
            counts: Some((self.get("LOST")?, self.get("SENT")?)),
            median: median.map(|text| delay(&text, DelayUnit::S)).transpose()?,
            error: Some(format!("{} s", excerpt(self.get("MAXERR")?))),
        })
    }

    /// Computes the median from the histogram as owping does, counting lost packets as the slowest.
    /// The result includes its unit.
    fn median_of_buckets(&self) -> Result<Option<String>, OwpingProblem> {
        let sent = self.count("SENT")?;
        let received = sent.saturating_sub(self.count("LOST")?);
        let total: u128 = self.buckets.iter().map(|(_, n)| u128::from(*n)).sum();
        if total < u128::from(received) {
            return Err(OwpingProblem::Incomplete("complete <BUCKETS>"));
        }
        let mut buckets = self.buckets.clone();
        buckets.sort_unstable();
        let mut below = 0;
        let Some((bucket, _)) = buckets.into_iter().find(|(_, count)| {
            below += u128::from(*count);
            2 * below >= u128::from(sent)
        }) else {
            return Ok(None);
        };
        let width = self.get("BUCKET_WIDTH").or(self.get("BUCKETWIDTH"))?;
        let width = delay_cell::parse(width, Kind::OneWay, DelayUnit::S)
            .map_err(|_| OwpingProblem::Incomplete("valid BUCKET_WIDTH"))?;
        Ok(Some(format!(
            "{}ns",
            i128::from(bucket) * i128::from(width)
        )))
    }
}
