//! [`Selector`]: applies a selection to the lines of a trace as they are read.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::UNIX_EPOCH;

use super::input::{TraceOptions, TraceSummary};
use super::line_parser::ParsedLine;
use super::{PathLine, SelectionError, TraceLine};
use crate::timeline::trace_error::{TraceError, TraceErrorKind};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Span, write_moment};

/// Times are nanoseconds since the Unix epoch, or since the start of a trace without dates.
pub(super) struct Selector<'a> {
    options: &'a TraceOptions<'a>,
    first_line: Option<u64>,
    pub(super) has_dates: bool,
    has_probes: bool,
    pub(super) since: Option<u128>,
    pub(super) until: Option<u128>,
    /// The earliest and the latest time in the file.
    earliest: u128,
    pub(super) latest: u128,
    /// For each filter, true if it has matched a line.
    matched: Vec<bool>,
    has_selected: bool,
    /// The state of each selected path before the window.
    pub(super) earlier: BTreeMap<[NodeIndex; 2], EarlierPath>,
}

/// The last line of a path before the window, with its missing samples filled in.
pub(super) struct EarlierPath {
    pub(super) line: PathLine,
    pub(super) time: u128,
    /// The times of the delay, jitter, loss and rate, as lines may come in any order.
    value_times: [u128; 4],
}

impl EarlierPath {
    fn update(&mut self, line: &PathLine, time: u128) {
        let known = &mut self.line.values;
        let [delay, jitter, loss, rate] = &mut self.value_times;
        keep_later(&mut known.delay, delay, line.values.delay, time);
        keep_later(&mut known.jitter, jitter, line.values.jitter, time);
        keep_later(&mut known.loss, loss, line.values.loss, time);
        keep_later(&mut known.rate, rate, line.values.rate, time);
        if time >= self.time {
            known.queue = line.values.queue;
            known.rule.clone_from(&line.values.rule);
            self.line.line = line.line;
            self.time = time;
        }
    }
}

fn keep_later<T>(known: &mut Option<T>, known_time: &mut u128, value: Option<T>, time: u128) {
    if value.is_some() && (known.is_none() || time >= *known_time) {
        *known = value;
        *known_time = time;
    }
}

pub(super) fn saturating_span(ns: u128) -> Span {
    Span::from_nanos(u64::try_from(ns).unwrap_or(u64::MAX))
}

impl<'a> Selector<'a> {
    pub(super) fn new(options: &'a TraceOptions<'a>) -> Self {
        Self {
            options,
            first_line: None,
            has_dates: false,
            has_probes: false,
            since: None,
            until: None,
            earliest: u128::MAX,
            latest: 0,
            matched: vec![false; options.selection.paths.len()],
            has_selected: false,
            earlier: BTreeMap::new(),
        }
    }

    /// Returns `true` for a selected line, and for a line of a node or link before the window.
    pub(super) fn accepts(&mut self, parsed: &ParsedLine) -> Result<bool, TraceError> {
        self.check_clock(parsed)?;
        let time = parsed.when.nanos();
        self.earliest = self.earliest.min(time);
        self.latest = self.latest.max(time);
        self.has_probes |= parsed.spread.probes.is_some();
        let is_late = self.until.is_some_and(|until| time >= until);
        let is_early = self.since.is_some_and(|since| time < since);
        if let TraceLine::Path(path) = &parsed.line {
            // A line without probes of its own is the other half of a round trip.
            let is_reply = parsed.spread.probes == Some(0) && path.values.loss.is_some();
            if !self.passes_filters(path, parsed.is_round_trip || is_reply) {
                return Ok(false);
            }
            if is_early {
                let known = self
                    .earlier
                    .entry(parsed.ends)
                    .or_insert_with(|| EarlierPath {
                        line: path.clone(),
                        time,
                        value_times: [time; 4],
                    });
                known.update(path, time);
                return Ok(false);
            }
        }
        self.has_selected |= !is_early && !is_late;
        Ok(!is_late)
    }

    /// Returns the start of the lookback before the window.
    pub(super) fn lookback_start(&self) -> Option<u128> {
        let lookback = self.options.selection.lookback.as_nanos();
        Some(self.since?.saturating_sub(lookback))
    }

    /// Returns `true` for a line of a selected path that lies in the lookback.
    pub(super) fn is_in_lookback(&self, parsed: &ParsedLine) -> bool {
        let time = parsed.when.nanos();
        self.earlier.contains_key(&parsed.ends)
            && (self.lookback_start().zip(self.since))
                .is_some_and(|(start, since)| (start..since).contains(&time))
    }

    /// Resolves the window at the first line, and fails if a later one has another kind of time.
    fn check_clock(&mut self, parsed: &ParsedLine) -> Result<(), TraceError> {
        let is_clock = parsed.when.is_clock();
        let line = parsed.line.number();
        if let Some(first) = self.first_line {
            if is_clock == self.has_dates {
                return Ok(());
            }
            let problem = TraceErrorKind::TwoClocks { first, is_clock };
            return Err(TraceError::at_line(self.options.file, line, problem));
        }
        self.first_line = Some(line);
        self.has_dates = is_clock;
        let window = self.options.selection.window(is_clock);
        [self.since, self.until] = window.map_err(|problem| self.error(problem))?;
        match self.since.zip(self.until) {
            Some((since, until)) if since >= until => Err(self.error(SelectionError::Reversed {
                since: self.shown(since),
                until: self.shown(until),
            })),
            _ => Ok(()),
        }
    }

    fn passes_filters(&mut self, path: &PathLine, is_round_trip: bool) -> bool {
        let filters = &self.options.selection.paths;
        let mut passes = filters.is_empty();
        for (filter, matched) in filters.iter().zip(&mut self.matched) {
            if filter.matches(&path.from, &path.to)
                || is_round_trip && filter.matches(&path.to, &path.from)
            {
                *matched = true;
                passes = true;
            }
        }
        passes
    }

    /// Returns `true` for samples at intervals, and `false` for values that hold until they change.
    pub(super) fn is_measured(&self, summary: &TraceSummary) -> bool {
        self.has_probes || self.has_dates && summary.base.is_none()
    }

    /// Returns the part of the window from `start` on that the file covers, if there is a window.
    pub(super) fn covered(&self, start: Option<u128>) -> Option<Range<u128>> {
        let start = start.unwrap_or(0).max(self.earliest);
        let end = self.until.unwrap_or(u128::MAX).min(self.latest);
        self.options.selection.has_window().then_some(start..end)
    }

    /// Fails if nothing is selected. Otherwise adds the window to the notes.
    pub(super) fn finish(&self, summary: &mut TraceSummary) -> Result<(), TraceError> {
        if self.first_line.is_none() {
            return Err(self.error(TraceErrorKind::Empty));
        }
        let selection = &self.options.selection;
        selection
            .named_nodes(&summary.names)
            .map_err(|problem| self.error(problem))?;
        if let Some(index) = self.matched.iter().position(|matched| !matched) {
            return Err(self.error(SelectionError::UnknownPath(selection.paths[index].clone())));
        }
        let has_lasting_values = !self.is_measured(summary)
            && !self.earlier.is_empty()
            && self.since.is_some_and(|since| since <= self.latest);
        if !self.has_selected && !has_lasting_values {
            return Err(self.nothing_selected());
        }
        if selection.has_window() {
            summary
                .notes
                .push(format!("using the part {}", self.window()));
        }
        Ok(())
    }

    fn nothing_selected(&self) -> TraceError {
        if self
            .covered(self.since)
            .is_some_and(|covered| !covered.is_empty())
        {
            let mut period = self.window();
            if !self.options.selection.paths.is_empty() {
                period.push_str(" on the selected paths");
            }
            return self.error(SelectionError::Gap {
                period,
                first: self.shown(self.earliest),
                last: self.shown(self.latest),
            });
        }
        self.error(SelectionError::Nothing {
            window: self.window(),
            first: self.shown(self.earliest),
            last: self.shown(self.latest),
        })
    }

    fn window(&self) -> String {
        let [since, until] = [self.since, self.until].map(|end| end.map(|time| self.shown(time)));
        format!(
            "from {} until {}",
            since.as_deref().unwrap_or("the start"),
            until.as_deref().unwrap_or("the end")
        )
    }

    fn shown(&self, time: u128) -> String {
        let span = saturating_span(time);
        if self.has_dates {
            humantime::format_rfc3339_seconds(UNIX_EPOCH + span.as_duration()).to_string()
        } else {
            write_moment(span)
        }
    }

    pub(super) fn error(&self, problem: impl Into<TraceErrorKind>) -> TraceError {
        TraceError::in_file(self.options.file, problem)
    }
}
