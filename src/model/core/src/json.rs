//! Reads JSON as `serde_json` does, without compiling its parser for each type. Pure.
//!
//! Call `serde_json` directly where a type borrows from the input, or where parsing dominates the
//! run time. [`decode`] explains the difference.

use std::io::Read;

use serde::de::DeserializeOwned;
use serde_json::{Deserializer, Result, Value};

use crate::decode::{self, Seed, with_source};

pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T> {
    from_slice(text.as_bytes())
}

pub fn from_slice<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    decode::run(&mut |seed| parse_slice(bytes, seed))
}

pub fn from_reader<T: DeserializeOwned>(mut reader: impl Read) -> Result<T> {
    decode::run(&mut |seed| parse_reader(&mut reader, seed))
}

#[allow(clippy::needless_pass_by_value)] // The signature of `serde_json::from_value`.
pub fn from_value<T: DeserializeOwned>(value: Value) -> Result<T> {
    from_ref(&value)
}

pub fn from_ref<T: DeserializeOwned>(value: &Value) -> Result<T> {
    decode::run(&mut |seed| parse_value(value, seed))
}

fn parse_slice(bytes: &[u8], seed: Seed<'_>) -> Result<()> {
    let mut parser = Deserializer::from_slice(bytes);
    with_source(&mut parser, seed)?;
    parser.end()
}

fn parse_reader(reader: &mut dyn Read, seed: Seed<'_>) -> Result<()> {
    let mut parser = Deserializer::from_reader(reader);
    with_source(&mut parser, seed)?;
    parser.end()
}

fn parse_value(value: &Value, seed: Seed<'_>) -> Result<()> {
    with_source(value, seed)
}
