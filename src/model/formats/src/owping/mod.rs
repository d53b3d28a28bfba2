//! Reads `owping` summaries: the median one-way delay in each direction, measured with synchronised
//! clocks.

mod summary;

use std::collections::{BTreeMap, HashMap};

use super::address_list::AddressList;
use super::csv::delay_cell;
use super::error::{Kind, Place, Problem, ReadError};
use super::format_types::{FormatReader, NamedFormat, PlainFile};
use super::graph::GraphProblem;
use super::interpretation_notes::drop_jitter;
use super::ping::terminal_cleanup;
use super::read_options::ReadOptions;
use longhaul_core::percentiles::median_ns;
use longhaul_core::text_decoding;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, DelayUnit};
use longhaul_matrix::{DelayMatrix, MAX_NODES};
use summary::{OwpingHost, Summary};

pub(super) const FORMAT: NamedFormat = NamedFormat {
    name: "owping",
    what: "Summaries from owping, with one-way delays between the hosts that they name",
    reader: FormatReader::Files(parse_owpings),
};

#[derive(Debug, thiserror::Error)]
pub(crate) enum OwpingProblem {
    #[error(
        "the file has no line `--- owping statistics from [HOST]:PORT to [HOST]:PORT ---`; run \
         owping without `-Q` and `-R`, and pass its complete output"
    )]
    Empty,
    #[error(
        "the clocks of both hosts were not synchronised, so the one-way delay is meaningless; start NTP on both, or use ping"
    )]
    Unsynchronised,
    #[error(
        "the clocks may differ by {error}, which is more than the delay of {delay}; synchronise them better, or use ping"
    )]
    Uncertain { error: String, delay: Delay },
    #[error(
        "most or all packets from `{from}` to `{to}` were lost, so their delay is unknown; measure again"
    )]
    Lost { from: NodeName, to: NodeName },
    #[error(
        "no log covers the path from `{from}` to `{to}`; run owping between them without `-t` and \
         `-f`, or, if two names refer to the same host, add a line `NAME,HOST` for each to the \
         address list (`--addresses FILE`)"
    )]
    Missing { from: NodeName, to: NodeName },
    #[error(
        "this owping summary has no {0}; run owping without `-Q` and `-R`, and pass its complete \
         output"
    )]
    Incomplete(&'static str),
    #[error("this is a twping summary, which holds round-trip times; measure with owping or ping")]
    TwoWay,
}

impl crate::error::FormatProblem for OwpingProblem {}

/// Builds a matrix from summaries. Each direction uses its own median, or the median of medians for
/// several runs.
pub(super) fn parse_owpings(
    files: &[PlainFile],
    addresses: &AddressList,
    options: ReadOptions,
) -> Result<DelayMatrix, ReadError> {
    let mut paths = SummaryCollector::default();
    for (file, bytes) in files {
        if options.split_rtt.is_some() {
            return Err(ReadError::new(file, Place::File, GraphProblem::OneWay));
        }
        let text = text_decoding::decode(bytes)
            .map_err(|problem| ReadError::new(file, Place::File, problem))?;
        let cleaned = terminal_cleanup::clean(&text);
        let summaries = summary::read(&cleaned)
            .map_err(|(line, problem)| ReadError::at_line(file, line, problem))?;
        for summary in summaries {
            paths
                .add(&summary, addresses)
                .map_err(|problem| ReadError::at_line(file, summary.line, problem))?;
        }
    }
    let file = files.first().map_or("<none>", |(file, _)| file);
    paths
        .matrix()
        .map_err(|problem| ReadError::new(file, Place::File, problem))
}

#[derive(Default)]
struct SummaryCollector {
    names: Vec<NodeName>,
    indices: HashMap<NodeName, NodeIndex>,
    /// For each path, the median delay of each owping run that reports one.
    medians: BTreeMap<(NodeIndex, NodeIndex), Vec<Delay>>,
    comments: Vec<String>,
    remarks: Vec<String>,
}

impl SummaryCollector {
    fn add(&mut self, summary: &Summary<'_>, addresses: &AddressList) -> Result<(), Problem> {
        let [from, to] = summary.ends.map(|host| self.node_index(host, addresses));
        let path = (from?, to?);
        self.medians.entry(path).or_default().extend(summary.median);
        let [from, to] = self.ends(path);
        if let Some((lost, sent)) = summary.counts.filter(|(lost, _)| *lost != "0") {
            let lost = delay_cell::excerpt(lost);
            let sent = delay_cell::excerpt(sent);
            self.comments.push(format!(
                "packets lost from {from} to {to}: {lost} of {sent}"
            ));
        }
        let (Some(delay), Some(error)) = (summary.median, summary.error.clone()) else {
            return Ok(());
        };
        let error_ns = delay_cell::parse(&error, Kind::OneWay, DelayUnit::Ms).unwrap_or(u64::MAX);
        if error_ns > delay.as_nanos() {
            return Err(OwpingProblem::Uncertain { error, delay }.into());
        }
        if error_ns > delay.as_nanos() / 10 {
            self.remarks.push(format!(
                "the delay of {delay} from {from} to {to} may be off by {error} because of clock \
                 error"
            ));
        }
        self.comments.push(format!(
            "the clocks of {from} and {to} agree within {error}"
        ));
        Ok(())
    }

    fn node_index(
        &mut self,
        host: OwpingHost<'_>,
        addresses: &AddressList,
    ) -> Result<NodeIndex, Problem> {
        let name = match addresses.find(host.name, host.address) {
            Some(name) => name.clone(),
            None => host.name.parse()?,
        };
        if let Some(index) = self.indices.get(&name) {
            return Ok(*index);
        }
        if self.names.len() == MAX_NODES {
            return Err(Problem::TooManyNodes);
        }
        self.indices.insert(name.clone(), self.names.len());
        self.names.push(name);
        Ok(self.names.len() - 1)
    }

    fn ends(&self, (from, to): (NodeIndex, NodeIndex)) -> [NodeName; 2] {
        [from, to].map(|node| self.names[node].clone())
    }

    fn delay(&self, path: (NodeIndex, NodeIndex)) -> Result<Delay, OwpingProblem> {
        if path.0 == path.1 {
            return Ok(Delay::ZERO);
        }
        let [from, to] = self.ends(path);
        let Some(mut medians) = self.medians.get(&path).cloned() else {
            return Err(OwpingProblem::Missing { from, to });
        };
        if medians.is_empty() {
            return Err(OwpingProblem::Lost { from, to });
        }
        medians.sort_unstable();
        Ok(Delay::from_nanos(median_ns(&medians, |delay| {
            delay.as_nanos()
        })))
    }

    fn matrix(self) -> Result<DelayMatrix, Problem> {
        let n = self.names.len();
        let delays = (0..n * n)
            .map(|index| self.delay((index / n, index % n)))
            .collect::<Result<_, _>>()?;
        let mut matrix = DelayMatrix::new(self.names, delays)?;
        for remark in self.remarks {
            matrix.remark(remark);
        }
        drop_jitter(&mut matrix);
        let comments = &mut matrix.metadata.comments;
        comments.push("median one-way delays from owping".to_owned());
        comments.extend(self.comments);
        Ok(matrix)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::float_cmp)]
    use super::*;

    const BOTH: &str = "\
Approximately 13.0 seconds until results available

--- owping statistics from [paris]:8774 to [10.77.0.2]:9071 ---
SID:    0a4d0002e15246c899a38ae786748b8e
100 sent, 1 lost (1.000%), 0 duplicates
one-way delay min/median/max = 9.11/10.3/14.8 ms, (err=0.645 ms)
one-way jitter = 0.1 ms (P95-P50)

--- owping statistics from [10.77.0.2]:9893 to [paris]:8923 ---
100 sent, 0 lost (0.000%), 0 duplicates
one-way delay min/median/max = 12100/12500/19000 us, (err=645 us)
no reordering
";

    /// The same measurement in owping's machine-readable (`-M`) format. Only newer releases print
    /// `MEDIAN`.
    const MACHINE: &str = "\
SUMMARY\t3.00\nFROM_HOST\tparis\nFROM_ADDR\t10.77.0.1\nTO_HOST\tb.example\nTO_ADDR\t10.77.0.2
BUCKET_WIDTH\t0.0001\nSENT\t5\nSYNC\t1\nMAXERR\t6.45e-05\nDUPS\t0\nLOST\t1\nMIN\t0.00911
<BUCKETS>\n\t148\t1\n\t103\t2\n\t92\t1\n</BUCKETS>\n<TTLBUCKETS>\n\t1\t4\n</TTLBUCKETS>

SUMMARY\t3.00\nFROM_HOST\tb.example\nFROM_ADDR\t10.77.0.2\nTO_HOST\tparis\nTO_ADDR\t10.77.0.1
SENT\t5\nSYNC\t1\nMAXERR\t0.000645\nLOST\t0\nMEDIAN\t0.0125
";

    fn read(text: &str) -> Result<DelayMatrix, String> {
        let files = [("o.txt".to_owned(), text.as_bytes().to_vec())];
        let address = ("oslo".parse().unwrap(), "10.77.0.2".parse().unwrap());
        let matrix = parse_owpings(
            &files,
            &AddressList::new(vec![address]),
            ReadOptions::default(),
        );
        matrix.map_err(|error| error.to_string())
    }

    #[test]
    fn each_direction_has_its_own_median() {
        let matrix = read(BOTH).unwrap();
        assert_eq!(matrix.millis(), [0.0, 10.3, 12.5, 0.0]);
        assert_eq!(matrix.names()[1].as_str(), "oslo");
        assert_eq!(
            matrix.metadata.comments,
            [
                "median one-way delays from owping",
                "packets lost from paris to oslo: 1 of 100",
                "the clocks of paris and oslo agree within 0.645 ms",
                "the clocks of oslo and paris agree within 645 us"
            ]
        );
    }

    #[test]
    fn dropped_jitter_is_named() {
        for text in [BOTH, MACHINE] {
            let matrix = read(text).unwrap();
            assert!(matches!(matrix.remarks(), [note] if note.contains("jitter is dropped")));
        }
    }

    #[test]
    fn owping_output_variants_give_same_matrix() {
        let header = "--- owping statistics from [paris]:8774 to [10.77.0.2]:9071 ---\n";
        let packet = "seq_no=0          delay=9.11 ms\t(sync, err=0.645 ms)\n";
        let in_us = "12100/12500/19000 us, (err=645 us)";
        let mut texts = vec![
            MACHINE.to_owned(),
            MACHINE.replace('\t', "    "),
            BOTH.replace(header, &format!("{header}{packet}\n{header}")),
            BOTH.replace("no reordering", "Percentiles:\n\t95.0: 19 ms"),
            format!("```\n$ owping b\n{BOTH}$ \n```").replace('\n', "\r\n> \u{1b}[0m"),
        ];
        for times in [
            "1.21e+04/1.25e+04/1.9e+04 us, (err=645 us)",
            "1.21e+07/1.25e+07/1.9e+07 ns, (err=6.45e+05 ns)",
            "0.0121/0.0125/0.019 s, (err=0.000645 s)",
            "0.0121/0.0125/0.019 , (err=0.000645 )",
        ] {
            texts.push(BOTH.replace(in_us, times));
        }
        for text in texts {
            let delays = read(&text).map(|matrix| matrix.millis());
            assert_eq!(delays, Ok(vec![0.0, 10.3, 12.5, 0.0]), "{text}");
        }
    }

    #[test]
    fn repeated_runs_use_median_of_medians() {
        let runs = ["14", "10.3", "nan", "11"].map(|median| BOTH.replace("10.3", median));
        assert_eq!(read(&runs.concat()).unwrap().millis()[1], 11.0);
    }

    #[test]
    fn large_clock_error_is_reported() {
        assert!(!read(BOTH).unwrap().remarks().concat().contains("off by"));
        let rough = read(&BOTH.replace("0.645 ms", "3 ms")).unwrap();
        assert!(rough.remarks()[0].contains("from paris to oslo may be off by 3 ms"));
    }

    #[test]
    fn rejects_invalid_summaries() {
        let (one_direction, _) = BOTH.split_once("\n--- owping statistics from [10").unwrap();
        for (text, message) in [
            (
                one_direction.to_owned(),
                "no log covers the path from `oslo` to `paris`",
            ),
            (
                BOTH.replace("one-way delay min/median/max = 9", ""),
                "o.txt:3: this owping summary has no `one-way delay` line",
            ),
            (
                BOTH.replace("--- owping statistics from [10", ""),
                "o.txt:11: the file has no line `--- owping statistics",
            ),
            (
                MACHINE.replace("SYNC\t1", "SYNC\t0"),
                "o.txt:1: the clocks of both hosts",
            ),
            (
                MACHINE.replace("\t103\t2\n", ""),
                "o.txt:1: this owping summary has no complete <BUCKETS>",
            ),
            (
                MACHINE.replace("DUPS", "MAXERR_FWD"),
                "o.txt:1: this is a twping summary",
            ),
            (
                BOTH.replace("(err=0.645 ms)", "(unsync)"),
                "o.txt:6: the clocks of both hosts",
            ),
            (
                BOTH.replace("0.645 ms", "504 ms"),
                "o.txt:6: the clocks may differ by 504 ms, which is more than the delay of 10.3ms",
            ),
            (
                BOTH.replace("9.11/10.3/14.8", "nan/nan/nan"),
                "all packets from `paris` to `oslo`",
            ),
            (BOTH.replace("10.3", "-0.3"), "o.txt:6: `-0.3` is negative"),
            (
                "100 sent\n".to_owned(),
                "o.txt: the file has no line `--- owping statistics",
            ),
        ] {
            let error = read(&text).unwrap_err();
            assert!(error.contains(message), "{error}");
        }
    }
}
