//! Builds a matrix from `ping`, `fping` and `mtr` logs by halving each pair's median round trip.

mod error;
mod fping;
mod host_results;
mod log_reader;
mod mtr;
mod mtr_last_hop;
mod pair_collector;
mod reply;
pub(super) mod ripe_atlas;
pub(super) mod series;
pub(super) mod terminal_cleanup;

pub(crate) use error::PingProblem;
pub(super) use log_reader::recognises;

use super::address_list::AddressList;
use super::error::{Problem, ReadError};
use super::format_types::{FormatReader, NamedFormat, PingLog};
use super::read_options::ReadOptions;
use longhaul_core::text_decoding::decode;
use longhaul_matrix::DelayMatrix;
use pair_collector::PingResultCollector;

/// An error and its line number, which is 0 if the error concerns the whole file.
type ErrorAtLine = (u64, Problem);

pub(super) const FORMAT: NamedFormat = NamedFormat {
    name: "ping",
    what: "Logs of ping, fping, hping or mtr: NAME=FILE for the log of a host, or FROM,TO=FILE for that of a pair",
    reader: FormatReader::Logs(parse_pings),
};

/// Builds a matrix from logs, giving each direction half of the median round trip.
///
/// A pair measured from only one end is symmetric. Runs of one pair are pooled across logs. Lost
/// probes are reported in the comments.
pub fn parse_pings(
    logs: &[PingLog],
    addresses: &AddressList,
    options: ReadOptions,
) -> Result<DelayMatrix, ReadError> {
    let mut pairs = PingResultCollector::new(addresses.clone());
    for log in logs {
        for name in std::iter::once(&log.from).chain(&log.to) {
            pairs.node_index(name);
        }
    }
    for log in logs {
        if options.split_rtt.is_none() {
            return Err(ReadError::at_line(&log.file, 0, PingProblem::SplitNeeded));
        }
        let text = decode(&log.bytes).map_err(|error| ReadError::at_line(&log.file, 0, error))?;
        let targets = log_reader::read(&text, log.to.is_some())
            .map_err(|(line, problem)| ReadError::at_line(&log.file, line, problem))?;
        if log.to.is_some()
            && let Some(first) = targets.iter().find(|target| target.is_identified())
            && let Some(second) = targets
                .iter()
                .find(|target| target.is_identified() && target.host.differs_from(&first.host))
        {
            let problem = PingProblem::TwoTargets(second.host.text.clone());
            return Err(ReadError::at_line(&log.file, second.line, problem));
        }
        for target in &targets {
            pairs
                .add(&log.file, &log.from, log.to.as_ref(), target)
                .map_err(|problem| ReadError::at_line(&log.file, target.line, problem))?;
        }
    }
    let file = logs.first().map_or("<none>", |log| &log.file);
    pairs.matrix(file, |from, to| {
        PingProblem::NotMeasured { from, to }.into()
    })
}

#[cfg(test)]
mod tests;
