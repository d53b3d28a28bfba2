//! One concrete deserializer between all parsers and all types. Pure.
//!
//! serde compiles a parser anew for each type that it reads, and a type anew for each parser. Here
//! a parser is compiled once, as a `Source`, and a type once, for `Reader`.
//!
//! `erased-serde` has the same purpose, but compiles all 30 methods of every visitor. A `Reader`
//! calls only the methods that fit the requested kind of value. It therefore reads structs from
//! maps only, and does not lend strings.

mod adapter;
mod error;
mod reader;
#[cfg(test)]
mod tests;

use std::fmt;

use serde::de::{DeserializeOwned, Deserializer};

pub(crate) use adapter::with_source;
pub(crate) use error::DecodeError;
pub(crate) use reader::{PartsReader, Reader};

pub(crate) type Outcome = Result<(), DecodeError>;

/// A callback that reads one value and keeps it.
pub(crate) type Seed<'a> = &'a mut dyn FnMut(&mut dyn Source) -> Outcome;

/// The kind of value that a type expects: a method of [`Deserializer`] with its arguments.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Hint {
    Any,
    Ignored,
    Bool,
    I8,
    I16,
    I32,
    I64,
    I128,
    U8,
    U16,
    U32,
    U64,
    U128,
    F32,
    F64,
    Char,
    Str,
    String,
    Identifier,
    Bytes,
    ByteBuf,
    Option,
    Unit,
    UnitStruct(&'static str),
    Newtype(&'static str),
    List,
    Tuple(usize),
    TupleStruct(&'static str, usize),
    Map,
    Struct(&'static str, &'static [&'static str]),
    Enum(&'static str, &'static [&'static str]),
}

/// A value that a parser has found.
pub(crate) enum Token<'a> {
    Bool(bool),
    Signed(i64),
    Unsigned(u64),
    WideSigned(i128),
    WideUnsigned(u128),
    Float(f64),
    Str(&'a str),
    Bytes(&'a [u8]),
    Unit,
    None,
    Some(&'a mut dyn Source),
    Newtype(&'a mut dyn Source),
    List(&'a mut dyn Parts),
    Map(&'a mut dyn Parts),
    Enum(&'a mut dyn Parts),
}

/// A parser that is positioned at a value.
pub(crate) trait Source {
    /// Passes the value to `sink`. May be called only once.
    fn read(&mut self, hint: Hint, sink: &mut dyn Sink) -> Outcome;
}

/// The receiver of one [`Token`].
pub(crate) trait Sink {
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result;
    fn accept(&mut self, token: Token<'_>) -> Outcome;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// The next element of a list, the next key of a map, or the name of a variant.
    Item,
    /// The value of the last key, or the content of a newtype variant.
    Value,
}

/// A parser that is positioned inside a list, a map or an enum.
pub(crate) trait Parts {
    /// Passes a part to `seed`. At the end of a list or map, `seed` is not called.
    fn next(&mut self, part: Part, seed: Seed<'_>) -> Outcome;

    /// Reads the content of a unit, tuple or struct variant.
    fn variant_fields(&mut self, _hint: Hint, _sink: &mut dyn Sink) -> Outcome {
        Err(DecodeError::out_of_order())
    }
}

/// Reads a `T` with the seed that `parse` is given.
pub(crate) fn run<T: DeserializeOwned, E>(
    parse: &mut dyn FnMut(Seed<'_>) -> Result<(), E>,
) -> Result<T, E> {
    let mut value = None;
    parse(&mut |source| {
        value = Some(T::deserialize(Reader(source))?);
        Ok(())
    })?;
    Ok(value.expect("a parser that succeeds has called the seed"))
}

/// Deserializes a `T` without compiling the parser for it.
#[expect(clippy::missing_panics_doc, reason = "`run` calls the parser once")]
pub fn from_deserializer<'de, T: DeserializeOwned, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    let mut deserializer = Some(deserializer);
    run(&mut |seed| with_source(deserializer.take().expect("a single call"), seed))
}
