//! The options that select the timeline of a replay.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;

use crate::cli::matrix::{SplitRtt, print_note};
use crate::cli::output_formatting::stem;
use crate::cli::shared_args::LinkSharingArgs;
use longhaul_core::units::Span;
use longhaul_formats::{ReadError, ReadOptions};
use longhaul_network::intended::{ImpairmentTableFiles, IntendedNetwork, LookupNode};
use longhaul_network::timeline::{RepeatCount, TraceTarget, parse_moment};
use longhaul_replay::loading::{
    LoadedTimeline, RateTrace, ReaderError, TimelineOptions, TimelineReader, parse_link,
};

const UNTIL_HELP: &str = "Play a recording up to this time. A duration counts from --since if that \
    is a date; without --since, it stops any replay [default: when the last repetition ends]";
const PATH_HELP: &str = "Play only these paths of a trace: NODE, FROM,TO, or A+B for both \
    directions; may be repeated. For a trace without names, the path FROM,TO that it was recorded for";

/// Source of the timeline.
#[derive(Debug, Clone, Args)]
#[command(mut_arg("until", |arg| arg.help(UNTIL_HELP)))]
#[command(mut_arg("path", |arg| arg.help(PATH_HELP)))]
pub(in crate::cli) struct TimelineArgs {
    /// File of delay changes: a YAML schedule, a CSV trace (time,from,to,delay…) or a Kollaps
    /// topology. With --every, the matrices to switch between
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Time until the next matrix, such as 10m
    #[arg(long, value_name = "DURATION", value_parser = parse_moment)]
    every: Option<Span>,
    /// Number of times to play the timeline, or `forever`
    #[arg(long, value_name = "N")]
    repeat: Option<RepeatCount>,
    /// Duration of one repetition, when --repeat loops a CSV trace or a `timeline:` schedule
    #[arg(long, value_name = "DURATION", value_parser = parse_moment, conflicts_with = "every")]
    length: Option<Span>,
    /// Network that a trace changes, in place of its line `# base: FILE`
    #[arg(long, value_name = "FILE", conflicts_with = "every")]
    base: Option<PathBuf>,
    /// Link that a trace without names was recorded for; NAME@END is its direction away from END
    #[arg(long, value_name = "NAME", value_parser = parse_link, conflicts_with_all = ["every", "path"])]
    link: Option<TraceTarget>,
    /// Vary the bandwidth from FROM to TO as recorded in a Mahimahi trace file, or that of a link
    /// with NAME=FILE or NAME@END=FILE; may be given once per path
    #[arg(long, value_name = "FROM,TO=FILE", conflicts_with = "every")]
    rate_trace: Vec<RateTrace>,
    #[command(flatten)]
    split: SplitRtt,
    #[command(flatten)]
    sharing: LinkSharingArgs,
    /// The reason for which `rate_trace` must be reduced to rates, if there is one.
    #[arg(skip)]
    needs_rates: Option<&'static str>,
    /// The options for tables are also for another file.
    #[arg(skip)]
    has_matrix_beside: bool,
}

impl TimelineArgs {
    /// Creates the arguments for a schedule or trace that accompanies a matrix and shares its table
    /// options.
    pub(in crate::cli) fn from_file(
        file: PathBuf,
        split: SplitRtt,
        sharing: LinkSharingArgs,
    ) -> Self {
        Self {
            files: vec![file],
            every: None,
            repeat: None,
            length: None,
            base: None,
            link: None,
            rate_trace: Vec::new(),
            split,
            sharing,
            needs_rates: None,
            has_matrix_beside: true,
        }
    }

    /// Returns a copy of the arguments. If `reason` is given, packet-delivery traces are converted
    /// to rates for that reason.
    pub(super) fn needing_rates(&self, reason: Option<&'static str>) -> Self {
        Self {
            needs_rates: reason,
            ..self.clone()
        }
    }

    /// Returns the running lab whose name stands in place of the first file, as in `--lab net`.
    pub(super) fn lab_named_as_file(&self) -> Option<String> {
        let missing = self.files.first().filter(|file| !file.exists())?;
        longhaul_netns::living()
            .into_iter()
            .find(|name| missing.as_os_str() == name.as_str())
    }

    /// Reads all files of the timeline. If `nodes` is given, matrices may specify delays between
    /// the members' regions.
    pub(in crate::cli) fn load(
        &self,
        nodes: Option<&[LookupNode]>,
    ) -> anyhow::Result<LoadedTimeline> {
        // The selection is for the trace, and not for its base.
        let mut split = self.split.clone();
        let mut selection = std::mem::take(&mut split.selection).selection();
        let may_stop = selection.since.is_none() && !self.has_matrix_beside;
        let stop = selection
            .until
            .take_if(|until| may_stop && until.is_duration());
        let until = stop.map(|stop| parse_moment(&stop.to_string())).transpose();
        let options = TimelineOptions {
            files: self.files.clone(),
            every: self.every,
            repeat: self.repeat,
            length: self.length,
            until: until.context("--until")?,
            selection,
            base: self.base.clone(),
            target: self.link.clone(),
            rate_trace: self.rate_trace.clone(),
            needs_rates: self.needs_rates,
            has_matrix_beside: self.has_matrix_beside,
        };
        let loaded = options.load(&FileReader(split), nodes)?;
        if !self.has_matrix_beside {
            self.sharing.note_if_unused(loaded.has_links());
        }
        Ok(loaded.expand_regions(|network, _| Ok(self.sharing.apply(network)))?)
    }

    /// Returns the default name of a lab or run, derived from the first file name.
    pub(super) fn stem(&self) -> String {
        let first = self.files.first();
        stem(first.map_or(Path::new(""), PathBuf::as_path), "replay")
    }

    pub(super) fn source_name(&self) -> String {
        self.files
            .iter()
            .map(|file| file.display().to_string())
            .collect::<Vec<_>>()
            .join(" ")
    }
}

/// Reads the files of a timeline as all commands read their matrices.
struct FileReader(SplitRtt);

impl TimelineReader for FileReader {
    fn options(&self) -> ReadOptions {
        self.0.options()
    }

    fn for_one_way_delays(&self) -> Box<dyn TimelineReader> {
        Box::new(Self(self.0.for_one_way_delays()))
    }

    fn without_tables(&self) -> Option<&'static str> {
        self.0.without_tables()
    }

    fn read_table(&self, path: &Path) -> Result<Vec<u8>, ReadError> {
        self.0.sheet.read_table(path)
    }

    fn read_file(&self, path: &Path) -> Result<Vec<u8>, ReadError> {
        self.0.sheet.read_matrix(path)
    }

    fn read_network(
        &self,
        path: &Path,
        nodes: Option<&[LookupNode]>,
    ) -> Result<IntendedNetwork, ReaderError> {
        Ok(match nodes {
            Some(nodes) => self
                .0
                .for_members(path, &ImpairmentTableFiles::default(), nodes)?,
            None => self.0.intended(path)?,
        })
    }

    fn parse_network(&self, path: &Path, bytes: &[u8]) -> Result<IntendedNetwork, ReaderError> {
        Ok(self.0.intended_from(path, bytes)?)
    }

    fn check_used(&self) -> Result<(), ReaderError> {
        Ok(self.0.sheet.check_used()?)
    }

    fn note(&self, note: &str) {
        print_note(note);
    }
}
