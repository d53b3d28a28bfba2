//! Reads the events of a Jepsen history, in EDN or JSON, with or without an enclosing list.

use clojure_reader::edn::{self, Edn};
use serde_json::{Map, Value};

use super::MAX_LINE_BYTES;
use super::clojure_literals::{PRINTED, rewrite};
use super::jepsen::JepsenError;
use longhaul_experiment::plan::plain_text;

/// Maximum nesting of an event, which bounds the recursion.
const MAX_DEPTH: usize = 64;

/// Parses one event at a time, as a whole history would take many times its size in memory.
pub(super) struct EventReader<'a> {
    rest: &'a str,
    is_edn: bool,
    /// The bracket that has yet to close the list.
    closing: Option<char>,
    /// The line on which `rest` begins.
    next_line: usize,
    /// The line on which the latest event begins.
    pub(super) line: usize,
}

impl<'a> EventReader<'a> {
    /// Returns `None` unless `text` looks like a history of Jepsen.
    pub(super) fn detect(text: &'a str) -> Option<Self> {
        let mut reader = Self {
            rest: text,
            is_edn: false,
            closing: None,
            next_line: 1,
            line: 1,
        };
        reader.skip_separators();
        reader.closing = match reader.rest.chars().next()? {
            '[' => Some(']'),
            '(' => Some(')'),
            _ => None,
        };
        reader.advance(usize::from(reader.closing.is_some()));
        reader.skip_separators();
        let fields = reader.rest.strip_prefix('{').unwrap_or_default();
        reader.is_edn = fields.trim_start().starts_with(':') || reader.rest.starts_with("#jepsen");
        let is_jepsen = reader.is_edn
            || reader
                .peek()
                .is_ok_and(|(first, _)| first.get("f").is_some() && first.get("op").is_none());
        is_jepsen.then_some(reader)
    }

    pub(super) fn next_event(&mut self) -> Result<Option<Value>, JepsenError> {
        self.skip_separators();
        if self.closing.is_some_and(|end| self.rest.starts_with(end)) {
            self.closing = None;
            self.advance(1);
            self.skip_separators();
        }
        if self.rest.is_empty() {
            return self
                .closing
                .map_or(Ok(None), |end| Err(JepsenError::Unclosed(end)));
        }
        self.line = self.next_line;
        let (event, length) = self.peek()?;
        self.advance(length);
        Ok(Some(event))
    }

    /// Returns the next value and its length in bytes.
    fn peek(&self) -> Result<(Value, usize), JepsenError> {
        let limit = self.rest.len().min(MAX_LINE_BYTES);
        let text = (0..=limit)
            .rev()
            .find_map(|end| self.rest.get(..end))
            .unwrap_or_default();
        if self.is_edn {
            if let Ok((value, rest)) = edn::read(text) {
                return Ok((to_event(&value)?, text.len() - rest.len()));
            }
            let (plain, length) = rewrite(text).ok_or(JepsenError::Incomplete)?;
            let (value, _) = edn::read(&plain)
                .map_err(|error| JepsenError::Syntax(format!("EDN ({:?})", error.code)))?;
            return Ok((to_event(&value)?, length));
        }
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
        match values.next() {
            Some(Ok(value)) => Ok((value, values.byte_offset())),
            Some(Err(error)) if error.is_eof() => Err(JepsenError::Incomplete),
            _ => Err(JepsenError::Syntax("JSON".to_owned())),
        }
    }

    fn advance(&mut self, bytes: usize) {
        let (passed, rest) = self.rest.split_at(bytes);
        self.next_line += passed.matches('\n').count();
        self.rest = rest;
    }

    /// Skips white space, commas and comments.
    fn skip_separators(&mut self) {
        loop {
            let start = self.rest.find(|c: char| !c.is_whitespace() && c != ',');
            self.advance(start.unwrap_or(self.rest.len()));
            if !self.rest.starts_with(';') {
                return;
            }
            self.advance(self.rest.find('\n').unwrap_or(self.rest.len()));
        }
    }
}

/// Converts an event to its JSON form, in which only the keywords of data keep their colons.
fn to_event(value: &Edn<'_>) -> Result<Value, JepsenError> {
    let Value::Object(fields) = to_json(value, 0)? else {
        return Err(JepsenError::Incomplete);
    };
    let mut event = Map::new();
    for (name, mut field) in fields {
        let name = name.trim_start_matches(':');
        if !matches!(name, "key" | "value")
            && let Some(word) = field.as_str().and_then(|text| text.strip_prefix(':'))
        {
            field = Value::from(word);
        }
        event.insert(name.to_owned(), field);
    }
    Ok(Value::Object(event))
}

/// Converts sets to lists, and drops tags. Keywords and other literals that JSON lacks become
/// strings, with a first character that keeps them apart from real strings.
fn to_json(value: &Edn<'_>, depth: usize) -> Result<Value, JepsenError> {
    if depth > MAX_DEPTH {
        return Err(JepsenError::TooDeep);
    }
    let depth = depth + 1;
    match value {
        Edn::Nil => Ok(Value::Null),
        Edn::Bool(flag) => Ok(Value::Bool(*flag)),
        Edn::Int(number) => Ok(Value::from(*number)),
        Edn::Double(number) if number.0.is_finite() => Ok(Value::from(number.0)),
        Edn::Key(text) => Ok(Value::String(format!(":{text}"))),
        Edn::Str(text) if text.starts_with([':', '\'', '\\']) => {
            Ok(Value::String(format!("\\{text}")))
        }
        Edn::Str(text) => Ok(Value::from(text.clone())),
        Edn::Tagged(tag, inner) => match &**inner {
            Edn::Str(text) if tag == PRINTED => Ok(Value::String(format!("'{text}"))),
            other => to_json(other, depth),
        },
        Edn::Vector(items) | Edn::List(items) => {
            items.iter().map(|item| to_json(item, depth)).collect()
        }
        Edn::Set(items) => items.iter().map(|item| to_json(item, depth)).collect(),
        Edn::Map(entries) => {
            let mut fields = Map::new();
            for (key, entry) in entries {
                // As JSON, keys within keys would double their escapes at each level.
                let name = match to_json(key, depth)? {
                    Value::Array(_) | Value::Object(_) => key.to_string(),
                    plain => plain_text(&plain),
                };
                fields.insert(name, to_json(entry, depth)?);
            }
            Ok(Value::Object(fields))
        }
        other => Ok(Value::String(format!("'{other}"))),
    }
}
