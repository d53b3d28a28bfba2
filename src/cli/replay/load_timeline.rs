//! Loads the timeline of a replay: a schedule, a trace, or matrices at a fixed interval.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Args;

use super::loaded_timeline::{LoadedTimeline, MatrixSchedule, TimelineSource, TraceBaseFile};
use super::rate_trace::{self, RateTrace, parse_link, parse_path};
use crate::cli::matrix::{SplitRtt, noted, print_note};
use crate::cli::output_formatting::stem;
use crate::cli::shared_args::LinkSharingArgs;
use longhaul_core::file_kind::FileKind;
use longhaul_core::text_decoding::decode;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;
use longhaul_formats::internal::LinkGraph;
use longhaul_formats::topology::{TopologySchedule, is_containerlab, parse_schedule_with_links};
use longhaul_network::intended::{
    ImpairmentTableFiles, IntendedNetwork, LookupNode, is_impairment_file,
};
use longhaul_network::timeline::{
    RepeatCount, ReplaySchedule, Schedule, Trace, TraceTarget, is_trace, parse_deliveries,
    parse_moment, parse_schedule, parse_trace_for,
};

/// Source of the timeline.
#[derive(Debug, Clone, Args)]
pub(in crate::cli) struct TimelineArgs {
    /// File of delay changes: a YAML schedule, a CSV trace (time,from,to,delay…) or a Kollaps
    /// topology. With --every, the matrices to switch between
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Switch to the next matrix at this interval, such as 10m
    #[arg(long, value_name = "DURATION", value_parser = parse_moment)]
    every: Option<Span>,
    /// Number of times to play the timeline, or `forever`
    #[arg(long, value_name = "N")]
    repeat: Option<RepeatCount>,
    /// Duration of one repetition, when --repeat loops a CSV trace or a `timeline:` schedule
    #[arg(long, value_name = "DURATION", value_parser = parse_moment, conflicts_with = "every")]
    length: Option<Span>,
    /// Stop the replay after this time [default: when the last repetition ends]
    #[arg(long, value_name = "DURATION", value_parser = parse_moment)]
    until: Option<Span>,
    /// Network that a trace changes, in place of its line `# base: FILE`
    #[arg(long, value_name = "FILE", conflicts_with = "every")]
    base: Option<PathBuf>,
    /// Path that a trace without names was recorded for, such as one with the columns time,delay
    #[arg(long, value_name = "FROM,TO", value_parser = parse_path, conflicts_with = "every")]
    path: Option<TraceTarget>,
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
            until: None,
            base: None,
            path: None,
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

    /// Reads all files of the timeline. If `members` is given, matrices may specify delays between
    /// the members' regions.
    pub(in crate::cli) fn load(
        &self,
        members: Option<&[LookupNode]>,
    ) -> anyhow::Result<LoadedTimeline> {
        let (source, pace) = match (self.every, self.files.as_slice()) {
            (None, [base]) if !self.rate_trace.is_empty() => self.rates(base, members)?,
            (Some(every), files) => {
                let names: Vec<String> = files
                    .iter()
                    .map(|file| file.display().to_string())
                    .collect();
                let schedule = Schedule::every(every, &names, RepeatCount::default(), None)
                    .context("--every")?;
                (
                    self.matrices(&schedule, Path::new(""), members)?,
                    schedule.pace,
                )
            }
            (None, [file]) => self.file(file, members)?,
            (None, _) => bail!(
                "several files need --every, which sets how long each matrix lasts, such as --every 10m"
            ),
        };
        self.split.sheet.check_used()?;
        ensure!(
            matches!(source, TimelineSource::Trace(..)) || !self.describes_trace(),
            "--base, --path and --link only apply to a CSV trace; remove them"
        );
        let pace = ReplaySchedule {
            length: self.length.or(pace.length),
            repeat: self.repeat.unwrap_or(pace.repeat),
            until: self.until.or(pace.until),
        };
        let loaded = LoadedTimeline { source, pace };
        if !self.has_matrix_beside {
            self.sharing.note_if_unused(loaded.has_links());
        }
        loaded.expand_regions(|network, _| Ok(self.sharing.apply(network)))
    }

    fn target(&self) -> Option<&TraceTarget> {
        self.path.as_ref().or(self.link.as_ref())
    }

    fn describes_trace(&self) -> bool {
        self.base.is_some() || self.target().is_some()
    }

    fn file(
        &self,
        file: &Path,
        members: Option<&[LookupNode]>,
    ) -> anyhow::Result<(TimelineSource, ReplaySchedule)> {
        let name = file.display().to_string();
        let bytes = self.split.sheet.read_table(file)?;
        let text = decode(&bytes)?;
        let folder = file.parent().unwrap_or(Path::new(""));
        if is_containerlab(&text) {
            bail!(
                "{name} is a containerlab topology, which has no schedule; apply it with \
                 `longhaul lab up {name}`, or replay several in turn with --every"
            );
        }
        if is_impairment_file(file) {
            let schedule = match (parse_schedule(&name, &text), FileKind::detect(&bytes)) {
                (Err(_), Some(FileKind::Network)) => bail!(
                    "{name} is an impairment file, which has no times; pass it to `longhaul apply`, \
                     or replay several in turn with --every"
                ),
                (Err(_), Some(plan @ FileKind::Plan)) => bail!("{name} is {}", plan.description()),
                (schedule, _) => schedule?,
            };
            return Ok((self.matrices(&schedule, folder, members)?, schedule.pace));
        }
        if let Some((schedule, links)) = parse_schedule_with_links(&name, &text)? {
            if let Some(why) = self.split.without_tables() {
                bail!("{name} is a topology: {why}");
            }
            return from_topology_schedule(&name, schedule, &links);
        }
        let (trace, base) = self.trace(file, &text, members)?;
        Ok((
            TimelineSource::Trace(trace, base),
            ReplaySchedule::default(),
        ))
    }

    /// Parses the trace in `file`, and reads its base.
    fn trace(
        &self,
        file: &Path,
        text: &str,
        members: Option<&[LookupNode]>,
    ) -> anyhow::Result<(Trace, Option<TraceBaseFile>)> {
        let name = file.display().to_string();
        let folder = file.parent().unwrap_or(Path::new(""));
        let trace = match parse_trace_for(
            &name,
            text,
            self.split.options().split_rtt,
            self.target(),
            self.base.is_some(),
        ) {
            Err(error) if error.lacks_names() => {
                bail!(
                    "{error}; or give the path with `--path FROM,TO`, or the link with `--link NAME`"
                );
            }
            Err(error) if error.is_no_trace() && parse_deliveries(&name, text).is_ok() => {
                bail!(
                    "{name} is a Mahimahi packet-delivery trace, which gives the bandwidth of one \
                     path; replay it on top of a delay matrix: `longhaul replay net.csv \
                     --rate-trace FROM,TO={name}`"
                );
            }
            Err(error) if error.is_no_trace() => {
                return Err(error)
                    .context("the file is not a trace; to replay matrices, set how long each lasts, such as --every 10m");
            }
            trace => trace?,
        };
        for note in trace.notes() {
            print_note(&format!("{name}: {note}"));
        }
        let split = if trace.has_round_trips() {
            self.split.for_one_way_delays()
        } else {
            self.split.clone()
        };
        let stated = trace
            .base()
            .map(|base| (folder.join(base), format!("{name}: `# base: {base}`")));
        let given = self.base.clone().map(|base| (base, "--base".to_owned()));
        let Some((path, origin)) = given.or(stated) else {
            if !self.has_matrix_beside {
                if let Some(why) = split.without_tables() {
                    bail!("{name} is a trace: {why}");
                }
                if !trace.has_delays() {
                    print_note(&format!(
                        "{name} has neither delays nor a base matrix, so no path is delayed; to \
                         name a matrix, add `# base: FILE` as the first line"
                    ));
                }
            }
            return Ok((trace, None));
        };
        let intended = match read_network(&split, &path, members) {
            // The base may say that it has round trips too.
            Err(error) if trace.has_round_trips() => {
                read_network(&self.split, &path, members).or(Err(error))
            }
            result => result,
        }
        .context(origin)?;
        let base = Box::new((base_name(&path.display().to_string()), intended));
        Ok((trace, Some(base)))
    }

    /// Combines the `--rate-trace` files with the trace or network in `file`. One pass lasts as
    /// long as the longest trace.
    fn rates(
        &self,
        file: &Path,
        members: Option<&[LookupNode]>,
    ) -> anyhow::Result<(TimelineSource, ReplaySchedule)> {
        // Only a regular file can be read twice.
        let is_stream = !file.is_file() && members.is_none();
        let bytes = if is_stream {
            self.split.read_file(file)?
        } else if file.is_file() {
            self.split.sheet.read_table(file).unwrap_or_default()
        } else {
            Vec::new()
        };
        let (mut trace, base) = match decode(&bytes) {
            Ok(text) if self.describes_trace() || !is_impairment_file(file) && is_trace(&text) => {
                self.trace(file, &text, members)?
            }
            _ => {
                let name = base_name(&file.display().to_string());
                let intended = if is_stream {
                    self.split.intended_from(file, &bytes)?
                } else {
                    read_network(&self.split, file, members)?
                };
                (
                    Trace::empty("--rate-trace"),
                    Some(Box::new((name, intended))),
                )
            }
        };
        let nodes = base
            .as_ref()
            .map_or_else(|| trace.names(), |base| base.1.matrix().names().to_vec());
        let mut names: Vec<&str> = nodes.iter().map(NodeName::as_str).collect();
        names.extend(
            base.iter()
                .flat_map(|base| base.1.regions().iter().map(|(name, _)| name)),
        );
        rate_trace::check(&self.rate_trace, file, &names)?;
        let pace = ReplaySchedule {
            length: Some(rate_trace::add(
                &self.rate_trace,
                &mut trace,
                self.needs_rates,
            )?),
            ..ReplaySchedule::default()
        };
        Ok((TimelineSource::Trace(trace, base), pace))
    }

    fn matrices(
        &self,
        schedule: &Schedule,
        folder: &Path,
        members: Option<&[LookupNode]>,
    ) -> anyhow::Result<TimelineSource> {
        let mut indices = HashMap::new();
        let mut files = Vec::new();
        let mut steps = Vec::with_capacity(schedule.steps.len());
        for step in &schedule.steps {
            let index = if let Some(index) = indices.get(&step.matrix) {
                *index
            } else {
                let intended = read_network(&self.split, &folder.join(&step.matrix), members)?;
                files.push((base_name(&step.matrix), intended));
                indices.insert(&step.matrix, files.len() - 1);
                files.len() - 1
            };
            steps.push((step.at, index));
        }
        Ok(TimelineSource::Matrices(MatrixSchedule { steps, files }))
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

fn read_network(
    split: &SplitRtt,
    file: &Path,
    members: Option<&[LookupNode]>,
) -> anyhow::Result<IntendedNetwork> {
    match members {
        Some(members) => split.for_members(file, &ImpairmentTableFiles::default(), members),
        None => split.intended(file),
    }
}

/// Converts the schedule in a topology file into timeline steps. The schedule's last event ends the
/// replay.
fn from_topology_schedule(
    name: &str,
    schedule: TopologySchedule,
    links: &[Option<LinkGraph>],
) -> anyhow::Result<(TimelineSource, ReplaySchedule)> {
    let mut steps = Vec::new();
    let mut files = Vec::new();
    for (step, links) in schedule.steps.into_iter().zip(links) {
        let intended = IntendedNetwork::from_topology(step.paths)
            .with_context(|| format!("{name}: {}", step.name))?
            .with_imported_links(links.as_ref());
        steps.push((step.at, files.len()));
        files.push((step.name, intended));
    }
    if let Some((_, first)) = files.first() {
        noted(first, |first| first.matrix());
    }
    let pace = ReplaySchedule {
        until: schedule.until,
        ..ReplaySchedule::default()
    };
    Ok((
        TimelineSource::Matrices(MatrixSchedule { steps, files }),
        pace,
    ))
}

/// Returns the last component of a path.
fn base_name(file: &str) -> String {
    Path::new(file).file_name().map_or_else(
        || file.to_owned(),
        |name| name.to_string_lossy().into_owned(),
    )
}
