//! Converts logs of `ping -D` to a recording.

use std::fmt::Write;
use std::io::{BufRead, Read};
use std::time::Duration;

use super::TraceSample;
use super::bad_lines::SkippedLines;
use super::input::{TraceInput, TraceOptions};
use super::log_files::{DEFAULT_ENDS, LogError, LogScan, selected_ends};
use super::recording::FULL_HEADER;
use crate::timeline::timestamp::{LogClock, Timestamp};
use longhaul_core::sanitize::excerpt;
use longhaul_core::text_decoding::decode_at;
use longhaul_formats::{PingLogs, PingSample};

/// Length from which the rest of a line is ignored.
const MAX_LINE_BYTES: u64 = 4_096;

#[derive(Default)]
pub(super) struct PingLogReader {
    logs: PingLogs,
    first_file: Option<String>,
    skipped: Option<SkippedLines>,
}

fn parse_date(clock: &mut LogClock, text: &str) -> Option<Duration> {
    match clock.parse(text, None).ok()? {
        Timestamp::Clock(nanos) => Some(Duration::from_nanos_u128(nanos)),
        Timestamp::Since(_) => None,
    }
}

impl PingLogReader {
    pub(super) fn first_file(&self) -> Option<&String> {
        self.first_file.as_ref()
    }

    /// Adds a log. After an error, the lines before it are kept.
    pub(super) fn read(
        &mut self,
        file: &str,
        log: impl BufRead,
        clock: LogClock,
    ) -> Result<(), LogError> {
        self.first_file.get_or_insert_with(|| file.to_owned());
        let outcome = self.read_lines(file, log, clock);
        self.logs.finish_log();
        outcome
    }

    fn read_lines(
        &mut self,
        file: &str,
        mut log: impl BufRead,
        mut clock: LogClock,
    ) -> Result<(), LogError> {
        let failed = |error| LogError::Damaged(file.to_owned(), error);
        let mut bytes = Vec::new();
        for number in 1..u64::MAX {
            bytes.clear();
            let mut limited = log.by_ref().take(MAX_LINE_BYTES);
            limited.read_until(b'\n', &mut bytes).map_err(failed)?;
            let is_cut = !bytes.ends_with(b"\n");
            if is_cut {
                // `ping` may still be writing its last line.
                if limited.limit() > 0 {
                    break;
                }
                log.skip_until(b'\n').map_err(failed)?;
            }

            // A power failure leaves NUL bytes in place of some lines.
            let whole = bytes.rsplit(|byte| *byte == 0).next().unwrap_or_default();
            let text = match decode_at(whole, number) {
                Ok(text) => text,
                Err(_) if is_cut => "?".into(),
                Err(error) => return Err(LogError::Text(file.to_owned(), error)),
            };
            let is_valid = self
                .logs
                .add_line(&text, |time| parse_date(&mut clock, time));
            if !is_valid || whole.len() < bytes.len() {
                let skipped = self.skipped.get_or_insert_with(|| SkippedLines {
                    count: 0,
                    first: format!("{file}:{number}: `{}`", excerpt(text.trim())),
                });
                skipped.count += 1;
            }
        }
        Ok(())
    }

    pub(super) fn scan(
        self,
        options: &TraceOptions<'_>,
        each: &mut dyn FnMut(TraceSample),
    ) -> Result<LogScan, LogError> {
        let series = self.logs.into_series()?;
        if series.is_empty() {
            return Err(LogError::Untimed(options.file.to_owned()));
        }

        let ends = selected_ends(&options.selection);
        let from = ends.map_or(DEFAULT_ENDS[0], |[from, _]| from.as_str());
        let only_target = ends.filter(|_| series.len() == 1).map(|[_, to]| to);
        let mut text = format!("{FULL_HEADER}\n");
        for (target, samples) in series {
            let to = only_target.map_or(target.as_str(), |to| to.as_str());
            let path = [from, to]
                .map(|name| name.replace([',', '"'], "_"))
                .join(",");
            for sample in samples {
                append_line(&mut text, &path, sample);
            }
        }

        let scan = LogScan::new(TraceInput::from_text(&text).scan_with_summary(options, each)?);
        Ok(LogScan {
            has_round_trips: true,
            skipped: self.skipped.or(scan.skipped),
            ..scan
        })
    }
}

fn append_line(text: &mut String, path: &str, sample: PingSample) {
    let at = sample.at.as_secs_f64();
    let loss = 100.0 * f64::from(sample.lost) / f64::from(sample.sent);
    let loss = (loss * 1e4).round() / 1e4;
    let [delay, min, max] = sample.times.map_or([f64::NAN; 3], |times| {
        times.map(|time| time.as_millis_f64() / 2.0)
    });

    let sent = sample.sent;
    writeln!(text, "{at:.3},{path},{delay},{loss}%,{min},{max},{sent}")
        .expect("writing to a string cannot fail");
}
