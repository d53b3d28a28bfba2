//! Cleans output pasted from a terminal: colour codes, prompts, commands and surrounding Markdown.

use std::str::Chars;

use serde_json::Value;

const ESCAPE: char = '\u{1b}';
const BELL: char = '\u{7}';
const BACKSPACE: char = '\u{8}';

/// Programs whose invocations are recognised in pasted terminal output.
const PROGRAMS: [&str; 8] = [
    "ping", "ping4", "ping6", "fping", "fping6", "hping", "hping3", "mtr",
];

/// Last characters of shell prompts.
const PROMPT_ENDS: [char; 7] = ['$', '#', '%', '>', '❯', '➜', '»'];

/// Returns the text without escape sequences, indentation, `^C` and Markdown's quotes and
/// backticks. Line numbers are preserved, except that a lone carriage return starts a new line.
pub(crate) fn clean(text: &str) -> String {
    let mut cleaned = String::with_capacity(text.len());
    for line in text.lines() {
        if line.contains([ESCAPE, BELL, BACKSPACE, '\r', '\u{a0}']) {
            let visible = visible(line);
            let parts: Vec<&str> = visible
                .split('\r')
                .map(without_marks)
                .filter(|part| !part.is_empty())
                .collect();
            cleaned.push_str(&parts.join("\n"));
        } else {
            cleaned.push_str(without_marks(line));
        }
        cleaned.push('\n');
    }
    cleaned.pop();
    cleaned
}

fn without_marks(line: &str) -> &str {
    line.trim_start_matches(|c: char| c.is_whitespace() || c == '>' || c == '`')
        .trim_start_matches("^C")
        .trim_end_matches(|c: char| c.is_whitespace() || c == '`')
        .trim_start()
}

fn visible(line: &str) -> String {
    let mut visible = String::with_capacity(line.len());
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match c {
            ESCAPE => skip_sequence(&mut chars),
            BELL => {}
            BACKSPACE => drop(visible.pop()),
            '\u{a0}' => visible.push(' '),
            _ => visible.push(c),
        }
    }
    visible
}

/// Skips the rest of an ECMA-48 escape sequence.
fn skip_sequence(chars: &mut Chars<'_>) {
    match chars.next() {
        Some('[') => drop(chars.find(|c| ('@'..='~').contains(c))),
        // A window title ends with a bell, or with an escape and a backslash.
        Some(']') => {
            let end = chars.find(|c| [BELL, ESCAPE].contains(c));
            if end == Some(ESCAPE) {
                chars.next();
            }
        }
        Some('(' | ')') => drop(chars.next()),
        _ => {}
    }
}

/// Returns the arguments in a command line that runs ping, fping, hping or mtr.
pub(super) fn arguments(line: &str) -> Option<impl Iterator<Item = &str>> {
    let after_prompt = line.split_once(PROMPT_ENDS).map(|(_, command)| command);
    let command = line.strip_prefix("sudo ").unwrap_or(line);
    let mut words = command.split_whitespace();
    if !words.next().is_some_and(is_program) {
        words = after_prompt?.split_whitespace();
        words.find(|word| is_program(word))?;
    }
    Some(words)
}

fn is_program(word: &str) -> bool {
    let name = word.rsplit(['/', '\\']).next().unwrap_or(word);
    PROGRAMS.contains(&name.trim_end_matches(".exe"))
}

/// A cursor over cleaned text, which reads either single lines or multi-line documents.
pub(super) struct LogCursor<'a> {
    rest: &'a str,
    line: u64,
}

impl<'a> LogCursor<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self {
            rest: text,
            line: 1,
        }
    }

    /// Skips whitespace, then returns the current line number and the remaining text, or `None` at
    /// the end.
    pub(super) fn peek(&mut self) -> Option<(u64, &'a str)> {
        self.take(self.rest.len() - self.rest.trim_start().len());
        (!self.rest.is_empty()).then_some((self.line, self.rest))
    }

    pub(super) fn take_line(&mut self) -> &'a str {
        self.take(self.rest.find('\n').unwrap_or(self.rest.len()))
    }

    /// Consumes the text up to and including `end`, or all remaining text if `end` is not found.
    pub(super) fn take_through(&mut self, end: &str) -> &'a str {
        let found = self.rest.find(end);
        self.take(found.map_or(self.rest.len(), |start| start + end.len()))
    }

    /// Consumes one JSON value. On error, returns the line number within the whole text and the
    /// parser's message.
    pub(super) fn take_json(&mut self) -> Result<Value, (u64, String)> {
        let mut values = serde_json::Deserializer::from_str(self.rest).into_iter();
        let value = values.next().transpose().map_err(|error| {
            let message = error.to_string();
            let reason = message.split(" at line ").next().unwrap_or_default();
            let line = self.line + error.line().saturating_sub(1) as u64;
            (line, reason.to_owned())
        })?;
        self.take(values.byte_offset());
        Ok(value.unwrap_or_default())
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.line += taken.matches('\n').count() as u64;
        self.rest = rest;
        taken
    }
}
