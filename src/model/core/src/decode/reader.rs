//! Turns a [`Source`] into a deserializer.
//!
//! The generic functions here are compiled for thousands of types, so they are few and short.

use std::fmt;

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, Expected, IgnoredAny, MapAccess, SeqAccess,
    Unexpected, VariantAccess, Visitor,
};

use super::{DecodeError, Hint, Outcome, Part, Parts, Sink, Source, Token};

type Decoded<T> = Result<T, DecodeError>;

pub(crate) struct Reader<'a>(pub(crate) &'a mut dyn Source);

/// Reads the parts of a list, a map or an enum.
pub(crate) struct PartsReader<'a>(pub(crate) &'a mut dyn Parts);

/// A visitor that waits for its token, and then the value that it has made.
struct VisitorSink<V, T> {
    visitor: Option<V>,
    visit: fn(V, Token<'_>) -> Decoded<T>,
    value: Option<T>,
}

impl<'de, V: Visitor<'de>> Sink for VisitorSink<V, V::Value> {
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.visitor {
            Some(visitor) => visitor.expecting(f),
            None => Ok(()),
        }
    }

    fn accept(&mut self, token: Token<'_>) -> Outcome {
        let Some(visitor) = self.visitor.take() else {
            return Err(DecodeError::out_of_order());
        };
        self.value = Some((self.visit)(visitor, token)?);
        Ok(())
    }
}

impl Reader<'_> {
    fn read<'de, V: Visitor<'de>>(
        self,
        hint: Hint,
        visitor: V,
        visit: fn(V, Token<'_>) -> Decoded<V::Value>,
    ) -> Decoded<V::Value> {
        let mut sink = VisitorSink {
            visitor: Some(visitor),
            visit,
            value: None,
        };
        self.0.read(hint, &mut sink)?;
        required(sink.value)
    }
}

fn required<T>(value: Option<T>) -> Decoded<T> {
    match value {
        Some(value) => Ok(value),
        None => Err(DecodeError::out_of_order()),
    }
}

fn mismatch(token: &Token<'_>, expected: &dyn Expected) -> DecodeError {
    let found = match *token {
        Token::Bool(value) => Unexpected::Bool(value),
        Token::Signed(value) => Unexpected::Signed(value),
        Token::Unsigned(value) => Unexpected::Unsigned(value),
        Token::WideSigned(_) | Token::WideUnsigned(_) => Unexpected::Other("128-bit integer"),
        Token::Float(value) => Unexpected::Float(value),
        Token::Str(value) => Unexpected::Str(value),
        Token::Bytes(value) => Unexpected::Bytes(value),
        Token::Unit => Unexpected::Unit,
        Token::None | Token::Some(_) => Unexpected::Option,
        Token::Newtype(_) => Unexpected::NewtypeStruct,
        Token::List(_) => Unexpected::Seq,
        Token::Map(_) => Unexpected::Map,
        Token::Enum(_) => Unexpected::Enum,
    };
    DecodeError::invalid_type(found, expected)
}

/// Defines functions that pass the listed tokens to a visitor, and reject all others.
macro_rules! token_visitors {
    ($($name:ident { $($token:pat => $method:ident($($argument:expr)?),)* })*) => {
        $(fn $name<'de, V: Visitor<'de>>(visitor: V, token: Token<'_>) -> Decoded<V::Value> {
            match token {
                $($token => visitor.$method($($argument)?),)*
                other => Err(mismatch(&other, &visitor)),
            }
        })*
    };
}

token_visitors! {
    any {
        Token::Bool(value) => visit_bool(value),
        Token::Signed(value) => visit_i64(value),
        Token::Unsigned(value) => visit_u64(value),
        Token::Float(value) => visit_f64(value),
        Token::Str(value) => visit_str(value),
        Token::Unit => visit_unit(),
        Token::List(parts) => visit_seq(PartsReader(parts)),
        Token::Map(parts) => visit_map(PartsReader(parts)),
    }
    boolean {
        Token::Bool(value) => visit_bool(value),
    }
    number {
        Token::Signed(value) => visit_i64(value),
        Token::Unsigned(value) => visit_u64(value),
        Token::Float(value) => visit_f64(value),
    }
    wide_number {
        Token::Signed(value) => visit_i64(value),
        Token::Unsigned(value) => visit_u64(value),
        Token::WideSigned(value) => visit_i128(value),
        Token::WideUnsigned(value) => visit_u128(value),
    }
    text {
        Token::Str(value) => visit_str(value),
    }
    bytes {
        Token::Str(value) => visit_str(value),
        Token::Bytes(value) => visit_bytes(value),
        Token::List(parts) => visit_seq(PartsReader(parts)),
    }
    option {
        Token::None => visit_none(),
        Token::Some(source) => visit_some(Reader(source)),
    }
    unit {
        Token::Unit => visit_unit(),
    }
    // A value with its location is a map from the YAML parser, and an enum from our layer.
    newtype {
        Token::Map(parts) => visit_map(PartsReader(parts)),
        Token::Newtype(source) => visit_newtype_struct(Reader(source)),
        Token::Enum(parts) => visit_enum(PartsReader(parts)),
    }
    list {
        Token::List(parts) => visit_seq(PartsReader(parts)),
    }
    map {
        Token::Map(parts) => visit_map(PartsReader(parts)),
    }
    variant {
        Token::Enum(parts) => visit_enum(PartsReader(parts)),
    }
}

macro_rules! forward {
    ($($method:ident($($argument:ident: $type:ty),*) => $hint:ident, $visit:ident;)*) => {
        $(fn $method<V: Visitor<'de>>(self, $($argument: $type,)* visitor: V) -> Decoded<V::Value> {
            self.read(forward!(@hint $hint $($argument)*), visitor, $visit)
        })*
    };
    (@hint $hint:ident) => { Hint::$hint };
    (@hint $hint:ident $($argument:ident)+) => { Hint::$hint($($argument),+) };
}

type Names = &'static [&'static str];

impl<'de> Deserializer<'de> for Reader<'_> {
    type Error = DecodeError;

    forward! {
        deserialize_any() => Any, any;
        deserialize_ignored_any() => Ignored, any;
        deserialize_bool() => Bool, boolean;
        deserialize_i8() => I8, number;
        deserialize_i16() => I16, number;
        deserialize_i32() => I32, number;
        deserialize_i64() => I64, number;
        deserialize_i128() => I128, wide_number;
        deserialize_u8() => U8, number;
        deserialize_u16() => U16, number;
        deserialize_u32() => U32, number;
        deserialize_u64() => U64, number;
        deserialize_u128() => U128, wide_number;
        deserialize_f32() => F32, number;
        deserialize_f64() => F64, number;
        deserialize_char() => Char, text;
        deserialize_str() => Str, text;
        deserialize_string() => String, text;
        deserialize_identifier() => Identifier, text;
        deserialize_bytes() => Bytes, bytes;
        deserialize_byte_buf() => ByteBuf, bytes;
        deserialize_option() => Option, option;
        deserialize_unit() => Unit, unit;
        deserialize_unit_struct(name: &'static str) => UnitStruct, unit;
        deserialize_newtype_struct(name: &'static str) => Newtype, newtype;
        deserialize_seq() => List, list;
        deserialize_tuple(length: usize) => Tuple, list;
        deserialize_tuple_struct(name: &'static str, length: usize) => TupleStruct, list;
        deserialize_map() => Map, map;
        deserialize_struct(name: &'static str, fields: Names) => Struct, map;
        deserialize_enum(name: &'static str, variants: Names) => Enum, variant;
    }
}

impl PartsReader<'_> {
    fn next<'de, S: DeserializeSeed<'de>>(
        &mut self,
        part: Part,
        seed: S,
    ) -> Decoded<Option<S::Value>> {
        let mut seed = Some(seed);
        let mut value = None;
        self.0.next(part, &mut |source| {
            if let Some(seed) = seed.take() {
                value = Some(seed.deserialize(Reader(source))?);
            }
            Ok(())
        })?;
        Ok(value)
    }
}

impl<'de> SeqAccess<'de> for PartsReader<'_> {
    type Error = DecodeError;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Decoded<Option<S::Value>> {
        self.next(Part::Item, seed)
    }
}

impl<'de> MapAccess<'de> for PartsReader<'_> {
    type Error = DecodeError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Decoded<Option<S::Value>> {
        self.next(Part::Item, seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Decoded<S::Value> {
        required(self.next(Part::Value, seed)?)
    }
}

impl<'de> EnumAccess<'de> for PartsReader<'_> {
    type Error = DecodeError;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Decoded<(S::Value, Self)> {
        Ok((required(self.next(Part::Item, seed)?)?, self))
    }
}

/// The content of a unit, tuple or struct variant.
impl Source for PartsReader<'_> {
    fn read(&mut self, hint: Hint, sink: &mut dyn Sink) -> Outcome {
        self.0.variant_fields(hint, sink)
    }
}

impl<'de> VariantAccess<'de> for PartsReader<'_> {
    type Error = DecodeError;

    fn unit_variant(mut self) -> Outcome {
        Reader(&mut self).deserialize_unit(IgnoredAny).map(drop)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Decoded<S::Value> {
        self.next_value_seed(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(mut self, length: usize, visitor: V) -> Decoded<V::Value> {
        Reader(&mut self).deserialize_tuple(length, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(mut self, fields: Names, visitor: V) -> Decoded<V::Value> {
        Reader(&mut self).deserialize_struct("", fields, visitor)
    }
}
