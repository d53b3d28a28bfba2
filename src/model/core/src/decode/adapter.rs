//! Turns any parser into a [`Source`]. This code is compiled once per parser.

use std::fmt;

use serde::de::{
    self, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::{DecodeError, Hint, Outcome, Part, Parts, Seed, Sink, Source, Token};

/// Calls `seed` with the value at which `parser` is positioned.
pub(crate) fn with_source<'de, D: Deserializer<'de>>(
    parser: D,
    seed: Seed<'_>,
) -> Result<(), D::Error> {
    let mut source = ValueAdapter {
        parser: Some(parser),
        error: None,
    };
    seed(&mut source).map_err(|error| error.restore(source.error))
}

struct ValueAdapter<D, E> {
    parser: Option<D>,
    error: Option<E>,
}

impl<'de, D: Deserializer<'de>> Source for ValueAdapter<D, D::Error> {
    fn read(&mut self, hint: Hint, sink: &mut dyn Sink) -> Outcome {
        let parser = self.parser.take().ok_or_else(DecodeError::out_of_order)?;
        let visitor = SinkVisitor(sink);
        let result = match hint {
            Hint::Any => parser.deserialize_any(visitor),
            Hint::Ignored => parser.deserialize_ignored_any(visitor),
            Hint::Bool => parser.deserialize_bool(visitor),
            Hint::I8 => parser.deserialize_i8(visitor),
            Hint::I16 => parser.deserialize_i16(visitor),
            Hint::I32 => parser.deserialize_i32(visitor),
            Hint::I64 => parser.deserialize_i64(visitor),
            Hint::I128 => parser.deserialize_i128(visitor),
            Hint::U8 => parser.deserialize_u8(visitor),
            Hint::U16 => parser.deserialize_u16(visitor),
            Hint::U32 => parser.deserialize_u32(visitor),
            Hint::U64 => parser.deserialize_u64(visitor),
            Hint::U128 => parser.deserialize_u128(visitor),
            Hint::F32 => parser.deserialize_f32(visitor),
            Hint::F64 => parser.deserialize_f64(visitor),
            Hint::Char => parser.deserialize_char(visitor),
            Hint::Str => parser.deserialize_str(visitor),
            Hint::String => parser.deserialize_string(visitor),
            Hint::Identifier => parser.deserialize_identifier(visitor),
            Hint::Bytes => parser.deserialize_bytes(visitor),
            Hint::ByteBuf => parser.deserialize_byte_buf(visitor),
            Hint::Option => parser.deserialize_option(visitor),
            Hint::Unit => parser.deserialize_unit(visitor),
            Hint::UnitStruct(name) => parser.deserialize_unit_struct(name, visitor),
            Hint::Newtype(name) => parser.deserialize_newtype_struct(name, visitor),
            Hint::List => parser.deserialize_seq(visitor),
            Hint::Tuple(length) => parser.deserialize_tuple(length, visitor),
            Hint::TupleStruct(name, length) => {
                parser.deserialize_tuple_struct(name, length, visitor)
            }
            Hint::Map => parser.deserialize_map(visitor),
            Hint::Struct(name, fields) => parser.deserialize_struct(name, fields, visitor),
            Hint::Enum(name, variants) => parser.deserialize_enum(name, variants, visitor),
        };
        result.map_err(|error| DecodeError::keep(error, &mut self.error))
    }
}

struct SourceSeed<'a>(Seed<'a>);

impl<'de> DeserializeSeed<'de> for SourceSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        with_source(parser, self.0)
    }
}

struct SinkVisitor<'a>(&'a mut dyn Sink);

impl SinkVisitor<'_> {
    fn scalar<E: de::Error>(self, token: Token<'_>) -> Result<(), E> {
        self.0.accept(token).map_err(|error| error.restore(None))
    }
}

impl<'de> Visitor<'de> for SinkVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<(), E> {
        self.scalar(Token::Bool(value))
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<(), E> {
        self.scalar(Token::Signed(value))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<(), E> {
        self.scalar(Token::Unsigned(value))
    }

    fn visit_i128<E: de::Error>(self, value: i128) -> Result<(), E> {
        self.scalar(Token::WideSigned(value))
    }

    fn visit_u128<E: de::Error>(self, value: u128) -> Result<(), E> {
        self.scalar(Token::WideUnsigned(value))
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<(), E> {
        self.scalar(Token::Float(value))
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<(), E> {
        self.scalar(Token::Str(value))
    }

    fn visit_bytes<E: de::Error>(self, value: &[u8]) -> Result<(), E> {
        self.scalar(Token::Bytes(value))
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.scalar(Token::Unit)
    }

    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        self.scalar(Token::None)
    }

    fn visit_some<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        with_source(parser, &mut |source| self.0.accept(Token::Some(source)))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        with_source(parser, &mut |source| self.0.accept(Token::Newtype(source)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<(), A::Error> {
        let mut parts = ListAdapter { list, error: None };
        let outcome = self.0.accept(Token::List(&mut parts));
        outcome.map_err(|error| error.restore(parts.error))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<(), A::Error> {
        let mut parts = MapAdapter { map, error: None };
        let outcome = self.0.accept(Token::Map(&mut parts));
        outcome.map_err(|error| error.restore(parts.error))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, name: A) -> Result<(), A::Error> {
        let mut parts = EnumAdapter {
            name: Some(name),
            content: None,
            error: None,
        };
        let outcome = self.0.accept(Token::Enum(&mut parts));
        outcome.map_err(|error| error.restore(parts.error))
    }
}

struct ListAdapter<A, E> {
    list: A,
    error: Option<E>,
}

impl<'de, A: SeqAccess<'de>> Parts for ListAdapter<A, A::Error> {
    fn next(&mut self, _: Part, seed: Seed<'_>) -> Outcome {
        let result = self.list.next_element_seed(SourceSeed(seed)).map(drop);
        result.map_err(|error| DecodeError::keep(error, &mut self.error))
    }
}

struct MapAdapter<A, E> {
    map: A,
    error: Option<E>,
}

impl<'de, A: MapAccess<'de>> Parts for MapAdapter<A, A::Error> {
    fn next(&mut self, part: Part, seed: Seed<'_>) -> Outcome {
        let result = match part {
            Part::Item => self.map.next_key_seed(SourceSeed(seed)).map(drop),
            Part::Value => self.map.next_value_seed(SourceSeed(seed)),
        };
        result.map_err(|error| DecodeError::keep(error, &mut self.error))
    }
}

struct EnumAdapter<A, V, E> {
    name: Option<A>,
    content: Option<V>,
    error: Option<E>,
}

impl<'de, A: EnumAccess<'de>> Parts for EnumAdapter<A, A::Variant, A::Error> {
    fn next(&mut self, part: Part, seed: Seed<'_>) -> Outcome {
        let result = match (part, self.name.take(), self.content.take()) {
            (Part::Item, Some(name), _) => name
                .variant_seed(SourceSeed(seed))
                .map(|((), content)| self.content = Some(content)),
            (Part::Value, _, Some(content)) => content.newtype_variant_seed(SourceSeed(seed)),
            _ => return Err(DecodeError::out_of_order()),
        };
        result.map_err(|error| DecodeError::keep(error, &mut self.error))
    }

    fn variant_fields(&mut self, hint: Hint, sink: &mut dyn Sink) -> Outcome {
        let content = self.content.take().ok_or_else(DecodeError::out_of_order)?;
        let visitor = SinkVisitor(sink);
        let result = match hint {
            Hint::Tuple(length) => content.tuple_variant(length, visitor),
            Hint::Struct(_, fields) => content.struct_variant(fields, visitor),
            _ => content.unit_variant().and_then(|()| visitor.visit_unit()),
        };
        result.map_err(|error| DecodeError::keep(error, &mut self.error))
    }
}
