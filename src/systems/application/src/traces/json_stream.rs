//! Reads a sequence of JSON documents, and passes their parts to the reader of their format.
//!
//! Only one trace, batch or span is in memory at a time, as files are many times larger than the
//! names and times that they hold.

use std::fmt;
use std::io::{self, Read};

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess,
    Visitor,
};
use serde_json::error::Category;

use super::TraceError;
use super::jaeger::JaegerTrace;
use super::names::Names;
use super::otlp::ResourceSpans;
use super::span_table::SpanTable;
use super::zipkin::ZipkinSpan;

/// Maximum number of characters of the parser's message, which may quote a long value.
const MAX_MESSAGE_CHARS: usize = 200;

/// Reads all spans. Fails as soon as there are more than `limit`.
///
/// This is not generic, so that it is not compiled into crates that are optimised for size.
pub(super) fn read(
    input: &mut dyn Read,
    limit: usize,
    names: Names,
) -> Result<SpanTable, TraceError> {
    let mut table = SpanTable::new(limit, names);
    // The parser reads single bytes, which is fastest from this type.
    let input = io::BufReader::with_capacity(1 << 16, input);
    match read_documents(serde_json::Deserializer::from_reader(input), &mut table) {
        _ if table.is_over_limit() => Err(TraceError::TooManySpans),
        Ok(()) => Ok(table),
        Err(error) => Err(match error.classify() {
            Category::Io => TraceError::Read(io::Error::from(error).into()),
            Category::Eof => TraceError::Truncated(error.line()),
            Category::Syntax | Category::Data => {
                TraceError::Format(error.to_string().chars().take(MAX_MESSAGE_CHARS).collect())
            }
        }),
    }
}

fn read_documents<'de, R: serde_json::de::Read<'de>>(
    mut parser: serde_json::Deserializer<R>,
    table: &mut SpanTable,
) -> serde_json::Result<()> {
    loop {
        match parser.end() {
            // Another document follows.
            Err(error) if error.is_syntax() => Document(table).deserialize(&mut parser)?,
            result => return result,
        }
    }
}

/// Converts the result of adding spans, and stops the parser if there are too many.
fn checked<E: Error>(result: Result<(), &str>, table: &SpanTable) -> Result<(), E> {
    if table.is_over_limit() {
        return Err(E::custom(TraceError::TooManySpans));
    }
    result.map_err(E::custom)
}

/// An object of Jaeger or OTLP, or a list of Zipkin.
struct Document<'a>(&'a mut SpanTable);

impl<'de> DeserializeSeed<'de> for Document<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Document<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<(), A::Error> {
        ZipkinSpans(self.0).visit_seq(list)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let table = self.0;
        let mut single = JaegerTrace::default();
        while let Some(key) = map.next_key::<String>()? {
            match key.as_str() {
                "data" => map.next_value_seed(Each(table, JaegerTrace::add_to))?,
                "spans" => single.spans = map.next_value()?,
                "processes" => single.processes = map.next_value()?,
                "resourceSpans" | "resource_spans" | "batches" => {
                    map.next_value_seed(Each(table, ResourceSpans::add_to))?;
                }
                // Jaeger's API v3 and Tempo wrap OTLP in these keys.
                "result" | "trace" => map.next_value_seed(Document(table))?,
                _ => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        checked(single.add_to(table), table)
    }
}

/// A span of Zipkin, or a list of spans or of traces.
struct ZipkinSpans<'a>(&'a mut SpanTable);

impl<'de> DeserializeSeed<'de> for ZipkinSpans<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ZipkinSpans<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a span or a list of spans")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list.next_element_seed(ZipkinSpans(self.0))?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<(), A::Error> {
        let span = ZipkinSpan::deserialize(MapAccessDeserializer::new(map))?;
        checked(span.add_to(self.0), self.0)
    }
}

type AddSpans<T> = fn(T, &mut SpanTable) -> Result<(), &'static str>;

/// A list whose elements are added one by one.
struct Each<'a, T>(&'a mut SpanTable, AddSpans<T>);

impl<'de, T: DeserializeOwned> DeserializeSeed<'de> for Each<'_, T> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de, T: DeserializeOwned> Visitor<'de> for Each<'_, T> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let Self(table, add) = self;
        while let Some(element) = list.next_element()? {
            checked(add(element, table), table)?;
        }
        Ok(())
    }
}
