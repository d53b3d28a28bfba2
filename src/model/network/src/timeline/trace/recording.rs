//! Reads a trace in longhaul's own columns line by line, in constant memory.
//!
//! Any line of a table can change the meaning of all others, as a caption or a decimal comma does.
//! A first pass therefore checks that the file has no such line.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io::{self, BufRead, Read, Seek};

use super::bad_lines::{BadLines, are_few};
use super::header::is_neutral;
use super::input::{LineHandler, TraceOptions, TraceSummary};
use super::line_parser::{ParsedLine, TraceReader};
use crate::timeline::timestamp::Timestamp;
use crate::timeline::trace_error::{TraceError, TraceErrorKind};
use longhaul_core::text_decoding::decode;
use longhaul_sheet::{Row, Sheet, SheetErrorKind, SheetNote, trimmed};

const SHORT_HEADER: &str = "time,from,to,delay_ms,loss";
const SHORT_WIDTH: usize = 5;
pub(super) const FULL_HEADER: &str = "time,from,to,delay_ms,loss,min_ms,max_ms,probes";
const FULL_WIDTH: usize = 8;

/// A line that shows the table parser the number format of recordings.
const EXAMPLE_LINE: &str = "0,a,b,0.5,0%,0.5,0.5,1";

const MAX_LINE_BYTES: u64 = 4_096;

/// One or more files of `measure --append`, each of which may be a concatenation.
pub struct Recording<'a> {
    files: Vec<RecordedFile<'a>>,
}

struct RecordedFile<'a> {
    /// The name in messages, if the recording has several files.
    name: Option<String>,
    /// The checked lines, without those that were appended since.
    reader: Box<dyn BufRead + 'a>,
    /// The number of a last line that is cut off.
    torn_line: Option<u64>,
    /// The numbers of the lines that are no rows at all, as a crash may leave them.
    damaged_lines: BTreeSet<u64>,
}

impl<'a> Recording<'a> {
    /// Joins recordings, each with its name.
    pub(super) fn join(parts: impl IntoIterator<Item = (String, Self)>) -> Self {
        let mut files = Vec::new();
        for (name, part) in parts {
            files.extend(part.files.into_iter().map(|file| RecordedFile {
                name: Some(name.clone()),
                ..file
            }));
        }
        Self { files }
    }

    /// Returns `None` if the file is anything else, or cannot be read.
    pub(super) fn detect(
        mut reader: impl BufRead + Seek + 'a,
        tolerates_damage: bool,
    ) -> Option<Self> {
        let mut bytes = Vec::new();
        let mut previous = Vec::new();
        let mut neutral_comment = String::new();
        let mut width = None;
        let mut length = 0;
        let mut torn_line = None;
        let mut damaged_lines = BTreeSet::new();
        let mut number = 0;
        let mut is_last = false;

        while !is_last {
            number += 1;
            bytes.clear();
            let mut limited = reader.by_ref().take(MAX_LINE_BYTES);
            limited.read_until(b'\n', &mut bytes).ok()?;
            let is_too_long = limited.limit() == 0;
            let may_skip = tolerates_damage && width.is_some();
            if is_too_long && !may_skip {
                return None;
            }

            let is_cut = !bytes.ends_with(b"\n");
            is_last = is_cut && !is_too_long;
            if is_last && is_torn(&bytes, &previous, width?) {
                torn_line = Some(number);
                break;
            }
            length += bytes.len() as u64;
            if is_cut && is_too_long {
                length += reader.skip_until(b'\n').ok()? as u64;
            }

            match content(&bytes).filter(|_| !is_too_long) {
                Some("") => {}
                Some(line) if line.starts_with('#') => {
                    if line != neutral_comment && !is_neutral_comment(line) {
                        return None;
                    }
                    line.clone_into(&mut neutral_comment);
                }
                Some(line) if width.is_some() && is_plain_row(line) => {
                    std::mem::swap(&mut bytes, &mut previous);
                }
                Some(line) if header_width(line).is_some() => width = header_width(line),
                // A row in another encoding is no damage, and the reader of tables explains it.
                _ if may_skip && (is_too_long || is_debris(&String::from_utf8_lossy(&bytes))) => {
                    damaged_lines.insert(number);
                }
                _ => return None,
            }
        }
        if !are_few(damaged_lines.len() as u64, number) {
            return None;
        }

        reader.rewind().ok()?;
        let file = RecordedFile {
            name: None,
            reader: Box::new(reader.take(length)),
            torn_line,
            damaged_lines,
        };
        Some(Self { files: vec![file] })
    }

    pub(super) fn read(
        mut self,
        options: &TraceOptions<'_>,
        each: &mut LineHandler<'_>,
    ) -> Result<TraceSummary, TraceError> {
        let sheet = Sheet::from_text(options.file, format!("{FULL_HEADER}\n{EXAMPLE_LINE}\n"))?;
        let header = Row::from_unquoted(1, FULL_HEADER, FULL_WIDTH);
        let mut parser = TraceReader::new(&sheet, &header, options)?;
        let mut notes = Vec::new();

        let mut bad_lines = BadLines::new(options.skips_bad_lines);

        for file in &mut self.files {
            let is_flawless = bad_lines.first.is_none();
            let outcome = file.read(options.file, &mut parser, &mut bad_lines, each);
            let place = |error: &mut TraceError| match &file.name {
                Some(name) if error.line > 0 => error.file.clone_from(name),
                _ => {}
            };
            if let Err(mut error) = outcome {
                place(&mut error);
                return Err(error);
            }
            if is_flawless && let Some(error) = &mut bad_lines.first {
                place(error);
            }

            if let Some(line) = file.torn_line {
                let place =
                    (file.name.as_ref()).map_or_else(String::new, |name| format!(" of {name}"));
                notes.push(format!(
                    "line {line}{place} is incomplete and is left out; it may still be being written"
                ));
            }
        }

        let mut summary = TraceSummary::new(parser, &header, bad_lines.finish()?);
        summary.notes.extend(notes);
        Ok(summary)
    }
}

impl RecordedFile<'_> {
    fn read(
        &mut self,
        file: &str,
        parser: &mut TraceReader<'_>,
        bad_lines: &mut BadLines,
        each: &mut LineHandler<'_>,
    ) -> Result<(), TraceError> {
        let mut bytes = Vec::new();
        let mut width = SHORT_WIDTH;
        for number in 1..u64::MAX {
            if self.damaged_lines.contains(&number) {
                let skipped = self.reader.skip_until(b'\n');
                skipped.map_err(|error| read_error(file, error))?;
                let error = TraceError::at_line(file, number, TraceErrorKind::Damaged);
                bad_lines.check(number, Err(error))?;
                continue;
            }
            bytes.clear();
            let count = self.reader.read_until(b'\n', &mut bytes);
            if count.map_err(|error| read_error(file, error))? == 0 {
                break;
            }

            let line = content(&bytes)
                .ok_or_else(|| TraceError::at_line(file, number, TraceErrorKind::Damaged))?;
            let parsed =
                if let Some(usual) = parser.recorded_line(number, line, width == FULL_WIDTH) {
                    Ok(usual)
                } else if let Some(next) = header_width(line) {
                    width = next;
                    continue;
                } else if let Some(comment) = line.strip_prefix('#') {
                    parser.note_cause(comment.trim());
                    continue;
                } else if line.is_empty() {
                    continue;
                } else {
                    unusual_line(
                        file,
                        parser,
                        &Row::from_unquoted(number, line, width),
                        width,
                    )
                };
            let outcome = parsed.and_then(&mut *each);
            parser.finish_line(bad_lines.check(number, outcome)?);
        }
        Ok(())
    }
}

fn read_error(file: &str, error: io::Error) -> TraceError {
    TraceError::in_file(file, SheetErrorKind::Text(error.into()))
}

fn unusual_line(
    file: &str,
    parser: &mut TraceReader<'_>,
    row: &Row,
    width: usize,
) -> Result<ParsedLine, TraceError> {
    // Only the cells after the delay are optional.
    if !(SHORT_WIDTH - 1..=width).contains(&row.len()) {
        let problem = TraceErrorKind::Fields {
            found: row.len(),
            wanted: width,
        };
        return Err(TraceError::at_line(file, row.line, problem));
    }
    parser.line(row)
}

/// Returns the text of a line in UTF-8. Each line is decoded alone, as any may be damaged, or start
/// one of several concatenated files.
fn content(line: &[u8]) -> Option<&str> {
    // A row starts with its time, so it has no mark. This is the path of nearly every line.
    let text = if line.first().is_some_and(u8::is_ascii_digit) {
        str::from_utf8(line).ok()?
    } else if let Ok(Cow::Borrowed(text)) = decode(line) {
        text
    } else {
        return None;
    };
    Some(text.trim_end_matches(['\r', '\n']))
}

/// Returns `true` for the header of a recording, even if a spreadsheet has changed its separator.
pub(super) fn has_recorded_columns(header: &Row) -> bool {
    header.cells().take(SHORT_WIDTH).eq(SHORT_HEADER.split(','))
}

fn header_width(line: &str) -> Option<usize> {
    match line {
        SHORT_HEADER => Some(SHORT_WIDTH),
        FULL_HEADER => Some(FULL_WIDTH),
        _ => None,
    }
}

fn is_neutral_comment(line: &str) -> bool {
    !line.contains('\r') && is_neutral(&SheetNote::comment(0, line))
}

/// Returns `true` for a line that cannot be a caption, and whose commas all separate cells.
fn is_plain_row(line: &str) -> bool {
    line.starts_with(|first: char| first.is_ascii_digit())
        && line
            .split(',')
            .skip(1)
            .any(|cell| !trimmed(cell).is_empty())
        && !line.bytes().any(|byte| matches!(byte, b'"' | b'\r' | 0))
}

/// Returns `true` for a line that the parser of tables could not read either.
fn is_debris(line: &str) -> bool {
    line.contains('\0')
        || line.contains(|c: char| c.is_alphanumeric() || c == char::REPLACEMENT_CHARACTER)
            && !line.trim_end_matches(['\r', '\n']).contains(['"', '\r'])
            && !is_plain_row(line.trim())
            && !line.contains("time,")
}

/// Returns `true` if the `last` line, which has no line break, is the start of a recorded one. A
/// hand-written line may leave out cells, so the `previous` line must look recorded.
fn is_torn(last: &[u8], previous: &[u8], width: usize) -> bool {
    let previous = String::from_utf8_lossy(previous);
    let time = previous.split(',').next().unwrap_or_default();
    last.first().is_some_and(u8::is_ascii_digit)
        && Timestamp::parse(time, None).is_ok_and(Timestamp::is_clock)
        && is_complete(&previous, width)
        && !is_complete(&String::from_utf8_lossy(last), width)
}

fn is_complete(line: &str, width: usize) -> bool {
    match line.trim_end().split(',').nth(width - 1) {
        Some(probes) if width == FULL_WIDTH => !probes.is_empty(),
        Some(loss) => loss.ends_with('%') || loss == "NaN",
        None => false,
    }
}
