//! Loads the timeline of a replay: a schedule, a trace, or matrices at a fixed interval.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::loaded_timeline::{LoadedTimeline, MatrixSchedule, TimelineSource, TraceBaseFile};
use super::rate_trace::{self, RateTrace};
use super::{TimelineLoadError, TimelineReader};
use longhaul_core::file_kind::FileKind;
use longhaul_core::text_decoding::decode;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;
use longhaul_formats::topology::{self, TopologySchedule, is_containerlab};
use longhaul_formats::{LinkGraph, open_regular_file};
use longhaul_network::intended::{IntendedNetwork, LookupNode, is_impairment_file};
use longhaul_network::timeline::{
    RepeatCount, ReplaySchedule, Schedule, Trace, TraceInput, TraceOptions, TraceSelection,
    TraceTarget, is_trace, parse_deliveries, parse_schedule,
};

/// The files of a timeline and the options for playing it, named as in `longhaul replay`.
#[derive(Debug, Clone, Default)]
pub struct TimelineOptions {
    /// A schedule, a trace or a topology. With `every`, the matrices to switch between.
    pub files: Vec<PathBuf>,
    pub every: Option<Span>,
    pub repeat: Option<RepeatCount>,
    /// Duration of one repetition.
    pub length: Option<Span>,
    pub until: Option<Span>,
    /// The part of a trace to play. A single direction is also the `target` of an unnamed path.
    pub selection: TraceSelection,
    /// The network that a trace changes, in place of the one that it names.
    pub base: Option<PathBuf>,
    /// The path or link that a trace without names was recorded for.
    pub target: Option<TraceTarget>,
    pub rate_trace: Vec<RateTrace>,
    /// The reason for which `rate_trace` must be reduced to rates, if there is one.
    pub needs_rates: Option<&'static str>,
    /// The reader's options for tables are also for another file.
    pub has_matrix_beside: bool,
}

impl TimelineOptions {
    /// Reads all files of the timeline. If `nodes` is given, matrices may specify delays between
    /// the members' regions.
    pub fn load(
        &self,
        reader: &dyn TimelineReader,
        nodes: Option<&[LookupNode]>,
    ) -> Result<LoadedTimeline, TimelineLoadError> {
        let (source, schedule) = match (self.every, self.files.as_slice()) {
            (None, [base]) if !self.rate_trace.is_empty() => self.rates(reader, base, nodes)?,
            (Some(every), files) => {
                let names: Vec<String> = files
                    .iter()
                    .map(|file| file.display().to_string())
                    .collect();
                let schedule = Schedule::every(every, &names, RepeatCount::default(), None)?;
                (
                    Self::matrices(reader, &schedule, Path::new(""), nodes)?,
                    schedule.pace,
                )
            }
            (None, [file]) => self.file(reader, file, nodes)?,
            (None, _) => return Err(TimelineLoadError::MissingInterval),
        };
        reader.check_used()?;
        if self.describes_trace() && !matches!(source, TimelineSource::Trace(..)) {
            return Err(TimelineLoadError::UnusedTraceOptions);
        }
        let schedule = ReplaySchedule {
            length: self.length.or(schedule.length),
            repeat: self.repeat.unwrap_or(schedule.repeat),
            until: self.until.or(schedule.until),
        };
        Ok(LoadedTimeline { source, schedule })
    }

    fn describes_trace(&self) -> bool {
        self.base.is_some()
            || self.target.is_some()
            || self.selection.is_given() && !self.has_matrix_beside
    }

    fn file(
        &self,
        reader: &dyn TimelineReader,
        file: &Path,
        nodes: Option<&[LookupNode]>,
    ) -> Result<(TimelineSource, ReplaySchedule), TimelineLoadError> {
        if let Some(recording) = open_recording(file) {
            return self.trace(reader, file, recording, nodes).map(from_trace);
        }
        let name = shown(file);
        let bytes = if file == Path::new("-") {
            reader.read_file(file)?
        } else {
            reader.read_table(file)?
        };
        let text = decode(&bytes).map_err(TimelineLoadError::Decode)?;
        let folder = file.parent().unwrap_or(Path::new(""));
        if is_containerlab(&text) {
            return Err(TimelineLoadError::Containerlab { name });
        }
        if is_impairment_file(file) {
            let schedule = match (parse_schedule(&name, &text), FileKind::detect(&bytes)) {
                (Err(_), Some(FileKind::Network)) => {
                    return Err(TimelineLoadError::ImpairmentFile { name });
                }
                (Err(_), Some(FileKind::Plan)) => return Err(TimelineLoadError::Plan { name }),
                (schedule, _) => schedule?,
            };
            return Ok((
                Self::matrices(reader, &schedule, folder, nodes)?,
                schedule.pace,
            ));
        }
        if let Some((schedule, links)) = topology::parse_schedule(&name, &text)? {
            if let Some(why) = reader.without_tables() {
                return Err(TimelineLoadError::TableOptionForTopology { name, why });
            }
            return from_topology_schedule(reader, &name, schedule, &links);
        }
        self.trace(reader, file, TraceInput::from_text(&text), nodes)
            .map(from_trace)
    }

    /// Parses the selected part of the trace `name`.
    fn parse_trace(
        &self,
        reader: &dyn TimelineReader,
        name: &str,
        input: TraceInput<'_>,
    ) -> Result<Trace, TimelineLoadError> {
        let table = match input {
            TraceInput::Table(text) => Some(text),
            TraceInput::Recording(_) => None,
        };
        let mut options = TraceOptions {
            file: name,
            split: reader.options().split_rtt,
            target: self.target.as_ref(),
            has_given_base: self.base.is_some(),
            selection: self.selection.clone(),
            skips_bad_lines: false,
        };
        if self.has_matrix_beside && table.is_some() && self.selection.is_given() {
            reader.note(&format!(
                "{name} is played in full; the selection applies to the matrix"
            ));
            options.selection = TraceSelection::default();
        }
        let direction = match options.selection.paths.as_slice() {
            [filter] => filter.direction(),
            _ => None,
        };
        let parsed = match (input.parse(&options), table, direction) {
            (Err(error), Some(text), Some([from, to])) if error.lacks_names() => {
                let target = TraceTarget::Path(from.clone(), to.clone());
                let nameless = TraceOptions {
                    target: Some(&target),
                    ..options.clone()
                };
                TraceInput::Table(text).parse(&nameless)
            }
            (parsed, ..) => parsed,
        };
        parsed.map_err(|error| {
            if error.lacks_names() {
                TimelineLoadError::MissingNames(error)
            } else if error.is_too_long() {
                TimelineLoadError::TooLong(error)
            } else if !error.is_no_trace() {
                error.into()
            } else if table.is_some_and(|text| parse_deliveries(name, text).is_ok()) {
                TimelineLoadError::DeliveryTrace {
                    name: name.to_owned(),
                }
            } else {
                TimelineLoadError::NotATrace(error)
            }
        })
    }

    /// Parses the trace in `file`, and reads its base.
    fn trace(
        &self,
        reader: &dyn TimelineReader,
        file: &Path,
        input: TraceInput<'_>,
        nodes: Option<&[LookupNode]>,
    ) -> Result<(Trace, Option<TraceBaseFile>), TimelineLoadError> {
        let name = shown(file);
        let folder = file.parent().unwrap_or(Path::new(""));
        let trace = self.parse_trace(reader, &name, input)?;
        for note in trace.notes() {
            reader.note(&format!("{name}: {note}"));
        }
        let one_way = trace.has_round_trips().then(|| reader.for_one_way_delays());
        let split = one_way.as_deref().unwrap_or(reader);
        let stated = trace
            .base()
            .map(|base| (folder.join(base), format!("{name}: `# base: {base}`")));
        let given = self.base.clone().map(|base| (base, "--base".to_owned()));
        let Some((path, origin)) = given.or(stated) else {
            if !self.has_matrix_beside {
                if let Some(why) = split.without_tables() {
                    return Err(TimelineLoadError::TableOptionForTrace { name, why });
                }
                if !trace.has_delays() {
                    reader.note(&format!(
                        "{name} has neither delays nor a base matrix, so no path is delayed; to \
                         name a matrix, add `# base: FILE` as the first line"
                    ));
                }
            }
            return Ok((trace, None));
        };
        if reader.options().split_rtt.is_some() && trace.has_delays() && !trace.has_round_trips() {
            self.check_split_is_for_base(reader, &name, &path, nodes)?;
        }
        let intended = match split.read_network(&path, nodes) {
            // The base may say that it has round trips too.
            Err(error) if trace.has_round_trips() => {
                reader.read_network(&path, nodes).or(Err(error))
            }
            result => result,
        }
        .map_err(|source| TimelineLoadError::Base { origin, source })?;
        let base = Box::new((base_name(&path.display().to_string()), intended));
        Ok((trace, Some(base)))
    }

    /// Fails if `--split-rtt` may be meant for the trace `name`, whose delays are read as one-way.
    fn check_split_is_for_base(
        &self,
        reader: &dyn TimelineReader,
        name: &str,
        base: &Path,
        nodes: Option<&[LookupNode]>,
    ) -> Result<(), TimelineLoadError> {
        // A stream cannot be read twice.
        let is_stream = base == Path::new("-") || (base.exists() && !base.is_file());
        if !self.has_matrix_beside
            && !is_stream
            && reader
                .for_one_way_delays()
                .read_network(base, nodes)
                .is_ok()
        {
            return Err(TimelineLoadError::TableOptionForTrace {
                name: name.to_owned(),
                why: "--split-rtt is given, but neither the trace nor its base declares round \
                      trips; add the line `# kind: rtt` to each file that has them",
            });
        }
        reader.note(&format!(
            "{name}: --split-rtt halves the base, but not this trace; if it has round trips too, \
             add the line `# kind: rtt`"
        ));
        Ok(())
    }

    /// Combines the `--rate-trace` files with the trace or network in `file`. One pass lasts as
    /// long as the longest trace.
    fn rates(
        &self,
        reader: &dyn TimelineReader,
        file: &Path,
        lookup_nodes: Option<&[LookupNode]>,
    ) -> Result<(TimelineSource, ReplaySchedule), TimelineLoadError> {
        // Only a regular file can be read twice.
        let is_stream = !file.is_file() && lookup_nodes.is_none();
        let recording = open_recording(file);
        let bytes = if is_stream {
            reader.read_file(file)?
        } else if file.is_file() && recording.is_none() {
            reader.read_table(file).unwrap_or_default()
        } else {
            Vec::new()
        };
        let (mut trace, base) = match (recording, decode(&bytes)) {
            (Some(recording), _) => self.trace(reader, file, recording, lookup_nodes)?,
            (None, Ok(text))
                if self.describes_trace() || !is_impairment_file(file) && is_trace(&text) =>
            {
                self.trace(reader, file, TraceInput::from_text(&text), lookup_nodes)?
            }
            _ => {
                let name = base_name(&file.display().to_string());
                let intended = if is_stream {
                    reader.parse_network(file, &bytes)?
                } else {
                    reader.read_network(file, lookup_nodes)?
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
        let schedule = ReplaySchedule {
            length: Some(rate_trace::add(
                &self.rate_trace,
                &mut trace,
                self.needs_rates,
                &|note| reader.note(note),
            )?),
            ..ReplaySchedule::default()
        };
        Ok((TimelineSource::Trace(trace, base), schedule))
    }

    fn matrices(
        reader: &dyn TimelineReader,
        schedule: &Schedule,
        folder: &Path,
        nodes: Option<&[LookupNode]>,
    ) -> Result<TimelineSource, TimelineLoadError> {
        let mut indices = HashMap::new();
        let mut files = Vec::new();
        let mut steps = Vec::with_capacity(schedule.steps.len());
        for step in &schedule.steps {
            let index = if let Some(index) = indices.get(&step.matrix) {
                *index
            } else {
                let intended = reader.read_network(&folder.join(&step.matrix), nodes)?;
                files.push((base_name(&step.matrix), intended));
                indices.insert(&step.matrix, files.len() - 1);
                files.len() - 1
            };
            steps.push((step.at, index));
        }
        Ok(TimelineSource::Matrices(MatrixSchedule { steps, files }))
    }
}

/// Returns the name of a file in messages.
fn shown(file: &Path) -> String {
    if file == Path::new("-") {
        "<stdin>".to_owned()
    } else {
        file.display().to_string()
    }
}

/// Opens `file` if it is a recording that can be read line by line.
fn open_recording(file: &Path) -> Option<TraceInput<'static>> {
    TraceInput::from_recording(open_regular_file(file)?)
}

fn from_trace((trace, base): (Trace, Option<TraceBaseFile>)) -> (TimelineSource, ReplaySchedule) {
    let schedule = ReplaySchedule {
        // Routes may converge after the end of the window.
        length: trace.window_length().filter(|_| !trace.changes_links()),
        ..ReplaySchedule::default()
    };
    (TimelineSource::Trace(trace, base), schedule)
}

/// Converts the schedule in a topology file into timeline steps. The schedule's last event ends the
/// replay.
fn from_topology_schedule(
    reader: &dyn TimelineReader,
    name: &str,
    schedule: TopologySchedule,
    links: &[Option<LinkGraph>],
) -> Result<(TimelineSource, ReplaySchedule), TimelineLoadError> {
    let mut steps = Vec::new();
    let mut files = Vec::new();
    for (step, links) in schedule.steps.into_iter().zip(links) {
        let intended = IntendedNetwork::from_topology(step.paths)
            .map_err(|error| TimelineLoadError::TopologyStep {
                name: name.to_owned(),
                step: step.name.clone(),
                source: Box::new(error),
            })?
            .with_imported_links(links.as_ref());
        steps.push((step.at, files.len()));
        files.push((step.name, intended));
    }
    if let Some((_, first)) = files.first() {
        for remark in first.matrix().remarks() {
            reader.note(remark);
        }
    }
    let schedule = ReplaySchedule {
        until: schedule.until,
        ..ReplaySchedule::default()
    };
    Ok((
        TimelineSource::Matrices(MatrixSchedule { steps, files }),
        schedule,
    ))
}

/// Returns the last component of a path.
fn base_name(file: &str) -> String {
    Path::new(file).file_name().map_or_else(
        || file.to_owned(),
        |name| name.to_string_lossy().into_owned(),
    )
}
