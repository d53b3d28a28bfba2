//! The schedule file: YAML that lists matrices and the time at which each takes effect.

use serde::Deserialize;

use super::time_offset::{TimeOffsetError, parse_moment};
use super::{RepeatCount, ReplaySchedule};
use longhaul_core::file_kind::FileKind;
use longhaul_core::sanitize::OneLine;
use longhaul_core::units::Span;
use longhaul_core::yaml::FromStrValue;

/// Content of a schedule file. The files that it names are not read here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    /// Steps in chronological order.
    pub steps: Vec<ScheduleStep>,
    pub pace: ReplaySchedule,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduleStep {
    /// Time of the step, relative to the start of each pass through the schedule.
    pub at: Span,
    /// File path of the step's matrix, as written in the schedule.
    pub matrix: String,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{file}{place}: {}", OneLine(.problem))]
pub struct ScheduleError {
    pub file: String,
    /// Location as `:line:column`, or empty.
    pub place: String,
    pub problem: String,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StepIntervalError {
    #[error("`{0}` is too short for a step of a schedule; write a longer time, such as 10m")]
    NoTime(String),
    #[error("`matrices` is empty; list at least one matrix")]
    NoMatrix,
    #[error(transparent)]
    Moment(#[from] TimeOffsetError),
}

/// An inconsistency in a syntactically valid schedule.
#[derive(Debug, thiserror::Error)]
enum InvalidScheduleError {
    #[error("unsupported apiVersion `{0}`; expected longhaul/v1")]
    Version(String),
    #[error(
        "`length` applies only to `timeline`; remove it, since `every` and the number of matrices \
         already determine the length"
    )]
    LengthWithEvery,
    #[error("write either `timeline` (a list of `at` and `matrix`) or `every` and `matrices`")]
    MixedForms,
    #[error("`timeline` is empty; write at least one step with `at` and `matrix`")]
    EmptyTimeline,
    #[error("`{first}` and `{second}` both start at {}; each step can have only one matrix", super::write_moment(*.at))]
    SameInstant {
        first: String,
        second: String,
        at: Span,
    },
    #[error(transparent)]
    Pace(#[from] StepIntervalError),
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct ScheduleDocument {
    /// Version of the format: `longhaul/v1`.
    api_version: String,
    /// Steps with their own times, instead of `every` and `matrices`.
    timeline: Option<Vec<StepDocument>>,
    /// Time for which each of the `matrices` applies, such as 10m.
    every: Option<StepOffset>,
    /// Files of the matrices that apply in turn.
    matrices: Option<Vec<String>>,
    /// Duration of one pass through `timeline`. Required with `repeat`.
    length: Option<StepOffset>,
    /// Time from which no further step begins.
    until: Option<StepOffset>,
    /// Number of passes, or `forever`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = [RepeatCount::Forever.to_string()])))]
    #[cfg_attr(feature = "schema", schemars(extend("takesCount" = true)))]
    repeat: Option<FromStrValue<RepeatCount>>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(Schedule: ScheduleDocument);

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct StepDocument {
    /// Time since the start of the pass, such as 30s.
    at: StepOffset,
    /// File of the matrix that applies from then on.
    matrix: String,
}

/// A time offset in a schedule file: a duration with a unit, or a plain number of seconds.
#[derive(Debug, Clone, Copy)]
struct StepOffset(Span);

#[cfg(feature = "schema")]
longhaul_core::written_as!(StepOffset: String);

impl<'de> Deserialize<'de> for StepOffset {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        parse_moment(&text)
            .map(Self)
            .map_err(serde::de::Error::custom)
    }
}

/// Parses a schedule; `file` is the name used in error messages.
pub fn parse_schedule(file: &str, text: &str) -> Result<Schedule, ScheduleError> {
    let document: ScheduleDocument =
        FileKind::Schedule
            .parse(text.as_bytes())
            .map_err(|error| ScheduleError {
                file: file.to_owned(),
                place: error.spot.to_string(),
                problem: error.words,
            })?;
    document.resolve().map_err(|problem| ScheduleError {
        file: file.to_owned(),
        place: String::new(),
        problem: problem.to_string(),
    })
}

impl ScheduleDocument {
    fn resolve(self) -> Result<Schedule, InvalidScheduleError> {
        if self.api_version != "longhaul/v1" {
            return Err(InvalidScheduleError::Version(self.api_version));
        }
        let repeat = self.repeat.map_or_default(|text| text.0);
        let until = self.until.map(|time| time.0);
        let length = self.length.map(|time| time.0);
        match (self.timeline, self.every, self.matrices) {
            (Some(entries), None, None) => {
                let steps = entries.into_iter().map(|entry| ScheduleStep {
                    at: entry.at.0,
                    matrix: entry.matrix,
                });
                let schedule = ReplaySchedule {
                    length,
                    repeat,
                    until,
                };
                let steps = in_order(steps.collect())?;
                Ok(Schedule {
                    steps,
                    pace: schedule,
                })
            }
            (None, Some(StepOffset(every)), Some(matrices)) => {
                if length.is_some() {
                    return Err(InvalidScheduleError::LengthWithEvery);
                }
                Ok(Schedule::every(every, &matrices, repeat, until)?)
            }
            _ => Err(InvalidScheduleError::MixedForms),
        }
    }
}

fn in_order(mut steps: Vec<ScheduleStep>) -> Result<Vec<ScheduleStep>, InvalidScheduleError> {
    if steps.is_empty() {
        return Err(InvalidScheduleError::EmptyTimeline);
    }
    steps.sort_by_key(|step| step.at);
    match steps.windows(2).find(|pair| pair[0].at == pair[1].at) {
        Some([first, second]) => Err(InvalidScheduleError::SameInstant {
            first: first.matrix.clone(),
            second: second.matrix.clone(),
            at: first.at,
        }),
        _ => Ok(steps),
    }
}

impl Schedule {
    /// Creates a schedule that switches to the next of `matrices` at a fixed interval.
    pub fn every(
        every: Span,
        matrices: &[String],
        repeat: RepeatCount,
        until: Option<Span>,
    ) -> Result<Self, StepIntervalError> {
        if every == Span::ZERO {
            return Err(StepIntervalError::NoTime(super::write_moment(every)));
        }
        if matrices.is_empty() {
            return Err(StepIntervalError::NoMatrix);
        }
        let at = |index: usize| Span::from_nanos(every.as_nanos().saturating_mul(index as u64));
        let length = at(matrices.len());
        if length > super::time_offset::LATEST {
            return Err(TimeOffsetError::TooLate(super::write_moment(every)).into());
        }
        let steps = matrices
            .iter()
            .zip(0..)
            .map(|(matrix, index)| ScheduleStep {
                at: at(index),
                matrix: matrix.clone(),
            });
        Ok(Self {
            steps: steps.collect(),
            pace: ReplaySchedule {
                length: Some(length),
                repeat,
                until,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const HEAD: &str = "apiVersion: longhaul/v1\n";

    fn span_text(span: Option<Span>) -> String {
        span.map_or("-".to_owned(), |span| span.to_string())
    }

    fn describe(rest: &str) -> Result<String, String> {
        let schedule = parse_schedule("day.yaml", &format!("{HEAD}{rest}"))
            .map_err(|error| error.to_string())?;
        let steps = schedule
            .steps
            .iter()
            .map(|step| format!("{} {}", step.at, step.matrix))
            .collect::<Vec<_>>()
            .join(", ");
        let ReplaySchedule {
            length,
            repeat,
            until,
        } = schedule.pace;
        Ok(format!(
            "{steps}, length {} repeat {repeat} until {}",
            span_text(length),
            span_text(until)
        ))
    }

    #[test]
    fn parses_both_schedule_forms() {
        for case in [
            "timeline:\n  - {at: 10m, matrix: b.csv}\n  - {at: 0, matrix: a.csv}\n => 0ms a.csv, 600s b.csv, length - \
             repeat 1 until -",
            "every: 10m\nmatrices: [a.csv, b.csv]\nrepeat: forever\nuntil: 1h\n => 0ms a.csv, 600s b.csv, length \
             1200s repeat forever until 3600s",
            "timeline: [{at: 0s, matrix: a.csv}]\nlength: 30s\nrepeat: 3\n => 0ms a.csv, length 30s repeat 3 until -",
        ] {
            let (rest, expected) = case.split_once(" => ").unwrap();
            assert_eq!(describe(rest), Ok(expected.to_owned()), "{rest}");
        }
    }

    #[test]
    fn invalid_schedules_give_specific_errors() {
        for case in [
            "timeline: []\n => day.yaml: `timeline` is empty",
            "every: 10m\n => day.yaml: write either `timeline`",
            "every: 0s\nmatrices: [a]\n => day.yaml: `0s` is too short for a step of a schedule; write a longer time",
            "every: 10m\nmatrices: []\n => day.yaml: `matrices` is empty; list at least one matrix",
            "every: 300d\nmatrices: [a, b]\n => is more than 366 days after the start",
            "every: 10m\nmatrices: [a]\nlength: 1m\n => `length` applies only to `timeline`",
            "timeline: [{at: 1s, matrix: a.csv}, {at: 1000ms, matrix: b.csv}]\n => day.yaml: `a.csv` and `b.csv` both \
             start at 1s; each step can have only one matrix",
            "timeline: [{at: soon, matrix: a.csv}]\n => day.yaml:2:",
            "timeline: [{at: soon, matrix: a.csv}]\n => `soon` is not a time",
            "timeline: [{at: 1s, matrx: a.csv}]\n => day.yaml:2:",
            "every: 1s\nmatrices: [a]\nrepeat: 0\n => `0` is not a valid repeat count; expected a positive integer or `forever`",
        ] {
            let (rest, part) = case.split_once(" => ").unwrap();
            let error = describe(rest).unwrap_err();
            assert!(error.contains(part), "{rest}: {error}");
        }
        let other = parse_schedule(
            "x.yaml",
            "apiVersion: longhaul/v2\nevery: 1s\nmatrices: [a]\n",
        )
        .unwrap_err();
        assert_eq!(
            other.to_string(),
            "x.yaml: unsupported apiVersion `longhaul/v2`; expected longhaul/v1"
        );
    }
}
